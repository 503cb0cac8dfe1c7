#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/capability.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/*
 * The child is cloned without libc's knowledge, so it must not take any of libc's locks. The caller
 * does not wait for it (G12). It reports its progress on a socket that its exec closes.
 */

#ifndef SYS_clone3
#define SYS_clone3 435
#endif
#ifndef SYS_close_range
#define SYS_close_range 436
#endif
static const uint64_t hf_CLONE_PIDFD = 0x1000;
static const uint64_t hf_CLONE_CLEAR_SIGHAND = 0x100000000ULL;
static const uint64_t hf_CLONE_INTO_CGROUP = 0x200000000ULL;

struct clone_arguments {
    uint64_t flags, pidfd, child_tid, parent_tid, exit_signal, stack, stack_size, tls, set_tid,
        set_tid_size, cgroup;
};

/* The kernel's layout of struct sigaction, which differs from libc's. */
struct kernel_sigaction {
    void (*handler)(int);
    unsigned long flags;
#if defined(__x86_64__)
    void (*restorer)(void);
#endif
    uint64_t mask;
};

#if defined(__x86_64__)
static long call(long n, long a, long b, long c, long d, long e) {
    long result;
    register long r10 __asm__("r10") = d;
    register long r8 __asm__("r8") = e;
    __asm__ volatile("syscall"
                     : "=a"(result)
                     : "0"(n), "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8)
                     : "rcx", "r11", "memory");
    return result;
}
#elif defined(__aarch64__)
static long call(long n, long a, long b, long c, long d, long e) {
    register long x8 __asm__("x8") = n;
    register long x0 __asm__("x0") = a;
    register long x1 __asm__("x1") = b;
    register long x2 __asm__("x2") = c;
    register long x3 __asm__("x3") = d;
    register long x4 __asm__("x4") = e;
    __asm__ volatile("svc #0"
                     : "+r"(x0)
                     : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4)
                     : "memory");
    return x0;
}
#else
#error "Holdfast launches on x86-64 and aarch64 only"
#endif

static void report(
    const struct holdfast_launch *plan, int step, long error, enum holdfast_launch_state state) {
    struct holdfast_launch_report record = {step, (int32_t)-error, state, plan->is_filtered};
    call(SYS_write, plan->report, (long)&record, sizeof record, 0, 0);
}

/* Reports that a step has failed. Returns the child's exit status. */
static int fail(struct holdfast_launch *plan, int step, long error) {
    plan->failed_step = step;
    plan->error = (int32_t)-error;
    report(plan, step, error, HOLDFAST_LAUNCH_FAILED);
    return 127;
}

/* Reports the step and the error that apply if the child is killed from here on. */
static void begin_step(struct holdfast_launch *plan, int step, long error) {
    report(plan, step, error, HOLDFAST_LAUNCH_PREPARING);
}

/* Resets all signal dispositions and the signal mask that were inherited from the guard. */
static long reset_signals(void) {
    struct kernel_sigaction action = {0};
    for (int signal = 1; signal <= 64; signal++) {
        if (signal == SIGKILL || signal == SIGSTOP) continue;
        long result = call(SYS_rt_sigaction, signal, (long)&action, 0, 8, 0);
        if (result < 0) return result;
    }
    uint64_t none = 0;
    return call(SYS_rt_sigprocmask, SIG_SETMASK, (long)&none, 0, 8, 0);
}

static bool has_runner(const struct holdfast_launch *plan) {
    return plan->runner_descriptors[0] >= 0;
}

/*
 * Moves the report socket to 3, the runner's descriptors to 4 to 6, and the helper's socket behind
 * them, and closes all others.
 */
