#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#ifndef MCL_ONFAULT
#define MCL_ONFAULT 4
#endif

/* Each of 16,384 runs has a log pipe and may have a runner's connection. */
enum { kind_unregister = 1, kind_register = 2, holder_limit = 49152 };

struct message {
    int32_t kind;
    struct holdfast_holder holder;
};

/* Only the sentinel uses this table. Other processes never touch its pages, so it is free. */
static struct holdfast_holder holders[holder_limit];
static int holder_count;

/* Closes a holder's descriptor. A user can block the last close of a pipe, so use a thread. */
static void release(struct holdfast_holder holder) {
    if (holder.number & HOLDFAST_PIPE_BIT) {
        holdfast_close_in_background(holder.pidfd);
    } else {
        close(holder.pidfd);
    }
}

static void unregister(uint32_t number) {
    for (int index = holder_count - 1; index >= 0; index--) {
        if (holders[index].number != number) continue;
        release(holders[index]);
        holders[index] = holders[--holder_count];
    }
}

static void handle(struct message message, int fd) {
    /* A registration replaces an earlier one, whose unregistration may have been dropped. */
    unregister(message.holder.number);
    if (message.kind == kind_unregister) {
        if (fd >= 0) close(fd);
        return;
    }
    /* Exit if the table is full or the descriptor was lost. The guard then stops granting. */
    if (holder_count == holder_limit || fd < 0) _exit(2);
    message.holder.pidfd = fd;
    holders[holder_count++] = message.holder;
}

void holdfast_rename_process(const char *name) {
    char text[2048];
    int fd = open("/proc/self/stat", O_RDONLY | O_CLOEXEC);
    ssize_t size = fd < 0 ? -1 : holdfast_read_start(fd, text, sizeof text - 1);
    if (fd >= 0) close(fd);
    text[size < 0 ? 0 : size] = 0;
    /* Field 2 ends at the last parenthesis. Fields 48 and 49 delimit the command line. */
    const char *field = strrchr(text, ')');
    for (int index = 2; index < 48 && field != NULL; index++) field = strchr(field + 1, ' ');
    unsigned long start, end;
    if (field != NULL && sscanf(field, "%lu %lu", &start, &end) == 2 && start > 0 && end > start) {
        memset((char *)start, 0, end - start);
        snprintf((char *)start, end - start, "%s", name);
    }
    prctl(PR_SET_NAME, name, 0, 0, 0);
}

void holdfast_become_resident(const char *name) {
    mlockall(MCL_CURRENT | MCL_ONFAULT);
    holdfast_rename_process(name);
}

static void detach(int socket, int guard) {
    sigset_t all;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
    /* A signal to the guard's process group must not reach the sentinel. */
    setsid();
    /* A stopped sentinel continues when the guard dies. */
    prctl(PR_SET_PDEATHSIG, SIGCONT, 0, 0, 0);
    holdfast_close_others(socket, guard);
    holdfast_become_realtime();
    holdfast_become_resident("hf-sentinel");
}

/*
 * Handles messages until the guard dies. The socket alone cannot detect that, because a child that
 * is stuck before its exec can hold a copy of the guard's end.
 */
static void await_death(int socket, int guard) {
    for (;;) {
        struct pollfd waiting[2] = {
            {.fd = socket, .events = POLLIN}, {.fd = guard, .events = POLLIN}};
        if (poll(waiting, 2, -1) < 0) continue;
        struct message message = {0};
        int fd = -1;
        ssize_t size = holdfast_seqpacket_receive(socket, &message, sizeof message, &fd);
        if (size == sizeof message) {
            handle(message, fd);
        } else if (size != -EINTR && (size != -EAGAIN || waiting[1].revents != 0)) {
            return;
        }
    }
}

static void kill_known(const char *runs) {
    /* Signal the holders first: only the sentinel knows them, and cgroup.kill can block. */
    for (int index = 0; index < holder_count; index++) {
        holdfast_pidfd_send_signal(holders[index].pidfd, holders[index].root ? SIGSTOP : SIGKILL);
    }
    int directory = holdfast_open_directory(AT_FDCWD, runs);
    if (directory >= 0) holdfast_cgroup_kill(directory);
}

int holdfast_sentinel_start(const char *runs, pid_t *number) {
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) < 0) {
        return -errno;
    }
    int guard = holdfast_pidfd_open(getpid());
    pid_t child = guard < 0 ? -1 : fork();
    *number = child;
    if (child == 0) {
        detach(ends[1], guard);
        await_death(ends[1], guard);
        kill_known(runs);
        return 0;
    }
    int result = guard < 0 ? guard : child < 0 ? -errno : ends[0];
    if (guard >= 0) close(guard);
    close(ends[1]);
    if (child < 0) close(ends[0]);
    return result;
}

const struct holdfast_holder *holdfast_sentinel_holders(int *count) {
    *count = holder_count;
    return holders;
}

static int submit(int sentinel, struct message message, int fd, int timeout_ms) {
    for (int waited_ms = 0;; waited_ms++) {
        int result = holdfast_seqpacket_send(sentinel, &message, sizeof message, fd);
        /* Retry if the socket is full, or this user has too many descriptors in flight. */
        if ((result != -EAGAIN && result != -ETOOMANYREFS) || waited_ms >= timeout_ms) {
            return result;
        }
        struct pollfd room = {.fd = sentinel, .events = POLLOUT};
        poll(&room, result == -EAGAIN, 1);
    }
}

int holdfast_sentinel_register(int sentinel, struct holdfast_holder holder, int timeout_ms) {
    return submit(sentinel, (struct message){kind_register, holder}, holder.pidfd, timeout_ms);
}

int holdfast_sentinel_unregister(int sentinel, uint32_t number, int timeout_ms) {
    struct message message = {kind_unregister, {.number = number}};
    return submit(sentinel, message, -1, timeout_ms);
}

int holdfast_kill_switch_create(int ends[2]) {
    return socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0 ? -errno : 0;
}

int holdfast_kill_switch_arm(int end, pid_t group) {
    bool is_armed = fcntl(end, F_SETOWN, -group) == 0 && fcntl(end, F_SETSIG, SIGKILL) == 0
        && fcntl(end, F_SETFL, O_ASYNC) == 0;
    return is_armed ? 0 : -errno;
}
