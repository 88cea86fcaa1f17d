// A library for LD_PRELOAD that makes the store's disk slow. Each `pread` of a file below a folder `store` waits first.
// Any number of threads can wait at once, as on a network disk. Reads from the system's cache find nothing.
//
// $SLOW_READS_CONTROL names a file that holds a `struct control`. bench/size and all servers map it into memory.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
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

// The server calls `preadv2` without the C library, so only the kernel can refuse it.
__attribute__((constructor)) static void hide_page_cache(void) {
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_preadv2, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EAGAIN),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {.len = sizeof rules / sizeof *rules, .filter = rules};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) != 0) {
        perror("seccomp");
        _exit(1);
    }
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
