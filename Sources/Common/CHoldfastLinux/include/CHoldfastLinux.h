#ifndef C_HOLDFAST_LINUX_H
#define C_HOLDFAST_LINUX_H

/*
 * Linux calls that Swift cannot make directly: system calls without a libc wrapper, macros and
 * variadic functions. Nothing else belongs here. These functions contain no policy, and do not
 * allocate or log, except after a crash. Only three files keep state: sentinel.c has the sentinel's
 * table of holders, and suspended.c and crash.c have the settings of their signal handlers.
 *
 * Conventions for every function below:
 *   - It returns 0 or a positive result on success, and -errno on failure. `errno` itself is left
 *     undefined, so that no caller can depend on a stale value.
 *   - Every returned descriptor is close-on-exec and owned by the caller.
 *   - It is thread-safe, unless it uses that state.
 *   - It is async-signal-safe only if its comment says so.
 *   - An interrupted call is not retried: -EINTR is returned to the caller.
 *
 * Requires Linux 5.14 with cgroup v2. Newer features that are missing are reported as -ENOSYS.
 */

#include <malloc.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/xattr.h>

/* ---- processes: pidfd.c ------------------------------------------------------------------ */

/*
 * Opens a pidfd for process `pid`. It never refers to a later process that reuses the
 * PID.
 *
 * The process must be an unreaped child of the caller, or otherwise be known to be alive.
 * If it is not, the pidfd may refer to an unrelated process.
 * Returns the pidfd, which becomes readable when the process exits. Fails with -ESRCH (no
 * such process, or a thread ID), -EINVAL (pid <= 0), -EMFILE, -ENFILE, -ENOMEM or -ENOSYS
 * (before Linux 5.3).
 * Async-signal-safe. See pidfd_open(2).
 */
int holdfast_pidfd_open(pid_t pid);

/*
 * Sends `signal` to the process that `pidfd` refers to. Signal 0 only checks that it exists.
 *
 * Returns 0 on success. Signaling a zombie succeeds and has no effect. Fails with -ESRCH (exited
 * and reaped), -EPERM, -EINVAL (invalid signal), -EBADF or -ENOSYS (before Linux 5.1).
 *
 * Async-signal-safe. See pidfd_send_signal(2).
 */
int holdfast_pidfd_send_signal(int pidfd, int signal);

/* The exit status of a child process. */
struct holdfast_exit {
    int32_t code;       /* the exit code, or the signal number */
    bool is_signal;
    bool dumped_core;
    /* The resource use of the process and of the descendants that it has waited for. */
    uint64_t cpu_microseconds, peak_memory_bytes;
};

/*
 * Reaps the child that `pidfd` refers to if it has exited. Never blocks.
 *
 * Returns 1 and fills `*ended`, or 0 if the child is still running. Fails with -ECHILD (not a
 * child, or already reaped) or -EBADF. See P_PIDFD in waitid(2), since Linux 5.4.
 */
int holdfast_reap(int pidfd, struct holdfast_exit *ended);

/* Like holdfast_reap, but blocks until the child exits. Fails with -ECHILD, -EBADF or -EINTR. */
int holdfast_wait_and_reap(int pidfd, struct holdfast_exit *ended);

/*
 * Returns the PID of a child that has exited, without reaping it. Never blocks.
 *
 * Returns 0 if no child has exited. Fails with -ECHILD if there are no children.
 */
pid_t holdfast_peek_exited_child(void);

/* Reaps child `pid` if it has exited. Returns 1, or 0 if it is running. Fails with -ECHILD. */
int holdfast_reap_pid(pid_t pid, struct holdfast_exit *ended);

/* ---- the virtual machine's clock: vmclock.c ---------------------------------------------- */

struct holdfast_vmclock {
    /* Changes when the machine is paused, migrated or cloned without its clocks showing it. */
    uint64_t marker;
    /* Changes when the machine is restored from a snapshot. 0 if `has_generation` is false. */
    uint64_t generation;
    bool has_generation;
};

/*
 * Maps the page of a vmclock device such as /dev/vmclock0 (Linux 6.13, QEMU).
 *
 * Returns NULL if the device is missing or is not a vmclock. The page is never unmapped.
 */
const void *holdfast_vmclock_map(const char *path);
/*
 * Reads the page as a seqlock: its sequence number is odd while the hypervisor is writing.
 *
 * Returns false if the write did not finish within a few microseconds. `*reading` may then be
 * inconsistent. Only reads memory, so it is async-signal-safe.
 */
bool holdfast_vmclock_read(const void *page, struct holdfast_vmclock *reading);

/* ---- launching: launch.c ----------------------------------------------------------------- */

