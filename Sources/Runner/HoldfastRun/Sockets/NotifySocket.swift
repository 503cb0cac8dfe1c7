import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastRunCore

/// The socket on which the runner receives the job's sd_notify(3) messages.
struct NotifySocket {
    let descriptor: Int32
    /// The value of `NOTIFY_SOCKET`.
    let address: String

    /// Creates a socket that only the job's user can reach.
    ///
    /// Other users could otherwise fill its queue, or send descriptors whose close blocks. A run cannot
    /// remove its own socket, so some runs remove those of earlier ones.
    init(_ spec: LaunchSpec, _ plan: RunnerPlan) throws(RunStepFailure) {
        let (prefix, number) = ("notify-", RunnerDirectory.number(of: spec))
        // A job that starts as root may send its messages as another user.
        (self.descriptor, self.address) = try RunnerDirectory.makeSocket(
            prefix + String(number, radix: 16), plan, owner: spec.userID,
            mode: spec.userID == 0 ? 0o666 : 0o600
        ) { holdfast_run_notify_socket($0) }
        guard StableHash.mix(number) % 32 == 0 else { return }
        RunnerDirectory.removeStaleSockets(withPrefix: prefix, beside: self.address)
    }

    /// Returns the waiting messages that processes of the run have sent, up to a bound.
    ///
    /// Only the process `commandID` can report that it has not started its container (C30), and
    /// only the process `mainID` that the job is stopping.
    func receive(
        _ run: PreparedRun, _ membership: RunOwnershipCheck, commandID: Int32, mainID: Int32?
    ) -> [SdNotifyMessage] {
        var notifications: [SdNotifyMessage] = []
        for _ in 0..<64 {
            var sender = holdfast_run_sender()
            var size = 0
            let limit = SdNotifyMessage.byteLimit
            let bytes = [UInt8](unsafeUninitializedCapacity: limit) { buffer, count in
                size = holdfast_run_receive(self.descriptor, buffer.baseAddress, limit, &sender)
                count = max(0, size)
            }
            guard size >= 0 || size == -Int(EMSGSIZE) else { break }
            // Before Linux 6.16, only the user is known of a sender that has already exited.
            let isMember =
                membership.contains(cgroupID: sender.cgroup) == true
                || membership.contains(sender.process)
                    ?? membership.contains(cgroupID: sender.cgroup)
                    ?? (sender.user == run.spec.userID)
            // As root, systemd-notify sends in the name of its parent, which can be the runner.
            guard size > 0, isMember || sender.process == getpid() else { continue }
            var notification = SdNotifyMessage(bytes)
            if let named = notification.mainProcessID, membership.contains(named) != true {
                notification.mainProcessID = nil
            }
            if sender.process != commandID { notification.containerError = nil }
            if sender.process != mainID { notification.isStopping = false }
            notification.status = notification.status.map {
                run.environment.masked(Array($0.utf8)) ?? ""
            }
            notifications.append(notification)
        }
        return notifications
    }
}
