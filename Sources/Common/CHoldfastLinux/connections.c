#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/openat2.h>
#include <linux/seccomp.h>
#include <netinet/in.h>
#include <poll.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <unistd.h>

#ifndef SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
#define SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV (1UL << 5)
#endif

#ifndef SECCOMP_IOCTL_NOTIF_SET_FLAGS
#define SECCOMP_IOCTL_NOTIF_SET_FLAGS SECCOMP_IOW(4, __u64)
#define SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP 1UL
#endif

#if defined(__x86_64__)
#define OWN_ARCHITECTURE AUDIT_ARCH_X86_64
#else
#define OWN_ARCHITECTURE AUDIT_ARCH_AARCH64
#endif

int holdfast_connections_filter(void) {
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, arch)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, OWN_ARCHITECTURE, 0, 5),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_connect, 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[2])),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, sizeof(struct sockaddr_in), 1, 0),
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

union control {
    struct cmsghdr header;
    char space[CMSG_SPACE(sizeof(struct holdfast_watched_run))];
};

int holdfast_connections_send(int socket, struct holdfast_watched_run run) {
    union control control = {
        .header = {.cmsg_len = CMSG_LEN(sizeof run), .cmsg_level = SOL_SOCKET,
                   .cmsg_type = SCM_RIGHTS}};
    memcpy(CMSG_DATA(&control.header), &run, sizeof run);
    struct iovec part = {.iov_base = "", .iov_len = 1};
    struct msghdr message = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = &control,
        .msg_controllen = sizeof control};
    struct pollfd room = {.fd = socket, .events = POLLOUT};
    while (syscall(SYS_sendmsg, socket, &message, MSG_NOSIGNAL) < 0) {
        if (errno != EAGAIN) return -errno;
        syscall(SYS_ppoll, &room, 1, NULL, NULL, 0);
    }
    return 0;
}

int holdfast_connections_receive(int socket, struct holdfast_watched_run *run) {
    union control control = {0};
    char byte;
    struct iovec part = {.iov_base = &byte, .iov_len = 1};
    struct msghdr message = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = &control,
        .msg_controllen = sizeof control};
    ssize_t size = recvmsg(socket, &message, MSG_CMSG_CLOEXEC);
    if (size <= 0) return size < 0 ? -errno : 0;
    *run = (struct holdfast_watched_run){-1, -1, {-1, -1}};
    if (message.msg_controllen > 0) {
        memcpy(run, CMSG_DATA(&control.header), control.header.cmsg_len - CMSG_LEN(0));
    }
    return 1;
}

/* Finds what `path` leads to for the calling process, which may have other mounts. */
static void resolve(struct holdfast_connection *call) {
    char link[48];
    bool is_absolute = call->path[0] == '/';
    snprintf(link, sizeof link, "/proc/%d/%s", call->thread, is_absolute ? "root" : "cwd");
    int start = open(link, O_PATH | O_CLOEXEC);
    if (start < 0) return;
    struct open_how how = {
        .flags = O_PATH | O_CLOEXEC, .resolve = is_absolute ? RESOLVE_IN_ROOT : 0};
    int fd = (int)syscall(SYS_openat2, start, call->path, &how, sizeof how);
    /* openat2(2) can be filtered, and gives up on ".." while any file is being renamed. */
    if (fd < 0 && errno != ENOENT) {
        fd = openat(start, call->path + strspn(call->path, "/"), O_PATH | O_CLOEXEC);
    }
    close(start);
    if (fd < 0) return;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t size = readlink(link, call->resolved, sizeof call->resolved - 1);
    call->resolved[size < 0 ? 0 : size] = 0;
    close(fd);
}

int holdfast_connections_next(int listener, struct holdfast_connection *call) {
    struct pollfd waiting = {.fd = listener, .events = POLLIN};
    if (poll(&waiting, 1, -1) < 0) return -errno;
    if (!(waiting.revents & POLLIN)) return waiting.revents & POLLERR ? -EINTR : 0;
    struct seccomp_notif request = {0};
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &request) < 0) return -errno;
    call->id = request.id;
    call->thread = (pid_t)request.pid;
    call->path[0] = call->resolved[0] = 0;
    struct sockaddr_un address = {0};
    size_t size = (uint32_t)request.data.args[2];
    if (size > sizeof address) return 1;
    struct iovec to = {&address, size}, from = {(void *)(uintptr_t)request.data.args[1], size};
    if (process_vm_readv(call->thread, &to, 1, &from, 1, 0) < 0) return 1;
    if (address.sun_family != AF_UNIX || address.sun_path[0] == 0) return 1;
    memcpy(call->path, address.sun_path, sizeof address.sun_path);
    call->path[sizeof address.sun_path] = 0;
    resolve(call);
    return 1;
}

void holdfast_connections_answer(int listener, uint64_t id, int error) {
    struct seccomp_notif_resp answer = {
        .id = id, .error = -error, .flags = error == 0 ? SECCOMP_USER_NOTIF_FLAG_CONTINUE : 0};
    while (ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &answer) < 0 && errno == EINTR) {}
}

int holdfast_reopen(int fd, bool for_writing) {
    char link[32];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    int result = open(link, O_CLOEXEC | (for_writing ? O_WRONLY | O_APPEND : O_PATH));
    return result < 0 ? -errno : result;
}
