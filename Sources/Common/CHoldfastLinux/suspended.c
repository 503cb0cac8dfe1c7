#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#ifndef SYS_close_range
#define SYS_close_range 436
#endif

/* The PID that signals are forwarded to: 0 for none, or CHILDREN for all children. */
static volatile pid_t forward_target;
enum { CHILDREN = -1 };

/*
 * Calls `visit` with each PID in the `children` file at `path`, until `visit` returns false. The
 * file must belong to a single-threaded process. Async-signal-safe.
 */
static void each_child(const char *path, bool (*visit)(pid_t child, void *context), void *context) {
    char text[512];
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return;
    pid_t child = 0;
    bool proceed = true;
    ssize_t count;
    while (proceed && (count = read(fd, text, sizeof text)) > 0) {
        for (ssize_t index = 0; index < count && proceed; index++) {
            if (text[index] >= '0' && text[index] <= '9') {
                child = child * 10 + (text[index] - '0');
            } else if (child > 0) {
                proceed = visit(child, context);
                child = 0;
            }
        }
    }
    close(fd);
}

/* Applies the default action of SIGTSTP, which does not stop an orphaned process group. */
static void stop_by_default(void) {
    struct sigaction standard = {.sa_handler = SIG_DFL}, installed;
    sigset_t stop, before;
    sigemptyset(&stop);
    sigaddset(&stop, SIGTSTP);
    sigaction(SIGTSTP, &standard, &installed);
    raise(SIGTSTP);
    pthread_sigmask(SIG_UNBLOCK, &stop, &before);       /* the process stops here */
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    sigaction(SIGTSTP, &installed, NULL);
}

/*
 * Forwards a signal to `process`. The terminal sends keyboard signals to the whole process group,
 * so a process in this group already has them. `si_code` identifies those signals.
 */
static bool send_signal(pid_t process, void *context) {
    const siginfo_t *info = context;
    int number = info->si_signo;
    bool is_key_signal = number == SIGINT || number == SIGQUIT || number == SIGTSTP;
    bool was_sent = is_key_signal && info->si_code == SI_KERNEL && getpgid(process) == getpgrp();
    if (!was_sent) kill(process, number);
    return true;
}

static void forward(int number, siginfo_t *info, void *context) {
    (void)context;
    int before = errno;
    pid_t process = forward_target;
    if (process > 0) send_signal(process, info);
    if (process == CHILDREN) each_child("/proc/thread-self/children", send_signal, info);
    if (number == SIGTSTP) stop_by_default();
    errno = before;
}

static void forward_signals(pid_t process) {
    static const int signals[] = {
        SIGTERM, SIGHUP, SIGUSR1, SIGUSR2, SIGINT, SIGQUIT, SIGTSTP, SIGCONT};
    struct sigaction action = {.sa_sigaction = forward, .sa_flags = SA_RESTART | SA_SIGINFO};
    forward_target = process;
    sigemptyset(&action.sa_mask);
    for (size_t index = 0; index < sizeof signals / sizeof *signals; index++) {
        struct sigaction old;
        /* The command also ignores the signals that this process ignores, as under nohup. */
        if (sigaction(signals[index], NULL, &old) == 0 && old.sa_handler == SIG_IGN) continue;
        sigaction(signals[index], &action, NULL);
    }
}

static void exec_command(int error_fd, char *const *arguments) {
    execvp(arguments[0], arguments);
    int number = errno;
    if (write(error_fd, &number, sizeof number) < 0) {}
    _exit(number == ENOENT ? 127 : 126);
}

/*
 * Runs the command as a child, adopts its orphans as a subreaper, and exits only after all of them
 * have exited. Writes the command's wait status to `exit_fd`.
 */
static void supervise(int error_fd, int exit_fd, char *const *arguments) {
    sigset_t all, before;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &before);
    prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0);
    pid_t command = fork();
    if (command == 0) {
        sigprocmask(SIG_SETMASK, &before, NULL);
        exec_command(error_fd, arguments);
    }
    if (command < 0) {
        int number = errno;
        if (write(error_fd, &number, sizeof number) < 0) {}
        _exit(126);
    }
    /* Close the inherited descriptors, so that a reader of the command's output sees its end. */
    int null_fd = open("/dev/null", O_RDWR);
    for (int fd = 0; fd < 3; fd++) {
        if (null_fd < 0) close(fd); else dup2(null_fd, fd);
    }
    if (exit_fd > 3) syscall(SYS_close_range, 3, (unsigned)exit_fd - 1, 0);
    syscall(SYS_close_range, (unsigned)exit_fd + 1, ~0U, 0);
    forward_signals(command);
    sigprocmask(SIG_SETMASK, &before, NULL);
    int status, end = 0;
    for (;;) {
        pid_t child = waitpid(-1, &status, 0);
        if (child < 0 && errno == EINTR) continue;
        if (child < 0) break;
        if (child != command) continue;
        /* A user who wants to free the lock may know only the PID of this process. */
        forward_target = CHILDREN;
        end = status;
        /* The reader of the exit status may have exited. */
        signal(SIGPIPE, SIG_IGN);
        if (write(exit_fd, &end, sizeof end) < 0) {}
        close(exit_fd);
    }
    _exit(WIFSIGNALED(end) ? 128 + WTERMSIG(end) : WEXITSTATUS(end));
}

