/// Counters of the events in one simulation, which can be summed over many simulations.
package struct SimulationStatistics: Equatable, Sendable {
    package var virtualTime: Duration = .zero
    package var events = 0
    package var messages = 0
    package var lostMessages = 0
    package var duplicatedMessages = 0
    package var delayedMessages = 0
    package var corruptedMessages = 0
    /// The number of corrupted frames that could still be decoded.
    package var decodableCorruptedMessages = 0
    package var oneWayCuts = 0
    package var partialCuts = 0
    package var isolations = 0
    package var bufferingCuts = 0
    package var bufferedMessages = 0
    package var flaps = 0
    package var swizzles = 0
    package var driftChanges = 0
    package var slews = 0
    package var wallClockSteps = 0
    package var suspensions = 0
    package var rtcErrors = 0
    package var pauses = 0
    package var detectedPauses = 0
    /// The number of processes that resumed after a virtual machine pause, before their guard
    /// detected it.
    package var staleResumes = 0
    package var pausesBeforeExec = 0
    package var clones = 0
    /// The number of times that an agent detected that its machine is a clone.
    package var detectedClones = 0
    package var slowPreparations = 0
    package var slowLaunches = 0
    package var lateGuards = 0
    package var slowKills = 0
    /// The number of writes by processes to the resource that checks fencing tokens (P12).
    package var writes = 0
    package var rejectedWrites = 0
    package var staleWrites = 0
    package var agentCrashes = 0
    package var agentHangs = 0
    package var guardDisconnections = 0
    package var guardKills = 0
    package var guardStops = 0
    package var guardsKilledByTimer = 0
    package var powerCuts = 0
    package var shutdowns = 0
    package var diskStalls = 0
    package var failedSyncs = 0
    package var diskRollbacks = 0
    package var emptiedDisks = 0
    package var corruptDisks = 0
    /// The number of times that an agent detected that its disk has lost writes, or started with
    /// that fact stored.
    package var amnesias = 0
    package var takeovers = 0
    package var lateCommits = 0
    package var lostResponses = 0
    package var staleReads = 0
    package var storeOutages = 0
    /// The number of heartbeats that were acknowledged without a commit (V12).
    package var promisedRenewals = 0
    /// The number of losses of the external store that its voter repaired (V13).
    package var repairs = 0
    /// The number of writes to the entry that all hosts overwrite continuously.
    package var sharedWrites = 0
    /// The number of large values that were written in bursts.
    package var largeWrites = 0
    package var requests = 0
    /// The number of entry deletions that were proposed because a binding ended (C5).
    package var bindingEnds = 0
    package var responses = 0
    package var claims = 0
    /// The number of configurations that were chosen after the first.
    package var reconfigurations = 0
    /// The number of hosts that joined the cluster.
    package var admissions = 0
    package var removals = 0
    package var departures = 0
    /// The number of disks that were lost, including those that later returned in another machine.
    package var lostDisks = 0
    package var returnedDisks = 0
    package var refusedHandshakes = 0
    /// The number of completed backups.
    package var backups = 0
    package var restores = 0
    package var recoveries = 0
    /// The number of majority losses after which no survivor recovered in time, so that a backup
    /// was restored.
    package var failedRecoveries = 0
    /// The number of times that `recover` was rejected because the clock was behind the stored
    /// tokens.
    package var clockRejections = 0
    /// The number of processes that requested a lock.
    package var lockRequests = 0
    package var lockGrants = 0
    /// The number of tasks whose addition was acknowledged.
    package var tasks = 0
    package var taskRuns = 0
    /// The number of runs of tasks that were assigned behind another task of their slot (C22).
    package var stagedRuns = 0
    /// The number of runs of tasks that had to wait for another task (C28).
    package var dependentRuns = 0
    /// The number of times that a task crashed its host or guard.
    package var poisonTaskCrashes = 0
    /// The number of tasks that were on hold at the end of the simulation.
    package var heldTasks = 0
    /// The number of operations by queue schedulers that dispatch regardless of whether they are
    /// the first voter.
    package var rivalOperations = 0
    package var unreadableAnswers = 0
    /// The number of attempts to start an alert hook.
    package var alerts = 0
    /// The number of runs in the final run histories.
    package var recordedRuns = 0
    package var savedRevisions = 0
    /// The number of committed deployments.
    package var deployments = 0
    package var linkFlaps = 0
    package var reverts = 0
    /// The scheduled runs, and the commands for a maintenance window, of the `together` profile.
    package var ticks = 0
    package var windowCommands = 0
    /// The number of joins that an invitation allowed, including repeated ones.
    package var invitedHosts = 0
    /// The number of successful requests to agreed sequences.
    package var agreedNumbers = 0
    package var hooksAndProbes = 0
    /// The number of runs that a runner judged to have failed.
    package var runnerFailures = 0
    package var frozenRunners = 0
    package var launches = 0
    package var freezes = 0
    /// The number of freezes that take longer than G, after which the guard kills the run (G11).
    package var slowFreezes = 0
    package var failovers = 0
    /// The longest time between a key's process stopping on one host and starting on another.
    package var worstFailover: Duration = .zero
    /// The longest time that a cluster took to converge after the last fault.
    package var worstConvergence: Duration = .zero
    /// The number of prepare and accept requests that were rejected because of a higher ballot.
    package var conflicts = 0
    /// The number of single-key histories that were checked for linearizability.
    package var histories = 0
    /// The number of linearizability checks that reached their step limit.
    package var undecidedHistories = 0

    package init() {}

    package mutating func add(_ other: SimulationStatistics) {
        self.virtualTime += other.virtualTime
        for field in Self.counters.map(\.field) { self[keyPath: field] += other[keyPath: field] }
        self.worstFailover = max(self.worstFailover, other.worstFailover)
        self.worstConvergence = max(self.worstConvergence, other.worstConvergence)
    }

    /// Every counter with its display name, in the order in which the summary prints them.
    package static var counters: [(name: String, field: WritableKeyPath<SimulationStatistics, Int>)]
    {
        [
            ("events", \.events), ("messages", \.messages), ("messages lost", \.lostMessages),
            ("messages duplicated", \.duplicatedMessages), ("messages delayed", \.delayedMessages),
            ("messages corrupted", \.corruptedMessages),
            ("corrupted but decodable", \.decodableCorruptedMessages),
            ("one-way cuts", \.oneWayCuts), ("partial cuts", \.partialCuts),
            ("isolations", \.isolations), ("buffering cuts", \.bufferingCuts),
            ("messages buffered", \.bufferedMessages), ("flapping links", \.flaps),
            ("swizzles", \.swizzles), ("drift changes", \.driftChanges), ("slews", \.slews),
            ("wall clock steps", \.wallClockSteps), ("suspensions", \.suspensions),
            ("RTC errors on resume", \.rtcErrors), ("pauses", \.pauses),
            ("pauses detected", \.detectedPauses), ("stale resumes", \.staleResumes),
            ("pauses before an exec", \.pausesBeforeExec), ("clones", \.clones),
            ("clones detected", \.detectedClones),
            ("slow preparations", \.slowPreparations), ("slow launches", \.slowLaunches),
            ("late guards", \.lateGuards), ("slow kills", \.slowKills),
            ("writes", \.writes), ("rejected writes", \.rejectedWrites),
            ("stale writes", \.staleWrites),
            ("agent crashes", \.agentCrashes), ("agent hangs", \.agentHangs),
            ("guard disconnections", \.guardDisconnections), ("guard kills", \.guardKills),
            ("guard stops", \.guardStops), ("guards killed by timer", \.guardsKilledByTimer),
            ("power cuts", \.powerCuts), ("shutdowns", \.shutdowns),
            ("disk stalls", \.diskStalls), ("failed syncs", \.failedSyncs),
            ("disk rollbacks", \.diskRollbacks), ("emptied disks", \.emptiedDisks),
            ("corrupt disks", \.corruptDisks), ("amnesias", \.amnesias),
            ("requests", \.requests), ("ends of bindings", \.bindingEnds),
            ("responses", \.responses),
            ("reconfigurations", \.reconfigurations), ("hosts admitted", \.admissions),
            ("hosts removed", \.removals), ("hosts that left", \.departures),
            ("disks lost", \.lostDisks),
            ("disks returned", \.returnedDisks), ("handshakes refused", \.refusedHandshakes),
            ("lock requests", \.lockRequests),
            ("locks granted", \.lockGrants),
            ("tasks", \.tasks), ("runs of tasks", \.taskRuns),
            ("runs of staged tasks", \.stagedRuns),
            ("runs of dependent tasks", \.dependentRuns),
            ("poison task crashes", \.poisonTaskCrashes),
            ("tasks held", \.heldTasks), ("rival dispatches", \.rivalOperations),
            ("unreadable answers", \.unreadableAnswers),
            ("alerts", \.alerts), ("runs in histories", \.recordedRuns),
            ("deployments", \.deployments), ("reverts", \.reverts), ("ticks", \.ticks),
            ("window commands", \.windowCommands), ("link flaps", \.linkFlaps),
            ("revisions saved", \.savedRevisions), ("hosts invited", \.invitedHosts),
            ("agreed numbers", \.agreedNumbers),
            ("hooks and probes", \.hooksAndProbes), ("runner failures", \.runnerFailures),
            ("frozen runners", \.frozenRunners),
            ("takeovers", \.takeovers), ("late store calls", \.lateCommits),
            ("lost store responses", \.lostResponses), ("stale store reads", \.staleReads),
            ("store outages", \.storeOutages), ("renewals without a commit", \.promisedRenewals),
            ("store repairs", \.repairs), ("shared writes", \.sharedWrites),
            ("large writes", \.largeWrites),
            ("backups", \.backups), ("restores", \.restores), ("recoveries", \.recoveries),
            ("recoveries abandoned", \.failedRecoveries), ("clocks rejected", \.clockRejections),
            ("claims", \.claims),
            ("launches", \.launches), ("freezes", \.freezes), ("slow freezes", \.slowFreezes),
            ("failovers", \.failovers), ("conflicts", \.conflicts),
            ("histories checked", \.histories), ("histories undecided", \.undecidedHistories),
        ]
    }
}
