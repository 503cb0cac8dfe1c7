import HoldfastCore
import HoldfastNode
package import HoldfastPaxos
import HoldfastRecords

/// Disks that fail, and disks that forget (D2, D4).
///
/// Other hosts must notice a disk that steps back, and they can only notice what they know. So two
/// limits hold in a random world. At most a minority of hosts ever forgets, because nobody knows
/// what a majority has forgotten. And a disk steps back only if enough others have written down
/// that it held more: each set of answers that lets it vote must include one of them. D4 promises
/// no more than that.
extension World {
    // MARK: Drawing

    mutating func drawDiskFaults(of host: Int) {
        if self.happens(self.plan.failedSyncs) {
            self.hosts[host].diskTrouble.failsNextSync = true
        }
        if self.happens(self.plan.corruptRows) { self.strike(host, .corrupted) }
        if self.happens(self.plan.restoredDisks) { self.strike(host, .restored) }
        if self.happens(self.plan.lostTails) { self.strike(host, .lostTail) }
        if self.happens(self.plan.emptiedDisks) { self.strike(host, .emptied) }
    }

    /// Takes the agent or the whole machine down, and damages its disk before it starts again.
    private mutating func strike(_ host: Int, _ fault: DiskFault) {
        guard fault == .corrupted || self.mayForget(host) else { return }
        self.hosts[host].diskTrouble.pending = fault
        if self.random.chance(0.5) {
            self.cutPower(host)
            self.restartAll(host)
        } else {
            self.killAgent(host)
            self.restartAgent(host, after: self.restartDelay())
        }
    }

    /// The number of voters that may fail.
    private var minority: Int { self.initialVoterCount / 2 }

    /// Whether the disk of a host may forget; those of a minority of the initial voters may.
    private func mayForget(_ host: Int) -> Bool {
        let rank = (host + Int(self.settings.seed % 97)) % self.initialVoterCount
        return host < self.initialVoterCount && rank < self.minority
    }

    /// Whether enough other voters have written down that a disk held more than this.
    private func isNoticeable(_ state: DurableState, of host: Int) -> Bool {
        // A host asks the voters that its disk names, and earlier voters may have seen nothing.
        guard state.configuration == nil || state.configuration == self.chosenConfiguration?.bytes
        else { return false }
        let witnesses = self.hosts.prefix(self.initialVoterCount).filter { other in
            other.index != host && !self.mayForget(other.index)
                && other.disk.durable.heard[state.acceptor] ?? 0 > state.nameableOperation
        }
        return witnesses.count > self.minority
    }

    // MARK: Taking effect

    /// Damages the disk as planned, when an agent is about to open it.
    ///
    /// - Returns: Whether the agent can start.
    mutating func settleDisk(_ host: Int) -> Bool {
        if let fault = self.hosts[host].diskTrouble.pending {
            self.hosts[host].diskTrouble.pending = nil
            switch fault {
            case .corrupted: self.corruptDisk(host)
            case .emptied: self.drawEmptying(host)
            case .restored: self.drawStepBack(host, among: self.hosts[host].disk.past)
            case .lostTail: self.drawStepBack(host, among: self.hosts[host].disk.past.suffix(8))
            }
        }
        guard self.hosts[host].diskTrouble.isCorrupt else { return true }
        self.note(host, "agent", "does not start: a row has a wrong checksum")
        return false
    }

    private mutating func drawEmptying(_ host: Int) {
        guard self.hosts[host].disk.durable.configuration != nil else { return }
        self.emptyDisk(host)
    }

    private mutating func drawStepBack(_ host: Int, among states: some Sequence<DurableState>) {
        let candidates = states.filter { self.isNoticeable($0, of: host) }
        guard !candidates.isEmpty else { return }
        self.restoreDisk(host, self.random.pick(candidates))
    }

    /// Puts back an earlier state of a directory, whose agent must not be running.
    package mutating func restoreDisk(_ host: Int, _ state: DurableState) {
        let now = self.hosts[host].disk.durable.operation
        self.note(host, "disk", "steps back from operation \(now) to \(state.operation)")
        self.figures.stepsBack += 1
        self.hosts[host].disk = SimulatedDisk(holding: state)
        self.hosts[host].diskTrouble.hasSteppedBack = true
        if self.hosts[host].diskTrouble.told > state.nameableOperation {
            self.hosts[host].diskTrouble.hasForgotten = true
        }
    }

    /// Removes the newest batches of a directory, whose agent must not be running.
    package mutating func loseTail(_ host: Int, batches: Int) {
        let past = self.hosts[host].disk.past
        guard batches > 0, batches <= past.count else { return }
        self.restoreDisk(host, past[past.count - batches])
    }

    /// Replaces a directory by an empty one; its agent must not be running.
    package mutating func emptyDisk(_ host: Int) {
        self.note(host, "disk", "is empty")
        self.figures.emptiedDisks += 1
        self.hosts[host].disk = SimulatedDisk(acceptor: self.random.nextIdentifier())
        self.hosts[host].diskTrouble = DiskTrouble(isEmptied: true)
    }

    /// Damages a directory so that no agent starts with it.
    package mutating func corruptDisk(_ host: Int) {
        self.figures.corruptDisks += 1
        self.hosts[host].diskTrouble.isCorrupt = true
    }

    /// The durable state of a host's directory.
    package func disk(of host: Int) -> DurableState { self.hosts[host].disk.durable }