/* The steps of a launch. The values match those of HoldfastGuardCore.LaunchStep. */
enum holdfast_launch_step {
    HOLDFAST_STEP_CONTAINMENT = 1,
    HOLDFAST_STEP_CLONE = 3,
    HOLDFAST_STEP_SESSION = 4,
    HOLDFAST_STEP_SIGNALS = 5,
    HOLDFAST_STEP_STREAMS = 6,
    HOLDFAST_STEP_DIRECTORY = 7,
    HOLDFAST_STEP_LIMITS = 8,
    HOLDFAST_STEP_GROUPS = 9,
    HOLDFAST_STEP_USER = 10,
    HOLDFAST_STEP_PARENT_DEATH = 11,
    HOLDFAST_STEP_DESCRIPTORS = 12,
    HOLDFAST_STEP_EXECUTE = 13,
    HOLDFAST_STEP_PROGRAM_RULE = 14,
    HOLDFAST_STEP_SHELL_RULE = 15,
    HOLDFAST_STEP_DIRECTORY_RULE = 16,
    HOLDFAST_STEP_RUNNER = 17,
    HOLDFAST_STEP_RUNNER_OWNER = 18,
    HOLDFAST_STEP_PROGRAM_OWNER = 19,
    HOLDFAST_STEP_PATH_OWNER = 20,
    HOLDFAST_STEP_EXEC_FILTER = 21,
    /* Not a system error: the launch deadline passed (G5), or may have during a pause (S8). */
    HOLDFAST_STEP_DEADLINE = 64,
    /* Setting an attribute, after the switch of user. The attribute's number is added. */
    HOLDFAST_STEP_ATTRIBUTE = 128,
};

/* A process attribute of the child. The numbers match those of HoldfastCore.ProcessAttribute. */
struct holdfast_attribute {
    uint8_t number;     /* 1 to 127 */
    int32_t value;
};

/* The parameters of a launch, prepared before the fork. The pointers are borrowed, not copied. */
struct holdfast_launch {
    const char *executable;
    char *const *arguments;     /* NULL-terminated */
    char *const *environment;   /* NULL-terminated */
    const char *directory;
    /* The program rules (G17). Both are NULL-terminated. See ExecRestrictions. */
    char *const *allowed_directories;
    char *const *forbidden_programs;
    /* Whether only root may control the program, its interpreter and PATH (G25). */
    bool needs_root_control;
    /* The index in `environment` of the entry whose value is the standard input, or -1. */
    int32_t input_entry;
    uint32_t user, group;
    const uint32_t *groups;
    uint32_t group_count;
    /* The child has the caller's user and group, so EPERM from setgroups(2) is ignored. */
    bool same_identity;
    const struct holdfast_attribute *attributes;    /* an unknown one fails with -ENOSYS */
    uint32_t attribute_count;
    int input, output;          /* standard input; standard output and standard error */
    /*
     * The descriptors 4 to 6 of holdfast-run, each of them or -1. If the first is set, the child
     * executes the program `runner` instead, and leaves the user, the groups, the directory and the
     * program rules to it (G19).
     */
    int runner_descriptors[3];
    const char *runner;
    char *const *runner_arguments, *const *runner_environment;  /* NULL-terminated */
    /*
     * The socket of the helper that judges the run's programs, or -1 if they are free (G32). It gets
     * `exec_request`, with the filter's listener. Without CAP_SYS_ADMIN, the filter takes away setuid
     * programs. It is then installed only if the caller could use one of `daemon_sockets`, which is
     * NULL-terminated.
     */
    int exec_helper;
    const void *exec_request;
    size_t exec_request_size;
    char *const *daemon_sockets;
    int cgroup;                 /* the cgroup directory to clone the child into, or -1 */
    int cgroup_procs;           /* an open cgroup.procs for the child to move itself, or -1 */
    uint64_t open_files_soft, open_files_hard;
    uint64_t rlimit_tag;        /* becomes the soft RLIMIT_LOCKS; 0 leaves it unchanged */
    uint64_t timer_slack;       /* in nanoseconds; 0 leaves it unchanged */
    /* The launch deadline, in nanoseconds of CLOCK_BOOTTIME and CLOCK_MONOTONIC_RAW. */
    int64_t deadline_boot, deadline_raw;
    /* A mapped vmclock page, or NULL. The launch fails if it differs from `vmclock_seen`. */
    const void *vmclock;
    struct holdfast_vmclock vmclock_seen;

    /* Set by holdfast_launch. */
    pid_t process;
    int pidfd;
    int report;                 /* for holdfast_launch_progress; hangs up on exec or exit */
    /* Set in the process in which a step fails. */
    int32_t failed_step, error;
    bool is_filtered;           /* set in the child, once the helper has its listener */
};

enum holdfast_launch_state {
    HOLDFAST_LAUNCH_PREPARING,
    HOLDFAST_LAUNCH_FAILED,
    HOLDFAST_LAUNCH_EXECUTING,
};

/* A progress report. While preparing, `step` and `error` apply only if the child is killed. */
struct holdfast_launch_report {
    int32_t step, error;
    enum holdfast_launch_state state;
    bool is_filtered;
};

/* Returns the child's latest report, or all zeros. Never blocks, and does not consume it. */
struct holdfast_launch_report holdfast_launch_progress(int socket);
/* Waits up to `milliseconds` for the child to execute its command or exit. */
void holdfast_launch_await(int socket, int milliseconds);

/*
 * Forks a child that executes a command, and returns without waiting for the exec.
 *
 * The child is killed at the deadline unless it has executed by then. It also gets SIGKILL when the
 * calling *thread* exits (PR_SET_PDEATHSIG), so call this only from a long-lived thread.
 *
 * Returns 0 if a process was created. `process`, `pidfd` and `report` are then set, and the caller
 * must reap the child. Otherwise fails with an error of clone3(2): -EAGAIN, -ENOMEM, -EACCES,
 * -EBUSY, -ENODEV (the cgroup is gone), -EMFILE, -ENOSYS or -EPERM. No process exists after a
 * failure.
 */
