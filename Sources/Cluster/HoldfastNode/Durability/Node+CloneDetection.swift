import HoldfastCore
import HoldfastPaxos

/// Permanently stops a node that runs in a cloned virtual machine (M4).
///
/// A clone has the name, session, ballots and incarnation of a live host (P2, S12), so peers could
/// not distinguish the two. From the first event after the cloning, the node sends nothing, not
/// even the release of a retired session (S10). It marks its data directory as a copy and exits.
///
/// A message that results from an event and a clock reading from before the cloning is identical on
/// both machines. Peers treat it as a duplicate.
extension Node {
    enum CloneState: Equatable, Sendable {
        case original
        /// The marker that identifies the data directory as a copy is being persisted by the given
        /// commit.
        case persistingMarker(commitNumber: UInt64)
        case marked
    }

    /// Returns `false` if this machine is a clone of the one that last used the data directory.
    ///
    /// Otherwise persists the machine's generation.
    mutating func verifyVMGeneration() -> Bool {
        guard let machine = self.settings.vmGeneration, machine != self.storedVMGeneration else {
            return true
        }
        // mutant m4CloneIsRemembered: false
        if let stored = self.storedVMGeneration, machine.isClone(of: stored) {
            return false
        }
        self.write([.vmGeneration(machine)], number: self.acceptor.nextWrite())
        return true
    }

    mutating func stopAsClone() {
        let commitNumber = self.acceptor.nextWrite()
        self.cloneState = .persistingMarker(commitNumber: commitNumber)
        self.outbox.clear()
        self.peerQueues = PeerQueues()
        self.outbox.add(.write([.cloned], number: commitNumber))
    }

    func cloneEffects(for event: NodeEvent) -> [NodeEffect] {
        switch (self.cloneState, event) {
        case (.persistingMarker(let commitNumber), .persisted(let number))
        where number >= commitNumber:
            [.halt(.clonedMachine)]
        case (.marked, .started): [.halt(.clonedMachine)]
        default: []
        }
    }
}
