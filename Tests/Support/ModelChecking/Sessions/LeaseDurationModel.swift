import HoldfastCore
import HoldfastPaxos
import HoldfastSessions

/// A model of changes of the lease duration (M19).
///
/// It has one leaseholder and one voter, which stands for the voter that a lease's majority and a
/// close's majority have in common. Each learns a configuration at any later time, an acknowledgment
/// can be late or lost, and the voter restarts. The voter must refuse to expire the session for as
/// long as the holder's processes may execute (I6).
package struct LeaseDurationModel: FiniteModel {
    /// The limits on the steps of one execution.
    package struct Bounds: Hashable, Sendable {
        /// The first lease duration in ticks, followed by those to which the cluster changes.
        var durations: [Int]
        var ticks: Int
        var heartbeats = 2
        var restarts = 1

        package static let small = [
            ("longer", Bounds(durations: [2, 4], ticks: 4)),
            ("shorter", Bounds(durations: [4, 2], ticks: 5)),
        ]
        package static let thorough = [
            ("longer, then shorter", Bounds(durations: [2, 4, 2], ticks: 6)),
            ("shorter, then longer", Bounds(durations: [4, 2, 4], ticks: 6)),
        ]
    }

    private struct World: Hashable {
        var remaining: Bounds
        var tick = 0
        /// The newest configuration that is chosen.
        var newest: ClusterConfiguration
        var holder: LeaseholderState
        var holderVersion: UInt64 = 1
        var voter: VoterLeaseTracker
        var voterConfiguration: ClusterConfiguration
        /// The tick at which the voter activated its configuration or restarted.
        var activeSince = 0
        /// The heartbeats whose acknowledgments can still arrive.
        var acknowledged: [VoterLeaseTracker.Heartbeat] = []
    }

    package typealias Step = String

    private static let host = ModelHosts.names[0]
    /// The clock readings do not depend on the lease duration.
    private static let clock = ModelClock(leaseTicks: 2)

    private var worlds = Interner<World>()
    package let initialState = ModelState.zero

    package init(_ bounds: Bounds) {
        var bounds = bounds
        let first = ClusterConfiguration.initial(
            name: "model", founder: .init(host: Self.host, acceptor: AcceptorID(high: 0, low: 1)),
            leaseDuration: .seconds(bounds.durations.removeFirst()))
        let holder = LeaseholderState(
            epoch: 1, nonce: Nonce(high: 0, low: 1), agentNumber: 1,
            settings: Self.settings(for: first.leaseDuration), voterCount: 1,
            now: Self.clock.holderReading(at: 0))
        _ = self.worlds.intern(
            World(
                remaining: bounds, newest: first, holder: holder,
                voter: Self.startVoter(first, at: -10), voterConfiguration: first))
    }

    private static func settings(for leaseDuration: Duration) -> LeaseSettings {
        ModelClock(leaseTicks: Int(leaseDuration.components.seconds)).settings
    }

    private static func startVoter(_ configuration: ClusterConfiguration, at tick: Int)
        -> VoterLeaseTracker
    {
        VoterLeaseTracker(
            records: [:], startedAt: Self.clock.voterReading(at: tick),
            leaseDuration: configuration.leaseDuration,
            quarantine: configuration.longestLeaseDuration)
    }

    package mutating func addSteps(from state: ModelState, to steps: inout [Successor<Step>]) {
        let world = self.worlds[state[0]]
        var successors: [(Step, World)] = []
        func step(_ action: String, _ isEnabled: Bool, _ change: (inout World) -> Void) {
            guard isEnabled else { return }
            var next = world
            change(&next)
            successors.append((action, next))
        }
        step("a tick passes", world.tick < world.remaining.ticks) { $0.tick += 1 }
        Self.addHolderSteps(world, step)
        Self.addVoterSteps(world, step)
        for (step, next) in successors {
            var state = ModelState.zero
            state[0] = self.worlds.intern(next).number
            steps.append(Successor(step: step, state: state, violation: nil))
        }
    }

    private typealias AddStep = (String, Bool, (inout World) -> Void) -> Void

    private static func addHolderSteps(_ world: World, _ step: AddStep) {
        // M3: the voter responds only under the holder's version.
        let isSameVersion = world.holderVersion == world.voterConfiguration.version
        step("the voter receives a heartbeat", isSameVersion && world.remaining.heartbeats > 0) {
            $0.remaining.heartbeats -= 1
            let keepAlive = $0.holder.nextKeepAlive(at: Self.clock.holderReading(at: world.tick))
            guard case .heartbeat(let heartbeat) = keepAlive else { return }
            _ = $0.voter.receive(
                heartbeat, of: Self.host, at: Self.clock.voterReading(at: world.tick))
            $0.acknowledged.append(heartbeat)
        }
        for heartbeat in world.acknowledged {
            step("acknowledgment \(heartbeat.sequence) arrives", true) {
                $0.acknowledged.removeAll { $0 == heartbeat }
                _ = $0.holder.acknowledged(by: Self.host, sequence: heartbeat.sequence)
            }
        }
        step("the holder learns the configuration", world.holderVersion < world.newest.version) {
            ($0.holderVersion, $0.acknowledged) = (world.newest.version, [])
            $0.holder.reconfigure(
                voterCount: 1, settings: Self.settings(for: world.newest.leaseDuration))
        }
    }

    private static func addVoterSteps(_ world: World, _ step: AddStep) {
        let isActive = world.voterConfiguration == world.newest
        step("the voter activates the configuration", !isActive) {
            ($0.voterConfiguration, $0.activeSince) = (world.newest, world.tick)
            $0.voter.leaseDuration = world.newest.leaseDuration
        }
        step("the voter restarts", world.remaining.restarts > 0) {
            $0.remaining.restarts -= 1
            $0.voter = Self.startVoter(world.voterConfiguration, at: world.tick)
            $0.activeSince = world.tick
        }
        step("another duration is chosen", isActive && !world.remaining.durations.isEmpty) {
            let duration = Duration.seconds($0.remaining.durations.removeFirst())
            $0.newest = world.newest.next(leaseDuration: duration)
        }
        let activeTime = Self.clock.voterReading(at: world.tick)
            .voterElapsed(since: Self.clock.voterReading(at: world.activeSince))
        if isActive, let next = world.newest.nextWithoutLongerLeases(activeFor: activeTime) {
            step("a shorter quarantine is chosen", true) { $0.newest = next }
        }
    }

    package func representative(of state: ModelState) -> ModelState { state }

    package func violation(in state: ModelState) -> String? {
        let world = self.worlds[state[0]]
        let settings = world.holder.grantedSettings
        let end = world.holder.deadlines?.hard
            .advanced(by: settings.wakeUpLatency + settings.killDuration)
        guard let end,
            Self.clock.holderReading(at: world.tick).bootNanoseconds <= end.bootNanoseconds,
            !world.voter.refusesExpiry(
                of: Self.host, epoch: 1, at: Self.clock.voterReading(at: world.tick))
        else { return nil }
        return "I6: the session can be closed while its processes execute"
    }

    package func describe(_ step: Step, in state: ModelState) -> String { step }
}