int holdfast_launch(struct holdfast_launch *plan);

/*
 * Perform the last steps of a launch in the calling process, so that holdfast-run applies the same
 * program rules (G17). They use only the command, the directory and the rules. `report` must be -1.
 * A failure also sets `failed_step`. holdfast_launch_execute returns only if it fails, and
 * holdfast_launch_check_program does all that it does but the exec.
 */
int holdfast_launch_enter_directory(struct holdfast_launch *plan);
int holdfast_launch_check_program(struct holdfast_launch *plan);
int holdfast_launch_execute(struct holdfast_launch *plan);

/* Returns 0 if no more users can modify holdfast-run than the calling program, and else -EPERM or -errno. */
int holdfast_check_runner(const char *path);

/*
 * Returns whether no user but root can change what a path leads to, or create it if it is missing.
 * The owner of the calling program counts as root, because that user can replace the program.
 */
bool holdfast_is_root_controlled(const char *path);

/* ---- the programs of runs: exec_filter.c ---------------------------------------------------- */

/*
 * Makes execve(2) and execveat(2) wait for an answer, in the calling thread and all of its
 * descendants.
 *
 * Returns the listener. Fails with -EACCES without CAP_SYS_ADMIN or PR_SET_NO_NEW_PRIVS, and with
 * -EBUSY if another filter has a listener. Async-signal-safe. See seccomp_unotify(2).
 */
int holdfast_exec_filter(void);

/* A call that waits for its answer. The addresses are in the caller's memory. */
struct holdfast_exec {
    uint64_t id;
    pid_t thread;
    uint64_t path, arguments;
    uint8_t pointer_size;
};

/*
 * Waits for the next call.
 *
 * Returns 1, or 0 when all filtered processes are gone. Fails with -EINTR, or with -ENOENT if the
 * caller was interrupted.
 */
int holdfast_exec_next(int listener, struct holdfast_exec *call);
/*
 * Copies the start of a string from the caller, and returns the length of that part. `capacity` is
 * at most 4096. It blocks if the memory is mapped from a file system that hangs.
 */
ssize_t holdfast_exec_text(
    const struct holdfast_exec *call, uint64_t address, void *buffer, size_t capacity);
/* Returns the address of an argument, or 0 at the end of the list. */
uint64_t holdfast_exec_argument(const struct holdfast_exec *call, uint32_t index);
/* Returns whether the call still waits, which proves that its thread's ID was not reused. */
bool holdfast_exec_is_waiting(int listener, uint64_t id);
/* Lets the call continue if `error` is 0, and otherwise makes it fail. */
void holdfast_exec_answer(int listener, uint64_t id, int error);

/* ---- background work: background.c ---------------------------------------------------------- */

/*
 * Starts the program `arguments[0]` without waiting for its exec. It gets SIGALRM after `seconds`.
 *
 * `input` becomes its standard input, unless it is -1. With `is_runner`, the child first calls
 * holdfast_check_runner. Returns its pidfd, and stores in `*output` a memfd that collects its standard output.
 */
int holdfast_start_command(char *const *arguments, unsigned seconds, int input, bool is_runner, int *output);

/* Calls `run` on a new detached thread. Fails with an error of pthread_create(3). */
int holdfast_start_thread(void *(*run)(void *), void *argument);
/* Closes a descriptor on a new thread. It stays open if no thread can be created. */
void holdfast_close_in_background(int fd);

/* ---- waiting: events.c ------------------------------------------------------------------- */

int holdfast_epoll_create(void);

/*
 * Adds a descriptor to, or removes it from, an epoll set. `data` is returned with its events.
 *
 * If `urgent` is set, waits for EPOLLPRI (a change to cgroup.events) instead of input. Fails with
 * -EEXIST, -ENOENT, -ENOMEM, -ENOSPC or -EPERM (the file does not support polling).
 */
int holdfast_epoll_add(int epoll, int fd, uint64_t data, bool urgent);
int holdfast_epoll_remove(int epoll, int fd);
/* Adds a descriptor that is reported once each time that more input arrives. */
int holdfast_epoll_add_edge_triggered(int epoll, int fd);
/* Adds or removes a descriptor that is polled only for writability. */
int holdfast_epoll_set_writing(int epoll, int fd, uint64_t data, bool writing);
/* Sets the events for which a descriptor is polled. Adds or removes the descriptor if necessary. */
int holdfast_epoll_set_interest(int epoll, int fd, uint64_t data, bool reading, bool writing);

struct holdfast_event {
    uint64_t data;
    bool readable;      /* also set on hangup or error, which a read then reports */
    bool writable;
};

/*
 * Waits for up to `capacity` events, and at most 64.
 *
 * Returns the number of events. Fails with -EINTR.
 */
int holdfast_epoll_wait(
    int epoll, struct holdfast_event *events, int capacity, int timeout_milliseconds);

/* Creates a timerfd on CLOCK_BOOTTIME. */
int holdfast_timerfd_create(void);
/* Sets the timer to expire once, after `nanoseconds`. A value below 1 expires immediately. */
int holdfast_timerfd_set(int timer, int64_t nanoseconds);
int holdfast_timerfd_disarm(int timer);

