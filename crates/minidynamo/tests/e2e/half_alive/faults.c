// Preloaded into a server, this breaks a part of it on a signal:
//
// SIGUSR1  from now on, reads of the state store's tables never return.
// SIGWINCH from now on, each of these reads takes two seconds.
//          Both spare small blocks, which a server takes from the system's cache. So the tests use large items.
// SIGURG   syncs of files hang until the next such signal.
// SIGUSR2  one reading of the clock fails, so that Rust panics. It is the next one within the function that
//          PANIC_IN names by its offset and its size, as `nm --print-size` prints them.
#define _GNU_SOURCE
#include <errno.h>
#include <execinfo.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { MOST_FRAMES = 16 };

static atomic_bool reads_hang;
static atomic_bool reads_crawl;
static atomic_bool syncs_hang;
static atomic_bool panic_is_due;
static unsigned long function_start;
static unsigned long function_size;

static void on_signal(int number) {
    if (number == SIGUSR1) {
        reads_hang = true;
    } else if (number == SIGWINCH) {
        reads_crawl = true;
    } else if (number == SIGURG) {
        syncs_hang = !syncs_hang;
    } else {
        panic_is_due = true;
    }
}

// The program itself is the first mapping.
static unsigned long load_address(void) {
    unsigned long address;
    FILE *maps = fopen("/proc/self/maps", "r");
    if (maps == NULL || fscanf(maps, "%lx", &address) != 1) {
        abort();
    }
    fclose(maps);
    return address;
}

__attribute__((constructor)) static void prepare(void) {
    const char *function = getenv("PANIC_IN");
    if (function != NULL && sscanf(function, "%lx %lx", &function_start, &function_size) == 2) {
        function_start += load_address();
    }
    signal(SIGUSR1, on_signal);
    signal(SIGUSR2, on_signal);
    signal(SIGWINCH, on_signal);
    signal(SIGURG, on_signal);
}

static bool is_table(int descriptor) {
    char entry[64];
    char target[4096] = {0};
    sprintf(entry, "/proc/self/fd/%d", descriptor);
    return readlink(entry, target, sizeof target - 1) > 0 && strstr(target, "/tables/") != NULL;
}

ssize_t pread64(int descriptor, void *buffer, size_t count, off64_t offset) {
    while (reads_hang && is_table(descriptor)) {
        pause();
    }
    if (reads_crawl && is_table(descriptor)) {
        sleep(2);
    }
    return syscall(SYS_pread64, descriptor, buffer, count, offset);
}

int fdatasync(int descriptor) {
    while (syncs_hang) {
        usleep(10000);
    }
    return syscall(SYS_fdatasync, descriptor);
}

static bool is_within_function(void) {
    void *callers[MOST_FRAMES];
    int depth = backtrace(callers, MOST_FRAMES);
    for (int index = 0; index < depth; index++) {
        unsigned long address = (unsigned long)callers[index];
        if (address >= function_start && address < function_start + function_size) {
            return true;
        }
    }
    return false;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    if (panic_is_due && is_within_function() && atomic_exchange(&panic_is_due, false)) {
        errno = EIO;
        return -1;
    }
    return syscall(SYS_clock_gettime, clock, time);
}
