// A library for LD_PRELOAD that makes the store's disk slow. Each `pread` of a file below a folder `store` waits first.
// Any number of threads can wait at once, as on a network disk.
//
// $SLOW_READS_CONTROL names a file that holds a `struct control`. bench/size and all servers map it into memory.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

static struct control {
    _Atomic uint64_t delay_micros;
    _Atomic uint64_t delayed_reads;
} *control;

static ssize_t (*real_pread)(int, void *, size_t, off64_t);

__attribute__((constructor)) static void map_control(void) {
    const char *path = getenv("SLOW_READS_CONTROL");
    int file = path ? open(path, O_RDWR) : -1;
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (control == MAP_FAILED) {
        perror("SLOW_READS_CONTROL");
        _exit(1);
    }
    close(file);
    real_pread = dlsym(RTLD_NEXT, "pread64");
}

static int is_in_store(int file) {
    char descriptor[40], target[PATH_MAX];
    snprintf(descriptor, sizeof descriptor, "/proc/self/fd/%d", file);
    ssize_t length = readlink(descriptor, target, sizeof target);
    return length > 0 && memmem(target, length, "/store/", strlen("/store/"));
}

ssize_t pread64(int file, void *bytes, size_t length, off64_t position) {
    uint64_t micros = control->delay_micros;
    if (micros > 0 && is_in_store(file)) {
        control->delayed_reads++;
        usleep(micros);
    }
    return real_pread(file, bytes, length, position);
}
