import HoldfastCore
package import HoldfastSessions

/// The settings of a world.
package struct WorldSettings: Sendable {
    package var seed: UInt64
    package var hostCount: Int
    /// How many hosts are in the cluster when the world begins.
    ///
    /// The other hosts join later, and any host may be removed or replaced. With 1, even `init`
    /// runs under faults. With `nil`, all hosts have joined, and none leaves.
    package var founderCount: Int?
    package var keyCount: Int
    /// The number of entries that users put, get and delete.
    package var entryCount = 0
    /// The share of requests that are about entries.
    package var entryShare = 0.4
    package var lease: LeaseSettings
    package var plan: FaultPlan
    /// How long there are faults.
    package var faultPhase: Duration
    /// How long after the last fault everything must be in order (I12).
    package var quietPhase: Duration
    /// Whether a guard can tell that its machine was paused (S8).
    package var hasVMClock = true
    /// Whether the hypervisor counts its copies of a machine (M4).
    package var countsCopies = false
    /// Whether the children's resource refuses tokens lower than it has seen (P12).
    package var checksTokens = true
    /// How long children execute after a suspension until the kernel has killed them.
    package var resumeGap = Duration.zero
    /// Whether users declare jobs with schedules.
    package var hasSchedules = false
    /// Whether users add tasks to queues, and agents dispatch them.
    package var hasQueues = false
    /// Whether users also ask for lists of keys.
    package var listsKeys = false
    /// The `stepLimit` and `idleLimit` of nodes.
    ///
    /// They bound how much one step looks at, and how many idle registers are remembered. They are
    /// so low that even a world of few keys exceeds them.
    package var stepLimit = 64
    package var idleLimit = 4096
    /// The `sweepCount` and `sweepInterval` of nodes: by default no world is so large or so long.
    package var sweepCount = 1000
    package var sweepInterval = Duration.seconds(3600)
    /// How long a voter may be down before a spare host takes its vote (M13).
    package var replacementDelay = Duration.seconds(300)
    /// Whether every event is kept as a line.
    package var keepsTranscript = false

    package init(
        seed: UInt64, hostCount: Int, keyCount: Int, lease: LeaseSettings, plan: FaultPlan,
        faultPhase: Duration, quietPhase: Duration
    ) {
        self.seed = seed
        self.hostCount = hostCount
        self.keyCount = keyCount
        self.lease = lease
        self.plan = plan
        self.faultPhase = faultPhase
        self.quietPhase = quietPhase
    }

    /// Whether the wall clocks start within a second of each other, instead of two hours.
    ///
    /// Tasks are due by the median of the clocks, which jumps when a host goes down.
    var hasSynchronizedClocks: Bool { self.hasQueues }

    /// The random world of a seed, which decides on its size, timers and faults.
    package static func random(seed: UInt64, faultPhase: Duration = .seconds(60)) -> Self {
        var random = Randomness(seed: seed ^ 0x5EED_0F_0A11)
        let hostCount = random.pick([1, 2, 3, 3, 3, 3, 4, 5])
        let keyCount = 1 + random.below(5)
        let term = random.pick([Duration.seconds(1), .seconds(2), .seconds(6), .seconds(6)])
        var settings = WorldSettings(
            seed: seed, hostCount: hostCount, keyCount: keyCount,
            lease: .defaults(term: term), plan: .random(&random), faultPhase: faultPhase,
            quietPhase: .seconds(20) + term * 5)
        // These have generators of their own, so that the rest of a world is the same without them.
        var entries = Randomness(seed: seed ^ 0xE27_1E5)
        settings.entryCount = entries.pick([0, 2, 2, 4])
        var clones = Randomness(seed: seed ^ 0xC0_B1E5)
        if clones.chance(0.2) {
            settings.countsCopies = true
            settings.plan.clones = Double(1 + clones.below(4)) / 2
        }
        var steps = Randomness(seed: seed ^ 0x57E9_5)
        settings.stepLimit = steps.pick([1, 2, 3, 64])
        settings.idleLimit = steps.pick([0, 1, 4, 4096])
        return settings
    }

    /// How long a guard may take to notice a pause and end what runs (S8).
    ///
    /// That is the time to its next look, which may be late like any wake-up, and that of the kill.
    var noticeLimit: Duration {
        Self.lookPeriod(self.lease).scaled(by: 1.1) + self.lease.wakeUp + self.lease.kill
    }

    /// The same for a guard that is stopped, late or busy.
    ///
    /// The kernel or the next look comes at the deadline at the latest, by a clock that may be
    /// slewed.
    var longNoticeLimit: Duration { self.lease.term.scaled(by: 1.1) }

    /// How often a guard that holds something looks at the clock of its machine.
    static func lookPeriod(_ lease: LeaseSettings) -> Duration {
        max(lease.wakeUp, .milliseconds(10))
    }

    /// Three hosts without faults, from which scenarios start.
    package static func calm(seed: UInt64 = 1, hostCount: Int = 3, keyCount: Int = 1) -> Self {
        WorldSettings(
            seed: seed, hostCount: hostCount, keyCount: keyCount, lease: .defaults(),
            plan: .calm, faultPhase: .seconds(0), quietPhase: .seconds(60))
    }
}