/* Blocks SIGTERM, SIGINT, SIGCHLD, SIGHUP and SIGPIPE for the calling thread. */
int holdfast_block_signals(void);
/* Returns whether SIGTERM or SIGINT is pending. Does not consume the signal. */
bool holdfast_is_termination_pending(void);
/*
 * Blocks the same signals as holdfast_block_signals.
 *
 * Returns a signalfd for SIGTERM, SIGINT, SIGHUP and SIGCHLD.
 */
int holdfast_signalfd_create(void);
/* Returns the number of the next pending signal, or 0 if there is none. */
int holdfast_signalfd_read(int fd);

/* Creates an eventfd, which is readable while its counter is above 0. */
int holdfast_eventfd_create(void);

/* Waits until `fd` is readable. Returns 1, or 0 after `milliseconds`. Fails with -EINTR. */
int holdfast_poll_one(int fd, int milliseconds);
/*
 * Waits until either descriptor is readable or, if `writing` is set, the first is writable.
 *
 * Returns 1 if the first is ready, 2 if the second is, and 3 for both. Fails with -EINTR.
 */
int holdfast_poll_two(int first, bool writing, int second);

/* ---- sockets: seqpacket.c ---------------------------------------------------------------- */

/* Listens on `path` with mode 0600, non-blocking. Fails with -ENAMETOOLONG, or as bind(2). */
int holdfast_seqpacket_listen(const char *path);
/* Connects to `path`. Fails with -ENAMETOOLONG, or as connect(2), such as with -ECONNREFUSED. */
int holdfast_seqpacket_connect(const char *path);
/* Accepts one connection without blocking. Fails with -EAGAIN if none is pending. */
int holdfast_seqpacket_accept(int listener);

struct holdfast_peer {
    pid_t process;
    uid_t user;
    gid_t group;
};

/* Gets the peer's credentials as of the time of the connection. See SO_PEERCRED in unix(7). */
int holdfast_peer(int fd, struct holdfast_peer *peer);
/*
 * Returns a pidfd for the process that created the other end of a socket.
 *
 * Fails with -ENOPROTOOPT before Linux 6.5, and with -ESRCH if the process is gone.
 */
int holdfast_peer_pidfd(int fd);

/*
 * Sends one packet, and passes the descriptor `attached` unless it is -1. Never blocks.
 *
 * Returns 0 on success. Fails with -EAGAIN (the buffer is full), -EPIPE, -ECONNRESET, -EMSGSIZE or
 * -ETOOMANYREFS. Never raises SIGPIPE.
 */
int holdfast_seqpacket_send(int fd, const void *bytes, size_t count, int attached);

/* Returns the size of the next packet without consuming it, 0 at end of file, or -EAGAIN. */
ssize_t holdfast_seqpacket_next_size(int fd);

/* Creates a pair of connected, close-on-exec sockets in blocking mode. */
int holdfast_seqpacket_pair(int ends[2]);

/*
 * Receives one packet from a peer that must not make the caller close a descriptor (G12).
 *
 * Returns the size of the packet, truncated to `capacity`, 0 at end of file, or -EAGAIN. A packet
 * that carries a descriptor stays in the socket, and the result is -EPROTO.
 */
ssize_t holdfast_seqpacket_receive_plain(int fd, void *buffer, size_t capacity);

/*
 * Returns the size of the next packet, 0 at end of file, or -EAGAIN, without removing the packet.
 *
 * Fails with -EPROTO if the packet carries a descriptor.
 */
ssize_t holdfast_seqpacket_next_plain_size(int fd);

/*
 * Receives one packet. Never blocks.
 *
 * Returns its size, or 0 at end of file. Sets `*attached` to the descriptor that was passed with
 * it, or -1. Any further descriptors are closed. Fails with -EAGAIN, -ECONNRESET, or -EMSGSIZE if
 * the packet is larger than `capacity`.
 */
ssize_t holdfast_seqpacket_receive(int fd, void *buffer, size_t capacity, int *attached);

/* ---- this process: self.c ---------------------------------------------------------------- */

/* Reads CLOCK_BOOTTIME, CLOCK_MONOTONIC and its raw variant in nanoseconds. Async-signal-safe. */
void holdfast_clocks(int64_t *boot, int64_t *monotonic, int64_t *raw);

/*
 * Evicts the program's code pages. Pages that are used again are reloaded from the program file.
 *
 * Call this before locking memory. Fails with -EINVAL afterward.
 */
int holdfast_evict_code_pages(void);

/*
 * Writes a line to standard error in one call, and never blocks. The line is dropped if the
 * descriptor is not writable. It is truncated to PIPE_BUF bytes, because a pipe that is writable
 * has room for at least that many (pipe(7)).
 */
