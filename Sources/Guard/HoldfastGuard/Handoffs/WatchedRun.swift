import CHoldfastLinux
import Glibc
import HoldfastLinux
import HoldfastShell

/// One run as `hf-exec` sees it, which answers each of its calls of execve(2) (G32).
final class WatchedRun {
    /// The limits of what is read of a client's arguments, which bound the time of one answer.
    private static let argumentLimit: UInt32 = 1024
    private static let argumentBytes = 256
    private static let pathBytes = 4096
    /// The directories in which the helper looks for a program, because every user may and none hangs.
    private static let systemDirectories = [
        "/bin", "/sbin", "/usr/bin", "/usr/sbin", "/usr/local/bin", "/usr/local/sbin", "/usr/games",
        "/usr/local/games", "/snap/bin",
    ]

    private let run: ExecHelperMessage.Run
    private let listener: OwnedDescriptor
    /// Keeps the run's processes in its cgroup, or is `nil` if the run has none.
    private let keeper: RunCgroupKeeper?
    private let guardID: Int32
    private let guardSocket: UnixSeqpacketSocket
    private var hasReportedRefusal = false

    init(
        _ run: ExecHelperMessage.Run, _ listener: OwnedDescriptor, _ keeper: RunCgroupKeeper?,
        guardID: Int32, reportingTo guardSocket: UnixSeqpacketSocket
    ) {
        self.run = run
        self.listener = listener
        self.keeper = keeper
        self.guardID = guardID
        self.guardSocket = guardSocket
    }

    /// Answers the run's calls until its last process is gone.
    func serve() {
        let listener = self.listener.rawValue ?? -1
        defer { withExtendedLifetime(self) {} }
        var call = holdfast_exec()
        while true {
            let result = holdfast_exec_next(listener, &call)
            if result == -EINTR || result == -ENOENT { continue }
            if result == 0 { return }
            // The guard kills the runs of a helper that has died. It would not notice a lost thread.
            if result < 0 { _exit(1) }
            let refusal = self.handoffRefusal(of: call) ?? self.cgroupRefusal(of: call)
            // The guard must know the reason before the run can exit.
            if let refusal, holdfast_exec_is_waiting(listener, call.id) { self.report(refusal) }
            holdfast_exec_answer(listener, call.id, refusal == nil ? 0 : EACCES)
        }
    }

    private func report(_ reason: String) {
        guard !exchange(&self.hasReportedRefusal, with: true) else { return }
        _ = self.guardSocket.sendBlocking(ExecHelperMessage.refused(self.run, reason: reason).bytes)
    }

    /// Moves a caller back that has left the run's cgroup, and returns the reason if that fails.
    private func cgroupRefusal(of call: holdfast_exec) -> String? {
        guard let keeper = self.keeper, keeper.isOutside(call.thread),
            holdfast_exec_is_waiting(self.listener.rawValue ?? -1, call.id)
        else { return nil }
        do {
            try keeper.moveBack(call.thread)
            return nil
        } catch {
            return "a program was refused, because its process had left the job's cgroup and could "
                + "not be moved back (\(error.why)); set 'user' instead of starting a login session, "
                + "run an image with 'container', or set 'outside_work: allow'"
        }
    }

    // MARK: Handoffs

    private func handoffRefusal(of call: holdfast_exec) -> String? {
        var path = Self.text(at: call.path, of: call, limit: Self.pathBytes)
        // fexecve(3) passes no path.
        if path.isEmpty { path = Self.arguments(of: call, in: 0..<1).first ?? "" }
        let handoff = DaemonDelegatingCommand.find(executing: path) {
            Self.arguments(of: call, in: 1..<Self.argumentLimit)
        }
        guard let handoff, !Self.isMissing(path), !self.isInContainer(call.thread) else {
            return nil
        }
        return handoff.refusal
    }

    /// Returns whether the call will fail anyway, as when execvp(3) tries each directory of PATH.
    private static func isMissing(_ path: String) -> Bool {
        let directory = path.lastIndex(of: "/").map { String(path[..<$0]) } ?? ""
        return Self.systemDirectories.contains(directory) && access(path, F_OK) != 0
            && errno == ENOENT
    }

    /// Returns whether a thread descends from `holdfast-run container`, which adopts its orphans.
    private func isInContainer(_ thread: Int32) -> Bool {
        ProcessLineage.of(thread, below: self.guardID).contains { process in
            let words = ProcFile.text(of: "/proc/\(process)/cmdline", limit: Self.pathBytes)?
                .split(separator: "\0", maxSplits: 2)
            return words?.first?.hasSuffix("/holdfast-run") == true
                && words?.dropFirst().first == "container"
        }
    }

    private static func arguments(of call: holdfast_exec, in range: Range<UInt32>) -> [String] {
        var call = call
        var words = [String]()
        for index in range {
            let address = holdfast_exec_argument(&call, index)
            guard address != 0 else { break }
            words.append(Self.text(at: address, of: call, limit: Self.argumentBytes))
        }
        return words
    }

    /// Returns the start of a string in the caller's memory, which is empty if it cannot be read.
    private static func text(at address: UInt64, of call: holdfast_exec, limit: Int) -> String {
        var call = call
        return String(unsafeUninitializedCapacity: limit) {
            max(0, holdfast_exec_text(&call, address, $0.baseAddress, limit))
        }
    }
}
