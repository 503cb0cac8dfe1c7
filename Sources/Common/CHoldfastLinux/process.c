#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Opens /proc/PID/NAME. `proc` is an open /proc directory, or AT_FDCWD. */
static int open_entry(int proc, pid_t number, const char *name) {
    char path[64];
    snprintf(path, sizeof path, "%s%d/%s", proc == AT_FDCWD ? "/proc/" : "", number, name);
    int fd = openat(proc, path, O_RDONLY | O_CLOEXEC);
    return fd < 0 ? -errno : fd;
}

struct status {
    struct holdfast_process *process;
    pid_t leader;
    int threads;
    unsigned long long pending, size;
};

static void parse_line(char *line, struct status *status) {
    char *value = strchr(line, ':');
    if (value == NULL || value[1] == 0) return;
    *value = 0;
    value += 2;
    struct holdfast_process *process = status->process;
    if (strcmp(line, "State") == 0) process->state = value[0];
    else if (strcmp(line, "Tgid") == 0) status->leader = atoi(value);
    else if (strcmp(line, "PPid") == 0) process->parent = atoi(value);
    else if (strcmp(line, "Uid") == 0) process->user = (uid_t)strtoul(value, NULL, 10);
    else if (strcmp(line, "NSpid") == 0) process->is_nested = strchr(value, '\t') != NULL;
    else if (strcmp(line, "VmSize") == 0) process->has_memory = true, status->size = atoll(value);
    else if (strcmp(line, "Threads") == 0) status->threads = atoi(value);
    else if (strcmp(line, "SigPnd") == 0 || strcmp(line, "ShdPnd") == 0) {
        status->pending |= strtoull(value, NULL, 16);
    }
}

/* Parses the `status` file of a process or thread in the directory `proc`. */
static int read_status(int proc, pid_t number, struct status *status) {
    char text[4096], line[48];
    size_t length = 0;
    struct holdfast_process *process = status->process;
    *process = (struct holdfast_process){.number = number, .thread = number};
    int fd = open_entry(proc, number, "status");
    if (fd < 0) return fd == -ENOENT ? -ESRCH : fd;
    /* The loop is bounded: only the group list is long, and it has at most 65,536 entries. */
    for (ssize_t size = sizeof text; size == sizeof text;) {
        size = read(fd, text, sizeof text);
        for (ssize_t index = 0; index < size; index++) {
            if (text[index] == '\n') {
                line[length] = 0;
                parse_line(line, status);
                length = 0;
            } else if (length + 1 < sizeof line) {
                line[length++] = text[index];
            }
        }
    }
    close(fd);
    /* The exit of one thread does not imply that the other threads are exiting. */
    process->is_dying = (status->pending & 1ULL << (SIGKILL - 1))
        || (!process->has_memory && status->threads == 1);
    return process->state == 0 ? -ESRCH : 0;
}

/*
 * Reads the state from another thread if the main thread of a process has exited. The kernel shows
 * such a process as a zombie without an environment, although other threads are alive.
 *
 * A running thread is preferred to a stopped one. A process with more than `thread_limit` threads
 * counts as running.
 */
static void adopt_live_thread(int proc, struct holdfast_process *process) {
    enum { thread_limit = 64 };
    _Alignas(8) char entries[4096];
    int tasks = open_entry(proc, process->number, "task");
    if (tasks < 0) return;
    ssize_t size = holdfast_getdents(tasks, entries, sizeof entries);
    int seen = 0;
    for (ssize_t at = 0; at < size; at += (ssize_t)holdfast_entry_size(entries + at)) {
        if (++seen > thread_limit) {
            process->state = 'R';
            break;
        }
        struct holdfast_process thread;
        pid_t each = atoi(holdfast_entry_name(entries + at));
        if (each < 1 || read_status(tasks, each, &(struct status){.process = &thread}) < 0) {
            continue;
        }
        if (thread.state == 'Z' || thread.state == 'X') continue;
        process->thread = each;
        process->state = thread.state;
        process->is_dying = thread.is_dying;
        process->has_memory = thread.has_memory;
        if (thread.state != 'T' && thread.state != 't') break;
    }
    close(tasks);
}

