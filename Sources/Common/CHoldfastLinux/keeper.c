/*
 * The keeper: a process that reads and closes the agent's untrusted descriptors.
 *
 * All of its threads run `serve`. A thread makes a call that can block only while another thread is
 * free, so each blocked call costs one thread and delays nothing else.
 */
#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

enum { free_thread_limit = 4, discard_batch = 4096 };

/* The epoll data of the agent's socket. The data of a pipe is its slot. */
static const uint64_t agent_event = UINT64_MAX;

struct slot {
    int fd;
    /* The request that filled the slot, or 0 if the slot is free. */
    uint32_t kind;
};

static int agent, poller;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* `lock` protects all of the following. */
static struct slot *slots;
static uint32_t slot_count;
/* The number of threads that are not in a call that can block. */
static int free_threads = 1;
/* A socket whose queue holds the discarded connections, or -1. */
static int discarded = -1;
static int discarded_sender = -1;
static int discarded_count;
/* The number of threads that are closing discarded connections. */
static int discarding_threads;

static void *serve(void *unused);

/* Releases the lock before a call that can block, and starts a thread if no other is free. */
static void begin_blocking(void) {
    if (--free_threads == 0 && holdfast_start_thread(serve, NULL) == 0) free_threads++;
    pthread_mutex_unlock(&lock);
}

static void end_blocking(void) {
    pthread_mutex_lock(&lock);
    free_threads++;
}

static void close_blocking(int fd) {
    begin_blocking();
    close(fd);
    end_blocking();
}

/* Sends a reply, and releases the lock while the agent's socket is full. */
static void reply(struct holdfast_keeper_message *message, size_t payload_size) {
    pthread_mutex_unlock(&lock);
    while (send(agent, message, sizeof *message + payload_size, MSG_NOSIGNAL) < 0
           && (errno == EINTR || errno == ENOBUFS || errno == ENOMEM)) {
        usleep(1000);
    }
    pthread_mutex_lock(&lock);
}

static void read_pipe(uint32_t slot) {
    struct {
        struct holdfast_keeper_message header;
        char bytes[HOLDFAST_KEEPER_CHUNK_BYTES];
    } chunk;
    int fd = slots[slot].fd;
    begin_blocking();
    ssize_t count = read(fd, chunk.bytes, sizeof chunk.bytes);
    bool is_empty = count < 0 && (errno == EAGAIN || errno == EINTR);
    end_blocking();
    if (is_empty) {
        if (holdfast_epoll_add(poller, fd, slot, false) == 0) return;
        /* The kernel is out of memory, so let the agent ask again. */
        begin_blocking();
        sleep(1);
        end_blocking();
    }
    chunk.header.kind = count > 0 || is_empty ? HOLDFAST_KEEPER_DATA : HOLDFAST_KEEPER_END;
    chunk.header.slot = slot;
    reply(&chunk.header, count > 0 ? (size_t)count : 0);
}

/*
 * Moves a connection into the queue of `discarded`. One close then releases many connections, so a
 * user cannot block one thread for each. A full queue moves into the queue of a new socket.
 */
static void discard(int fd) {
    int ends[2];
    if (holdfast_seqpacket_send(discarded_sender, "", 1, fd) < 0) {
        if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0) return;
        /* After a failure, a descriptor stays open until this process exits. */
        if (holdfast_seqpacket_send(ends[0], "", 1, discarded) == 0 && discarded >= 0) {
            close(discarded);
        }
        if (discarded_sender >= 0) close(discarded_sender);
        discarded_sender = ends[0];
        discarded = ends[1];
        if (holdfast_seqpacket_send(discarded_sender, "", 1, fd) < 0) return;
    }
    close(fd);
    discarded_count++;
}

/*
 * Closes a connection unless it has descriptors in its queue, and returns whether it has.
 *
 * The last unread byte stays, so that the peer gets ECONNRESET as it does without a keeper.
 */
static bool close_if_harmless(int fd) {
    /* After the shutdown, no descriptor can arrive. Descriptors always arrive with data. */
    shutdown(fd, SHUT_RD);
    int unread;
    while (ioctl(fd, FIONREAD, &unread) == 0) {
        char bytes[4096];
        struct iovec part = {.iov_base = bytes, .iov_len = sizeof bytes};
        struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1};
        ssize_t count = unread == 0 ? 0 : recvmsg(fd, &message, MSG_PEEK | MSG_DONTWAIT);
        if (message.msg_flags & MSG_CTRUNC) return false;
        if (count == unread) {
            close(fd);
            return true;
        }
        if (count <= 0 || recv(fd, bytes, (size_t)count, MSG_DONTWAIT) != count) return false;
    }
    return false;
}

