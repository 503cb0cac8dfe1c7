#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Opens /proc/NUMBER/NAME; `proc` is /proc, or AT_FDCWD. */
static int open_entry(int proc, pid_t number, const char *name) {
    char path[64];
    snprintf(path, sizeof path, "%s%d/%s", proc == AT_FDCWD ? "/proc/" : "", number, name);
    int fd = openat(proc, path, O_RDONLY | O_CLOEXEC);
    return fd < 0 ? -errno : fd;
}

/* Whether the system call that a process is blocked in is one of those that make a process. */
static bool is_in_clone(int proc, pid_t number) {
    char text[32];
    int fd = open_entry(proc, number, "syscall");
    if (fd < 0) return false;
    ssize_t size = holdfast_read_again(fd, text, sizeof text - 1);
    close(fd);
    if (size <= 0 || text[0] < '0' || text[0] > '9') return false;
    text[size] = 0;
    long call = atol(text);
#ifdef SYS_vfork
    if (call == SYS_vfork) return true;
#endif
    return call == SYS_clone || call == 435 /* clone3, everywhere */;
}

/* Reads the stat of a process, or of one thread, below `proc`. */
static int read_stat(int proc, pid_t number, struct holdfast_process *process, int *threads) {
    char text[1024];
    int fd = open_entry(proc, number, "stat");
    if (fd < 0) return fd;
    ssize_t size = holdfast_read_again(fd, text, sizeof text - 1);
    close(fd);
    if (size <= 0) return -ESRCH;
    text[size] = 0;
    /* The name, in brackets, may hold anything, brackets included. */
    const char *rest = strrchr(text, ')');
    if (rest == NULL) return -ESRCH;
    process->number = number;
    unsigned flags = 0;
    unsigned long pending = 0;
    int found = sscanf(
        rest + 1,
        " %c %d %d %d %*d %*d %u %*u %*u %*u %*u %*u %*u %*d %*d %*d %*d %d %*d %lu"
        " %*s %*s %*s %*s %*s %*s %*s %*s %lu",
        &process->state, &process->parent, &process->group, &process->session, &flags, threads,
        (unsigned long *)&process->started, &pending);
    if (found != 8) return -ESRCH;
    /* From the kernel's sched.h. A thread that exits says nothing about the other threads. */
    enum { PF_EXITING = 0x4, PF_SIGNALED = 0x400 };
    process->is_dying = (pending & 1UL << (SIGKILL - 1)) || (flags & PF_SIGNALED)
        || ((flags & PF_EXITING) && *threads == 1);
    return 0;
}

/*
 * Finds the thread that says how a process is whose first thread has ended: the kernel shows such a
 * process as dead, and without an environment, for as long as others of its threads live.
 *
 * Returns one that executes; if there is none, one that is stopped; 0 when all have ended.
 */
static pid_t find_live_thread(int proc, pid_t number, struct holdfast_process *process) {
    _Alignas(8) char entries[2048];
    pid_t live = 0;
    int folder = open_entry(proc, number, "task");
    if (folder < 0) return 0;
    for (;;) {
        ssize_t size = holdfast_list(folder, entries, sizeof entries);
        if (size <= 0) break;
        for (ssize_t at = 0; at < size; at += (ssize_t)holdfast_entry_size(entries + at)) {
            struct holdfast_process thread;
            int count;
            pid_t each = atoi(holdfast_entry_name(entries + at));
            if (each < 1 || read_stat(folder, each, &thread, &count) < 0) continue;
            if (thread.state == 'Z' || thread.state == 'X') continue;
            bool stopped = thread.state == 'T' || thread.state == 't';
            if (live != 0 && stopped) continue;
            live = each;
            process->state = thread.state;
            process->is_dying = thread.is_dying;
            if (stopped) continue;
            close(folder);
            return live;
        }
    }
    close(folder);
    return live;
}

