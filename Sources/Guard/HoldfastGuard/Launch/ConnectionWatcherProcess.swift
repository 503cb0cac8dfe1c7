import CCap
import CHoldfastLinux
import Glibc
import HoldfastGuardCore
import HoldfastLinux
import Synchronization

/// The process `hf-connect`, which refuses the connections of runs to the sockets of daemons (G32).
///
/// Each launching child hands it the listener of a seccomp filter. It needs nothing from the guard
/// after the fork, so it serves its runs through an upgrade, and exits with the last of them.
enum ConnectionWatcherProcess {
    /// The number of watched runs, plus one while a launch can still add another.
    private static let userCount = Atomic(1)

    static func start() throws(SystemCallFailure) -> HelperProcess {
        try HelperProcess { parent in
            holdfast_rename_process("hf-connect")
            try? Capabilities.dropPermanently(keeping: [CAP_SYS_PTRACE, CAP_DAC_OVERRIDE])
            var run = holdfast_watched_run()
            while true {
                _ = parent.waitForInput(orOn: nil)
                let result = holdfast_connections_receive(parent.fileDescriptor, &run)
                if result > 0 {
                    Self.watch(run)
                } else if result != -EAGAIN, result != -EINTR {
                    break
                }
            }
            Self.removeUser()
            while true { pause() }
        }
    }

    /// Serves a run on a thread of its own, because its paths can be on a file system that hangs.
    private static func watch(_ descriptors: holdfast_watched_run) {
        Self.userCount.add(1, ordering: .sequentiallyConsistent)
        let run = Unmanaged.passRetained(WatchedRun(descriptors))
        let result = holdfast_start_thread(
            { pointer in
                if let pointer {
                    Unmanaged<WatchedRun>.fromOpaque(pointer).takeRetainedValue().serve()
                }
                ConnectionWatcherProcess.removeUser()
                return nil
            }, run.toOpaque())
        guard result < 0 else { return }
        run.release()
        Self.removeUser()
    }

    private static func removeUser() {
        if Self.userCount.subtract(1, ordering: .sequentiallyConsistent).newValue == 0 { _exit(0) }
    }
}

/// The watcher's view of one run, which is killed when this object is released.
private final class WatchedRun {
    /// The programs that ask logind for a session, and work without one.
    private static let loginPrograms: Set = ["su", "runuser", "sudo"]

    private var descriptors: holdfast_watched_run
    /// The daemons that the run's log has named.
    private var reported: Set<String> = []

    init(_ descriptors: holdfast_watched_run) { self.descriptors = descriptors }

    deinit {
        let run = self.descriptors
        for fd in [run.listener, run.log, run.kill_switch.0, run.kill_switch.1] where fd >= 0 {
            close(fd)
        }
    }

    /// Answers the run's connections until its last process is gone.
    func serve() {
        guard self.descriptors.kill_switch.1 >= 0 else { return }
        // An open end for writing would delay the end of the log.
        let pipe = self.descriptors.log
        self.descriptors.log = holdfast_reopen(pipe, false)
        close(pipe)
        var call = holdfast_connection()
        while true {
            let result = holdfast_connections_next(self.descriptors.listener, &call)
            if result == -EINTR || result == -ENOENT { continue }
            guard result > 0 else { return }
            holdfast_connections_answer(
                self.descriptors.listener, call.id, self.refuses(&call) ? EACCES : 0)
        }
    }

    private func refuses(_ call: inout holdfast_connection) -> Bool {
        let (path, resolved) = (Self.text(&call.path), Self.text(&call.resolved))
        guard !resolved.isEmpty,
            let daemon = DaemonSocket.owner(of: resolved) ?? DaemonSocket.owner(of: path)
        else { return false }
        let program = ProcStat.name(call.thread) ?? ""
        if !Self.loginPrograms.contains(program), self.reported.insert(daemon).inserted {
            self.log(
                "holdfast: refused a connection of '\(program)' to \(path), because work that "
                    + "\(daemon) starts could run twice. Run an image with 'container', or set "
                    + "'outside_work: allow' (--outside-work) if the work may outlive the run.\n")
        }
        return true
    }

    private func log(_ line: String) {
        let fd = holdfast_reopen(self.descriptors.log, true)
        guard fd >= 0 else { return }
        _ = write(fd, line, line.utf8.count)
        close(fd)
    }

    private static func text<Characters>(_ field: inout Characters) -> String {
        withUnsafeBytes(of: &field) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
    }
}
