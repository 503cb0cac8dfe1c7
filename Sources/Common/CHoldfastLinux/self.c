#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <link.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/timex.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#ifndef MCL_ONFAULT
#define MCL_ONFAULT 4
#endif

static int result_of(int value) { return value < 0 ? -errno : value; }

static int64_t read_clock(clockid_t clock) {
    struct timespec now = {0};
    clock_gettime(clock, &now);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

void holdfast_clocks(int64_t *boot, int64_t *monotonic, int64_t *raw) {
    *boot = read_clock(CLOCK_BOOTTIME);
    *monotonic = read_clock(CLOCK_MONOTONIC);
    *raw = read_clock(CLOCK_MONOTONIC_RAW);
}

/* The linker defines these at the start and the end of the program's code. */
extern char __executable_start, etext;

int holdfast_evict_code_pages(void) {
    uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);
    uintptr_t start = (uintptr_t)&__executable_start & ~(page - 1);
    uintptr_t end = (uintptr_t)&etext & ~(page - 1);
    return result_of(madvise((void *)start, end - start, MADV_DONTNEED));
}

void holdfast_write_error(const void *line, size_t size) {
    struct pollfd out = {.fd = 2, .events = POLLOUT};
    if (poll(&out, 1, 0) <= 0) return;
    struct iovec parts[2] = {
        {.iov_base = (void *)line, .iov_len = size < PIPE_BUF ? size : PIPE_BUF - 1},
        {.iov_base = "\n", .iov_len = 1}};
    ssize_t written = writev(2, parts, 2);
    (void)written;
}

int holdfast_lock_memory(void) {
    return result_of(mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT));
}

static int lock_segments(struct dl_phdr_info *object, size_t size, void *context) {
    (void)size, (void)context;
    for (int index = 0; index < object->dlpi_phnum; index++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[index];
        if (segment->p_type != PT_LOAD) continue;
        mlock2((void *)(object->dlpi_addr + segment->p_vaddr), segment->p_memsz, MLOCK_ONFAULT);
    }
    return 0;
}

void holdfast_lock_code(void) { dl_iterate_phdr(lock_segments, NULL); }

int holdfast_become_realtime(void) {
    struct sched_param parameters = {.sched_priority = 2};
    return result_of(sched_setscheduler(0, SCHED_FIFO | SCHED_RESET_ON_FORK, &parameters));
}

void holdfast_prioritize(pid_t child) {
    /* RLIMIT_RTPRIO may permit no more than the guard's own priority. */
    for (struct sched_param wanted = {3}; wanted.sched_priority >= 2; wanted.sched_priority--) {
        if (sched_setscheduler(child, SCHED_FIFO | SCHED_RESET_ON_FORK, &wanted) == 0) return;
    }
}

int holdfast_enable_realtime(bool inherited) {
    struct sched_param parameters = {.sched_priority = 1};
    int policy = SCHED_RR | (inherited ? 0 : SCHED_RESET_ON_FORK);
    return result_of(sched_setscheduler(0, policy, &parameters));
}

int holdfast_disable_realtime(void) {
    struct sched_param parameters = {0};
    /* Keep SCHED_RESET_ON_FORK, because clearing it requires CAP_SYS_NICE. */
    return result_of(sched_setscheduler(0, SCHED_OTHER | SCHED_RESET_ON_FORK, &parameters));
}

int holdfast_set_oom_score(int score) {
    return holdfast_write_file(
        AT_FDCWD, "/proc/self/oom_score_adj", score < 0 ? "-1000" : "0");
}

int holdfast_raise_open_files(uint64_t *soft, uint64_t *hard) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0) return -errno;
    *soft = limit.rlim_cur;
    *hard = limit.rlim_max;
    limit.rlim_cur = limit.rlim_max;
    return result_of(setrlimit(RLIMIT_NOFILE, &limit));
}

int holdfast_clock_is_synchronized(void) {
    struct timex clock = {0};
    return adjtimex(&clock) < 0 ? -errno : (clock.status & STA_UNSYNC) == 0;
}

int holdfast_forbid_new_privileges(void) {
    return result_of(prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L));
}

int holdfast_become_subreaper(void) {
    return result_of(prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0));
}

/* Uses the raw system call, because libc starts a helper thread for some kinds of timer. */
int holdfast_kill_timer_create(int32_t *timer) {
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGKILL};
    return result_of((int)syscall(SYS_timer_create, CLOCK_BOOTTIME, &event, timer));
}

int holdfast_kill_timer_set(int32_t timer, int64_t boot_nanoseconds) {
    struct itimerspec when = {
        .it_value = {
            .tv_sec = boot_nanoseconds / 1000000000,
            .tv_nsec = boot_nanoseconds % 1000000000,
        }};
    return result_of((int)syscall(SYS_timer_settime, timer, TIMER_ABSTIME, &when, NULL));
}

const char *holdfast_executed_path(void) {
    return (const char *)getauxval(AT_EXECFN);
}

void holdfast_set_process_name(const char *name) {
    prctl(PR_SET_NAME, name, 0, 0, 0);
}