void holdfast_write_error(const void *line, size_t size);
/* Locks all current and future pages once they are touched. Fails with -EPERM or -ENOMEM. */
int holdfast_lock_memory(void);
/* Does the same for the program and its libraries only, as far as RLIMIT_MEMLOCK permits. */
void holdfast_lock_code(void);
/* Sets SCHED_FIFO, above holdfast_enable_realtime and not inherited. Fails with -EPERM. */
int holdfast_become_realtime(void);
/* Sets the lowest SCHED_RR priority for this thread and, if `inherited`, its new threads. */
int holdfast_enable_realtime(bool inherited);
/* Returns this thread to the default scheduling policy. */
int holdfast_disable_realtime(void);
/* Sets this process's oom_score_adj to -1000 if `score` is negative, else 0. Fails with -EACCES. */
int holdfast_set_oom_score(int score);
/* Raises the soft limit on open files to the hard limit, and stores the previous limits. */
int holdfast_raise_open_files(uint64_t *soft, uint64_t *hard);
/* Sets PR_SET_NO_NEW_PRIVS. */
int holdfast_forbid_new_privileges(void);

/* Makes this process adopt its orphaned descendants. */
int holdfast_become_subreaper(void);

/* Returns 1 if the kernel reports the wall clock as synchronized, 0 if not, or -errno. */
int holdfast_clock_is_synchronized(void);

/* Returns the statfs(2) type of an open file's file system, or 0 if it is unknown. */
uint32_t holdfast_filesystem_type(int fd);

/*
 * Creates the watchdog timer of G4, which sends SIGKILL to this process when it expires.
 *
 * The timer starts disarmed. Returns 0 and sets `*timer`. See timer_create(2).
 */
int holdfast_kill_timer_create(int32_t *timer);
/* Sets the timer to an absolute CLOCK_BOOTTIME time. 0 disarms it. Async-signal-safe. */
int holdfast_kill_timer_set(int32_t timer, int64_t boot_nanoseconds);

/* ---- re-executing this process: reexec.c ---------------------------------------------------- */

/* Returns the path that was passed to execve(2) for this process (AT_EXECFN), or NULL. */
const char *holdfast_program_path(void);
/* Returns whether `path` is a regular file that this process may execute. */
bool holdfast_is_executable(const char *path);

/*
 * Creates a sealed, and therefore immutable, memfd that contains the given bytes.
 *
 * Returns its descriptor. Fails with -EMFILE, -ENFILE, -ENOMEM or -ENOSPC. Needs Linux 3.17.
 */
int holdfast_memfd_create(const char *name, const void *bytes, size_t count);
/* Returns the size of a sealed memfd. Fails with -EBADF, -EINVAL (no memfd), -EPERM (unsealed). */
int64_t holdfast_memfd_size(int fd);

/* Sets whether `fd` stays open across execve(2). Fails with -EBADF. */
int holdfast_set_inherited(int fd, bool inherited);
/* Returns 1 for a listening socket, and 0 for any other. Fails with -EBADF or -ENOTSOCK. */
int holdfast_is_listener(int fd);
bool holdfast_is_pipe(int fd);
/* Returns 1 if `pidfd` refers to an unreaped child, and 0 if not. Fails with -EBADF or -EINVAL. */
int holdfast_is_child(int pidfd);

/*
 * Terminates this process with SIGALRM after `nanoseconds`, or immediately if that is not positive.
 * Uses ITIMER_REAL, which unlike a POSIX timer survives execve(2).
 *
 * Also unblocks SIGALRM and restores its default action. Both settings survive execve(2). The
 * signal does not terminate a stopped process, and time in suspend is not counted.
 */
int holdfast_alarm_set(int64_t nanoseconds);
int holdfast_alarm_clear(void);

/*
 * Starts a child that sends SIGKILL to this process at an absolute CLOCK_BOOTTIME time, even if
 * this process is stopped. The child dies with this process, which must be single-threaded.
 *
 * Returns the child's PID once it is ready. Fails with an error of fork(2), or -ETIMEDOUT.
 */
pid_t holdfast_watchdog_start(int64_t boot_nanoseconds);
/*
 * Kills a child, and reaps it if it exits within 100 ms.
 *
 * Fails with -ECHILD, without killing anything, if the process is not a child of the caller.
 */
int holdfast_kill_and_reap(pid_t number);
/* Continues a child if a signal has stopped it, and returns whether it was stopped. */
bool holdfast_continue_child(pid_t number);

/* ---- a child that is suspended before its exec: suspended.c --------------------------------- */

struct holdfast_suspended {
    pid_t process;
    int pidfd;
    int resume_fd, error_fd, exit_fd;  /* the caller's ends of the pipes */
    int resume_result;                 /* valid once `resume_fd` is -1 */
    int wait_status;                   /* the command's wait status, or -1 if it is not known */
};

/*
 * Forks a child that waits before its exec. It shares the terminal, process group and descriptors.
 *
 * The child exits if this process exits before resuming it. This process must be single-threaded.
 * `agent_socket` is passed to `holdfast_fork_for_lock`.
 * Fails with an error of pipe2(2), fork(2) or pidfd_open(2).
 */
int holdfast_suspended_start(
    char *const *arguments, const char *agent_socket, struct holdfast_suspended *handle);
