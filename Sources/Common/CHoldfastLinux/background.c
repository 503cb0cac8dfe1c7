#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#ifndef SYS_close_range
#define SYS_close_range 436
#endif

int holdfast_start_command(
    char *const *arguments, unsigned seconds, int input, bool is_runner, int *output) {
    int memfd = memfd_create("holdfast-helper", MFD_CLOEXEC);
    if (memfd < 0) return -errno;
    /* vfork(2) and posix_spawn(3) would block until the program file has been loaded. */
    pid_t pid = (pid_t)syscall(SYS_clone, SIGCHLD, 0, 0, 0, 0);
    if (pid == 0) {
        sigset_t none;
        sigemptyset(&none);
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        signal(SIGALRM, SIG_DFL);
        sigprocmask(SIG_SETMASK, &none, NULL);
        alarm(seconds);
        if (dup2(memfd, STDOUT_FILENO) >= 0 && (input < 0 || dup2(input, STDIN_FILENO) >= 0)) {
            syscall(SYS_close_range, 3, ~0U, 0);
            if (!is_runner || holdfast_check_runner(arguments[0]) == 0) execv(arguments[0], arguments);
        }
        _exit(127);
    }
    int pidfd = pid < 0 ? -errno : holdfast_pidfd_open(pid);
    if (pidfd >= 0) {
        *output = memfd;
        return pidfd;
    }
    if (pid > 0) kill(pid, SIGKILL);
    close(memfd);
    return pidfd;
}

static void *close_descriptor(void *number) {
    close((int)(intptr_t)number);
    return NULL;
}

int holdfast_start_thread(void *(*run)(void *), void *argument) {
    pthread_attr_t attributes;
    pthread_t thread;
    pthread_attr_init(&attributes);
    pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    pthread_attr_setstacksize(&attributes, 512 * 1024);
    int error = pthread_create(&thread, &attributes, run, argument);
    pthread_attr_destroy(&attributes);
    return -error;
}

void holdfast_close_in_background(int fd) {
    holdfast_start_thread(close_descriptor, (void *)(intptr_t)fd);
}
