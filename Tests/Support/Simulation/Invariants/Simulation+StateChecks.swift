import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// What one step of a node did, for the observers of its state.
struct NodeStep {
    let host: HostName
    let now: ClockReading
    /// The node's configuration after the step.
    let configuration: ClusterConfiguration?
    /// The configuration version of the envelope that caused the step, if one did.
    let senderVersion: UInt64?
    let actions: [ConsensusAction]
    let effects: [NodeEffect]
    /// The host's disk, which does not have the writes of this step yet.
    let disk: SimulatedDisk

    var writesSession: Bool {
        for case .write(let writes, _) in self.effects {
            for case .accepted(let register, _) in writes
            where register.bucket == RegisterID.sessionBucket { return true }
        }
        return false
    }

    /// Returns whether the node was asked to accept `row` in this step.
    func requests(_ row: Accepted, for register: RegisterID) -> Bool {
        self.actions.contains {
            switch $0 {
            case .received(.accept(_, register, row, _), _): true
            case .received(.acceptChosen(_, register, row), _): true
            default: false
            }
        }
    }
}

/// Checks the state of the acceptors, proposers, lease trackers and guards after every step (I48 to I62).
///
/// The other invariants judge outcomes, so a broken rule shows there only if some interleaving exploits it.
extension Simulation {
    /// Whether new simulations check their state.
    ///
    /// A test that expects the harm of a broken rule turns this off, because these checks would end it earlier.
    @TaskLocal package static var checksState = true

    mutating func checkState(after event: NodeEvent?, _ effects: [NodeEffect], on host: Int) {
        guard let actions = self.hosts[host].node?.value.popActions() else { return }
        self.checker.effects.record(actions, of: host)
        guard self.observesState, let node = self.hosts[host].node, !self.hosts[host].isClone
        else { return }
        var senderVersion: UInt64?
        if case .received(let envelope, _) = event { senderVersion = envelope.version }
        let step = NodeStep(
            host: self.names[host], now: self.hosts[host].clock.read(at: self.now).clocks,
            configuration: node.value.configuration, senderVersion: senderVersion, actions: actions,
            effects: effects, disk: self.hosts[host].disk)
        self.hosts[host].voterObserver.check(step, of: node.value, &self.checker)
        self.hosts[host].proposerObserver.check(step, of: node.value, &self.checker)
    }

    mutating func checkGuard(after event: GuardEvent, _ effects: [GuardEffect], on host: Int) {
        guard self.observesState, let machine = self.hosts[host].guardProcess else { return }
        let now = self.hosts[host].clock.read(at: self.now).clocks
        self.hosts[host].guardObserver.check(
            machine, after: event, effects, at: now, on: self.names[host], &self.checker)
    }

    /// Occasionally replaces an idle guard by its encoded state, as an upgrade does (G14).
    mutating func reloadGuard(on host: Int) {
        guard self.observesState, self.statistics.events % 8 == 0,
            // A real reload closes the agent's connection, which empties the queue.
            let machine = self.hosts[host].guardProcess, !machine.hasQueuedLaunches
        else {
            return
        }
        guard var decoded = try? GuardStateMachine(decoding: machine.encoded()) else {
            return self.checker.fail(.defect, "\(self.names[host]) cannot reload its guard")
        }
        decoded.launchLimit = machine.launchLimit
        self.hosts[host].guardProcess = decoded
    }

    mutating func checkKernelTimer(on host: Int) {
        let incarnation = self.hosts[host].guardIncarnation
        let isExecuting = self.hosts[host].children.values.contains {
            $0.guardIncarnation == incarnation && !$0.isFrozen && !$0.isKilled
                && self.hosts[host].attachedModes[$0.slot] != .uncontained
        }
        guard self.observesState, isExecuting else { return }
        self.hosts[host].guardObserver.checkKernelTimer(
            self.hosts[host].kernelDeadline, on: self.names[host], &self.checker)
    }
}

/// The global facts that the observers need.
extension InvariantChecker {
    struct ClusterVersion: Hashable, Sendable {
        let cluster: ClusterID
        let version: UInt64

        init(_ cluster: ClusterID, _ version: UInt64) {
            (self.cluster, self.version) = (cluster, version)
        }
    }

    /// Returns whether a ballot is chosen, or belongs to a cluster whose history a recovery has ended.
    func isChosen(_ register: RegisterID, at ballot: Ballot) -> Bool {
        self.predatesRecovery(ballot.counter) || self.registers[register]?.isChosen(ballot) == true
    }

    /// Returns the time by which a majority had stopped renewing the leases of `configuration` (M9).
    func endOfRenewals(under configuration: ClusterConfiguration) -> VirtualTime? {
        var current = configuration
        while let next = self.firstActivations[.init(current.cluster, current.version + 1)] {
            guard next.configuration.keepsLeases(of: current) else { return next.time }
            current = next.configuration
        }
        return nil
    }

    func isClosed(_ session: SessionID) -> Bool {
        self.names.firstIndex(of: session.host).map { self.closedThrough[$0] >= session.epoch }
            ?? false
    }

    /// Returns whether any chosen record of a register includes `change`.
    func wasApplied(_ change: RegisterChange, to register: RegisterID) -> Bool {
        (self.registers[register]?.versions ?? []).contains { version in
            switch change {
            case .key(let change): change.isApplied(in: try? KeyRecord(bytes: version.value))
            case .entry(let change): change.isApplied(in: try? EntryRecord(bytes: version.value))
            default: false
            }
        }
    }
}

extension Accepted {
    /// Returns whether this is a record that may be garbage collected (X2).
    func isTombstone(of register: RegisterID) -> Bool {
        register.isEntry
            ? (try? EntryRecord(bytes: self.value))?.isEmpty == true
            : register.jobKey != nil && (try? KeyRecord(bytes: self.value))?.isEmpty == true
    }
}