/*
 * Lets the suspended child execute its command, which is looked up in PATH. `environment` is a flag
 * byte, one or more NUL-terminated NAME=VALUE entries to add, and a final NUL.
 *
 * If the flag is not 0, the suspended child runs the command as its own child, and exits only after
 * all of the command's descendants have exited. `exit_fd` becomes readable when the command itself
 * exits. From then on, the child forwards signals to the surviving processes.
 *
 * Returns 0 once the command is executing. Fails with an error of execvp(3), or with -EPIPE if the
 * child is gone. A repeated call returns the same result.
 *
 * From then on, SIGTERM, SIGHUP, SIGUSR1, SIGUSR2, SIGINT, SIGQUIT, SIGTSTP and SIGCONT are
 * forwarded from this process to the child, unless they are ignored. A keyboard signal that the
 * terminal sends to both is delivered only once. SIGTSTP also stops this process.
 */
int holdfast_suspended_resume(struct holdfast_suspended *handle, const char *environment, size_t size);
/*
 * Waits for the command to exit, and reaps the child unless it supervises. A repeated call returns
 * the same result. Fails with -ECHILD.
 */
int holdfast_suspended_wait(struct holdfast_suspended *handle, struct holdfast_exit *ended);
/*
 * Returns the PID of a process that has outlived the command below a supervising child. Returns the
 * child's own PID if the kernel does not list children (CONFIG_PROC_CHILDREN).
 */
pid_t holdfast_suspended_survivor(const struct holdfast_suspended *handle);

/* ---- starting a lock holder inside its cgroup (G13): lock_cgroup.c ------------------------ */

/* The name of a cgroup that a client has created continues with its PID and a random number. */
#define HOLDFAST_CLIENT_CGROUP_PREFIX "holdfast-lock.client."

/*
 * Like fork(2), but starts the child in a new cgroup below the current one, which the guard can
 * claim for a lock. Moving the child there later would wait about 12 ms for an RCU grace period.
 *
 * The child stays in the current cgroup if the kernel does not permit this, or if the user is
 * neither root nor the owner of `agent_socket`. This process must be single-threaded.
 */
pid_t holdfast_fork_for_lock(const char *agent_socket);
/*
 * Removes the empty cgroups that this process or a dead one has created and no guard has claimed.
 * Call it after the child has been reaped. The next `holdfast_fork_for_lock` removes them too.
 */
void holdfast_remove_unclaimed_cgroups(void);
/* Returns whether a cgroup belongs to `owner` and is private. A guard claims it with fchmod(2). */
bool holdfast_is_unclaimed_cgroup(int at, const char *name, uid_t owner);

/* Returns the path with which this program was executed. */
const char *holdfast_executed_path(void);
/* Sets the name that ps(1) shows. Call it on the main thread. */
void holdfast_set_process_name(const char *name);

/* ---- killing jobs and lock holders when this process dies: sentinel.c --------------------- */

/* Set in `number` for a log pipe, which the sentinel only keeps open (G12). */
static const uint32_t HOLDFAST_PIPE_BIT = 1U << 31;

/* A lock holder that the sentinel kills. */
struct holdfast_holder {
    uint32_t number;    /* its ID for holdfast_sentinel_unregister */
    pid_t root;         /* its process ID if its descendants are killed too, otherwise 0 */
    pid_t group;        /* a process group that is killed too, or 0 */
    int pidfd;
};

/*
 * Forks the sentinel. The calling process must be single-threaded.
 *
 * In the parent, returns the socket to the sentinel and sets `*number` to its PID. Fails with an
 * error of socketpair(2), pidfd_open(2) or fork(2).
 *
 * In the sentinel, returns 0 with `*number` set to 0, and only after the parent has died. By then
 * the cgroup at the path `runs` (empty for none) has been killed. Each holder has been killed, or
 * stopped if it has a `root`, so that the caller can still find its descendants.
 */
int holdfast_sentinel_start(const char *runs, pid_t *number);
/* Returns the registered lock holders. Call this only in the sentinel. */
const struct holdfast_holder *holdfast_sentinel_holders(int *count);
/*
 * Registers a lock holder with the sentinel.
 *
 * Waits up to `timeout_ms` for the sentinel to read earlier messages. Fails with -EAGAIN
 * or -ETOOMANYREFS on timeout, and with -EPIPE if the sentinel is gone.
 */
int holdfast_sentinel_register(int sentinel, struct holdfast_holder holder, int timeout_ms);
int holdfast_sentinel_unregister(int sentinel, uint32_t number, int timeout_ms);
/* Creates a socket pair for holdfast_kill_switch_arm. Fails with an error of socketpair(2). */
int holdfast_kill_switch_create(int ends[2]);
/* Makes the kernel send SIGKILL to a process group when the peer of this socket is closed. */
int holdfast_kill_switch_arm(int end, pid_t group);

/* Replaces the name and the command line, so that `pkill -f holdfast` spares this process. */
void holdfast_rename_process(const char *name);
/* Renames this process, and locks the memory that it has mapped. */
void holdfast_become_resident(const char *name);
/* Gives a child a real-time priority above the guard's, as far as that is permitted. */
void holdfast_prioritize(pid_t child);

/* Closes every descriptor except the standard streams, `one` and `other`. */
void holdfast_close_others(int one, int other);

/*
 * Forks a helper that keeps only the standard streams, `kept` and its end of a packet socket.
 *
 * Returns the socket in both processes. Sets `*number` as fork(2) returns it.
 */
int holdfast_helper_start(int kept, pid_t *number);

/* Calls execve(2) with the current environment. Returns only on failure. */
int holdfast_execute(const char *path, char *const *arguments);

