/// A violated invariant, identified by its number in `Documentation/internals/rules`.
package struct Violation: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Rule: String, Hashable, Sendable, CaseIterable {
        case mutualExclusion = "I1"
        case tokensIncrease = "I2"
        case oneBallotOneValue = "I3"
        case linearizable = "I4"
        case durableBeforeReply = "I5"
        case noExecutionAfterClose = "I6"
        case noAcknowledgmentAfterClose = "I7"
        case launchRequiresClaim = "I8"
        case oneConfiguration = "I9"
        case liveness = "I12"
        /// No request waits for a minority of voters that is down.
        case boundedLatency = "I18"
        /// Hosts and their watchers learn of every deletion.
        case deletionsAreSeen = "I19"
        /// A bound value is not deleted before its binding ends or its TTL elapses.
        case noEarlyDeletion = "C5"
        case amnesiacIsSilent = "I13"
        case noRunSurvivesRecovery = "I14"
        case noRepeatAfterRecovery = "I15"
        case backupIsPointInTime = "I16"
        case replicaIsComplete = "I20"
        /// A job that has exited is restarted only if its restart policy allows it.
        case restartPolicy = "C3"
        /// Every tick has one outcome, and no more attempts than its job allows.
        case oneOutcomePerTick = "C7"
        /// A task runs in one slot at a time, only as often as its queue allows, and is never lost.
        case queuePolicy = "I17"
        /// Each failure and each recovery of a job is reported, and reported once.
        case alerts = "I21"
        /// The run history has only real runs, each once, and loses none.
        case runHistory = "I22"
        /// A saved job revision is displaced only by newer ones, and no update overwrites one.
        case revisions = "I23"
        /// An invitation admits no more hosts than it allows.
        case invitationLimit = "I24"
        /// An agreed sequence issues each number once.
        case uniqueNumbers = "I25"
        /// No hook or probe overlaps another run of its key.
        case hooksStayInRun = "I26"
        /// A job that can run on some host eventually does.
        case jobFindsHost = "I27"
        /// Readiness is recorded only for a ready job, and only a defect counts as a failure.
        case truthfulSupervision = "I28"
        /// A job is launched only after its dependencies were met.
        case dependenciesAreMet = "I29"
        /// A listing has every record that was chosen before its host started.
        case listingIsComplete = "I30"
        /// Nothing is decided in a store that has lost a change which a living host knows.
        case lossIsNoticed = "I31"
        /// While all hosts are healthy, no delay or absence of the store freezes a job.
        case storeIsHarmless = "I32"
        /// On an external store, every later voter respects an acknowledged heartbeat.
        case leaseIsCovered = "I34"
        /// A majority whose links work loses no lease.
        case trafficIsHarmless = "I35"
        /// Every request has a definite outcome, unless a fault was injected.
        case outcomeIsDefinite = "I36"
        /// A cut link between two voters does not hide a change from either.
        case changesArrive = "I37"
        /// One wrong clock does not move the cluster time.
        case timeIsSteady = "I38"
        /// Work that is due runs or has a recorded reason, if there is a quorum and a host that may run it.
        case dueWorkRuns = "I39"
        /// The voluntary stops in a pool do not overlap, and spare its last ready instance.
        case stopsDoNotOverlap = "I40"
        /// Every drain, move and balance ends, or has a recorded reason.
        case movesEnd = "I41"
        /// A deployment changes a job only between its commit and that of a later one.
        case laterDeploymentWins = "I42"
        /// A deployment makes its changes in order, and its outcome is true.
        case successIsTrue = "I43"
        /// No deployment interrupts, repeats or skips a migration against its rules, or raises a role.
        case deploymentIsHarmless = "I44"
        /// Every deployment ends, and leaves nothing that blocks the next one.
        case deploymentsEnd = "I45"
        /// A floating address is never on two hosts.
        case addressIsExclusive = "I46"
        /// A link fault below half the lease ends no run, and a long one costs no more than a lost host.
        case linkFaultIsHarmless = "I47"
        /// No promise of a voter ever decreases.
        case promisesAreKept = "I48"
        /// While an acceptor votes, only an accept request changes a row.
        case rowsChangeByAccept = "I49"
        /// The ceiling never decreases, and covers every promise that was sent.
        case ceilingCoversPromises = "I50"
        /// An activation covers all earlier ballots, and drops no row that is needed.
        case activationLosesNothing = "I51"
        /// An acceptor's memory equals its disk with the pending writes.
        case memoryMatchesDisk = "I52"
        /// The ballots that an agent proposes for a register increase.
        case proposedBallotsRise = "I53"
        /// A proposal has the promises of a majority, and derives from their highest row.
        case proposalHasPromises = "I54"
        /// No ballot or read outlives its configuration.
        case sealEndsRequests = "I55"
        /// A change that may have taken effect stays marked.
        case proposedChangesStayMarked = "I56"
        /// Every learned record is chosen.
        case learnedIsChosen = "I57"
        /// The moment from which a voter accepts the expiry of a session never moves earlier.
        case leasesNeverShorten = "I58"
        /// The lease tracker has the session records of the acceptor.
        case trackerMatchesAcceptor = "I59"
        /// Only a renewal of the served epoch postpones the hard deadline.
        case deadlineMovesByRenewal = "I60"
        /// While a process executes, the kernel timer is due soon after the hard deadline.
        case kernelTimerIsDue = "I61"
        /// A guard never forgets that a token is used.
        case tokenMarksRise = "I62"
        /// A stream reaches only the run that it names, and no idle stop ends one.
        case streamsAreSpared = "I63"
        /// No key runs after a completed stop of it or its template.
        case stoppedKeysStayDown = "I64"
        /// A template's key is launched with a definition that was current after its claim.
        case launchIsCurrent = "I65"
        /// Each start of a template's key has a caller, and follows the restart delay.
        case startsNeedCallers = "I66"
        /// Once callers and processes have ended, only the template and the stopped keys remain.
        case keysAreForgotten = "I67"
        /// A rollback never installs a version that had failed, or was never tested, when the next change arrived.
        case failedReleaseStaysOut = "I68"
        /// Jobs that worked when a deployment changed them get exactly that back.
        case workingReleaseReturns = "I69"
        /// A repeated or overlapping `undo` aims at the same definitions.
        case undoIsRepeatable = "I70"
        /// Jobs that are undone together get what they had at one moment, and a pool gets one release.
        case rollbackIsWhole = "I71"
        /// A deployment that reverts on failure is neither superseded nor left with a bad change.
        case revertIsKept = "I72"
        /// No existing instance gets a release while a sibling has yet to prove it.
        case oneInstanceAtATime = "I73"
        /// No deployment stops a working job for a definition whose dependency is missing.
        case stopCanBeFollowed = "I74"
        /// A revert leaves alone what its deployment was not asked to change.
        case revertKeepsScope = "I75"
        /// Once all voters are back, none keeps a proposal above the chosen record.
        case unknownOutcomeEnds = "I76"
        /// A host launches the job that it has claimed, and no later one.
        case launchIsClaimedJob = "I77"
        /// A lease after two sides meet, at most one runs jobs, or both report the split until it has passed.
        case secondSideIsReported = "I78"
        /// No host with the newest data is told to give it up.
        case newestCopyIsKept = "I79"
        /// A member that has seen the lost commits of a voter detects its rollback, however late it returns.
        case rollbackIsDetected = "I80"
        /// A restored cluster launches nothing before its release, and then continues above the old one.
        case restoreStartsNothing = "I81"
        /// `leave` and `remove` end, and a host that has left has no process and no data that the cluster needs.
        case departureIsComplete = "I82"
        /// A host that a member has refused stays stopped until that member accepts it.
        case refusedHostStaysStopped = "I83"
        /// No clone is reported while each data directory is on one machine.
        case cloneIsProven = "I84"
        /// An agent whose guard has the session waits for no absent member.
        case restartDoesNotWait = "I85"
        /// A backfill changes no alert, releases no dependent, and displaces no tick.
        case backfillIsInvisible = "I86"
        /// A closed maintenance window leaves each job's own pause and stop as they were.
        case windowKeepsOwnState = "I87"
        /// By default, a tick is missed only after half its interval, and not while its dependency runs.
        case lateTickRuns = "I88"
        /// A tick starts on a host where its scheduled dependency has succeeded for that tick.
        case chainStaysOnHost = "I89"
        /// No run has more rights than the client that has chosen its arguments.
        case argumentsLimitRights = "I90"
        /// A dropped job is deleted after the migrations, and has exited before its successor exists.
        case droppedJobEndsFirst = "I91"
        /// No request changes a job of another set.
        case setsAreSeparate = "I92"
        /// A request that was not committed moves no job.
        case refusalChangesNothing = "I93"
        /// After a success a set has the jobs of its files, and after a revert its dropped jobs.
        case setIsExact = "I94"
        /// No `apply` repeats work that has succeeded, or lifts a stop by a new name.
        case workIsNotRepeated = "I95"
        /// A port belongs to one run, until no route leads to it.
        case portsAreExclusive = "I96"
        /// Without faults, callers on all hosts together start no more keys than `max_instances`.
        case keysStayWithinLimit = "I97"
        /// Every tick of the jobs files runs, waits, has a recorded reason, or is listed as given up.
        case noTickIsLost = "I98"
        /// No tick starts under two names.
        case tickHasOneName = "I99"
        /// Nothing that a maintenance window holds starts, except by name.
        case windowHolds = "I100"
        /// A view allocates each sequence number once, and none that a member knows to be in use.
        case allocatedOnce = "N3"
        /// A returned sequence number is durable on all members of the view.
        case durableInView = "N4"
        /// Connected hosts eventually store the same map of allocated numbers.
        case mapsConverge = "N5"
        /// Each sequence number keeps one owner, and every other host that received it replaces it
        /// once.
        case oneOwner = "N6"
        /// Clients are notified of each renumbering.
        case renumberingDelivered = "N7"
        /// Every partition responds to sequence requests, even a partition of one host.
        case partitionResponds = "N9"
        /// A state machine requested a halt, or an event occurred that should be impossible.
        case defect = "defect"

        /// Whether the rule concerns the state of one host, and is checked only with `Simulation.checksState`.
        package var concernsState: Bool {
            self.rawValue.first == "I" && (48...62).contains(Int(self.rawValue.dropFirst()) ?? 0)
        }
    }

    package var rule: Rule
    package var time: VirtualTime
    package var text: String

    package init(_ rule: Rule, at time: VirtualTime, _ text: String) {
        self.rule = rule
        self.time = time
        self.text = text
    }

    package var description: String { "\(self.rule.rawValue) at \(self.time): \(self.text)" }
}
