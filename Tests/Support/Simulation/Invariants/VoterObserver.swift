import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Remembers the earlier state of one host's acceptor and lease tracker, and checks each step against it.
///
/// It outlives the host's agents, so a restart cannot hide what an earlier agent promised.
struct VoterObserver: Sendable {
    private struct Lease: Sendable {
        let epoch: Epoch
        /// The last moment at which the voter must reject the expiry of the epoch.
        let end: ClockReading
    }

    /// A register that no host ever writes, which stands for all that are not stored.
    private static let unusedRegister = RegisterID(bucket: "unused", key: "unused")

    private var directory: AcceptorID?
    private var acceptor: Acceptor?
    private var wasVoting = false
    /// The highest ballot that has been reported as promised for each register.
    private var sentPromises: [RegisterID: Ballot] = [:]
    /// The registers that this agent was asked to promise, and that may have no row.
    private var prepared: Set<RegisterID> = []
    private var leases: [HostName: Lease] = [:]
    private var tracker: VoterLeaseTracker?

    mutating func didStartAgent(with directory: AcceptorID) {
        if directory != self.directory { self = Self() }
        (self.directory, self.acceptor, self.tracker) = (directory, nil, nil)
        (self.wasVoting, self.prepared) = (false, [])
    }

    mutating func didSendPromise(_ ballot: Ballot, for register: RegisterID) {
        self.sentPromises[register] = max(ballot, self.sentPromises[register] ?? ballot)
    }

    mutating func check(
        _ step: NodeStep, of node: borrowing Node, _ checker: inout InvariantChecker
    ) {
        let state = node.voterState
        for case .received(.prepare(_, let register, _), _) in step.actions
        where state.acceptor.acceptedBallot(of: register) == nil {
            self.prepared.insert(register)
        }
        let (hasChanged, startsVoting) = (
            state.acceptor != self.acceptor, state.mayVote && !self.wasVoting
        )
        if hasChanged {
            // A restore stores rows before its host is in a cluster.
            if let before = self.acceptor, step.disk.durable.configuration != nil {
                self.check(state.acceptor, after: before, step, &checker)
            }
            Self.checkDisk(state.acceptor, step, &checker)
        }
        if startsVoting { self.checkSentPromises(state.acceptor, step, &checker) }
        if state.mayRenewLeases { self.recordLeases(state.leases, step, checker) }
        let haveLeasesChanged = startsVoting || state.leases != self.tracker
        if state.mayRenewLeases, haveLeasesChanged {
            self.checkLeases(state.leases, step, &checker)
        }
        if state.mayVote, haveLeasesChanged || hasChanged && step.writesSession {
            Self.checkSessions(state.leases, state.acceptor, step, &checker)
        }
        (self.acceptor, self.tracker, self.wasVoting) = (
            state.acceptor, state.leases, state.mayVote
        )
    }

    // MARK: The acceptor

    /// Checks a change of an acceptor that votes, or that voted last (I48 to I51).
    private mutating func check(
        _ now: Acceptor, after before: Acceptor, _ step: NodeStep, _ checker: inout InvariantChecker
    ) {
        if now.ceiling < before.ceiling {
            checker.fail(.ceilingCoversPromises, "\(step.host) lowers its ceiling")
        }
        let (old, new) = (before.activeConfiguration, now.activeConfiguration)
        if new.version > old.version { Self.checkActivation(now, after: before, step, &checker) }
        guard old.version > 0, new.version > 0, before.highestCounter > 0 else { return }
        var earlierRows: [RegisterID: Accepted] = [:]
        before.forEachRow { earlierRows[$0.register] = $0.accepted }
        func check(_ register: RegisterID, _ row: Accepted?) {
            let promise = before.promise(of: register)
            if row != earlierRows.removeValue(forKey: register), new.version == old.version,
                row.map({ $0.ballot >= promise ?? $0.ballot && step.requests($0, for: register) })
                    != true
            {
                checker.fail(
                    .rowsChangeByAccept,
                    "\(step.host) changes its row of \(register) without accepting a proposal")
            }
            if let promise, now.promise(of: register).map({ $0 < promise }) ?? true {
                checker.fail(
                    .promisesAreKept, "\(step.host) forgets its promise \(promise) for \(register)")
            }
        }
        now.forEachRow { check($0.register, $0.accepted) }
        self.prepared = self.prepared.filter { now.acceptedBallot(of: $0) == nil }
        for register in self.prepared.union(earlierRows.keys).sorted() + [Self.unusedRegister] {
            check(register, nil)
        }
    }

    /// Checks that a new base covers all earlier ballots, and that no needed row is dropped (I51).
    private static func checkActivation(
        _ now: Acceptor, after before: Acceptor, _ step: NodeStep, _ checker: inout InvariantChecker
    ) {
        guard let configuration = step.configuration, !configuration.isRecovered else { return }
        let active = now.activeConfiguration
        let copied = now.allRegisters.filter { register in
            now.read(register).accepted.map { !step.requests($0, for: register) } ?? false
        }
        let counters =
            (before.allRegisters + [Self.unusedRegister]).map(before.promisedCounter)
            + copied.compactMap { now.acceptedBallot(of: $0)?.counter } + [before.ceiling]
        if let highest = counters.max(), highest > active.base {
            checker.fail(
                .activationLosesNothing,
                "\(step.host) activates with base \(active.base), below counter \(highest)")
        }
        let version = InvariantChecker.ClusterVersion(configuration.cluster, active.version)
        let sources = checker.activatedRegisters[version] ?? []
        checker.activatedRegisters[version] = sources + [Set(copied)]
        if configuration.version == active.version, checker.firstActivations[version] == nil {
            checker.firstActivations[version] = (configuration, checker.now)
        }
        guard before.activeConfiguration.version > 0 else { return }
        before.forEachRow { row in
            guard now.acceptedBallot(of: row.register) == nil else { return }
            // The source of a takeover is the store, which has every chosen record that is still needed.
            let history = checker.registers[row.register] ?? RegisterHistory()
            if configuration.engine != .builtin,
                !history.isChosen(row.accepted.ballot)
                    || history.wasTombstone(row.register, since: row.accepted.ballot)
            {
                return
            }
            guard !sources.contains(where: { !$0.contains(row.register) }),
                !row.accepted.isTombstone(of: row.register)
                    || !checker.isChosen(row.register, at: row.accepted.ballot)
            else { return }
            checker.fail(
                .activationLosesNothing,
                "\(step.host) drops \(row.register) at \(row.accepted.ballot) when it activates")
        }
    }