/* ---- the agent's untrusted descriptors: keeper.c ------------------------------------------ */

enum holdfast_keeper_kind {
    /* Requests that store the attached descriptor in a free slot. */
    HOLDFAST_KEEPER_PIPE = 1,
    HOLDFAST_KEEPER_CONNECTION,
    HOLDFAST_KEEPER_LISTENER,
    /* Closes a slot's descriptor. A pipe must have no unanswered read. */
    HOLDFAST_KEEPER_CLOSE,
    /* Reads from a pipe. The keeper answers with one of the two replies below. */
    HOLDFAST_KEEPER_READ,
    /* The bytes follow the message. Without bytes, it means that the pipe has become readable. */
    HOLDFAST_KEEPER_DATA,
    HOLDFAST_KEEPER_END,
};

struct holdfast_keeper_message {
    uint32_t kind;
    uint32_t slot;
};

#define HOLDFAST_KEEPER_CHUNK_BYTES 65536

/* Forks the keeper, and returns a blocking packet socket. The keeper exits when that closes. */
int holdfast_keeper_start(void);
/* Sends a request, with a descriptor unless `attached` is -1. Waits while the socket is full. */
int holdfast_keeper_send(int keeper, struct holdfast_keeper_message request, int attached);

/* ---- cgroups: cgroup.c; none of these allocates ------------------------------------------- */

/* Returns whether `path` is in a cgroup v2 file system. */
bool holdfast_is_cgroup2(const char *path);
/* Sends SIGKILL to a cgroup and its descendants, including concurrent forks. Linux 5.14. */
int holdfast_cgroup_kill(int directory);
/* Requests a freeze or thaw of a cgroup. cgroup.events reports when it has taken effect. */
int holdfast_cgroup_set_frozen(int directory, bool frozen);
/* Signals up to about 4,096 processes in a cgroup and its descendants, except `spared`. Returns their number. */
int holdfast_cgroup_signal(int directory, int signal, pid_t spared);
enum { HOLDFAST_POPULATED = 1, HOLDFAST_FROZEN = 2 };
/* Returns the flags above, read from an open cgroup.events. Returns 0 for a removed cgroup. */
int holdfast_cgroup_state(int events);
/*
 * Checks /proc/PID/cgroup for whether a process is in the cgroup `name` below `parent`, or in a
 * descendant of it. `parent` is a path as it appears in that file.
 *
 * Returns 1 or 0. Fails with -ESRCH if the process is gone, or with an error of open(2) or read(2).
 */
int holdfast_cgroup_contains(const char *parent, const char *name, pid_t number);
/*
 * Returns the number that follows `label` in a small file, or -1 if the file or the label is
 * missing. An empty label stands for the start of the file.
 */
int64_t holdfast_read_number(int directory, const char *name, const char *label);

/* ---- other processes: process.c; none of these allocates ---------------------------------- */

struct holdfast_process {
    pid_t number, parent, group, session;
    pid_t thread;       /* a live thread, if any: the main thread unless it has exited */
    char state;         /* as in /proc/PID/stat: R S D T t Z X I */
    uint64_t started;   /* start time in clock ticks; 0 unless a function says it sets it */
    uid_t user;         /* the real user ID */
    bool has_memory;    /* false for a kernel thread, and late in an exit */
    bool is_nested;     /* in a PID namespace below that of /proc */
    bool is_excluded;   /* for the caller's use */
    /*
     * The process is in state D only because its vfork(2) child has not executed yet. It cannot
     * execute for as long as that child is stopped.
     */
    bool waits_for_child;
    bool is_dying;      /* killed or exiting, so it never returns to user space */
    int32_t label;      /* for the caller's use */
};

/*
 * The functions below read /proc/PID/status, which takes no lock that the process can hold, unless
 * their comment says that they can block. Reading `stat`, `syscall` or `environ` waits for an exec
 * to finish. Reading `environ` also waits for the lock on the address space (G12).
 */

enum { HOLDFAST_PROCESS_BATCH = 512 };
/*
 * Lists the next batch of processes from the open /proc directory `proc`, in ascending PID order.
 *
 * `table` needs HOLDFAST_PROCESS_BATCH entries. Sets `*count`. Returns 1, or 0 at the end.
 */
int holdfast_list_processes(int proc, struct holdfast_process *table, int *count);
/* Reads the fields that `status` has, of a process or a thread. Fails with -ESRCH if it is gone. */
int holdfast_read_status(pid_t number, struct holdfast_process *process);
/* Reads the state of one process. Fails with -ESRCH if it is gone or `number` is a thread ID. */
int holdfast_read_state(pid_t number, struct holdfast_process *process);
/* Returns the soft RLIMIT_LOCKS of a process, which is public, or 0 if unlimited or unknown. */
uint64_t holdfast_read_rlimit_tag(int proc, pid_t number);
/* Like holdfast_read_state, but also sets `started` and `*user`. Can block. */
int holdfast_read_process(pid_t number, struct holdfast_process *process, uid_t *user);
/* Like holdfast_read_state, but also sets `started`. Can block. */
int holdfast_read_leader(pid_t number, struct holdfast_process *process);
/* Signals a listed process. Fails with -ESRCH if both its parent and its session have changed. */
int holdfast_signal_listed(int proc, const struct holdfast_process *process, int signal);
/*
 * Finds the entry that starts with `prefix` in the initial environment of a process. Copies the
 * rest of the entry to `value`, truncated to `size` bytes including the NUL.
 *
 * Returns 1, or 0 if there is no such entry in the first 128 KB. Can block. Fails with -EACCES,
 * -ESRCH, or -EAGAIN while an exec has not yet set up the new environment.
 */
