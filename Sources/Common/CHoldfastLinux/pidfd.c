#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <errno.h>
#include <stddef.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

/* The build's headers may be older than the kernel that runs the program. */
#ifndef SYS_pidfd_send_signal
#define SYS_pidfd_send_signal 424
#endif
#ifndef SYS_pidfd_open
#define SYS_pidfd_open 434
#endif
enum { hf_P_PIDFD = 3 };

int holdfast_pidfd_open(pid_t pid) {
    long fd = syscall(SYS_pidfd_open, pid, 0);
    if (fd >= 0) return (int)fd;
    /* For a thread ID, newer kernels return ENOENT and older ones EINVAL. */
    return pid > 0 && (errno == ENOENT || errno == EINVAL) ? -ESRCH : -errno;
}

int holdfast_pidfd_send_signal(int pidfd, int signal) {
    return syscall(SYS_pidfd_send_signal, pidfd, signal, NULL, 0) < 0 ? -errno : 0;
}

static int reap(int id_type, int id, struct holdfast_exit *ended, int options) {
    siginfo_t info = {0};
    struct rusage usage = {0};
    /* Only the system call has the last argument, not libc's function. */
    if (syscall(SYS_waitid, id_type, id, &info, WEXITED | options, &usage) < 0) return -errno;
    if (info.si_pid == 0) return 0;
    ended->code = info.si_status;
    ended->is_signal = info.si_code != CLD_EXITED;
    ended->dumped_core = info.si_code == CLD_DUMPED;
    ended->cpu_microseconds = (uint64_t)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1000000
        + (uint64_t)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec);
    ended->peak_memory_bytes = (uint64_t)usage.ru_maxrss * 1024;
    return 1;
}

int holdfast_reap(int pidfd, struct holdfast_exit *ended) {
    return reap(hf_P_PIDFD, pidfd, ended, WNOHANG);
}

int holdfast_wait_and_reap(int pidfd, struct holdfast_exit *ended) {
    return reap(hf_P_PIDFD, pidfd, ended, 0);
}

pid_t holdfast_peek_exited_child(void) {
    siginfo_t info = {0};
    if (waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) < 0) return -errno;
    return info.si_pid;
}

int holdfast_reap_pid(pid_t pid, struct holdfast_exit *ended) {
    return reap(P_PID, pid, ended, WNOHANG);
}
