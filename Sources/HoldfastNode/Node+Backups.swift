import HoldfastCore
import HoldfastPaxos

/// Hands on what is said about snapshots (R5).
extension Node {
    mutating func receive(_ message: SnapshotMessage, from host: HostName) {
        switch message {
        case .take(let attempt):
            // mutant r5OnlyWhoVotes: true
            guard self.mayVote else { return }
            self.snapshots.take(
                self.acceptor, attempt, for: host, span: self.settings.lease.heartbeat, &self.outbox
            )
        case .taken(let attempt, let number):
            self.backups.taken(
                number, for: attempt, by: host, version: self.configuration?.version ?? 0,
                unresponsive: self.otherVoters.filter(self.isUnresponsive), &self.outbox)
        case .read(let attempt, let number, let last):
            guard let acceptor = self.snapshots.read(number, for: host, &self.outbox) else {
                return
            }
            // mutant r5AllPagesOfOneSnapshot: self.page(of: self.acceptor, after: last)
            let page = self.page(of: acceptor, after: last)
            self.outbox.send(
                .rows(
                    attempt: attempt, life: self.settings.incarnation,
                    serving: acceptor.serving.version, page),
                to: host)
        case .drop(let number): self.snapshots.drop(number, for: host, &self.outbox)
        case .gone(let number): self.backups.gone(number, at: host)
        }
    }
}
