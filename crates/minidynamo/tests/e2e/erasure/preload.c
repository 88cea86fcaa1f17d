// A library for LD_PRELOAD. It sets the wall clock ahead, and kills a process at a chosen step.
//
// CLOCK_FILE has the milliseconds to add, as 8 bytes. All processes map it, so their clocks jump together.
// KILL_FILE  has a part of a path, if it exists. The process gets SIGKILL just before it removes such a path.
#define _GNU_SOURCE
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const _Atomic int64_t *millis_ahead;

__attribute__((constructor)) static void map_clock(void) {
    int file = open(getenv("CLOCK_FILE"), O_RDONLY);
    void *mapped = mmap(NULL, sizeof *millis_ahead, PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) abort();
    close(file);
    millis_ahead = mapped;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME && millis_ahead != NULL) {
        int64_t nanos = time->tv_nsec + *millis_ahead * 1000000;
        time->tv_sec += nanos / 1000000000;
        time->tv_nsec = nanos % 1000000000;
    }
    return result;
}

int unlink(const char *path) {
    int file = open(getenv("KILL_FILE"), O_RDONLY | O_CLOEXEC);
    if (file >= 0) {
        char part[256] = "";
        if (read(file, part, sizeof part - 1) > 0 && strstr(path, part) != NULL) raise(SIGKILL);
        close(file);
    }
    return syscall(SYS_unlinkat, AT_FDCWD, path, 0);
}
