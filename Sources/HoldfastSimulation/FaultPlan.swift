package import HoldfastCore

/// Which faults a world suffers, and how often, before its quiet phase.
///
/// Probabilities are per message where they say so. The others are rates: how often per host and
/// minute of virtual time.
package struct FaultPlan: Equatable, Sendable {
    /// Per message: it never arrives.
    package var loss = 0.0
    /// Per message: it arrives two to four times, each time after a delay of its own.
    package var repetition = 0.0
    /// Per message: it takes up to `longDelay` instead of milliseconds, and others overtake it.
    package var lateness = 0.0
    package var longDelay = Duration.seconds(20)
    /// The longest that a message takes when nothing is wrong; the shortest is a tenth.
    package var delay = Duration.milliseconds(2)

    /// A cut of one direction between two hosts.
    package var oneWayCuts = 0.0
    /// A cut of both directions between two hosts, who still reach the others.
    package var partialCuts = 0.0
    /// A host loses every other.
    package var isolations = 0.0
    /// The longest that a cut lasts.
    package var cutLength = Duration.seconds(20)
    /// Per one-way or partial cut: it holds messages back, and at its end all arrive at once.
    package var buffering = 0.0
    /// A link in both directions goes down and up again and again for up to `cutLength`.
    package var flaps = 0.0
    /// Some links stop one by one in random order, and resume one by one in another.
    package var swizzles = 0.0
    /// Per message: a bit of its frame is flipped, which ends the connection for a moment.
    package var corruption = 0.0

    /// An oscillator changes its rate within ρ.
    package var driftChanges = 0.0
    /// NTP slews a host's clocks by up to `World.slewLimit` for up to `slewLength`.
    package var slews = 0.0
    package var slewLength = Duration.seconds(30)
    /// CLOCK_REALTIME is set up to an hour forward or back.
    package var wallSteps = 0.0
    /// A host is suspended for up to `sleepLength`: only its BOOTTIME goes on.
    package var suspensions = 0.0
    /// Per suspension: the RTC shows up to a year more than it lasted.
    package var badResumes = 0.0
    /// A host is paused by its hypervisor for up to `sleepLength`: its clocks stand still.
    package var pauses = 0.0
    /// Per launch, if there are pauses: one comes between the last look at the clock and the exec.
    package var pausesBeforeExec = 0.02
    package var sleepLength = Duration.seconds(20)
    /// A machine is saved with all its memory, and loaded beside the original within `cloneDelay`.
    ///
    /// The hypervisor must count copies (`countsCopies`). Both machines go on until the world ends.
    package var clones = 0.0
    package var cloneDelay = Duration.seconds(20)

    /// kill -9 of the agent: of its unsynced writes only some first part survives.
    package var agentCrashes = 0.0
    /// The agent stops taking events, as by SIGSTOP, for up to `hangLength`.
    package var agentHangs = 0.0
    package var hangLength = Duration.seconds(15)
    /// The connection between agent and guard breaks; both live.
    package var guardDisconnections = 0.0
    /// kill -9 of the guard: the sentinel kills its jobs (G10).
    package var guardKills = 0.0
    /// Per killed guard: it is not restarted until the faults end.
    package var guardsStayDown = 0.2
    /// SIGSTOP of the guard for up to `hangLength`: the kernel timer stands behind it (G4).
    package var guardStops = 0.0
    /// Power failure: agent, guard, children and unsynced writes.
    package var powerCuts = 0.0
    /// SIGTERM to the guard: the host leaves in order.
    package var departures = 0.0
    /// The longest until a killed process is started again.
    package var restartDelay = Duration.seconds(10)

    /// The disk does not answer for up to `stallLength`.
    package var diskStalls = 0.0
    package var stallLength = Duration.seconds(8)
    /// The longest that a sync takes when nothing is wrong.
    package var syncDelay = Duration.milliseconds(3)
    /// A sync fails: the agent ends, and only some first part of the writes survives (D2).
    package var failedSyncs = 0.0
    /// The directory of a host that may forget is replaced by an earlier state of it (D4).
    package var restoredDisks = 0.0
    /// The last few batches of a host that may forget are gone when its agent starts again (D4).
    package var lostTails = 0.0
    /// The directory of a host that may forget is empty when its agent starts again (M4).
    package var emptiedDisks = 0.0
    /// A row is corrupt: the agent ends and never starts again (D1, D2).
    package var corruptRows = 0.0

    /// Per launch: the agent cannot prepare it.
    package var impossibleLaunches = 0.0
    /// Per launch: a step of it fails in the guard.
    package var failedLaunches = 0.0
    /// Per launch: the agent takes up to `launchLength` to prepare it.
    package var slowPreparations = 0.0
    /// Per launch: the guard takes up to `launchLength` from the order to the exec, and does
    /// nothing else in that time.
    package var slowLaunches = 0.0
    package var launchLength = Duration.seconds(8)
    /// Per wake-up of a guard: it comes up to 4 G late instead of up to G/2.
    package var lateGuards = 0.0
    /// Per kill or freeze: it takes effect only after `undyingLength`, as in uninterruptible I/O.
    ///
    /// A delay beyond K breaks the assumption of S6, so no random plan has this.
    package var undying = 0.0
    package var undyingLength = Duration.seconds(30)
    /// Per run: it ignores the stop signal until the grace has passed.
    package var stubbornness = 0.0
    /// Per run: it ends by itself within `life`.
    package var shortLives = 0.0
    package var life = Duration.seconds(20)
    /// Per run that ends by itself: its exit status is 1.
    package var failures = 0.5

    /// Questions and changes by users, per second, over all hosts.
    package var requests = 0.0
    /// Processes that want a lock, per second, over all hosts.
    package var lockers = 0.0
    /// Changes of hosts and votes, per second: somebody joins, is removed or replaced, or other
    /// hosts are to vote.
    package var memberChanges = 0.0
    /// Per minute and cluster: a majority of the voters, or every host, is lost permanently.
    package var majorityLosses = 0.0
    /// Per minute and cluster: an operator takes a backup.
    package var backups = 0.0

    package init() {}

    /// A plan without faults and without users.
    package static let calm = FaultPlan()

    /// Draws a plan that has each kind of fault or not, often or seldom.
    ///
    /// Plans that leave kinds out reach states that a plan with all of them does not ("swarm
    /// testing", Groce et al., 2012).
    package static func random(_ random: inout Randomness) -> FaultPlan {
        var plan = FaultPlan()
        func sometimes(_ most: Double) -> Double {
            let isIn = random.chance(0.5)
            let share = Double(1 + random.below(100)) / 100
            return isIn ? most * share * share : 0
        }
        plan.loss = sometimes(0.2)
        plan.repetition = sometimes(0.2)
        plan.lateness = sometimes(0.02)
        plan.delay = random.pick([.milliseconds(1), .milliseconds(5), .milliseconds(60)])
        plan.oneWayCuts = sometimes(4)
        plan.partialCuts = sometimes(4)
        plan.isolations = sometimes(4)
        plan.agentCrashes = sometimes(6)
        plan.agentHangs = sometimes(4)
        plan.guardDisconnections = sometimes(4)
        plan.guardKills = sometimes(3)
        plan.guardStops = sometimes(3)
        plan.powerCuts = sometimes(3)
        plan.departures = sometimes(2)
        plan.restartDelay = random.pick([.milliseconds(100), .seconds(2), .seconds(15)])
        plan.diskStalls = sometimes(3)
        plan.syncDelay = random.pick([.milliseconds(1), .milliseconds(5), .milliseconds(100)])
        plan.impossibleLaunches = sometimes(0.2)
        plan.failedLaunches = sometimes(0.2)
        plan.stubbornness = sometimes(0.8)
        plan.shortLives = sometimes(1)
        plan.life = random.pick([.milliseconds(200), .seconds(3), .seconds(30)])
        plan.requests = 0.2 + sometimes(4)
        plan.drawMore(sometimes)
        plan.failedSyncs = sometimes(3)
        plan.restoredDisks = sometimes(1)
        plan.lostTails = sometimes(1)
        plan.emptiedDisks = sometimes(0.4)
        plan.corruptRows = sometimes(0.3)
        plan.lockers = sometimes(6)
        return plan
    }

    /// Leaves out what makes disks forget or fail for good, and machines that are copied.
    package mutating func forgetsNothing() {
        self.restoredDisks = 0
        self.lostTails = 0
        self.emptiedDisks = 0
        self.corruptRows = 0
        self.clones = 0
    }

    private mutating func drawMore(_ sometimes: (Double) -> Double) {
        self.buffering = sometimes(1)
        self.flaps = sometimes(3)
        self.swizzles = sometimes(1)
        self.corruption = sometimes(0.02)
        self.driftChanges = sometimes(10)
        self.slews = sometimes(6)
        self.wallSteps = sometimes(6)
        self.suspensions = sometimes(3)
        self.badResumes = sometimes(0.5)
        self.pauses = sometimes(3)
        self.slowPreparations = sometimes(0.3)
        self.slowLaunches = sometimes(0.3)
        self.lateGuards = sometimes(0.3)
    }
}