    /// Checks that a restart or an activation has kept every promise that was ever sent (I48, I50).
    private func checkSentPromises(
        _ acceptor: Acceptor, _ step: NodeStep, _ checker: inout InvariantChecker
    ) {
        for (register, ballot) in self.sentPromises.sorted(by: { $0.key < $1.key }) {
            if acceptor.promise(of: register).map({ $0 < ballot }) ?? true {
                checker.fail(
                    .promisesAreKept,
                    "\(step.host) votes without its promise \(ballot) for \(register)")
            } else if ballot.counter > step.disk.durable.ceiling {
                checker.fail(
                    .ceilingCoversPromises, "\(step.host) votes with a ceiling below \(ballot)")
            }
        }
    }

    /// Checks that memory equals the disk with its pending writes, except for collected tombstones (I52).
    private static func checkDisk(
        _ acceptor: Acceptor, _ step: NodeStep, _ checker: inout InvariantChecker
    ) {
        var disk = step.disk.eventual
        for case .write(let writes, let number) in step.effects {
            disk.apply(writes, commitNumber: number)
        }
        var differing: [RegisterID] = []
        var count = 0
        acceptor.forEachRow { row in
            count += 1
            if disk.registers[row.register]?.ballot != row.accepted.ballot {
                differing.append(row.register)
            }
        }
        if count != disk.registers.count {
            differing +=
                disk.registers.filter {
                    acceptor.acceptedBallot(of: $0) == nil && !$1.isTombstone(of: $0)
                }.keys
        }
        if let register = differing.min() {
            checker.fail(.memoryMatchesDisk, "\(step.host) has another \(register) on its disk")
        }
        let active = disk.activeConfiguration ?? ActiveConfiguration(version: 1, base: 0)
        if active != acceptor.activeConfiguration || disk.ceiling != acceptor.ceiling {
            checker.fail(
                .memoryMatchesDisk, "\(step.host) has another ceiling or version on its disk")
        }
    }

    // MARK: The lease tracker

    /// Records how long each heartbeat that this step acknowledges must protect its session.
    ///
    /// A voter may not know that a majority no longer renews the leases of its version. It can then only
    /// complete a lease that one of them acknowledged before, so the lease is counted from that moment.
    private mutating func recordLeases(
        _ tracker: VoterLeaseTracker, _ step: NodeStep, _ checker: InvariantChecker
    ) {
        for case .received(.heartbeat(let heartbeat), let host) in step.actions
        where tracker.lastHeard(host) == step.now && self.tracker?.lastHeard(host) != step.now {
            var duration = heartbeat.leaseDuration
            if let configuration = step.configuration, configuration.engine == .builtin,
                let end = checker.endOfRenewals(under: configuration)
            {
                duration -= checker.now - end
            }
            guard duration > .zero else { continue }
            var end = step.now.advanced(by: duration - .nanoseconds(1))
            if let lease = self.leases[host], lease.epoch == heartbeat.epoch,
                lease.end.rawNanoseconds > end.rawNanoseconds
            {
                end = lease.end
            }
            self.leases[host] = Lease(epoch: heartbeat.epoch, end: end)
        }
    }

    /// Checks that no session can expire earlier than it could before (I58).
    private func checkLeases(
        _ tracker: VoterLeaseTracker, _ step: NodeStep, _ checker: inout InvariantChecker
    ) {
        let shortened = self.leases.filter { host, lease in
            !step.now.hasReached(lease.end)
                && !tracker.refusesExpiry(of: host, epoch: lease.epoch, at: lease.end)
                && !checker.isClosed(SessionID(host: host, epoch: lease.epoch))
        }
        guard let host = shortened.keys.min() else { return }
        checker.fail(.leasesNeverShorten, "\(step.host) has shortened the lease of \(host)")
    }

    /// Checks that heartbeats are judged by the session records that the acceptor has (I59).
    private static func checkSessions(
        _ tracker: VoterLeaseTracker, _ acceptor: Acceptor, _ step: NodeStep,
        _ checker: inout InvariantChecker
    ) {
        for host in checker.names {
            let row = acceptor.read(.session(of: host)).accepted
            let stored = row.flatMap { try? SessionRecord(bytes: $0.value) }
            // An agent halts in the step in which it finds a session that only a later release can read (P20).
            let isUnreadable = row != nil && stored == nil
            guard tracker.record(of: host) != stored, !isUnreadable else { continue }
            checker.fail(
                .trackerMatchesAcceptor,
                "the lease tracker of \(step.host) has another session of \(host) than its acceptor"
            )
        }
    }
}

extension Acceptor {
    fileprivate var allRegisters: [RegisterID] {
        self.registers(after: nil, through: nil, limit: .max)
    }
}
