import CSystemd
import Glibc
import HoldfastLinux
import HoldfastListeners
import NIOPosix
import Synchronization

/// The agent's connection to systemd, for readiness notifications, the watchdog and the file
/// descriptor store.
///
/// `sd_notify` blocks while systemd is busy, and any user can fill systemd's socket. All messages
/// are therefore sent in order from a dedicated thread.
final class SystemdConnection: DescriptorStore {
    private let thread = NIOThreadPool(numberOfThreads: 1)
    private let isWatchdogDue = Atomic(false)
    private let isFlushed = Atomic(false)

    /// Creates the connection, or returns `nil` if `NOTIFY_SOCKET` is not set.
    init?() {
        guard getenv("NOTIFY_SOCKET") != nil else { return nil }
        self.thread.start()
        // Busy jobs must not delay the watchdog.
        self.thread.submit { _ in CurrentThread.enableRealtimePriority() }
    }

    /// Takes the descriptors that systemd has passed to this process, with their names.
    ///
    /// It changes the environment, so it must be called before any thread starts.
    static func takeDescriptors() -> [CInt: String] {
        var names: UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>?
        let count = sd_listen_fds_with_names(1, &names)
        guard count > 0, let names else { return [:] }
        defer { free(names) }
        var descriptors: [CInt: String] = [:]
        for index in 0..<count {
            guard let name = names[Int(index)] else { break }
            descriptors[SD_LISTEN_FDS_START + index] = String(cString: name)
            free(name)
        }
        return descriptors
    }

    /// The time without a watchdog ping after which systemd kills this process, or `nil` if the
    /// watchdog is disabled.
    var watchdogTimeout: Duration? {
        var microseconds: UInt64 = 0
        return sd_watchdog_enabled(0, &microseconds) > 0 ? .microseconds(microseconds) : nil
    }

    /// Sends state lines such as `READY=1` and `STATUS=...` to systemd.
    func notify(_ state: String) { self.send { sd_notify(0, state) } }

    func feedWatchdog() {
        if !self.isWatchdogDue.exchange(true, ordering: .relaxed) { self.send {} }
    }

    func add(_ descriptor: CInt, name: String) {
        let copy = fcntl(descriptor, F_DUPFD_CLOEXEC, 0)
        guard copy >= 0 else { return }
        self.send {
            sd_pid_notify_with_fds(0, 0, "FDSTORE=1\nFDNAME=\(name)", [copy], 1)
            close(copy)
        }
    }

    func remove(name: String) { self.notify("FDSTOREREMOVE=1\nFDNAME=\(name)") }

    /// Waits up to one second for the queued messages to be sent.
    func flush() {
        self.send { self.isFlushed.store(true, ordering: .relaxed) }
        for _ in 0..<500 where !self.isFlushed.load(ordering: .relaxed) { usleep(2000) }
    }

    /// Queues a message for systemd.
    ///
    /// A pending watchdog ping is sent first, because thousands of sockets may be queued.
    private func send(_ message: @escaping @Sendable () -> Void) {
        self.thread.submit { _ in
            if self.isWatchdogDue.exchange(false, ordering: .relaxed) { sd_notify(0, "WATCHDOG=1") }
            message()
        }
    }
}