static int read_process(int proc, pid_t number, struct holdfast_process *process) {
    int threads;
    int result = read_stat(proc, number, process, &threads);
    if (result < 0) return result;
    pid_t thread = number;
    if (process->state == 'Z' && threads > 1) {
        thread = find_live_thread(proc, number, process);
    }
    process->thread = thread != 0 ? thread : number;
    process->waits_for_child = process->state == 'D' && is_in_clone(proc, process->thread);
    return 0;
}

int holdfast_read_leader(pid_t number, struct holdfast_process *process) {
    int result = read_process(AT_FDCWD, number, process);
    return result == -ENOENT ? -ESRCH : result;
}

int holdfast_read_process(pid_t number, struct holdfast_process *process, uid_t *user) {
    char text[2048];
    int result = read_process(AT_FDCWD, number, process);
    int fd = result < 0 ? result : open_entry(AT_FDCWD, number, "status");
    if (fd < 0) return fd == -ENOENT ? -ESRCH : fd;
    ssize_t size = holdfast_read_again(fd, text, sizeof text - 1);
    close(fd);
    if (size <= 0) return -ESRCH;
    text[size] = 0;
    const char *group = strstr(text, "\nTgid:"), *line = strstr(text, "\nUid:");
    int leader;
    unsigned real;
    /* A thread has a directory here too, though none that is listed. */
    if (group == NULL || sscanf(group + 6, "%d", &leader) != 1 || leader != number) return -ESRCH;
    if (line == NULL || sscanf(line + 5, "%u", &real) != 1) return -ESRCH;
    *user = real;
    return 0;
}

int holdfast_list_processes(int proc, struct holdfast_process *table, int capacity) {
    _Alignas(8) char entries[8192];
    int count = 0;
    int result = holdfast_rewind(proc);
    if (result < 0) return result;
    for (;;) {
        ssize_t size = holdfast_list(proc, entries, sizeof entries);
        if (size < 0) return (int)size;
        if (size == 0) return count;
        for (ssize_t at = 0; at < size; at += (ssize_t)holdfast_entry_size(entries + at)) {
            const char *name = holdfast_entry_name(entries + at);
            if (name[0] < '1' || name[0] > '9') continue;
            if (count == capacity) return -E2BIG;
            if (read_process(proc, atoi(name), &table[count]) == 0) count++;
        }
    }
}

uint64_t holdfast_read_limit_mark(int proc, pid_t number) {
    static const char label[] = "\nMax file locks";
    char text[2048];
    int fd = open_entry(proc, number, "limits");
    if (fd < 0) return 0;
    ssize_t size = holdfast_read_again(fd, text, sizeof text - 1);
    close(fd);
    if (size <= 0) return 0;
    text[size] = 0;
    const char *line = strstr(text, label);
    return line == NULL ? 0 : strtoull(line + strlen(label), NULL, 10);
}

int holdfast_signal_listed(int proc, const struct holdfast_process *process, int signal) {
    int pidfd = holdfast_pidfd_open(process->number);
    if (pidfd < 0) return pidfd;
    struct holdfast_process present;
    int result = read_process(proc, process->number, &present);
    if (result == 0 && present.started != process->started) result = -ESRCH;
    if (result == 0) result = holdfast_pidfd_send_signal(pidfd, signal);
    close(pidfd);
    return result;
}

/*
 * Whether a process has the memory of its next program, but maybe not yet its environment:
 * execve(2) notes where the environment is before it notes where the code begins.
 */
static bool is_being_executed(int proc, pid_t number) {
    char text[1024];
    int fd = open_entry(proc, number, "stat");
    if (fd < 0) return false;
    ssize_t size = holdfast_read_again(fd, text, sizeof text - 1);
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

/* Returns 1 or 0; -EAGAIN when there is nothing to read at all. */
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

int holdfast_find_environment(
    int proc, pid_t number, const char *prefix, char *value, size_t size) {
    /* Nothing to read: it has none, or its program was replaced since the file was opened. */
    for (int attempt = 0; attempt < 3; attempt++) {
        int fd = open_entry(proc, number, "environ");
        if (fd < 0) return fd;
        int result = search_environment(fd, prefix, value, size);
        close(fd);
        if (result != -EAGAIN || is_being_executed(proc, number)) return result;
    }
    return 0;
}
