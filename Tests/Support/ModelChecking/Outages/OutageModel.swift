/// A model of lease renewal without the external store (V12).
///
/// Three hosts read, swap and commit a head, restart, and change its list of standbys. A commit
/// can take effect after its process has died, and its response can be lost.
///
/// The model follows one heartbeat, and has no clocks. If a voter acknowledges it, the quarantine of
/// every later voter must start after its arrival (I6). Unlike the other models, this one
/// reimplements the rules, because the production code for them needs a whole node.
package struct OutageModel: FiniteModel {
    /// A clause of V12 that a test can remove.
    package enum Clause: CaseIterable, Sendable {
        case promiseFollowsHeartbeat
        case everyStandbyPromises
        case addedStandbyCounts
        case removedStandbyCounts
        case onlyStandbysTakeOver
        case quarantineFollowsPromise
        case versionIsStored
    }

    /// The limits on the steps of one execution.
    package struct Bounds: Hashable, Sendable {
        var swaps: UInt8
        var commits: UInt8
        var restarts: UInt8

        package static let small = [
            ("1 swap, 2 commits, 1 restart", Bounds(swaps: 1, commits: 2, restarts: 1))
        ]
        package static let thorough = [
            ("2 swaps, 1 commit, 1 restart", Bounds(swaps: 2, commits: 1, restarts: 1))
        ]
        package static let deep = [
            ("2 swaps, 2 commits, 1 restart", Bounds(swaps: 2, commits: 2, restarts: 1))
        ]
    }

    private struct Head: Hashable {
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
    }

    package typealias Step = (host: Int, action: String)

    private let removed: Clause?
    private var worlds = Interner<World>()
    package let initialState = ModelState.zero

    package init(_ bounds: Bounds, without removed: Clause? = nil) {
        self.removed = removed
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
            self.addStoreSteps(of: host, world, step)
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
        let isIdle = process.pending == nil
        let canSwap = isIdle && process.owned == nil && world.remaining.swaps > 0
        // The host may act on this read much later, which also covers stale reads.
        step("reads the head", canSwap && process.observed != world.head) {
            $0.processes[host].observed = world.head
            $0.processes[host].isCovered = world.arrival != nil
            $0.processes[host].version = max(process.version, world.head.version)
        }
        if let seen = process.observed {
            let isListed = seen.standbys & bit != 0 || seen.voter == host
            step("sends a swap", canSwap && (isListed || self.removed == .onlyStandbysTakeOver)) {
                let standbys = (seen.standbys | 1 << seen.voter) & ~bit
                $0.remaining.swaps -= 1
                send(
                    Head(version: seen.version + 2, voter: UInt8(host), standbys: standbys),
                    over: seen, &$0)
            }
        }
        for changed in 0..<3 {
            guard let owned = process.owned else { break }
            let action = changed == host ? "sends a commit" : "adds or removes host \(changed)"
            step(action, isIdle && world.remaining.commits > 0) {
                var head = owned
                if changed != host { head.standbys ^= 1 << changed }
                $0.remaining.commits -= 1
                send(head, over: owned, &$0)
            }
        }
        let sent = world.commits.filter { $0.head.voter == host }
        for commit in sent.sorted(by: { $0.head.number < $1.head.number }) {
            step("has its commit applied", true) { $0.head = commit.head }
        }
        if let pending = process.pending {
            step("learns that its commit succeeded", world.head == pending.head) {
                $0.processes[host].pending = nil
                $0.processes[host].observed = nil
                $0.processes[host].owned = pending.head
                $0.processes[host].version = max(process.version, pending.head.version)
                if process.isServing, pending.followsHeartbeat, world.arrival == process.version {
                    $0.isAcknowledged = true
                }
            }
            let hasFailed = world.head != pending.head && world.head != pending.expected
            step("learns that its commit failed", hasFailed) {
                $0.processes[host] = Process(version: process.version)
            }
        }
        step("restarts", world.remaining.restarts > 0) {
            $0.remaining.restarts -= 1
            $0.processes[host] = Process(version: world.storedVersions[host])
        }
    }

    private func addLeaseSteps(of host: Int, _ world: World, _ step: AddStep) {
        let process = world.processes[host]
        step("starts its quarantine", process.owned != nil && !process.isServing) {
            if self.removed != .versionIsStored { $0.storedVersions[host] = process.version }
            if !process.isCovered { $0.earlyVersion = max(world.earlyVersion, process.version) }
            $0.processes[host].isServing = true
            $0.processes[host].isCovered = false
        }
        step("receives the heartbeat", process.isServing && world.arrival == nil) {
            $0.arrival = process.version
        }
        let asking = world.arrival ?? (self.removed == .promiseFollowsHeartbeat ? 1 : nil)
        step("promises", process.version == asking && process.owned == nil) {
            $0.promises |= 1 << host
            if world.arrival != nil, self.removed != .quarantineFollowsPromise,
                process.observed != nil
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
        guard world.isAcknowledged, let version = world.arrival, world.earlyVersion > version else {
            return nil
        }
        return "I6: the quarantine of version \(world.earlyVersion) does not cover a lease"
    }

    package func describe(_ step: Step, in state: ModelState) -> String {
        "host \(step.host) \(step.action)"
    }
}
