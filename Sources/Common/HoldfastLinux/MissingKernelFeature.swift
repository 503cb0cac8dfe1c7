import CHoldfastLinux
import Glibc
package import HoldfastCore

/// A feature of the kernel without which this machine cannot run jobs.
package struct MissingKernelFeature: UserFacingError, Equatable, Sendable {
    package var summary: String { "cannot supervise processes on this machine" }
    package var why: String
    package var next: String
    package var exitStatus: ExitStatusCode { .unavailable }

    /// The advice for a system call that the kernel lacks, or that a sandbox denies.
    package static let advice =
        "use Linux 5.10 or newer, without a sandbox or seccomp filter that denies this system call"

    package init(why: String, next: String = Self.advice) {
        self.why = why
        self.next = next
    }

    /// Tries each required feature, and returns the first one that this process cannot use.
    package static func find() -> Self? {
        func missing(_ call: String, _ result: Int32) -> Self? {
            guard [ENOSYS, EPERM, EACCES, EINVAL].contains(-result) else { return nil }
            return Self(
                why: "the kernel refuses \(call): \(SystemCallFailure.text(of: -result))")
        }
        guard access("/proc/self/status", F_OK) == 0 else {
            return Self(why: "/proc is not mounted", next: "run 'mount -t proc proc /proc' as root")
        }
        let pidfd = holdfast_pidfd_open(getpid())
        guard pidfd >= 0 else { return missing("pidfd_open", pidfd) }
        defer { close(pidfd) }
        var info = siginfo_t()
        // 3 is P_PIDFD. A kernel that has it answers that this process is not its own child.
        let waited = waitid(idtype_t(3), id_t(pidfd), &info, WEXITED | WNOHANG) < 0 ? -errno : 0
        // glibc does without clone3 only if the error is ENOSYS.
        var (thread, attributes) = (pthread_t(), pthread_attr_t())
        pthread_attr_init(&attributes)
        pthread_attr_setstacksize(&attributes, 128 << 10)
        let threadError = pthread_create(&thread, &attributes, { _ in nil }, nil)
        if threadError == 0 { pthread_join(thread, nil) }
        var timer: timer_t?
        let timed = timer_create(CLOCK_BOOTTIME, nil, &timer) < 0 ? -errno : timer_delete(timer)
        return missing("clone3", threadError == EPERM ? -EPERM : 0) ?? missing(
            "timer_create", timed) ?? missing(
                "pidfd_send_signal", holdfast_pidfd_send_signal(pidfd, 0))
            ?? missing("waitid for a pidfd", waited)
    }
}