/* Reads the start of /proc/PID/NAME as a string, which is empty after an error. */
static void read_entry(int proc, pid_t number, const char *name, char *text, size_t size) {
    int fd = open_entry(proc, number, name);
    ssize_t count = fd < 0 ? 0 : holdfast_read_start(fd, text, size - 1);
    if (fd >= 0) close(fd);
    text[count < 0 ? 0 : count] = 0;
}

/* Returns whether a process in state D waits for a vfork(2) child, and has no running thread. */
static bool waits_for_child(int proc, const struct status *status) {
    char text[4096], name[40];
    pid_t number = status->process->thread;
    /* The other threads stop only after the sleeping one has taken the signal. */
    bool is_stopping = status->pending & 1ULL << (SIGSTOP - 1);
    if (is_stopping && status->threads > 1) return false;
    read_entry(proc, number, "wchan", text, sizeof text);
    if (strlen(text) > 1) {
        return strstr(text, "kernel_clone") || strstr(text, "vfork") || strstr(text, "_do_fork");
    }
    if (!is_stopping) return false;
    /* Without CAP_SYS_PTRACE, `wchan` is hidden. The newest child would share the memory. */
    snprintf(name, sizeof name, "task/%d/children", number);
    read_entry(proc, number, name, text, sizeof text);
    pid_t newest = 0;
    char *rest = text;
    for (long each; (each = strtol(rest, &rest, 10)) > 0;) newest = (pid_t)each;
    struct status child = {.process = &(struct holdfast_process){0}};
    return read_status(proc, newest, &child) == 0 && child.size == status->size;
}

static int read_process(int proc, pid_t number, struct holdfast_process *process) {
    struct status status = {.process = process};
    int result = read_status(proc, number, &status);
    if (result < 0) return result;
    process->group = getpgid(number);
    process->session = getsid(number);
    /* Reject thread IDs, which also have a directory in /proc, although it is not listed. */
    if (status.leader != number || process->group < 0 || process->session < 0) return -ESRCH;
    if (process->state == 'Z' && status.threads > 1) adopt_live_thread(proc, process);
    process->waits_for_child = process->state == 'D' && waits_for_child(proc, &status);
    return 0;
}

int holdfast_read_status(pid_t number, struct holdfast_process *process) {
    return read_status(AT_FDCWD, number, &(struct status){.process = process});
}

int holdfast_read_state(pid_t number, struct holdfast_process *process) {
    return read_process(AT_FDCWD, number, process);
}

int holdfast_read_leader(pid_t number, struct holdfast_process *process) {
    char text[1024];
    int result = read_process(AT_FDCWD, number, process);
    int fd = result < 0 ? result : open_entry(AT_FDCWD, number, "stat");
    if (fd < 0) return fd == -ENOENT ? -ESRCH : fd;
    ssize_t size = holdfast_read_start(fd, text, sizeof text - 1);
    close(fd);
    text[size < 0 ? 0 : size] = 0;
    /* Field 2, the name, may contain parentheses. The start time is field 22. */
    const char *field = strrchr(text, ')');
    for (int index = 2; index < 22 && field != NULL; index++) field = strchr(field + 1, ' ');
    if (field == NULL) return -ESRCH;
    process->started = strtoull(field, NULL, 10);
    return 0;
}

int holdfast_read_process(pid_t number, struct holdfast_process *process, uid_t *user) {
    int result = holdfast_read_leader(number, process);
    if (result == 0) *user = process->user;
    return result;
}

int holdfast_list_processes(int proc, struct holdfast_process *table, int *count) {
    /* An entry takes at least 24 bytes. */
    _Alignas(8) char entries[HOLDFAST_PROCESS_BATCH * 24];
    *count = 0;
    ssize_t size = holdfast_getdents(proc, entries, sizeof entries);
    if (size <= 0) return (int)size;
    for (ssize_t at = 0; at < size; at += (ssize_t)holdfast_entry_size(entries + at)) {
        const char *name = holdfast_entry_name(entries + at);
        if (name[0] < '1' || name[0] > '9') continue;
        if (read_process(proc, atoi(name), &table[*count]) == 0) ++*count;
    }
    return 1;
}