/*
 * Waits for a flag byte, which says whether to supervise the command, and for NUL-terminated
 * NAME=VALUE entries to add to the environment. Then executes the command.
 */
static void wait_for_resume(int resume_fd, int error_fd, int exit_fd, char *const *arguments) {
    static char text[8192];
    size_t size = 0;
    for (;;) {
        ssize_t count = read(resume_fd, text + size, sizeof text - size);
        if (count < 0 && errno == EINTR) continue;
        if (count <= 0) _exit(0);       /* the parent has exited */
        size += (size_t)count;
        /* An empty entry terminates the list. */
        if (size >= 3 && text[size - 1] == 0 && text[size - 2] == 0) break;
        if (size == sizeof text) _exit(1);
    }
    for (char *each = text + 1; *each != 0; each += strlen(each) + 1) putenv(each);
    if (text[0] != 0) supervise(error_fd, exit_fd, arguments);
    exec_command(error_fd, arguments);
}

int holdfast_suspended_start(
    char *const *arguments, const char *agent_socket, struct holdfast_suspended *handle) {
    enum { resume_fd, error_fd, exit_fd, count };
    int pipes[count][2];
    for (int index = 0; index < count; index++) {
        if (pipe2(pipes[index], O_CLOEXEC) == 0) continue;
        int number = errno;
        while (index-- > 0) {
            close(pipes[index][0]);
            close(pipes[index][1]);
        }
        return -number;
    }
    pid_t child = holdfast_fork_for_lock(agent_socket);
    if (child == 0) {
        close(pipes[resume_fd][1]);
        close(pipes[error_fd][0]);
        close(pipes[exit_fd][0]);
        wait_for_resume(pipes[resume_fd][0], pipes[error_fd][1], pipes[exit_fd][1], arguments);
    }
    int number = errno;
    close(pipes[resume_fd][0]);
    close(pipes[error_fd][1]);
    close(pipes[exit_fd][1]);
    int pidfd = child < 0 ? -number : holdfast_pidfd_open(child);
    if (pidfd < 0) {
        close(pipes[resume_fd][1]);
        close(pipes[error_fd][0]);
        close(pipes[exit_fd][0]);
        return pidfd;
    }
    *handle = (struct holdfast_suspended){
        child, pidfd, pipes[resume_fd][1], pipes[error_fd][0], pipes[exit_fd][0], 0, -1};
    return 0;
}

int holdfast_suspended_resume(struct holdfast_suspended *handle, const char *environment, size_t size) {
    int number = 0;
    /* A termination signal must reach the child whether or not the command has started. */
    forward_signals(handle->wait_status < 0 ? handle->process : 0);
    if (handle->resume_fd < 0) return handle->resume_result;
    void (*before)(int) = signal(SIGPIPE, SIG_IGN);
    ssize_t written = write(handle->resume_fd, environment, size);
    signal(SIGPIPE, before);
    close(handle->resume_fd);
    handle->resume_fd = -1;
    if (written != (ssize_t)size) return handle->resume_result = -EPIPE;
    ssize_t count;
    do count = read(handle->error_fd, &number, sizeof number);
    while (count < 0 && errno == EINTR);
    return handle->resume_result = count == sizeof number ? -number : 0;
}

int holdfast_suspended_wait(struct holdfast_suspended *handle, struct holdfast_exit *result) {
    int status = handle->wait_status;
    if (status < 0) {
        ssize_t count;
        /* A supervising child sends the command's status. Any other child closes the pipe. */
        do count = read(handle->exit_fd, &status, sizeof status);
        while (count < 0 && errno == EINTR);
        while (count != sizeof status && waitpid(handle->process, &status, 0) < 0) {
            if (errno != EINTR) return -errno;
        }
        handle->wait_status = status;
    }
    forward_target = 0;
    result->is_signal = WIFSIGNALED(status);
    result->code = result->is_signal ? WTERMSIG(status) : WEXITSTATUS(status);
    result->dumped_core = result->is_signal && WCOREDUMP(status);
    return 0;
}

static bool store_first(pid_t child, void *context) {
    *(pid_t *)context = child;
    return false;
}

pid_t holdfast_suspended_survivor(const struct holdfast_suspended *handle) {
    char path[64];
    pid_t survivor = handle->process;
    snprintf(path, sizeof path, "/proc/%d/task/%d/children", handle->process, handle->process);
    each_child(path, store_first, &survivor);
    return survivor;
}