static long close_foreign_descriptors(struct holdfast_launch *plan) {
    long kept[5] = {plan->report};
    int count = 1;
    for (; count < 4 && plan->runner_descriptors[count - 1] >= 0; count++) {
        kept[count] = plan->runner_descriptors[count - 1];
    }
    if (plan->exec_helper >= 0) {
        kept[count] = plan->exec_helper;
        plan->exec_helper = 3 + count++;
    }
    /* First move each descriptor out of the range that the next loop overwrites. */
    for (int index = 0; index < count; index++) {
        if (kept[index] >= 3 + count) continue;
        kept[index] = call(SYS_fcntl, kept[index], F_DUPFD, 3 + count, 0, 0);
        if (kept[index] < 0) return kept[index];
    }
    for (int index = 0; index < count; index++) {
        long result = call(SYS_dup3, kept[index], 3 + index, index == 0 ? O_CLOEXEC : 0, 0, 0);
        if (result < 0) return result;
        plan->report = 3;
    }
    long result = call(SYS_close_range, 3 + count, ~0U, 0, 0, 0);
    if (result != -ENOSYS && result != -EPERM) return result;
    /* close_range(2) is not available before Linux 5.9. */
    long limit = plan->open_files_hard < 131072 ? (long)plan->open_files_hard : 131072;
    for (long fd = 3 + count; fd < limit; fd++) call(SYS_close, fd, 0, 0, 0, 0);
    return 0;
}

/*
 * Raises or lowers one of the first 32 capabilities in the effective set. The guard keeps all of
 * them permitted. The switch of user or the exec computes the effective set again.
 */
static long set_capability(int number, bool is_effective) {
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[2] = {{0}};
    long result = call(SYS_capget, (long)&header, (long)sets, 0, 0, 0);
    if (result < 0) return result;
    sets[0].effective &= ~(1U << number);
    if (is_effective) sets[0].effective |= sets[0].permitted & 1U << number;
    return call(SYS_capset, (long)&header, (long)sets, 0, 0, 0);
}

/* Creates a memfd that contains the value of an environment entry and a newline. */
static long make_input(const char *entry) {
    const char *value = strchrnul(entry, '=');
    if (*value != 0) value++;
    long fd = call(SYS_memfd_create, (long)"input", MFD_CLOEXEC, 0, 0, 0);
    long size = (long)strlen(value);
    long result = fd < 0 ? fd : call(SYS_pwrite64, fd, (long)value, size, 0, 0);
    if (result >= 0) result = call(SYS_pwrite64, fd, (long)"\n", 1, size, 0);
    return result < 0 ? result : fd;
}

static long connect_streams(const struct holdfast_launch *plan) {
    long result =
        plan->input_entry < 0 ? plan->input : make_input(plan->environment[plan->input_entry]);
    if (result >= 0) result = call(SYS_dup3, result, 0, 0, 0, 0);
    if (result >= 0) result = call(SYS_dup3, plan->output, 1, 0, 0, 0);
    if (result >= 0) result = call(SYS_dup3, plan->output, 2, 0, 0, 0);
    /* Opening /dev/stdout checks the permissions of the pipe, which only its owner has. */
    if (result >= 0 && !plan->same_identity && set_capability(CAP_CHOWN, true) == 0) {
        call(SYS_fchown, 1, plan->user, plan->group, 0, 0);
    }
    return result;
}

/* Resets the guard's OOM score, open-file limit and umask, and sets the tags. */
static long restore_limits(const struct holdfast_launch *plan) {
    long fd = call(SYS_openat, AT_FDCWD, (long)"/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC,
                   0, 0);
    if (fd >= 0) {
        long written = call(SYS_write, fd, (long)"0", 1, 0, 0);
        call(SYS_close, fd, 0, 0, 0, 0);
        /* Only -1000 must be undone, and a process that could set it can also reset it. */
        if (written < 0 && written != -EACCES) return written;
    }
    /* The tag is best effort. Setting it fails if the hard limit is lower. */
    uint64_t locks[2] = {0, 0};
    if (plan->rlimit_tag != 0 && call(SYS_prlimit64, 0, RLIMIT_LOCKS, 0, (long)locks, 0) == 0) {
        locks[0] = plan->rlimit_tag;
        call(SYS_prlimit64, 0, RLIMIT_LOCKS, (long)locks, 0, 0);
    }
    if (plan->timer_slack != 0) call(SYS_prctl, PR_SET_TIMERSLACK, (long)plan->timer_slack, 0, 0, 0);
    uint64_t files[2] = {plan->open_files_soft, plan->open_files_hard};
    long result = call(SYS_prlimit64, 0, 7 /* RLIMIT_NOFILE */, (long)files, 0, 0);
    call(SYS_umask, 022, 0, 0, 0, 0);
    return result;
}