static void close_connection(int fd) {
    if (close_if_harmless(fd)) return;
    shutdown(fd, SHUT_RDWR);
    discard(fd);
    while (discarded_count >= (discarding_threads == 0 ? 1 : discard_batch)) {
        int batch = discarded;
        close(discarded_sender);
        discarded = discarded_sender = -1;
        discarded_count = 0;
        discarding_threads++;
        close_blocking(batch);
        discarding_threads--;
    }
}

/* Exits without leaving a client waiting or an address in use, even if the exit blocks. */
static void stop(void) {
    for (uint32_t slot = 0; slot < slot_count; slot++) {
        int fd = slots[slot].fd;
        if (slots[slot].kind == HOLDFAST_KEEPER_CONNECTION && !close_if_harmless(fd)) {
            shutdown(fd, SHUT_RDWR);
        }
        if (slots[slot].kind != HOLDFAST_KEEPER_LISTENER) continue;
        /* The next agent may inherit the listener, so it must not be shut down. */
        holdfast_close_in_background(fd);
        for (int tries = 0; tries < 1000 && fcntl(fd, F_GETFD) >= 0; tries++) usleep(100);
    }
    _exit(0);
}

static void handle(struct holdfast_keeper_message request, int fd) {
    if (request.slot >= slot_count) {
        uint32_t count = 2 * request.slot + 64;
        struct slot *grown = realloc(slots, count * sizeof *slots);
        if (grown == NULL) stop();
        for (slots = grown; slot_count < count; slot_count++) slots[slot_count].kind = 0;
    }
    struct slot kept = slots[request.slot];
    switch (request.kind) {
    case HOLDFAST_KEEPER_READ:
        read_pipe(request.slot);
        break;
    case HOLDFAST_KEEPER_CLOSE:
        slots[request.slot].kind = 0;
        if (kept.fd < 0) break;
        if (kept.kind == HOLDFAST_KEEPER_CONNECTION) {
            close_connection(kept.fd);
        } else {
            close_blocking(kept.fd);
        }
        break;
    default:
        slots[request.slot] = (struct slot){fd, request.kind};
    }
}

static void *serve(void *unused) {
    /* Only the thread that holds this mutex waits, so no two threads see the same event. */
    static pthread_mutex_t waiting = PTHREAD_MUTEX_INITIALIZER;
    for (bool is_needed = true; is_needed;) {
        struct holdfast_event event;
        pthread_mutex_lock(&waiting);
        while (holdfast_epoll_wait(poller, &event, 1, -1) != 1) {}
        pthread_mutex_lock(&lock);
        struct holdfast_keeper_message message = {HOLDFAST_KEEPER_DATA, (uint32_t)event.data};
        int fd = -1;
        if (event.data != agent_event) {
            holdfast_epoll_remove(poller, slots[message.slot].fd);
        } else if (holdfast_seqpacket_receive(agent, &message, sizeof message, &fd) <= 0) {
            stop();
        }
        pthread_mutex_unlock(&waiting);
        if (event.data == agent_event) {
            handle(message, fd);
        } else {
            /* Read only on request, so that the output stays in the pipe if the agent hangs. */
            reply(&message, 0);
        }
        is_needed = free_threads <= free_thread_limit || gettid() == getpid();
        if (!is_needed) free_threads--;
        pthread_mutex_unlock(&lock);
    }
    return unused;
}

int holdfast_keeper_start(void) {
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0) return -errno;
    pid_t child = fork();
    if (child == 0) {
        sigset_t all;
        sigfillset(&all);
        sigprocmask(SIG_SETMASK, &all, NULL);
        agent = ends[1];
        holdfast_close_others(agent, agent);
        for (int fd = 0; fd <= 2; fd++) {
            if (fd != agent) close(fd);
        }
        holdfast_rename_process("hf-keeper");
        poller = holdfast_epoll_create();
        if (holdfast_epoll_add(poller, agent, agent_event, false) == 0) serve(NULL);
        _exit(1);
    }
    int result = child < 0 ? -errno : ends[0];
    close(ends[1]);
    if (child < 0) close(ends[0]);
    return result;
}

int holdfast_keeper_send(int keeper, struct holdfast_keeper_message request, int attached) {
    for (;;) {
        int result = holdfast_seqpacket_send(keeper, &request, sizeof request, attached);
        if (result == 0 || result == -EPIPE || result == -ECONNRESET || result == -EBADF) {
            return result;
        }
        /* The socket is full, or the kernel has no room for another descriptor in flight. */
        struct pollfd room = {.fd = keeper, .events = POLLOUT};
        poll(&room, result == -EAGAIN, 1);
    }
}
