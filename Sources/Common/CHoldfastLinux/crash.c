#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <signal.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
#include <unwind.h>

/* The linker defines the bounds of the program's code. */
extern const char __executable_start[], etext[];

static int limit_milliseconds;

struct report {
    char text[1024];
    size_t length;
    bool has_left_handler;
};

static _Unwind_Reason_Code append_frame(struct _Unwind_Context *frame, void *context) {
    struct report *report = context;
    int is_interrupted = 0;
    uintptr_t address = _Unwind_GetIPInfo(frame, &is_interrupted);
    /* A return address can already belong to the next line or function. */
    if (is_interrupted) report->has_left_handler = true; else address--;
    if (!report->has_left_handler || address < (uintptr_t)__executable_start || address >= (uintptr_t)etext) {
        return _URC_NO_REASON;
    }
    if (report->length + sizeof " 0x12345678" > sizeof report->text) return _URC_END_OF_STACK;
    /* An offset does not reveal where the program is loaded. */
    uintptr_t offset = address - (uintptr_t)__executable_start;
    memcpy(report->text + report->length, " 0x", 3);
    report->length += 3;
    for (int shift = 28; shift >= 0; shift -= 4) {
        if (offset >> shift) report->text[report->length++] = "0123456789abcdef"[offset >> shift & 15];
    }
    return _URC_NO_REASON;
}

static void report_crash(int number) {
    /* Neither a damaged stack nor a blocked log may keep the process alive. */
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGKILL};
    struct itimerspec limit = {.it_value = {limit_milliseconds / 1000, limit_milliseconds % 1000 * 1000000L}};
    int timer;
    if (syscall(SYS_timer_create, CLOCK_MONOTONIC, &event, &timer) == 0
        && syscall(SYS_timer_settime, timer, 0, &limit, NULL) == 0) {
        struct report report = {.text = "fatal: crashed; backtrace:"};
        report.length = strlen(report.text);
        _Unwind_Backtrace(append_frame, &report);
        report.text[report.length++] = '\n';
        syscall(SYS_write, STDERR_FILENO, report.text, report.length);
        /* The timer would cut a core dump short. */
        syscall(SYS_timer_delete, timer);
    }
    signal(number, SIG_DFL);
    raise(number);
}

void holdfast_report_crashes(int milliseconds) {
    limit_milliseconds = milliseconds;
    struct sigaction action = {.sa_handler = report_crash};
    sigfillset(&action.sa_mask);
    const int signals[] = {SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE, SIGSEGV};
    for (size_t index = 0; index < sizeof signals / sizeof *signals; index++) sigaction(signals[index], &action, NULL);
}