/*
 * Makes the kernel kill the child at the deadline, and returns the timer or -1. This ends most file
 * system waits, but not one for a request that a FUSE server has already read.
 */
static int arm_deadline(const struct holdfast_launch *plan) {
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGKILL};
    struct itimerspec when = {
        .it_value = {
            .tv_sec = plan->deadline_boot / 1000000000,
            .tv_nsec = plan->deadline_boot % 1000000000}};
    int timer;
    if (call(SYS_timer_create, CLOCK_BOOTTIME, (long)&event, (long)&timer, 0, 0) < 0) return -1;
    call(SYS_timer_settime, timer, TIMER_ABSTIME, (long)&when, 0, 0);
    return timer;
}

static long set_groups(const struct holdfast_launch *plan) {
    long result = call(SYS_setgroups, plan->group_count, (long)plan->groups, 0, 0, 0);
    if (result == -EPERM && plan->same_identity) return 0;
    return result;
}

static long set_user(const struct holdfast_launch *plan) {
    long result = call(SYS_setresgid, plan->group, plan->group, plan->group, 0, 0);
    if (result < 0) return result;
    return call(SYS_setresuid, plan->user, plan->user, plan->user, 0, 0);
}

enum { UMASK = 1, NICE = 2 };

/* Sets one attribute. Any result >= 0 is success, because umask(2) returns the previous mask. */
static long set_attribute(struct holdfast_attribute attribute) {
    switch (attribute.number) {
    case UMASK: return call(SYS_umask, attribute.value, 0, 0, 0, 0);
    case NICE: return call(SYS_setpriority, PRIO_PROCESS, 0, attribute.value, 0, 0);
    default: return -ENOSYS;
    }
}

/*
 * Sets the attributes after the switch of user, so that a job cannot get values that require root.
 * Returns 0, or the child's exit status.
 */
static int set_attributes(struct holdfast_launch *plan) {
    for (uint32_t index = 0; index < plan->attribute_count; index++) {
        struct holdfast_attribute attribute = plan->attributes[index];
        long result = set_attribute(attribute);
        if (result < 0) return fail(plan, HOLDFAST_STEP_ATTRIBUTE + attribute.number, result);
    }
    return 0;
}

/* Requests SIGKILL when the launching thread exits. A later switch of user would clear it. */
static long tie_to_parent(pid_t parent) {
    long result = call(SYS_prctl, PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0);
    if (result < 0) return result;
    return call(SYS_getppid, 0, 0, 0, 0, 0) == parent ? 0 : -ESRCH;
}

