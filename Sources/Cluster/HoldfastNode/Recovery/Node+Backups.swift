import HoldfastCore
import HoldfastPaxos

/// Routes snapshot messages to the backup coordinator and to the local snapshots (R5).
extension Node {
    mutating func receive(_ message: BackupSnapshotMessage, from host: HostName) {
        switch message {
        case .create(let attempt):
            // mutant r5OnlyActiveVoters: true
            guard self.mayVote else { return }
            let number = self.snapshots.create(
                self.acceptor, for: host,
                unreadTimeout: self.settings.lease.heartbeatInterval + self.replyDelay,
                &self.outbox)
            self.reply(.snapshot(.created(attempt: attempt, number: number)), to: host)
        case .created(let attempt, let number):
            self.backups.handleSnapshotTaken(
                number, for: attempt, by: host, version: self.configuration?.version ?? 0,
                unresponsive: self.otherVoters.filter({ self.isUnresponsive($0) }), &self.outbox)
        case .read(let attempt, let number, let last):
            guard let acceptor = self.snapshots.read(number, for: host, &self.outbox) else {
                return
            }
            // mutant r5AllPagesOfOneSnapshot: self.page(of: self.acceptor, after: last)
            let page = self.page(of: acceptor, after: last)
            self.outbox.send(
                .transferPage(
                    attempt: attempt, incarnation: self.settings.incarnation,
                    activeVersion: acceptor.activeConfiguration.version, page),
                to: host)
        case .drop(let number): self.snapshots.drop(number, for: host, &self.outbox)
        case .gone(let number): self.backups.handleSnapshotGone(number, at: host)
        }
    }
}