int holdfast_find_environment(int proc, pid_t number, const char *prefix, char *value, size_t size);

/* ---- files: files.c ---------------------------------------------------------------------- */

/* Opens /dev/null on any of descriptors 0, 1 and 2 that is closed, so that none is reused. */
int holdfast_reserve_streams(void);

/* Opens a directory for the *at calls. Falls back to O_PATH if this user may not list it. */
int holdfast_open_directory(int at, const char *name);
int holdfast_open_read(int at, const char *name);
int holdfast_open_write(int at, const char *name);
/* Opens or creates `path` and locks it exclusively. Fails with -EWOULDBLOCK if it is locked. */
int holdfast_lock_file(const char *path);
/* Locks an open file or directory exclusively, without blocking, until it is closed. */
int holdfast_lock(int fd);
/* Writes `text` to an existing file. Does not allocate. */
int holdfast_write_file(int at, const char *name, const char *text);
/* Reads from offset 0 of a file. Returns the number of bytes read. */
ssize_t holdfast_read_start(int fd, void *buffer, size_t capacity);
/* Creates a pipe, read end first, and resizes it to `capacity` bytes if that is permitted. */
int holdfast_pipe(int ends[2], int capacity);
/* Removes an empty directory. */
int holdfast_remove_directory(int at, const char *name);
/* Creates a directory that other users can search but not list (G12). */
int holdfast_make_directory(int at, const char *name);

/*
 * Reads `struct linux_dirent64` entries from the current position of `fd`. Does not allocate.
 *
 * Returns the number of bytes read, or 0 at the end. See getdents64(2).
 */
ssize_t holdfast_getdents(int fd, void *buffer, size_t capacity);
int holdfast_rewind(int fd);
/* Return the name and the size of a directory entry that holdfast_getdents has read. */
const char *holdfast_entry_name(const void *entry);
size_t holdfast_entry_size(const void *entry);

/* Returns the description of an errno value. Never returns NULL. */
const char *holdfast_error_text(int number);

/*
 * Requests `signal` when the parent dies (PR_SET_PDEATHSIG). To be exact, the signal is sent when
 * the thread that created this process exits.
 *
 * Returns 0 on success. Fails with -EINVAL for an invalid signal. See prctl(2).
 */
int holdfast_set_parent_death_signal(int signal);

/* An IP address of a network interface. */
struct holdfast_address {
    /* The first `size` bytes are the address: 4 for IPv4, and 16 for IPv6. */
    uint8_t bytes[16];
    uint8_t size;
    uint8_t prefix_length;
    bool is_tentative;
    uint32_t interface;
    uint32_t metric;
};

/*
 * Stores up to `capacity` addresses of this network namespace, and returns how many exist.
 *
 * Fails with -EAGAIN if the list changed meanwhile. Like the next four functions, it can wait for
 * the kernel's lock of the network configuration. See rtnetlink(7).
 */
int holdfast_list_addresses(struct holdfast_address *list, int capacity);
/* Adds an address or renews it for `seconds`, or deletes it if that is 0. Needs CAP_NET_ADMIN. */
int holdfast_set_address(const struct holdfast_address *address, uint32_t seconds);
/* Returns 1 if a route of any table has the address as its gateway, and otherwise 0. */
int holdfast_is_gateway(const struct holdfast_address *address);
/* Returns 1 if an interface is up and has a carrier, and otherwise 0. See netdevice(7). */
int holdfast_is_link_up(uint32_t interface);
/* Opens a socket for ARP if `size` is 4, or else for neighbor discovery. Needs CAP_NET_RAW. */
int holdfast_open_neighbor_socket(uint8_t size);
/*
 * Announces an address, or asks whether another machine has it. See RFC 5227 and RFC 4861.
 * Does nothing on an interface other than Ethernet.
 */
int holdfast_send_to_neighbors(int fd, const struct holdfast_address *address, bool is_probe);
/*
 * Reads one packet. If that answers a probe, stores the `size` bytes of the address and returns
 * the index of the interface on whose link it was sent.
 * Returns 0 for another packet, and -EAGAIN if there is none.
 */
int holdfast_receive_from_neighbor(int fd, uint8_t size, uint8_t *address);

/* ---- text: width.c ----------------------------------------------------------------------- */

/* Returns the columns that a character takes on a terminal, or 1 if wcwidth(3) does not know. */
int holdfast_character_width(uint32_t character);

/* ---- crashes: crash.c -------------------------------------------------------------------- */

/*
 * Makes a crash write a backtrace to standard error, before its signal terminates the process.
 *
 * The backtrace is one line of offsets into the program file, for addr2line(1). It omits frames in
 * shared libraries. SIGKILL ends a report that takes longer than `milliseconds`, which must be
 * positive. There is no report after a stack overflow, or from a thread that blocks the signal.
 */
void holdfast_report_crashes(int milliseconds);

#endif
