/// A model of lease renewal without the external store, and of its repair (V12 to V14).
///
/// Three hosts read, swap and commit a head, restart, and change its list of standbys. A commit
/// can take effect after its process has died, and its response can be lost.
///
/// The model follows one heartbeat, and has no clocks. If a voter acknowledges it, the quarantine of
/// every later voter must start after its arrival (I6). Unlike the other models, this one
/// reimplements the rules, because the production code for them needs a whole node.
///
/// The store can also be empty for a while, or return to its first state. V7 is assumed to mark that
/// state before anyone uses it. The heartbeat then also stands for a write, which must not be lost (I4).
package struct OutageModel: FiniteModel {
    /// A clause that a test can remove.
    package enum Clause: CaseIterable, Sendable {
        case promiseFollowsHeartbeat
        case everyStandbyPromises
        case addedStandbyCounts
        case removedStandbyCounts
        case onlyStandbysTakeOver
        case quarantineFollowsPromise
        case versionIsStored
        case rivalsHaveGivenUp
        case standbyProvesCommit
        case resignsOnlyForSuccessor
        case standbysConfirmRepair
        case uploadIsMarked
        case repairIsResumed

        /// The invariant that needs this clause, and the bounds within which that shows.
        package var counterexample: (invariant: String, bounds: Bounds) {
            switch self {
            case .standbyProvesCommit, .resignsOnlyForSuccessor, .repairIsResumed:
                ("I32", Bounds.small[1].1)
            case .standbysConfirmRepair: ("I6", Bounds.small[1].1)
            case .uploadIsMarked: ("I4", Bounds.small[1].1)
            default: ("I6", Bounds.small[0].1)
            }
        }
    }

    /// The limits on the steps of one execution.
    package struct Bounds: Hashable, Sendable {
        var swaps: UInt8
        var commits: UInt8
        var restarts: UInt8
        /// With a loss, the last host is also too slow to learn that a commit has succeeded.
        var losses: UInt8 = 0

        package static let small = [
            ("1 swap, 2 commits, 1 restart", Bounds(swaps: 1, commits: 2, restarts: 1)),
            (
                "1 swap, 1 commit, 1 restart, 1 loss",
                Bounds(swaps: 1, commits: 1, restarts: 1, losses: 1)
            ),
        ]
        package static let thorough = [
            ("2 swaps, 1 commit, 1 restart", Bounds(swaps: 2, commits: 1, restarts: 1))
        ]
        package static let deep = [
            ("2 swaps, 2 commits, 1 restart", Bounds(swaps: 2, commits: 2, restarts: 1))
        ]
    }

    private struct Head: Hashable {
        enum State { case serving, loading, restored, incomplete }

        var state = State.serving
        /// Whether the rows include the write.
        var hasWrite = false
        var version: UInt8 = 1
        var voter: UInt8 = 0
        /// One bit for each standby.
        var standbys: UInt8 = 0b110
        /// A number that no other head has.
        var number: UInt8 = 0
    }

    private struct Commit: Hashable {
        let expected: Head
        let head: Head
        let followsHeartbeat: Bool
    }

    /// The memory of an agent.
    private struct Process: Hashable {
        var version: UInt8
        var observed: Head?
        var pending: Commit?
        var owned: Head?
        var isServing = false
        /// Whether the heartbeat arrived before the earliest start of this host's next quarantine.
        var isCovered = false
        /// The head that the voter has found in place of its own, and the standbys that have been idle since.
        var conflict: Head?
        var idle: UInt8 = 0
    }

    private struct World: Hashable {
        var remaining: Bounds
        var head = Head()
        var processes = [
            Process(version: 1, owned: Head(), isServing: true), Process(version: 1),
            Process(version: 1),
        ]
        var storedVersions: [UInt8] = [1, 1, 1]
        /// The commits that can still take effect.
        var commits: Set<Commit> = []
        /// The version of the voter at which the heartbeat has arrived.
        var arrival: UInt8?
        /// One bit for each host whose promise counts for the heartbeat.
        var promises: UInt8 = 0
        var isAcknowledged = false
        /// The highest version whose quarantine started before the heartbeat arrived.
        var earlyVersion: UInt8 = 0
        var isEmpty = false
        /// One bit for each host whose disk has the write.
        var disks: UInt8 = 0
        var isWriteAcknowledged = false
        var harm: String?
    }

    package typealias Step = (host: Int, action: String)

    private let removed: Clause?
    private let hasLosses: Bool
    private var worlds = Interner<World>()
    package let initialState = ModelState.zero

    package init(_ bounds: Bounds, without removed: Clause? = nil) {
        (self.removed, self.hasLosses) = (removed, bounds.losses > 0)
        _ = self.worlds.intern(World(remaining: bounds))
    }

    package mutating func addSteps(from state: ModelState, to steps: inout [Successor<Step>]) {
        let world = self.worlds[state[0]]
        var successors: [(Step, World)] = []
        for host in 0..<3 {
            func step(_ action: String, if isEnabled: Bool, _ change: (inout World) -> Void) {
                guard isEnabled else { return }
                var next = world
                change(&next)
                next.commits = next.commits.filter { $0.expected == next.head }
                if next != world { successors.append(((host, action), next)) }
            }
            if !world.isEmpty { self.addStoreSteps(of: host, world, step) }
            if !world.isEmpty { self.addRepairSteps(of: host, world, step) }
            self.addFaults(of: host, world, step)
            self.addLeaseSteps(of: host, world, step)
        }
        for (step, next) in successors {
            var state = ModelState.zero
            state[0] = self.worlds.intern(next).number
            steps.append(Successor(step: step, state: state, violation: nil))
        }
    }

    private typealias AddStep = (String, Bool, (inout World) -> Void) -> Void

    private func addStoreSteps(of host: Int, _ world: World, _ step: AddStep) {
        let (process, bit) = (world.processes[host], UInt8(1) << host)
        func send(_ head: Head, over expected: Head, _ next: inout World) {
            var head = head
            head.number = 1 + next.remaining.swaps * 8 + next.remaining.commits
            let commit = Commit(
                expected: expected, head: head, followsHeartbeat: next.arrival != nil)
            next.processes[host].pending = commit
            next.commits.insert(commit)
        }
        let (isIdle, isSlow) = (process.pending == nil, self.hasLosses && host == 2)
        let canSwap = isIdle && process.owned == nil && world.remaining.swaps > 0
        // The host may act on this read much later, which also covers stale reads.
        step("reads the head", canSwap && process.observed != world.head) {
            $0.processes[host].observed = world.head
            $0.processes[host].isCovered = world.arrival != nil
            guard world.head.state == .serving else { return }
            $0.processes[host].version = max(process.version, world.head.version)
        }
        if let seen = process.observed {
            let isListed = seen.standbys & bit != 0 || seen.voter == host
            let isMarked = seen.state == .restored || seen.state == .incomplete
            let isResumed =
                seen.state == .incomplete && seen.voter == host && self.removed != .repairIsResumed
            let lacksEvidence = isSlow && world.processes[Int(seen.voter)].isServing
            let maySwap =
                (isListed || self.removed == .onlyStandbysTakeOver) && (!isMarked || isResumed)
                && (!lacksEvidence || self.removed == .standbyProvesCommit)
            step("sends a swap", canSwap && maySwap) {
                var head = seen
                (head.version, head.voter) = (seen.version + 2, UInt8(host))
                head.standbys = (seen.standbys | 1 << seen.voter) & ~bit
                if !isMarked { head.state = .loading }
                $0.remaining.swaps -= 1
                send(head, over: seen, &$0)
            }
            step(
                "waits for an operator",
                canSwap && !maySwap && seen.state == .incomplete && seen.voter == host
            ) {
                $0.harm = "I32: nobody resumes the repair"
            }
        }
        for changed in 0..<3 {
            guard let owned = process.owned, process.isServing, owned.state != .incomplete,
                changed == host || !self.hasLosses
            else { continue }
            let action = changed == host ? "sends a commit" : "adds or removes host \(changed)"
            step(action, isIdle && world.remaining.commits > 0) {
                var head = owned
                head.state = .serving
                if self.hasLosses, world.arrival == process.version {
                    (head.hasWrite, $0.disks) = (true, $0.disks | bit)
                }
                if changed != host { head.standbys ^= 1 << changed }
                $0.remaining.commits -= 1
                send(head, over: owned, &$0)
            }
        }
        let sent = world.commits.filter { $0.head.voter == host }
        for commit in sent.sorted(by: { $0.head.number < $1.head.number }) {
            step("has its commit applied", true) {
                if isSlow, world.processes[Int(world.head.voter)].isServing {
                    $0.harm = "I32: a standby that cannot commit replaces a living voter"
                }
                $0.head = commit.head
            }
        }
        if let pending = process.pending {
            step("learns that its commit succeeded", world.head == pending.head && !isSlow) {
                $0.processes[host].pending = nil
                $0.processes[host].observed = nil
                $0.processes[host].owned = pending.head
                if process.isServing, pending.head.hasWrite { $0.isWriteAcknowledged = true }
                if process.isServing, pending.followsHeartbeat, world.arrival == process.version {
                    $0.isAcknowledged = true
                }
            }
        }
        step("gives up its takeover", !process.isServing && (!isIdle || process.owned != nil)) {
            $0.processes[host] = Process(version: process.version)
        }
    }

    private func addFaults(of host: Int, _ world: World, _ step: AddStep) {
        step("restarts", world.remaining.restarts > 0) {
            $0.remaining.restarts -= 1
            $0.processes[host] = Process(version: world.storedVersions[host])
        }
        step("finds no head", world.isEmpty && self.removed == .resignsOnlyForSuccessor) {
            Self.resign(host, &$0)
        }
        guard host == 0 else { return }
        step("sees the store emptied", world.remaining.losses > 0) {
            ($0.remaining.losses, $0.isEmpty) = (0, true)
        }
        step("sees the current copy restored", world.isEmpty) { $0.isEmpty = false }
        step("sees the first copy restored", world.isEmpty) {
            ($0.isEmpty, $0.head) = (false, Head(state: .restored, number: 100))
        }
    }

    private static func resign(_ host: Int, _ world: inout World) {
        let process = world.processes[host]
        if process.isServing, world.storedVersions.allSatisfy({ $0 <= process.version }) {
            world.harm = "I32: the voter resigns without a successor"
        }
        world.processes[host] = Process(version: process.version)
    }

    /// Adds the steps of a voter whose head was replaced, each of whose commits is one step.
    private func addRepairSteps(of host: Int, _ world: World, _ step: AddStep) {
        let process = world.processes[host]
        guard process.isServing, let owned = process.owned, world.head != process.pending?.head
        else { return }
        var latest = process.pending?.head ?? owned
        latest.number = world.head.number + 32
        func commit(_ head: Head, _ next: inout World) {
            next.head = head
            next.processes[host] = Process(version: process.version, owned: head, isServing: true)
        }
        guard world.head != owned else {
            return step("finishes the upload", owned.state == .incomplete) {
                (latest.state, latest.hasWrite) = (.serving, world.disks & 1 << host != 0)
                commit(latest, &$0)
            }
        }
        guard world.head.state == .loading || world.head.version <= owned.version else {
            return step("resigns", true) { Self.resign(host, &$0) }
        }
        guard process.conflict == world.head else {
            return step("finds another head", true) {
                ($0.processes[host].conflict, $0.processes[host].idle) = (world.head, 0)
            }
        }
        for (standby, other) in world.processes.enumerated() {
            step(
                "hears that host \(standby) is idle",
                other.version <= process.version && other.owned == nil && other.pending == nil
            ) {
                $0.processes[host].idle |= 1 << standby
            }
        }
        let isConfirmed = (owned.standbys | latest.standbys) & ~process.idle == 0
        guard world.head.state != .loading else {
            return step("takes its head back", isConfirmed || self.removed == .rivalsHaveGivenUp) {
                latest.state = .serving
                commit(latest, &$0)
            }
        }
        step("deletes all rows", isConfirmed || self.removed == .standbysConfirmRepair) {
            (latest.state, latest.hasWrite) = (
                self.removed == .uploadIsMarked ? .serving : .incomplete, false
            )
            commit(latest, &$0)
        }
    }

    private func addLeaseSteps(of host: Int, _ world: World, _ step: AddStep) {
        let process = world.processes[host]
        step("starts its quarantine", process.owned != nil && !process.isServing) {
            let version = process.owned?.version ?? 0
            $0.processes[host].version = version
            if process.owned?.hasWrite == true { $0.disks |= 1 << host }
            if self.removed != .versionIsStored { $0.storedVersions[host] = version }
            if !process.isCovered { $0.earlyVersion = max(world.earlyVersion, version) }
            $0.processes[host].isServing = true
            $0.processes[host].isCovered = false
        }
        step("receives the heartbeat", process.isServing && world.arrival == nil) {
            $0.arrival = process.version
        }
        let asking = world.arrival ?? (self.removed == .promiseFollowsHeartbeat ? 1 : nil)
        step("promises", process.version == asking && !process.isServing) {
            $0.promises |= 1 << host
            if world.arrival != nil, self.removed != .quarantineFollowsPromise,
                process.observed != nil || process.owned != nil
            {
                $0.processes[host].isCovered = true
            }
        }
        guard let owned = process.owned, process.isServing, world.arrival == process.version
        else { return }
        let next = process.pending?.head ?? owned
        let standbys =
            (self.removed == .removedStandbyCounts ? 0 : owned.standbys)
            | (self.removed == .addedStandbyCounts ? owned.standbys : next.standbys)
        let hasPromises =
            standbys & ~world.promises == 0
            || self.removed == .everyStandbyPromises && world.promises != 0
        step("acknowledges the heartbeat", hasPromises) { $0.isAcknowledged = true }
    }

    package func representative(of state: ModelState) -> ModelState { state }

    package func violation(in state: ModelState) -> String? {
        let world = self.worlds[state[0]]
        if self.hasLosses {
            if world.isWriteAcknowledged, world.head.state == .serving, !world.head.hasWrite {
                return "I4: the store serves without an acknowledged write"
            }
            if let harm = world.harm { return harm }
        }
        guard world.isAcknowledged, let version = world.arrival, world.earlyVersion > version else {
            return nil
        }
        return "I6: the quarantine of version \(world.earlyVersion) does not cover a lease"
    }

    package func describe(_ step: Step, in state: ModelState) -> String {
        "host \(step.host) \(step.action)"
    }
}
