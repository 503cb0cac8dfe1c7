package import HoldfastCore
package import HoldfastPaxos

// Read-only accessors for the simulator, the model checker and tests.
extension SequenceViewParticipant {
    /// The ballot and members of this host's open view, or `nil` while a view is being formed.
    package var openView: (ballot: Ballot, hosts: [HostName])? {
        guard self.phase == .open else { return nil }
        return self.view.map { ($0.ballot, $0.hosts) }
    }

    /// Returns the lowest known ballot under which `number` was allocated, or `nil` if this host
    /// knows of no allocation.
    ///
    /// - Precondition: `number` is at least 1.
    package func ballot(of number: UInt64, in name: IDSequenceName) -> Ballot? {
        self.durableState.sequences[name]?.map.span(of: number)?.ballot
    }

    /// Returns whether one of this host's numbers turned out to belong to another host.
    package func hasLost(_ number: UInt64, of name: IDSequenceName) -> Bool {
        guard let record = self.durableState.sequences[name] else { return false }
        return record.lost.contains(number) || record.renumberings.successor(of: number) != nil
    }

    /// Returns a one-line description of an encoded sequence message.
    package static func describe(_ bytes: [UInt8]) -> String {
        guard let message = try? IDSequencePeerMessage(bytes: bytes) else {
            return "malformed message"
        }
        switch message {
        case .heartbeat(let heartbeat): return "hello \(heartbeat.heartbeatCount)"
        case .prepare(let view, _): return "prepare \(view.ballot) of \(view.hosts.count) hosts"
        case .promised(let ballot, _, _, _): return "promised \(ballot)"
        case .install(let ballot, let index, _, _): return "install \(ballot), piece \(index)"
        case .installed(let ballot, let index): return "installed \(ballot), piece \(index)"
        case .opened(let ballot): return "opened \(ballot)"
        case .allocate(let ballot, let batch, _): return "ask \(ballot), batch \(batch)"
        case .grant(let ballot, let batch, _): return "grant \(ballot), batch \(batch)"
        case .owned(let ballot, let batch, _): return "owns \(ballot), batch \(batch)"
        case .replicate(let ballot, let owner, let batch, _):
            return "given \(ballot), batch \(batch) of \(owner)"
        case .replicated(let ballot, let owner, let batch):
            return "kept \(ballot), batch \(batch) of \(owner)"
        case .committed(let ballot, let batch): return "done \(ballot), batch \(batch)"
        }
    }
}
