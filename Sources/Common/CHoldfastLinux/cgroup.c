#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

bool holdfast_is_cgroup2(const char *path) {
    struct statfs system;
    return statfs(path, &system) == 0 && (uint64_t)system.f_type == 0x63677270;
}

int holdfast_cgroup_kill(int directory) {
    return holdfast_write_file(directory, "cgroup.kill", "1");
}

int holdfast_cgroup_set_frozen(int directory, bool frozen) {
    return holdfast_write_file(directory, "cgroup.freeze", frozen ? "1" : "0");
}

/* The number of processes and cgroups that one signal may still visit, and the process that it spares. */
struct signal_budget {
    pid_t spared;
    int processes;
    int groups;
};

static int signal_members(int directory, int signal, struct signal_budget *budget) {
    char text[4096];
    int count = 0;
    int fd = openat(directory, "cgroup.procs", O_RDONLY | O_CLOEXEC);
    if (fd < 0) return -errno;
    pid_t number = 0;
    while (budget->processes > 0) {
        ssize_t size = read(fd, text, sizeof text);
        if (size < 0) count++;
        if (size <= 0) break;
        for (ssize_t index = 0; index < size; index++) {
            if (text[index] >= '0' && text[index] <= '9') {
                number = number * 10 + (text[index] - '0');
                continue;
            }
            /* A process in a PID namespace that is not visible here is listed as 0. */
            if (number == 0) count++;
            else if (number != budget->spared) count += kill(number, signal) == 0 || errno != ESRCH;
            number = 0;
            budget->processes--;
        }
    }
    close(fd);
    return count;
}

/*
 * Signals a cgroup and `depth` levels below it. Each lock that a process holds adds a level. A process
 * that cannot be signaled is counted too, and so is each part that cannot be read.
 */
static int signal_tree(int directory, int signal, int depth, struct signal_budget *budget) {
    int count = signal_members(directory, signal, budget);
    if (count < 0) return count;
    if (depth == 0 || holdfast_rewind(directory) < 0) return count + 1;
    _Alignas(struct dirent64) char entries[1024];
    ssize_t size;
    while ((size = holdfast_getdents(directory, entries, sizeof entries)) > 0) {
        for (ssize_t offset = 0; offset < size;) {
            const struct dirent64 *entry = (const struct dirent64 *)(entries + offset);
            const char *name = entry->d_name;
            offset += entry->d_reclen;
            if (entry->d_type != DT_DIR || !strcmp(name, ".") || !strcmp(name, "..")) continue;
            if (budget->processes <= 0 || budget->groups-- <= 0) return count + 1;
            int child = holdfast_open_directory(directory, name);
            int below = child < 0 ? child : signal_tree(child, signal, depth - 1, budget);
            count += below >= 0 ? below : below != -ENOENT;
            if (child >= 0) close(child);
        }
    }
    return count;
}

int holdfast_cgroup_signal(int directory, int signal, pid_t spared) {
    struct signal_budget budget = {.spared = spared, .processes = 4096, .groups = 256};
    return signal_tree(directory, signal, 64, &budget);
}

int holdfast_cgroup_state(int events) {
    char text[256];
    ssize_t size = holdfast_read_start(events, text, sizeof text - 1);
    if (size == -ENODEV) return 0;
    if (size < 0) return (int)size;
    text[size] = 0;
    int state = 0;
    if (strstr(text, "populated 1") != NULL) state |= HOLDFAST_POPULATED;
    if (strstr(text, "frozen 1") != NULL) state |= HOLDFAST_FROZEN;
    return state;
}

/* Returns whether `path` is `parent`/`name` or one of its descendants. */
static bool is_below(const char *path, const char *parent, const char *name) {
    size_t size = strlen(parent), rest = strlen(name);
    if (strncmp(path, parent, size) != 0 || path[size] != '/') return false;
    path += size + 1;
    return strncmp(path, name, rest) == 0 && (path[rest] == 0 || path[rest] == '/');
}

int holdfast_cgroup_contains(const char *parent, const char *name, pid_t number) {
    /* The file has one line per hierarchy. The line for cgroup v2 starts with "0::". */
    char text[16384];
    snprintf(text, sizeof text, "/proc/%d/cgroup", number);
    int fd = open(text, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return errno == ENOENT ? -ESRCH : -errno;
    size_t size = 0;
    ssize_t count = 1;
    while (count > 0 && size < sizeof text - 1) {
        count = read(fd, text + size, sizeof text - 1 - size);
        if (count > 0) size += (size_t)count;
    }
    int error = count < 0 ? errno : 0;
    close(fd);
    if (error != 0) return -error;
    text[size] = 0;
    char *rest = NULL;
    for (char *line = strtok_r(text, "\n", &rest); line; line = strtok_r(NULL, "\n", &rest)) {
        if (strncmp(line, "0::", 3) == 0) return is_below(line + 3, parent, name);
    }
    return 0;
}

int64_t holdfast_read_number(int directory, const char *name, const char *label) {
    char text[1024];
    int fd = openat(directory, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return -1;
    ssize_t size = holdfast_read_start(fd, text, sizeof text - 1);
    close(fd);
    if (size < 0) return -1;
    text[size] = 0;
    const char *found = strstr(text, label);
    if (found == NULL) return -1;
    found += strlen(label);
    return *found >= '0' && *found <= '9' ? strtoll(found, NULL, 10) : -1;
}
