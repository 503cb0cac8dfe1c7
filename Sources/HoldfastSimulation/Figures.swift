/// Counters of what happened in a world, which can be added up over many.
package struct Figures: Equatable, Sendable {
    package var virtualTime: Duration = .zero
    package var events = 0
    package var messages = 0
    package var lost = 0
    package var repeated = 0
    package var late = 0
    package var corrupted = 0
    /// Corrupted frames that could be read as something else.
    package var corruptedReadable = 0
    package var oneWayCuts = 0
    package var partialCuts = 0
    package var isolations = 0
    package var bufferingCuts = 0
    package var held = 0
    package var flaps = 0
    package var swizzles = 0
    package var driftChanges = 0
    package var slews = 0
    package var wallSteps = 0
    package var suspensions = 0
    package var badResumes = 0
    package var pauses = 0
    package var pausesNoticed = 0
    /// Processes that executed again in a paused machine before its guard knew.
    package var staleResumes = 0
    package var pausesBeforeExec = 0
    package var clones = 0
    /// How often an agent found that its machine is a copy.
    package var copiesFound = 0
    package var slowPreparations = 0
    package var slowLaunches = 0
    package var lateGuards = 0
    package var undying = 0
    /// Writes of processes to a resource that checks tokens (P12).
    package var writes = 0
    package var refusedWrites = 0
    package var staleWrites = 0
    package var agentCrashes = 0
    package var agentHangs = 0
    package var guardDisconnections = 0
    package var guardKills = 0
    package var guardStops = 0
    package var guardsKilledByTimer = 0
    package var powerCuts = 0
    package var departures = 0
    package var diskStalls = 0
    package var failedSyncs = 0
    package var stepsBack = 0
    package var emptiedDisks = 0
    package var corruptDisks = 0
    /// Agents that found that their directory has forgotten something, or found it noted there.
    package var amnesias = 0
    package var requests = 0
    /// Proposed ends of entries because of their bindings (C5).
    package var endings = 0
    package var answers = 0
    package var claims = 0
    /// Configurations that were chosen after the first.
    package var voteChanges = 0
    /// Hosts that were let in, and hosts that were removed.
    package var admissions = 0
    package var removals = 0
    /// Disks that were lost for good, or until they came back in another machine.
    package var lostDisks = 0
    package var foundDisks = 0
    /// Complete backups, restores of one, and successful runs of `recover`.
    package var backups = 0
    package var restores = 0
    package var recoveries = 0
    /// Losses after which no survivor could recover in time, so that a backup was restored.
    package var failedRecoveries = 0
    /// How often `recover` was refused because the clock was behind the stored tokens.
    package var clockRefusals = 0
    /// Processes that wanted a lock, and how many of them got it.
    package var lockers = 0
    package var locks = 0
    /// Tasks whose addition was acknowledged, and processes that executed for tasks.
    package var tasks = 0
    package var taskRuns = 0
    /// How often a task took its host down.
    package var poisonings = 0
    /// Tasks that were held at the end.
    package var heldTasks = 0
    /// Operations of schedulers that acted without being the first voter.
    package var rivalOperations = 0
    package var launches = 0
    package var freezes = 0
    package var failovers = 0
    /// The longest time that no process of a key ran before another host started one.
    package var worstFailover: Duration = .zero
    /// The longest that a world took after its last fault until everything was in order.
    package var worstSettling: Duration = .zero
    /// Refusals of phase 1 or 2 that named a higher ballot.
    package var conflicts = 0
    /// Histories of single keys that were searched for an order that explains them.
    package var histories = 0
    /// Those of them whose search was given up.
    package var undecidedHistories = 0

    package init() {}

    package mutating func add(_ other: Figures) {
        self.virtualTime += other.virtualTime
        for field in Self.counters.map(\.field) { self[keyPath: field] += other[keyPath: field] }
        self.worstFailover = max(self.worstFailover, other.worstFailover)
        self.worstSettling = max(self.worstSettling, other.worstSettling)
    }

    /// Every counter with its name, in the order of a summary.
    package static var counters: [(name: String, field: WritableKeyPath<Figures, Int>)] {
        [
            ("events", \.events), ("messages", \.messages), ("messages lost", \.lost),
            ("messages repeated", \.repeated), ("messages late", \.late),
            ("messages corrupted", \.corrupted), ("corrupted, readable", \.corruptedReadable),
            ("one-way cuts", \.oneWayCuts), ("partial cuts", \.partialCuts),
            ("isolations", \.isolations), ("buffering cuts", \.bufferingCuts),
            ("messages held by cuts", \.held), ("flapping links", \.flaps),
            ("swizzles", \.swizzles), ("drift changes", \.driftChanges), ("slews", \.slews),
            ("wall clock steps", \.wallSteps), ("suspensions", \.suspensions),
            ("bad clocks on resume", \.badResumes), ("pauses", \.pauses),
            ("pauses noticed", \.pausesNoticed), ("stale resumes", \.staleResumes),
            ("pauses before an exec", \.pausesBeforeExec), ("clones", \.clones),
            ("copies found", \.copiesFound),
            ("slow preparations", \.slowPreparations), ("slow launches", \.slowLaunches),
            ("late guards", \.lateGuards), ("undying children", \.undying),
            ("writes", \.writes), ("refused writes", \.refusedWrites),
            ("stale writes", \.staleWrites),
            ("agent crashes", \.agentCrashes), ("agent hangs", \.agentHangs),
            ("guard disconnections", \.guardDisconnections), ("guard kills", \.guardKills),
            ("guard stops", \.guardStops), ("guards killed by timer", \.guardsKilledByTimer),
            ("power cuts", \.powerCuts), ("departures", \.departures),
            ("disk stalls", \.diskStalls), ("failed syncs", \.failedSyncs),
            ("disks that stepped back", \.stepsBack), ("emptied disks", \.emptiedDisks),
            ("corrupt disks", \.corruptDisks), ("amnesias", \.amnesias),
            ("requests", \.requests), ("ends of bindings", \.endings), ("answers", \.answers),
            ("votes changed", \.voteChanges), ("hosts admitted", \.admissions),
            ("hosts removed", \.removals), ("disks lost", \.lostDisks),
            ("disks found again", \.foundDisks), ("lockers", \.lockers), ("locks held", \.locks),
            ("tasks", \.tasks), ("runs of tasks", \.taskRuns), ("poisonings", \.poisonings),
            ("tasks held", \.heldTasks), ("rival dispatches", \.rivalOperations),
            ("backups", \.backups), ("restores", \.restores), ("recoveries", \.recoveries),
            ("recoveries given up", \.failedRecoveries), ("clocks refused", \.clockRefusals),
            ("claims", \.claims),
            ("launches", \.launches), ("freezes", \.freezes),
            ("failovers", \.failovers), ("conflicts", \.conflicts),
            ("histories judged", \.histories), ("of these undecided", \.undecidedHistories),
        ]
    }
}