uint64_t holdfast_read_rlimit_tag(int proc, pid_t number) {
    static const char label[] = "\nMax file locks";
    char text[2048];
    int fd = open_entry(proc, number, "limits");
    if (fd < 0) return 0;
    ssize_t size = holdfast_read_start(fd, text, sizeof text - 1);
    close(fd);
    if (size <= 0) return 0;
    text[size] = 0;
    const char *line = strstr(text, label);
    return line == NULL ? 0 : strtoull(line + strlen(label), NULL, 10);
}

int holdfast_signal_listed(int proc, const struct holdfast_process *process, int signal) {
    int pidfd = holdfast_pidfd_open(process->number);
    if (pidfd < 0) return pidfd;
    struct holdfast_process current;
    int result = read_process(proc, process->number, &current);
    if (result == 0 && current.parent != process->parent && current.session != process->session) {
        result = -ESRCH;
    }
    if (result == 0) result = holdfast_pidfd_send_signal(pidfd, signal);
    close(pidfd);
    return result;
}

/*
 * Returns whether an exec has replaced the address space but may not have set up the environment.
 * execve(2) records the location of the environment before the start of the code.
 */
static bool is_being_executed(int proc, pid_t number) {
    char text[1024];
    int fd = open_entry(proc, number, "stat");
    if (fd < 0) return false;
    ssize_t size = holdfast_read_start(fd, text, sizeof text - 1);
    close(fd);
    if (size <= 0) return false;
    text[size] = 0;
    const char *rest = strrchr(text, ')');
    unsigned long memory, code;
    int found = rest == NULL ? 0 : sscanf(
        rest + 1,
        " %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %*u %*u %*d %*d %*d %*d %*d %*d %*u %lu %*d"
        " %*u %lu",
        &memory, &code);
    return found == 2 && memory > 0 && code == 0;
}

/* Returns 1 if the entry was found, 0 if not, and -EAGAIN if the file is empty. */
static int search_environment(int fd, const char *prefix, char *value, size_t size) {
    char text[4096];
    size_t matched = 0, copied = 0, wanted = strlen(prefix);
    bool differs = false, found = false;
    value[0] = 0;
    for (int part = 0; part < 32 && !found; part++) {
        ssize_t count = read(fd, text, sizeof text);
        if (count <= 0 && part == 0) return -EAGAIN;
        if (count <= 0) break;
        for (ssize_t index = 0; index < count && !found; index++) {
            char each = text[index];
            if (each == 0) {
                found = !differs && matched == wanted;
                matched = 0;
                if (!found) copied = 0;
                differs = false;
            } else if (!differs && matched < wanted) {
                if (each == prefix[matched]) matched++;
                else differs = true;
            } else if (!differs && copied + 1 < size) {
                value[copied++] = each;
            }
        }
    }
    value[found ? copied : 0] = 0;
    return found;
}

/* Without CAP_SYS_PTRACE, root can open the file only as its owner. That affects only this thread. */
static int open_environment(int proc, pid_t number) {
    int fd = open_entry(proc, number, "environ");
    if (fd != -EACCES || geteuid() != 0) return fd;
    char name[24];
    struct stat owner;
    snprintf(name, sizeof name, "/proc/%d", number);
    if (stat(name, &owner) < 0) return fd;
    int group = setfsgid(owner.st_gid), user = setfsuid(owner.st_uid);
    fd = open_entry(proc, number, "environ");
    setfsuid((uid_t)user);
    setfsgid((gid_t)group);
    return fd;
}

int holdfast_find_environment(
    int proc, pid_t number, const char *prefix, char *value, size_t size) {
    /* An empty file means no environment, or an exec since the file was opened, so retry. */
    for (int attempt = 0; attempt < 3; attempt++) {
        int fd = open_environment(proc, number);
        if (fd < 0) return fd;
        int result = search_environment(fd, prefix, value, size);
        close(fd);
        if (result != -EAGAIN || is_being_executed(proc, number)) return result;
    }
    return 0;
}