    /// Makes the next sync fail, which ends the agent (D2); some of the writes may survive.
    package mutating func failNextSync(_ host: Int, keeping batches: Int? = nil) {
        self.hosts[host].diskTrouble.failsNextSync = true
        self.hosts[host].disk.keptAtCrash = batches
    }

    /// - Returns: Whether the sync that was under way failed.
    mutating func failsSync(_ host: Int) -> Bool {
        guard self.hosts[host].diskTrouble.failsNextSync else { return false }
        self.hosts[host].diskTrouble.failsNextSync = false
        self.figures.failedSyncs += 1
        self.note(host, "disk", "fails to sync; the agent ends")
        self.killAgent(host)
        self.restartAgent(host, after: self.restartDelay())
        return true
    }

    // MARK: Boundaries

    /// Counts the steps of a disk's work, at one of which a scenario may cut the power.
    ///
    /// - Returns: Whether the power was cut.
    mutating func passDiskBoundary(_ host: Int) -> Bool {
        guard var trap = self.diskTrap, trap.host == host else { return false }
        trap.passed += 1
        self.diskTrap = trap
        guard trap.passed == trap.boundary else { return false }
        self.hosts[host].disk.keptAtCrash = trap.kept
        self.cutPower(host)
        self.restartAll(host)
        return true
    }

    // MARK: Watching (I13)

    /// Notes what a host has told another of its directory.
    mutating func noteTold(_ envelope: Envelope, _ from: Int, _ to: Int) {
        guard self.hosts[to].node != nil, !self.hosts[to].isHung,
            envelope.acceptor == self.hosts[from].disk.durable.acceptor
        else { return }
        let told = max(self.hosts[from].diskTrouble.told, envelope.operation)
        self.hosts[from].diskTrouble.told = told
    }

    /// Checks that a host that has forgotten what it told says nothing that a voter says (I13).
    mutating func checkSilence(_ message: PeerMessage, of host: Int) {
        guard self.hosts[host].diskTrouble.hasForgotten, message.isVote else { return }
        self.checker.fail(
            .amnesiacIsSilent,
            "\(self.names[host]) has told \(self.hosts[host].diskTrouble.told), has forgotten it "
                + "and says: \(message.summary)")
    }

    /// Checks that such a host accepts nothing (I13).
    mutating func checkWrite(_ write: DurableWrite, of host: Int) {
        guard self.hosts[host].diskTrouble.hasForgotten, case .accepted(let register, _) = write
        else { return }
        self.checker.fail(
            .amnesiacIsSilent, "\(self.names[host]) has forgotten, and accepts for \(register)")
    }

    /// Checks that only a disk that stepped back is taken for one that forgot.
    mutating func noteEvent(_ event: ObservedEvent, of host: Int) {
        guard event.kind == .amnesic else { return }
        self.figures.amnesias += 1
        guard !self.hosts[host].diskTrouble.hasSteppedBack else { return }
        self.checker.fail(.defect, "\(self.names[host]) takes a sound disk for one that forgot")
    }

    // MARK: Liveness

    /// The hosts without clones, which belong to no cluster.
    var originals: [SimulatedHost] {
        self.figures.clones == 0 ? self.hosts : self.hosts.filter { !$0.isClone }
    }

    /// Whether enough hosts still vote for anything to be chosen.
    var hasVoters: Bool {
        guard let configuration = self.chosenConfiguration else { return false }
        // Where hosts come and go, no disk is lost that is needed.
        guard self.settings.founderCount == nil else { return true }
        let sound = self.originals.filter(\.diskTrouble.mayVote)
        func hasMajority(_ voters: [ClusterConfiguration.Voter]) -> Bool {
            sound.count { host in voters.contains { $0.host == host.name } } > voters.count / 2
        }
        return hasMajority(configuration.voters)
            && (sound.contains(where: self.isServing) || hasMajority(configuration.before))
    }

    /// Whether a host is of the cluster.
    func belongs(_ host: SimulatedHost) -> Bool {
        self.settings.founderCount == nil ? host.diskTrouble.belongs : self.isMember(host)
    }

    /// Whether a host that is still there may run a key.
    func hasPlace(for key: Key) -> Bool {
        let placement = self.chosen(key)?.job?.spec.placement
        return self.originals.contains {
            self.belongs($0) && $0.fits(placement) && self.chosenHost($0.name)?.drain == nil
        }
    }

    /// Requires that each host that has forgotten knows it in the end.
    mutating func requireAmnesiacsKnown() {
        for host in self.originals where host.diskTrouble.hasForgotten && host.diskTrouble.belongs {
            let now = host.clock.read(at: self.now)
            if case .amnesic = host.node?.status(at: now).vote { continue }
            self.checker.fail(.liveness, "\(host.name) has forgotten and does not know it")
        }
    }
}

/// Where a scenario cuts the power of a host.
///
/// The steps are: a write is requested, its sync begins, it is durable, and that is reported.
package struct DiskTrap: Equatable, Sendable {
    package var host: Int
    /// The number of the step, from 1.
    package var boundary: Int
    /// How many unsynced batches survive.
    package var kept: Int
    package internal(set) var passed = 0

    package init(host: Int, boundary: Int, kept: Int) {
        self.host = host
        self.boundary = boundary
        self.kept = kept
    }
}

extension PeerMessage {
    /// Whether only a voter with a good memory may say it (D4).
    fileprivate var isVote: Bool {
        switch self {
        case .promise, .accepted, .report, .heartbeatAcknowledged, .probeAnswered: true
        case .wouldCloseAnswer(_, let isYes): isYes
        default: false
        }
    }
}
