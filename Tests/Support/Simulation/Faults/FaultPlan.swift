package import HoldfastCore

/// The kinds and rates of the faults and client requests in a simulation's fault phase.
///
/// A field that is not described as a probability or a duration is a rate. Rates are events per
/// host per virtual minute, unless stated otherwise.
package struct FaultPlan: Equatable, Sendable {
    /// The probability that a message is lost.
    package var loss = 0.0
    /// The probability that a message is delivered two to four times, with independent delays.
    package var duplication = 0.0
    /// The probability that a message is delayed by up to `longDelay`, so that others overtake it.
    package var longDelays = 0.0
    package var longDelay = Duration.seconds(20)
    /// The maximum normal latency of a message.
    ///
    /// The minimum is a tenth of it.
    package var delay = Duration.milliseconds(2)

    /// The longest one-way delay of a link, in addition to `delay`.
    ///
    /// Unless it is zero, each pair of hosts has a delay and a bandwidth of its own.
    package var distance = Duration.zero

    /// The rate of link failures in one direction between two hosts.
    package var oneWayCuts = 0.0
    /// The rate of link failures in both directions between two hosts that still reach the others.
    package var partialCuts = 0.0
    /// The rate at which a host is partitioned from all others.
    package var isolations = 0.0
    /// The maximum duration of a link failure or partition.
    package var maximumCutDuration = Duration.seconds(20)
    /// The probability that a one-way or partial cut buffers messages and delivers them all when it
    /// ends.
    package var buffering = 0.0
    /// The rate at which a link starts flapping in both directions, for up to `maximumCutDuration`.
    package var flaps = 0.0
    /// The rate at which several links fail one by one in random order, and recover in a different
    /// order.
    package var swizzles = 0.0
    /// The probability that a bit of a message is flipped, which briefly closes the connection.
    package var corruption = 0.0

    /// The rate at which a host's oscillator changes its drift, within ρ.
    package var driftChanges = 0.0
    /// The rate at which NTP slews a host's clocks, by up to `Simulation.maximumSlewPPM` for up to
    /// `maximumSlewDuration`.
    package var slews = 0.0
    package var maximumSlewDuration = Duration.seconds(30)
    /// The rate at which CLOCK_REALTIME is stepped forward or back by up to an hour.
    package var wallClockSteps = 0.0
    /// The rate at which a host is suspended for up to `maximumPauseDuration`.
    ///
    /// Only its BOOTTIME and wall clock count that time.
    package var suspensions = 0.0
    /// The probability that the RTC overstates a suspension, by up to a year.
    package var rtcErrors = 0.0
    /// The rate at which the hypervisor pauses a host and all its clocks, for up to
    /// `maximumPauseDuration`.
    package var pauses = 0.0
    /// The probability of a pause between a launch's last clock check and its exec.
    ///
    /// It applies only if `pauses` is positive.
    package var pausesBeforeExec = 0.02
    package var maximumPauseDuration = Duration.seconds(20)
    /// The rate at which a machine is cloned with all its memory.
    ///
    /// The clone starts within `cloneDelay`.
    ///
    /// This requires a hypervisor generation counter (`hasGenerationCounter`). Both machines run
    /// until the simulation ends.
    package var clones = 0.0
    package var cloneDelay = Duration.seconds(20)

    /// The rate at which an agent receives SIGKILL.
    ///
    /// Only a prefix of its unsynced writes survives.
    package var agentCrashes = 0.0
    /// The rate at which an agent is stopped, as by SIGSTOP, for up to `maximumHangDuration`.
    package var agentHangs = 0.0
    package var maximumHangDuration = Duration.seconds(15)
    /// The rate at which the connection between an agent and its guard breaks while both keep
    /// running.
    package var guardDisconnections = 0.0
    /// The rate at which a guard receives SIGKILL, after which the sentinel kills its jobs (G10).
    package var guardKills = 0.0
    /// The probability that a killed guard is not restarted until the fault phase ends.
    package var guardsStayDown = 0.2
    /// The rate at which a guard receives SIGSTOP, for up to `maximumHangDuration`.
    ///
    /// The kernel timer stays armed (G4).
    package var guardStops = 0.0
    /// The rate of power failures, which kill all processes of a host and lose unsynced writes.
    package var powerCuts = 0.0
    /// The rate of graceful shutdowns, in which the guard receives SIGTERM.
    package var shutdowns = 0.0
    /// The maximum delay before a killed agent or guard is restarted.
    package var restartDelay = Duration.seconds(10)

    /// The rate at which a disk stalls for up to `maximumStallDuration`, or sometimes three times as long.
    package var diskStalls = 0.0
    package var maximumStallDuration = Duration.seconds(8)
    /// The maximum normal duration of a sync.
    package var syncDelay = Duration.milliseconds(3)
    /// The rate of failed syncs.
    ///
    /// The agent exits, and only a prefix of the writes survives (D2).
    package var failedSyncs = 0.0
    /// The rate at which a data directory is rolled back to an earlier state.
    ///
    /// It applies to a fixed minority of the voters (D4).
    package var diskRollbacks = 0.0
    /// The rate at which a data directory loses its last few commits.
    ///
    /// It applies to a fixed minority of the voters (D4).
    package var lostTails = 0.0
    /// The rate at which a data directory is emptied.
    ///
    /// It applies to a fixed minority of the voters (M4).
    package var emptiedDisks = 0.0
    /// The rate at which a stored row is corrupted, after which the agent never starts again (D1,
    /// D2).
    package var corruptRows = 0.0

    /// The maximum normal latency to the external store, in each direction.
    package var storeDelay = Duration.milliseconds(2)
    /// The probability that a call reaches the external store up to 3T late.
    package var lateCommits = 0.0
    /// The probability that a call to the external store takes effect, and then times out.
    package var lostResponses = 0.0
    /// The probability that a read of the external store returns an earlier state.
    package var staleReads = 0.0
    /// The rate at which a host loses the external store, for up to `maximumOutageDuration`.
    package var storeCuts = 0.0
    /// The number of times per minute that the external store is down for all hosts.
    package var storeOutages = 0.0
    /// The number of times per minute that the store's commits slow down to as much as 2T.
    package var slowStores = 0.0
    /// The number of times per minute that the store refuses new connections, and keeps the open ones.
    package var refusedConnections = 0.0
    /// The number of times per minute that the store loses its last few commits.
    ///
    /// It must not be combined with faults that keep a host from reporting what it knows.
    package var laggingPromotions = 0.0
    /// The number of times per minute that the store is slow, away or restored, with no other fault.
    package var storeEpisodes = 0.0
    /// The number of times per minute that the last host gains or loses the engine.
    package var standbyChanges = 0.0
    package var maximumOutageDuration = Duration.seconds(10)

    /// The probability that the agent fails to prepare a launch.
    package var failedPreparations = 0.0
    /// The probability that a launch fails in the guard.
    package var failedLaunches = 0.0
    /// The probability that the agent takes up to `maximumLaunchDuration` to prepare a launch.
    package var slowPreparations = 0.0
    /// The probability that a launch blocks the guard for up to `maximumLaunchDuration` before the
    /// exec.
    package var slowLaunches = 0.0
    package var maximumLaunchDuration = Duration.seconds(8)
    /// The probability that a guard wakes up as much as 4G late, instead of at most G/2.
    package var lateGuards = 0.0
    /// The probability that a kill or freeze takes effect only after `slowKillDuration`, as during
    /// uninterruptible I/O.
    ///
    /// A delay beyond K violates the assumption of S6, so random plans never enable this fault.
    package var slowKills = 0.0
    package var slowKillDuration = Duration.seconds(30)
    /// The probability that a run ignores its stop signal and must be killed after the grace
    /// period.
    package var ignoredStopSignals = 0.0
    /// The probability that a run exits spontaneously within `maximumLifetime`.
    package var spontaneousExits = 0.0
    package var maximumLifetime = Duration.seconds(20)
    /// The probability that a spontaneous exit has status 1.
    package var failedExits = 0.5

    /// The number of client reads and changes per second, across all hosts.
    package var requests = 0.0
    /// The number of lock requests per second, across all hosts.
    package var lockRequests = 0.0
    /// The number of membership changes per second: joins, removals, replacements and changes of
    /// voters.
    package var memberChanges = 0.0
    /// The number of times per minute that the cluster permanently loses a majority of its voters,
    /// or all hosts.
    package var majorityLosses = 0.0
    /// The number of backups that an operator takes per minute.
    package var backups = 0.0

    package init() {}

    /// A plan with no faults and no client requests.
    package static let faultFree = FaultPlan()

    /// Returns a plan that enables a random subset of the fault kinds, at random rates.
    ///
    /// Omitting some kinds reaches states that enabling all of them does not ("swarm testing",
    /// Groce et al., 2012).
    package static func random(_ random: inout SeededRandom) -> FaultPlan {
        var plan = FaultPlan()
        func drawRate(_ maximum: Double) -> Double {
            let isEnabled = random.chance(0.5)
            let fraction = Double(1 + random.below(100)) / 100
            return isEnabled ? maximum * fraction * fraction : 0
        }
        plan.loss = drawRate(0.2)
        plan.duplication = drawRate(0.2)
        plan.longDelays = drawRate(0.02)
        plan.delay = random.pick([.milliseconds(1), .milliseconds(5), .milliseconds(60)])
        plan.oneWayCuts = drawRate(4)
        plan.partialCuts = drawRate(4)
        plan.isolations = drawRate(4)
        plan.agentCrashes = drawRate(6)
        plan.agentHangs = drawRate(4)
        plan.guardDisconnections = drawRate(4)
        plan.guardKills = drawRate(3)
        plan.guardStops = drawRate(3)
        plan.powerCuts = drawRate(3)
        plan.shutdowns = drawRate(2)
        plan.restartDelay = random.pick([.milliseconds(100), .seconds(2), .seconds(15)])
        plan.diskStalls = drawRate(3)
        plan.syncDelay = random.pick([.milliseconds(1), .milliseconds(5), .milliseconds(100)])
        plan.failedPreparations = drawRate(0.2)
        plan.failedLaunches = drawRate(0.2)
        plan.ignoredStopSignals = drawRate(0.8)
        plan.spontaneousExits = drawRate(1)
        plan.maximumLifetime = random.pick([.milliseconds(200), .seconds(3), .seconds(30)])
        plan.requests = 0.2 + drawRate(4)
        plan.drawAdditionalRates(drawRate)
        plan.failedSyncs = drawRate(3)
        plan.diskRollbacks = drawRate(1)
        plan.lostTails = drawRate(1)
        plan.emptiedDisks = drawRate(0.4)
        plan.corruptRows = drawRate(0.3)
        plan.lockRequests = drawRate(6)
        return plan
    }

    /// Disables machine clones and all faults that roll back, empty or corrupt a disk.
    package mutating func disableDataLoss() {
        self.diskRollbacks = 0
        self.lostTails = 0
        self.emptiedDisks = 0
        self.corruptRows = 0
        self.clones = 0
    }

    private mutating func drawAdditionalRates(_ drawRate: (Double) -> Double) {
        self.buffering = drawRate(1)
        self.flaps = drawRate(3)
        self.swizzles = drawRate(1)
        self.corruption = drawRate(0.02)
        self.driftChanges = drawRate(10)
        self.slews = drawRate(6)
        self.wallClockSteps = drawRate(6)
        self.suspensions = drawRate(3)
        self.rtcErrors = drawRate(0.5)
        self.pauses = drawRate(3)
        self.slowPreparations = drawRate(0.3)
        self.slowLaunches = drawRate(0.3)
        self.lateGuards = drawRate(0.3)
    }
}