static int64_t nanoseconds(int clock) {
    struct timespec now = {0};
    call(SYS_clock_gettime, clock, (long)&now, 0, 0, 0);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

/* Returns whether the virtual machine was paused since the caller's last reading (S8). */
static bool was_disrupted(const struct holdfast_launch *plan) {
    struct holdfast_vmclock now, seen = plan->vmclock_seen;
    if (plan->vmclock == NULL) return false;
    return !holdfast_vmclock_read(plan->vmclock, &now) || now.marker != seen.marker
        || now.has_generation != seen.has_generation || now.generation != seen.generation;
}

/*
 * Sets the nice value of the child's autogroup, if the kernel has autogroups (sched(7)). They
 * divide CPU time between sessions, so the process's own nice value counts only within one.
 *
 * The kernel allows only ten such writes per second without CAP_SYS_ADMIN. The guard has that
 * capability in its permitted set, and makes it effective only here.
 */
static void renice_session(int nice) {
    char value[16];
    snprintf(value, sizeof value, "%d", nice);
    set_capability(CAP_SYS_ADMIN, true);
    holdfast_write_file(AT_FDCWD, "/proc/self/autogroup", value);
    set_capability(CAP_SYS_ADMIN, false);
}

/*
 * Stores the absolute path without symbolic links in `resolved`, which has PATH_MAX bytes (G17).
 *
 * A link in /proc can lead into another mount namespace, where the same path names another file.
 * The caller must therefore use only `resolved` from here on, never `path`.
 */
static long resolve(const char *path, char *resolved) {
    long fd = call(SYS_openat, AT_FDCWD, (long)path, O_PATH | O_CLOEXEC, 0, 0);
    if (fd < 0) return fd;
    char link[32] = "/proc/self/fd/";
    char *digit = link + strlen(link);
    for (long rest = fd; rest >= 10; rest /= 10) digit++;
    for (long rest = fd; *digit != '/'; rest /= 10) *digit-- = (char)('0' + rest % 10);
    long size = call(SYS_readlinkat, AT_FDCWD, (long)link, (long)resolved, PATH_MAX, 0);
    call(SYS_close, fd, 0, 0, 0, 0);
    if (size < 0) return size;
    if (size == PATH_MAX) return -ENAMETOOLONG;
    resolved[size] = 0;
    return resolved[0] == '/' ? 0 : -ENOENT;
}

/* Returns whether a resolved path is in an allowed directory. Skips unresolvable directories. */
static bool is_allowed(const struct holdfast_launch *plan, const char *path) {
    char directory[PATH_MAX];
    for (char *const *each = plan->allowed_directories; *each != NULL; each++) {
        if (resolve(*each, directory) < 0) continue;
        size_t size = directory[1] == 0 ? 0 : strlen(directory);
        if (strncmp(path, directory, size) == 0 && (path[size] == '/' || path[size] == 0)) {
            return true;
        }
    }
    return *plan->allowed_directories == NULL;
}

/* Changes to the working directory. Returns 0, or the child's exit status. */
static int enter_directory(struct holdfast_launch *plan) {
    char resolved[PATH_MAX];
    const char *path = plan->directory;
    long result = 0;
    if (*plan->allowed_directories != NULL && strcmp(path, "/") != 0) {
        result = resolve(path, resolved);
        path = resolved;
        if (result == 0 && !is_allowed(plan, path)) {
            return fail(plan, HOLDFAST_STEP_DIRECTORY_RULE, -EPERM);
        }
    }
    if (result == 0) result = call(SYS_chdir, (long)path, 0, 0, 0, 0);
    return result < 0 ? fail(plan, HOLDFAST_STEP_DIRECTORY, result) : 0;
}

/* Resolves the program into `resolved` and checks it. Returns 0, or the child's exit status. */
static int check_program(struct holdfast_launch *plan, char *resolved) {
    struct stat program = {0}, other = {0};
    long result = resolve(plan->executable, resolved);
    if (result == 0) result = call(SYS_newfstatat, AT_FDCWD, (long)resolved, (long)&program, 0, 0);
    if (result < 0) return fail(plan, HOLDFAST_STEP_EXECUTE, result);
    for (char *const *each = plan->forbidden_programs; *each != NULL; each++) {
        if (call(SYS_newfstatat, AT_FDCWD, (long)*each, (long)&other, 0, 0) == 0
            && other.st_dev == program.st_dev && other.st_ino == program.st_ino) {
            return fail(plan, HOLDFAST_STEP_SHELL_RULE, -EPERM);
        }
    }
    return is_allowed(plan, resolved) ? 0 : fail(plan, HOLDFAST_STEP_PROGRAM_RULE, -EPERM);
}

bool holdfast_is_root_controlled(const char *path) {
    /* `done` has no symbolic links. `rest` begins with ".", so that "/" is checked too. */
    char done[PATH_MAX] = "", rest[PATH_MAX] = "./", text[PATH_MAX];
    struct stat own = {0}, file = {0};
    call(SYS_newfstatat, AT_FDCWD, (long)"/proc/self/exe", (long)&own, 0, 0);
    if (*path == '/') *text = 0;
    if (*path != '/' && resolve(".", text) < 0) return false;
    if (strlen(text) + strlen(path) + 4 > PATH_MAX) return false;
    strcat(strcat(strcat(rest, text), "/"), path);
    /* In a directory like /tmp, only root can replace root's files, but anyone can add names. */
    bool is_shared = false;
    for (int links = 0; links <= 40;) {
        const char *name = rest + strspn(rest, "/");
        size_t size = strcspn(name, "/"), parent = strlen(done);
        if (size == 0) return !is_shared;
        if (parent + size + 2 > PATH_MAX) return false;
        strncat(strcat(done, "/"), name, size);
        memmove(rest, name + size, strlen(name + size) + 1);
        long result =
            call(SYS_newfstatat, AT_FDCWD, (long)done, (long)&file, AT_SYMLINK_NOFOLLOW, 0);
        if (result < 0) return (result == -ENOENT || result == -ENOTDIR) && !is_shared;
        if (file.st_uid != 0 && file.st_uid != own.st_uid) return false;
        if (is_shared && !S_ISDIR(file.st_mode) && file.st_nlink != 1) return false;
        if (!S_ISLNK(file.st_mode)) {
            is_shared = (file.st_mode & 022) != 0;
            if (is_shared && !(S_ISDIR(file.st_mode) && (file.st_mode & S_ISVTX))) return false;
            continue;
        }
        result = call(SYS_readlinkat, AT_FDCWD, (long)done, (long)text, PATH_MAX, 0);
        if (result <= 0 || (size_t)result + strlen(rest) >= PATH_MAX) return false;
        strcpy(text + result, rest);
        strcpy(rest, text);
        done[*rest == '/' ? 0 : parent] = 0;
        if (*rest == '/') is_shared = false;
        links++;
    }
    return false;
}

/* Returns whether root controls a program, and the interpreters that its "#!" line leads to. */
static bool is_root_program(const char *path) {
    char line[257];
    /* The kernel follows at most four interpreters. */
    for (int depth = 0; depth <= 4; depth++) {
        if (!holdfast_is_root_controlled(path)) return false;
        long fd = call(SYS_openat, AT_FDCWD, (long)path, O_RDONLY | O_NONBLOCK | O_NOCTTY, 0, 0);
        if (fd < 0) return true;
        long size = call(SYS_read, fd, (long)line, sizeof line - 1, 0, 0);
        call(SYS_close, fd, 0, 0, 0, 0);
        if (size < 2 || line[0] != '#' || line[1] != '!') return true;
        line[size] = 0;
        char *interpreter = line + 2 + strspn(line + 2, " \t");
        interpreter[strcspn(interpreter, "\n")] = 0;
        char *word = interpreter + strcspn(interpreter, " \t");
        /* An argument can name the real interpreter, as with env(1). */
        while (*word != 0) {
            *word++ = 0;
            char *end = word + strcspn(word, " \t"), separator = *end;
            *end = 0;
            if (*word == '/' && !holdfast_is_root_controlled(word)) return false;
            *(word = end) = separator;
        }
        path = interpreter;
    }
    return true;
}

/* Returns whether root controls each directory of a search path, other than the system's own. */
static bool is_root_search_path(const char *list) {
    static const char *const system[] = {
        "/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin", NULL};
    for (;; list++) {
        char directory[PATH_MAX] = "";
        size_t size = strcspn(list, ":");
        if (size >= PATH_MAX) return false;
        strncat(directory, list, size);
        const char *const *known = system;
        while (*known != NULL && strcmp(*known, directory) != 0) known++;
        if (*known == NULL && !holdfast_is_root_controlled(directory)) return false;
        list += size;
        if (*list == 0) return true;
    }
}

/* Keeps other users' programs from running as root (G25). Returns 0, or the child's exit status. */
static int check_root_control(struct holdfast_launch *plan) {
    /* The variables from which the loader, the shell and common interpreters take code. */
    static const char *const paths[] = {
        "PATH=",       "LD_LIBRARY_PATH=", "LD_PRELOAD=", "LD_AUDIT=", "BASH_ENV=",
        "PYTHONPATH=", "PYTHONHOME=",      "PERL5LIB=",   "RUBYLIB=",  "GEM_HOME=",
        "GEM_PATH=",   "NODE_PATH=",       "CLASSPATH=",  NULL};
    if (!plan->needs_root_control) return 0;
    for (char *const *entry = plan->environment; *entry != NULL; entry++) {
        for (const char *const *name = paths; *name != NULL; name++) {
            size_t size = strlen(*name);
            if (strncmp(*entry, *name, size) == 0 && !is_root_search_path(*entry + size)) {
                return fail(plan, HOLDFAST_STEP_PATH_OWNER, -EPERM);
            }
        }
    }
    if (is_root_program(plan->executable)) return 0;
    long result = call(SYS_faccessat, AT_FDCWD, (long)plan->executable, F_OK, 0, 0);
    return result < 0 ? fail(plan, HOLDFAST_STEP_EXECUTE, result)
                      : fail(plan, HOLDFAST_STEP_PROGRAM_OWNER, -EPERM);
}

static bool has_rules(const struct holdfast_launch *plan) {
    return *plan->allowed_directories != NULL || *plan->forbidden_programs != NULL;
}

/* Executes the command. With rules, `program` is the path that check_program resolved. */
static int execute(struct holdfast_launch *plan, const char *program) {
    long result;
    if (has_rules(plan)) {
        /* Execute by path. With a descriptor, a script would lose its path and process name. */
        result = call(SYS_execveat, AT_FDCWD, (long)program, (long)plan->arguments,
                      (long)plan->environment, AT_SYMLINK_NOFOLLOW);
    } else {
        result = call(SYS_execve, (long)plan->executable, (long)plan->arguments,
                      (long)plan->environment, 0, 0);
    }
    return fail(plan, HOLDFAST_STEP_EXECUTE, result);
}

/* Switches to the job's user and directory. Returns 0, or the child's exit status. */
static int prepare_job(struct holdfast_launch *plan, char *program) {
    long result = set_groups(plan);
    if (result < 0) return fail(plan, HOLDFAST_STEP_GROUPS, result);
    result = set_user(plan);
    if (result < 0) return fail(plan, HOLDFAST_STEP_USER, result);
    /* Change directory as the job's user, so that this user's permissions apply. */
    begin_step(plan, HOLDFAST_STEP_DIRECTORY, -ETIMEDOUT);
    int status = enter_directory(plan);
    if (status != 0) return status;
    begin_step(plan, HOLDFAST_STEP_EXECUTE, -ETIMEDOUT);
    /* The exec has no deadline, so a file system that hangs must be met here. */
    call(SYS_faccessat, AT_FDCWD, (long)plan->executable, X_OK, 0, 0);
    status = has_rules(plan) ? check_program(plan, program) : 0;
    return status != 0 ? status : check_root_control(plan);
}

int holdfast_check_runner(const char *path) {
    struct stat runner = {0}, guard = {0};
    long result = call(SYS_newfstatat, AT_FDCWD, (long)path, (long)&runner, 0, 0);
    if (result < 0) return (int)result;
    call(SYS_newfstatat, AT_FDCWD, (long)"/proc/self/exe", (long)&guard, 0, 0);
    bool is_owned = runner.st_uid == 0 || runner.st_uid == guard.st_uid
        || runner.st_uid == call(SYS_geteuid, 0, 0, 0, 0, 0);
    mode_t tolerated = guard.st_mode & (runner.st_gid == guard.st_gid ? 022 : 002);
    return is_owned && (runner.st_mode & 022 & ~tolerated) == 0 ? 0 : -EPERM;
}

/* Checks the runner, which gets the guard's privileges. Returns 0, or the child's exit status. */
static int prepare_runner(struct holdfast_launch *plan) {
    begin_step(plan, HOLDFAST_STEP_RUNNER, -ETIMEDOUT);
    long result = holdfast_check_runner(plan->runner);
    if (result == -EPERM) return fail(plan, HOLDFAST_STEP_RUNNER_OWNER, result);
    if (result == 0) result = call(SYS_chdir, (long)"/", 0, 0, 0, 0);
    if (result < 0) return fail(plan, HOLDFAST_STEP_RUNNER, result);
    /* The attributes must not get values that the job's user could not set. */
    if (plan->user != 0) result = set_capability(CAP_SYS_NICE, false);
    return result < 0 ? fail(plan, HOLDFAST_STEP_LIMITS, result) : 0;
}

/* Shows the run's programs to the helper (G32). Returns 0, or the child's exit status. */
static int filter_programs(struct holdfast_launch *plan) {
    bool may_use_daemon = false;
    for (char *const *path = plan->daemon_sockets; *path != NULL; path++) {
        may_use_daemon |= call(SYS_faccessat, AT_FDCWD, (long)*path, W_OK, 0, 0) == 0;
    }
    set_capability(CAP_SYS_ADMIN, true);
    int listener = holdfast_exec_filter();
    set_capability(CAP_SYS_ADMIN, false);
    if (listener == -EACCES && may_use_daemon) {
        call(SYS_prctl, PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
        listener = holdfast_exec_filter();
    }
    if (listener < 0 && may_use_daemon) return fail(plan, HOLDFAST_STEP_EXEC_FILTER, listener);
    while (listener >= 0 && !plan->is_filtered) {
        int result = holdfast_seqpacket_send(
            plan->exec_helper, plan->exec_request, plan->exec_request_size, listener);
        if (result < 0 && result != -EAGAIN) return fail(plan, HOLDFAST_STEP_EXEC_FILTER, result);
        if (result == -EAGAIN) holdfast_poll_two(plan->exec_helper, true, -1);
        plan->is_filtered = result == 0;
    }
    /* With a copy of its own listener, the child would wait forever for a helper that has died. */
    if (listener >= 0) call(SYS_close, listener, 0, 0, 0, 0);
    call(SYS_close, plan->exec_helper, 0, 0, 0, 0);
    return 0;
}

static int run_child(struct holdfast_launch *plan, pid_t parent) {
    long result;
    if (plan->cgroup_procs >= 0) {
        result = call(SYS_write, plan->cgroup_procs, (long)"0", 1, 0, 0);
        if (result < 0) return fail(plan, HOLDFAST_STEP_CONTAINMENT, result);
    }
    result = connect_streams(plan);
    if (result < 0) return fail(plan, HOLDFAST_STEP_STREAMS, result);
    /* These include the guard's locks and kill switches, so close them before blocking (G10). */
    result = close_foreign_descriptors(plan);
    if (result < 0) return fail(plan, HOLDFAST_STEP_DESCRIPTORS, result);
    result = call(SYS_setsid, 0, 0, 0, 0, 0);
    if (result < 0) return fail(plan, HOLDFAST_STEP_SESSION, result);
    result = reset_signals();
    if (result < 0) return fail(plan, HOLDFAST_STEP_SIGNALS, result);
    result = restore_limits(plan);
    if (result < 0) return fail(plan, HOLDFAST_STEP_LIMITS, result);
    for (uint32_t index = 0; index < plan->attribute_count; index++) {
        if (plan->attributes[index].number == NICE) renice_session(plan->attributes[index].value);
    }
    /* From here on, a kill means that the deadline passed, unless a later step says otherwise. */
    begin_step(plan, HOLDFAST_STEP_DEADLINE, 0);
    int timer = arm_deadline(plan);
    char program[PATH_MAX];
    int status = plan->exec_helper < 0 ? 0 : filter_programs(plan);
    if (status == 0) status = has_runner(plan) ? prepare_runner(plan) : prepare_job(plan, program);
    if (status != 0) return status;
    begin_step(plan, HOLDFAST_STEP_DEADLINE, 0);
    result = tie_to_parent(parent);
    if (result < 0) return fail(plan, HOLDFAST_STEP_PARENT_DEATH, result);
    /* Set the attributes late, because `nice` can delay all remaining steps. */
    status = set_attributes(plan);
    if (status != 0) return status;
    /* A kill after the last report could not be told from the end of a program that has run. */
    call(SYS_timer_delete, timer, 0, 0, 0, 0);
    /* Check the deadline again as late as possible, after every step that can be slow (G5). */
    if (nanoseconds(CLOCK_BOOTTIME) >= plan->deadline_boot
        || nanoseconds(CLOCK_MONOTONIC_RAW) >= plan->deadline_raw || was_disrupted(plan)) {
        return fail(plan, HOLDFAST_STEP_DEADLINE, 0);
    }
    report(plan, 0, 0, HOLDFAST_LAUNCH_EXECUTING);
    if (has_runner(plan)) {
        result = call(SYS_execve, (long)plan->runner, (long)plan->runner_arguments,
                      (long)plan->runner_environment, 0, 0);
        return fail(plan, HOLDFAST_STEP_RUNNER, result);
    }
    return execute(plan, program);
}

int holdfast_launch(struct holdfast_launch *plan) {
    int ends[2], pidfd = -1;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0) return -errno;
    pid_t parent = getpid();
    struct clone_arguments arguments = {
        .flags = hf_CLONE_PIDFD | hf_CLONE_CLEAR_SIGHAND,
        .pidfd = (uint64_t)(uintptr_t)&pidfd,
        .exit_signal = SIGCHLD,
    };
    size_t size = offsetof(struct clone_arguments, cgroup);
    if (plan->cgroup >= 0) {
        arguments.flags |= hf_CLONE_INTO_CGROUP;
        arguments.cgroup = (uint64_t)plan->cgroup;
        size = sizeof arguments;
    }
    uint64_t all = ~0ULL, before = 0;
    call(SYS_rt_sigprocmask, SIG_SETMASK, (long)&all, (long)&before, 8, 0);
    long result = call(SYS_clone3, (long)&arguments, (long)size, 0, 0, 0);
    if (result == -ENOSYS && plan->cgroup < 0) {
        /* Some seccomp filters reject clone3 with ENOSYS. */
        result = call(SYS_clone, (long)hf_CLONE_PIDFD | SIGCHLD, 0, (long)&pidfd, 0, 0);
    }
    if (result == 0) {
        plan->report = ends[1];
        _exit(run_child(plan, parent));
    }
    call(SYS_rt_sigprocmask, SIG_SETMASK, (long)&before, 0, 8, 0);
    close(ends[1]);
    if (result < 0) {
        close(ends[0]);
        return (int)result;
    }
    plan->process = (pid_t)result;
    plan->pidfd = pidfd;
    plan->report = ends[0];
    return 0;
}

struct holdfast_launch_report holdfast_launch_progress(int socket) {
    struct holdfast_launch_report records[32];
    ssize_t size = recv(socket, records, sizeof records, MSG_PEEK | MSG_DONTWAIT);
    if (size < (ssize_t)sizeof records[0]) return (struct holdfast_launch_report){0};
    return records[(size_t)size / sizeof records[0] - 1];
}

void holdfast_launch_await(int socket, int milliseconds) {
    struct pollfd hangup = {.fd = socket};
    while (poll(&hangup, 1, milliseconds) < 0 && errno == EINTR) {}
}

int holdfast_launch_enter_directory(struct holdfast_launch *plan) {
    return enter_directory(plan) == 0 ? 0 : -plan->error;
}

/* Applies the program rules, and resolves the program if there are any. */
static bool is_permitted(struct holdfast_launch *plan, char *program) {
    return (!has_rules(plan) || check_program(plan, program) == 0) && check_root_control(plan) == 0;
}

int holdfast_launch_check_program(struct holdfast_launch *plan) {
    char program[PATH_MAX];
    return is_permitted(plan, program) ? 0 : -plan->error;
}

int holdfast_launch_execute(struct holdfast_launch *plan) {
    char program[PATH_MAX];
    if (is_permitted(plan, program)) execute(plan, program);
    return -plan->error;
}
