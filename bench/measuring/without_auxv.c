// Usage: without_auxv PROGRAM [ARGUMENT...]
//
// Runs the program as on a kernel before 6.4, which lacks prctl(PR_GET_AUXV).
//
// The crate rustix finds the kernel's clock by that call. Under Valgrind 3.19, the answer describes Valgrind's own
// start, so the server crashes when it first reads the time. Without the call, rustix reads /proc/self/auxv, which
// Valgrind emulates.
#include <err.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifndef PR_GET_AUXV
#define PR_GET_AUXV 0x41555856
#endif

#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define RETURN(verdict) BPF_STMT(BPF_RET | BPF_K, verdict)
#define ALLOW_UNLESS(value) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, value, 1, 0), RETURN(SECCOMP_RET_ALLOW)

static struct sock_filter steps[] = {
    LOAD(nr),
    ALLOW_UNLESS(SYS_prctl),
    LOAD(args[0]),
    ALLOW_UNLESS(PR_GET_AUXV),
    RETURN(SECCOMP_RET_ERRNO | EINVAL),
};

int main(int argc, char **argv) {
    if (argc < 2) errx(2, "name a program");
    // Without this promise, only root may set a filter.
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) err(1, "can't give up new privileges");
    struct sock_fprog program = {.len = sizeof steps / sizeof steps[0], .filter = steps};
    if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) != 0) err(1, "can't filter system calls");
    execvp(argv[1], &argv[1]);
    err(1, "can't start %s", argv[1]);
}
