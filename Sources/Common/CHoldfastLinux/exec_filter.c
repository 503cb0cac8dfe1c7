#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <errno.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <stddef.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#ifndef SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
#define SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV (1UL << 5)
#endif

#ifndef SECCOMP_IOCTL_NOTIF_SET_FLAGS
#define SECCOMP_IOCTL_NOTIF_SET_FLAGS SECCOMP_IOW(4, __u64)
#define SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP 1UL
#endif

/* A 32-bit program on a 64-bit kernel has another architecture, with other numbers. */
#if defined(__x86_64__)
#define OWN_ARCHITECTURE AUDIT_ARCH_X86_64
#define ARCHITECTURE_32 AUDIT_ARCH_I386
#define EXECVEAT_32 358
#else
#define OWN_ARCHITECTURE AUDIT_ARCH_AARCH64
#define ARCHITECTURE_32 AUDIT_ARCH_ARM
#define EXECVEAT_32 387
#endif
#define EXECVE_32 11

int holdfast_exec_filter(void) {
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, arch)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, OWN_ARCHITECTURE, 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_execve, 5, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_execveat, 4, 5),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ARCHITECTURE_32, 0, 4),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, EXECVE_32, 1, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, EXECVEAT_32, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof code / sizeof *code, code};
    /* Without SPEC_ALLOW, kernels before 5.16 slow the process down with Spectre mitigations. */
    unsigned long flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    /* Since Linux 5.19, a signal need not interrupt a call that is being examined. */
    long result = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                          flags | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, &program);
    if (result < 0 && errno == EINVAL) {
        result = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program);
    }
    if (result < 0) return -errno;
    /* Since Linux 6.6, the caller can hand its processor to the listener. */
    ioctl((int)result, SECCOMP_IOCTL_NOTIF_SET_FLAGS, SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP);
    return (int)result;
}

int holdfast_exec_next(int listener, struct holdfast_exec *call) {
    /* The ioctl alone would not return when the last process is gone. */
    struct pollfd waiting = {.fd = listener, .events = POLLIN};
    if (poll(&waiting, 1, -1) < 0) return -errno;
    if (!(waiting.revents & POLLIN)) return waiting.revents & POLLERR ? -EINTR : 0;
    struct seccomp_notif request = {0};
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &request) < 0) return -errno;
    bool is_own = request.data.arch == OWN_ARCHITECTURE;
    int path = request.data.nr == (is_own ? SYS_execve : EXECVE_32) ? 0 : 1;
    uint64_t mask = is_own ? UINT64_MAX : UINT32_MAX;
    *call = (struct holdfast_exec){
        .id = request.id,
        .thread = (pid_t)request.pid,
        .path = request.data.args[path] & mask,
        .arguments = request.data.args[path + 1] & mask,
        .pointer_size = is_own ? 8 : 4};
    return 1;
}

/* Copies at most 4096 bytes of the caller's memory, and stops at a page that is not mapped. */
static ssize_t copy(const struct holdfast_exec *call, uint64_t address, void *buffer, size_t size) {
    size_t first = 4096 - address % 4096 < size ? 4096 - address % 4096 : size;
    struct iovec to = {buffer, size};
    struct iovec from[] = {
        {(void *)(uintptr_t)address, first}, {(void *)(uintptr_t)(address + first), size - first}};
    return process_vm_readv(call->thread, &to, 1, from, 2, 0);
}

ssize_t holdfast_exec_text(
    const struct holdfast_exec *call, uint64_t address, void *buffer, size_t capacity) {
    ssize_t size = copy(call, address, buffer, capacity);
    return size < 0 ? -errno : (ssize_t)strnlen(buffer, (size_t)size);
}

uint64_t holdfast_exec_argument(const struct holdfast_exec *call, uint32_t index) {
    uint64_t address = 0, position = call->arguments + (uint64_t)index * call->pointer_size;
    return copy(call, position, &address, call->pointer_size) == call->pointer_size ? address : 0;
}

bool holdfast_exec_is_waiting(int listener, uint64_t id) {
    return ioctl(listener, SECCOMP_IOCTL_NOTIF_ID_VALID, &id) == 0;
}

void holdfast_exec_answer(int listener, uint64_t id, int error) {
    struct seccomp_notif_resp answer = {
        .id = id, .error = -error, .flags = error == 0 ? SECCOMP_USER_NOTIF_FLAG_CONTINUE : 0};
    while (ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &answer) < 0 && errno == EINTR) {}
}
