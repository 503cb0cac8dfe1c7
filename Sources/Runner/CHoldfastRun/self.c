#define _GNU_SOURCE
#include "CHoldfastRun.h"

#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#ifndef SYS_mount_setattr
#define SYS_mount_setattr 442
#endif

static int result_of(long result) { return result < 0 ? -errno : (int)result; }

pid_t holdfast_run_fork(void) { return result_of(fork()); }

void holdfast_run_release_unused_memory(void) {
    malloc_trim(0);
    /* The margin holds this function's frame, the red zone and the call. */
    enum { margin = 1024, depth = 65536 };
    uintptr_t page = (uintptr_t)getpagesize();
    uintptr_t end = ((uintptr_t)__builtin_frame_address(0) - margin) / page * page;
    madvise((void *)(end - depth), depth, MADV_DONTNEED);
}

int holdfast_run_pipe(int ends[2]) {
    if (pipe2(ends, O_CLOEXEC) < 0) return -errno;
    fcntl(ends[0], F_SETFL, O_NONBLOCK);
    return 0;
}

void holdfast_run_block_signals(bool blocked) {
    /* The C library's wrapper would leave its own two signals unblocked. */
    uint64_t mask = blocked ? ~0ULL : 0;
    syscall(SYS_rt_sigprocmask, SIG_SETMASK, &mask, NULL, sizeof mask);
}

void holdfast_run_set_alarm(unsigned seconds) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGALRM);
    /* Unlike alarm(2), such a timer is deleted by a successful exec. */
    static timer_t timer;
    static bool is_created;
    is_created = is_created || timer_create(CLOCK_MONOTONIC, NULL, &timer) == 0;
    struct itimerspec when = {.it_value = {.tv_sec = seconds}};
    if (is_created) timer_settime(timer, 0, &when, NULL);
    sigprocmask(seconds == 0 ? SIG_BLOCK : SIG_UNBLOCK, &set, NULL);
}

int holdfast_run_child_signalfd(void) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGCHLD);
    sigaddset(&set, SIGCONT);
    return result_of(signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK));
}

int holdfast_run_set_user(uid_t user, gid_t group) {
    if (prctl(PR_SET_KEEPCAPS, 1L, 0L, 0L, 0L) < 0 || setresgid(group, group, group) < 0) {
        return -errno;
    }
    return result_of(setresuid(user, user, user));
}

int holdfast_run_forbid_tracing(void) { return result_of(prctl(PR_SET_DUMPABLE, 0L, 0L, 0L, 0L)); }

int holdfast_run_rename_new(int at, const char *name, const char *new_name) {
    if (renameat2(at, name, at, new_name, RENAME_NOREPLACE) == 0) return 0;
    /* NFS does not support the flag. */
    return errno == EINVAL ? result_of(renameat(at, name, at, new_name)) : -errno;
}

int holdfast_run_unshare_mounts(void) {
    if (unshare(CLONE_NEWNS) < 0) return -errno;
    return result_of(mount(NULL, "/", NULL, MS_SLAVE | MS_REC, NULL));
}

int holdfast_run_mount_read_only(const char *path) {
    enum { read_only = 1, recursive = 0x8000 };
    struct {
        uint64_t set, clear, propagation, user_namespace;
    } attributes = {.set = read_only};
    if (mount(path, path, NULL, MS_BIND | MS_REC, NULL) < 0) return -errno;
    return result_of(
        syscall(SYS_mount_setattr, AT_FDCWD, path, recursive, &attributes, sizeof attributes));
}

int holdfast_run_mount_hidden(const char *path) {
    unsigned long flags = MS_NOSUID | MS_NODEV | MS_RDONLY | MS_NOEXEC;
    return result_of(mount("tmpfs", path, "tmpfs", flags, "mode=0"));
}

int holdfast_run_mount_bind(const char *source, const char *path) {
    /* The remount also drops the host's noexec, which a container may have locked. */
    unsigned long flags = MS_BIND | MS_REMOUNT | MS_NOSUID | MS_NODEV;
    if (mount(source, path, NULL, MS_BIND, NULL) < 0) return -errno;
    if (mount(NULL, path, NULL, flags, NULL) == 0) return 0;
    return result_of(mount(NULL, path, NULL, flags | MS_NOEXEC, NULL));
}

int holdfast_run_set_input(const char *bytes, long count) {
    int file = memfd_create("holdfast-input", MFD_CLOEXEC);
    if (file < 0) return -errno;
    errno = ENOSPC;
    int result = pwrite(file, bytes, count, 0) == count && dup2(file, STDIN_FILENO) >= 0 ? 0 : -errno;
    close(file);
    return result;
}
