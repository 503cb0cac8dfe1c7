#ifndef C_HOLDFAST_RUN_H
#define C_HOLDFAST_RUN_H

/*
 * The Linux calls of holdfast-run that Swift cannot make directly. The conventions are those of
 * CHoldfastLinux.h: a failure is returned as -errno, and every descriptor is close-on-exec.
 */

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* ---- this process: self.c ---------------------------------------------------------------- */

/* Calls fork(2). The caller must have only one thread. */
pid_t holdfast_run_fork(void);
/* Returns the free pages of the heap and of the stack to the kernel. */
void holdfast_run_release_unused_memory(void);
/* Creates a pipe whose read end does not block. */
int holdfast_run_pipe(int ends[2]);

/* Blocks all signals, or none. */
void holdfast_run_block_signals(bool blocked);
/* Makes SIGALRM kill this process after `seconds`, unless an exec or a value of 0 cancels it. */
void holdfast_run_set_alarm(unsigned seconds);
/* Makes standard input a file with these bytes. Returns 0, or a negative errno value. */
int holdfast_run_set_input(const char *bytes, long count);
/* Returns a signalfd for SIGCHLD and SIGCONT that does not block. */
int holdfast_run_child_signalfd(void);

/* Sets the real, effective and saved IDs. The permitted capabilities are kept. */
int holdfast_run_set_user(uid_t user, gid_t group);
/* Forbids tracing, core dumps and access to /proc/PID/fd until the next exec. */
int holdfast_run_forbid_tracing(void);

/* Renames an entry of a directory. Fails with -EEXIST instead of replacing another. */
int holdfast_run_rename_new(int at, const char *name, const char *new_name);

/* Enters a new mount namespace, which receives the host's later mounts but passes none back. */
int holdfast_run_unshare_mounts(void);
/* Makes a directory and all mounts below it read-only. See mount_setattr(2). */
int holdfast_run_mount_read_only(const char *path);
/* Covers a directory with an empty, inaccessible one. */
int holdfast_run_mount_hidden(const char *path);
/* Covers a directory with the directory at `source`. */
int holdfast_run_mount_bind(const char *source, const char *path);

/* ---- sockets: sockets.c ------------------------------------------------------------------ */

/*
 * Starts a connection to a port of an IP address of `size` bytes, or to a Unix socket.
 * The socket does not block.
 *
 * A later failure to connect is the socket's pending error.
 */
int holdfast_run_connect_port(const uint8_t *host, size_t size, uint16_t port);
int holdfast_run_connect_path(const char *path);
/* Returns 1 if the socket is connected, 0 if it is still connecting, or its pending error. */
int holdfast_run_connection_state(int fd);

/* Creates a datagram socket for sd_notify(3) that does not block. */
int holdfast_run_notify_socket(const char *path);

/* Listens on a Unix stream socket that does not block. */
int holdfast_run_listen(const char *path);
/* Accepts a connection. Closes it and fails with -EACCES if it does not come from `user`. */
int holdfast_run_accept_user(int listener, uid_t user);

struct holdfast_run_sender {
    pid_t process;
    uid_t user;
    /* The ID of the sender's cgroup, even after it has exited. 0 before Linux 6.16. */
    uint64_t cgroup;
};

/*
 * Receives one datagram, and closes any descriptors that came with it.
 *
 * Returns its size. Fails with -EAGAIN, or with -EMSGSIZE if it is larger than `capacity`.
 */
ssize_t holdfast_run_receive(
    int fd, void *buffer, size_t capacity, struct holdfast_run_sender *sender);

struct holdfast_run_listener {
    uint64_t inode;
    uint64_t cgroup;    /* the ID of the cgroup that created the socket, or 0 if unknown */
    uid_t user;
    /* 0 if connections to `host` cannot reach it. Otherwise the highest value gets them. */
    int precedence;
};

/*
 * Lists up to `capacity` TCP sockets that listen on a port, and returns their number.
 *
 * It uses sock_diag(7), or /proc/net if the kernel lacks that.
 */
int holdfast_run_tcp_listeners(
    const uint8_t *host, size_t size, uint16_t port, struct holdfast_run_listener *listeners,
    int capacity);
/*
 * Returns the inode of the listening Unix socket that is bound to a file, or 0 if none is found.
 * `is_bound` is set to whether a stream socket is bound to the file, listening or not.
 */
uint64_t holdfast_run_unix_listener(dev_t device, ino_t inode, bool *is_bound);
/* Returns whether a file has an access control list. */
bool holdfast_run_has_acl(const char *path);

#endif
