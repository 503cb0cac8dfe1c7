#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#ifndef SYS_clone3
#define SYS_clone3 435
#endif
static const uint64_t hf_CLONE_INTO_CGROUP = 0x200000000ULL;

struct clone_arguments {
    uint64_t flags, pidfd, child_tid, parent_tid, exit_signal, stack, stack_size, tls, set_tid,
        set_tid_size, cgroup;
};

/* Opens this process's cgroup, and stores its path as in /proc/PID/cgroup, or "" for the root. */
static int open_own_cgroup(char path[PATH_MAX]) {
    static const char *const mounts[] = {"/sys/fs/cgroup", "/sys/fs/cgroup/unified"};
    char text[PATH_MAX] = "\n";
    int fd = open("/proc/self/cgroup", O_RDONLY | O_CLOEXEC);
    if (fd < 0) return -1;
    ssize_t size = read(fd, text + 1, sizeof text - 2);
    close(fd);
    const char *start = size > 0 ? strstr(text, "\n0::/") : NULL;
    const char *end = start == NULL ? NULL : strchr(start += 4, '\n');
    if (end == NULL) return -1;
    snprintf(path, PATH_MAX, "%.*s", end - start == 1 ? 0 : (int)(end - start), start);
    for (size_t index = 0; index < sizeof mounts / sizeof *mounts; index++) {
        if (!holdfast_is_cgroup2(mounts[index])) continue;
        if (snprintf(text, sizeof text, "%s%s", mounts[index], path) >= (int)sizeof text) break;
        return open(text, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    }
    return -1;
}

bool holdfast_is_unclaimed_cgroup(int at, const char *name, uid_t owner) {
    struct stat status;
    return fstatat(at, name, &status, AT_SYMLINK_NOFOLLOW) == 0 && status.st_uid == owner
        && (status.st_mode & 077) == 0;
}

static void remove_unclaimed(int parent) {
    static const char prefix[] = HOLDFAST_CLIENT_CGROUP_PREFIX;
    /* One buffer bounds the time. It has room for about 200 cgroups. */
    _Alignas(struct dirent64) char entries[16384];
    ssize_t size = holdfast_getdents(parent, entries, sizeof entries);
    for (ssize_t at = 0; at < size; at += (ssize_t)holdfast_entry_size(entries + at)) {
        const char *name = holdfast_entry_name(entries + at);
        if (strncmp(name, prefix, sizeof prefix - 1) != 0) continue;
        pid_t creator = atoi(name + sizeof prefix - 1);
        bool is_abandoned = creator == getpid() || (kill(creator, 0) < 0 && errno == ESRCH);
        if (is_abandoned && holdfast_is_unclaimed_cgroup(parent, name, geteuid())) {
            unlinkat(parent, name, AT_REMOVEDIR);
        }
    }
}

void holdfast_remove_unclaimed_cgroups(void) {
    char path[PATH_MAX];
    int parent = open_own_cgroup(path);
    if (parent < 0) return;
    remove_unclaimed(parent);
    close(parent);
}

/* Forks into the cgroup `name` below `parent`, which has the given path. Returns -1 on failure. */
static pid_t fork_into(int parent, const char *path, const char *name) {
    int group = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (group < 0) return -1;
    struct clone_arguments arguments = {
        .flags = hf_CLONE_INTO_CGROUP, .exit_signal = SIGCHLD, .cgroup = (uint64_t)group};
    pid_t child = (pid_t)syscall(SYS_clone3, &arguments, sizeof arguments);
    close(group);
    if (child <= 0) return child;
    /*
     * In a container, the mount may show another part of the hierarchy than /proc does. Some
     * kernels kill the new child if the cgroup of its parent was ever killed.
     */
    struct holdfast_process state;
    if (holdfast_cgroup_contains(path, name, child) == 1
        && holdfast_read_status(child, &state) == 0 && !state.is_dying) {
        return child;
    }
    kill(child, SIGKILL);
    while (waitpid(child, NULL, 0) < 0 && errno == EINTR) {}
    return -1;
}

pid_t holdfast_fork_for_lock(const char *agent_socket) {
    /* The guard claims only its own user's cgroups. It runs as root or as the agent's user. */
    struct stat socket;
    if (geteuid() != 0 && (stat(agent_socket, &socket) < 0 || socket.st_uid != geteuid())) {
        return fork();
    }
    char path[PATH_MAX], name[64];
    uint64_t random;
    int parent = open_own_cgroup(path);
    if (parent < 0) return fork();
    pid_t child = -1;
    /* An unclaimed cgroup inside a lock holder would keep the guard from removing the holder's. */
    if (strstr(path, "/holdfast-lock.") == NULL
        && getrandom(&random, sizeof random, GRND_NONBLOCK) == sizeof random) {
        remove_unclaimed(parent);
        snprintf(
            name, sizeof name, HOLDFAST_CLIENT_CGROUP_PREFIX "%d.%llx", getpid(),
            (unsigned long long)random);
        if (mkdirat(parent, name, 0700) == 0) child = fork_into(parent, path, name);
        if (child < 0) unlinkat(parent, name, AT_REMOVEDIR);
    }
    close(parent);
    return child < 0 ? fork() : child;
}
