package import HoldfastCore

/// The guard's pure state machine, which decides which runs may execute and until when.
///
/// It enforces the holder's side of a lease (Gray and Cheriton, "Leases", 1989). Unlike a cache in
/// that paper, a process cannot be trusted to stop by itself, so the guard freezes or kills it
/// before the lease expires. The state machine reads no clock and performs no I/O, so the simulator
/// can run it.
///
///     no session ── adopt ──▶ waiting ── renew ──▶ valid ── hard deadline ──▶ fencing
///          ▲                                        ▲  ▲                        │ all quiescent
///          └───────── retire, all gone ─────────────│  └──────── renew ──────── ▼
///                      (from every state)           └────────── renew ────── fenced
///
/// The diagram omits `terminated`, which starts the stop sequence of every run in any state. These
/// invariants hold:
///
/// 1. No run executes at or after the hard deadline. No run is launched at or after the soft
///    deadline, or in any state but `valid` (G3, G5). The event loop must call `enforce` when
///    `nextWakeUp` elapses and after every step.
/// 2. A key has at most one live run, whose token is greater than all earlier tokens (G5, C8).
/// 3. The kernel timer is armed whenever a run is not known to be quiescent (G4).
/// 4. `retiredThrough` never decreases, and no run of a retired epoch is alive (S10).
/// 5. An exit is retained until it is acknowledged (G7).
/// 6. A cloned virtual machine launches nothing, thaws nothing and confirms no session (S11).
package struct GuardStateMachine: Hashable, Sendable {
    /// The settings that stay constant for the lifetime of the guard.
    package struct Settings: Hashable, Sendable {
        package var incarnation: UInt64
        package var containment: Containment
        package var allowedUsers: AllowedUsers
        package var runLimit: Int
        /// How long a guard that is shutting down waits for the agent to acknowledge exits.
        package var acknowledgmentTimeout: Duration

        package init(
            incarnation: UInt64, containment: Containment, allowedUsers: AllowedUsers,
            runLimit: Int = Limits.runCount, acknowledgmentTimeout: Duration = .seconds(2)
        ) {
            self.incarnation = incarnation
            self.containment = containment
            self.allowedUsers = allowedUsers
            self.runLimit = runLimit
            self.acknowledgmentTimeout = acknowledgmentTimeout
        }
    }

    enum Lease: Hashable, Sendable {
        /// The session was adopted and has not been renewed yet.
        case waiting
        /// The lease is valid until the given deadlines.
        ///
        /// `isPastSoft` is `true` once the soft deadline has been enforced.
        case valid(GuardDeadlines, isPastSoft: Bool)
        /// The hard deadline was enforced at `since`, and some runs are not yet verified to be
        /// quiescent.
        ///
        /// `isOverdue` is `true` once the wake-up delay G has elapsed and the runs that had not
        /// frozen were killed (G11).
        case fencing(since: ClockReading, isOverdue: Bool)
        case fenced

        var isValid: Bool {
            switch self {
            case .valid: true
            case .waiting, .fencing, .fenced: false
            }
        }
    }

    /// The session that the guard serves, and the state of its lease.
    struct ServedSession: Hashable, Sendable {
        var session: GuardSession
        var lease = Lease.waiting
    }

    enum ShutdownState: Hashable, Sendable {
        case notRequested
        /// The runs are going through their stop sequence.
        case stopping
        /// All runs are gone, and the guard waits for the agent to acknowledge their exits.
        case awaitingAcknowledgment(until: ClockReading)
        case finished
    }

    let settings: Settings
    var served: ServedSession?
    var retiredThrough: Epoch = 0
    /// The epoch that becomes retired as soon as no run remains.
    var retiring: Epoch?
    var tokens: TokenHighWaterMarks
    /// The runs and attachments, indexed by slot.
    ///
    /// A run keeps its slot, so the event loop can index its descriptors in the same way.
    var runs: [GuardRun?] = []
    var slotsByKey: [ByteEqualString: Int] = [:]
    var slotsByNonce: [Nonce: Int] = [:]
    /// The floating addresses of the runs that have any, by slot.
    var addresses: [Int: RunAddresses] = [:]
    /// The number of attachments that hold a lock or are being granted one.
    var heldCount = 0
    var exits = UnacknowledgedExits()
    /// The launches that wait for their turn, oldest first.
    var queuedLaunches: [LaunchSpec] = []
    /// The number of children that may be starting at once.
    package var launchLimit = Limits.concurrentLaunchCount
    package internal(set) var agentNumber: UInt64 = 0
    var shutdownState = ShutdownState.notRequested
    /// Whether the kernel timer is armed once all returned effects have been executed (G4).
    var isKernelTimerArmed = false
    /// When the clocks were last disrupted.
    ///
    /// Only a lease that started later is trusted (S8).
    var disruptedAt: ClockReading?
    /// Whether this virtual machine is a clone, so that the served session belongs to the original
    /// (S11).
    var isVMClone = false

    /// Creates a guard that remembers the tokens of at most `rememberedKeyCount` keys individually.
    package init(_ settings: Settings, rememberedKeyCount: Int = Limits.rememberedKeyCount) {
        self.settings = settings
        self.tokens = TokenHighWaterMarks(limit: rememberedKeyCount)
    }

    /// The number of runs and attachments that the lease deadline applies to.
    package var liveCount: Int { self.slotsByKey.count + self.heldCount }
    /// The number of runs, attachments, unacknowledged exits and queued launches, which `runLimit` bounds.
    var usedCapacity: Int {
        self.slotsByKey.count + self.slotsByNonce.count + self.exits.entries.count
            + self.queuedLaunches.count
    }
    /// The text of `GuardHello.cgroupFailure`, of at most `Limits.runMessageBytes`.
    package var cgroupFailure: String?
    package var containment: Containment { self.settings.containment }
    package var incarnation: UInt64 { self.settings.incarnation }

    /// Whether the guard serves a session whose lease is not valid.
    var isFenced: Bool {
        guard let served = self.served else { return false }
        return !served.lease.isValid
    }

    /// The served session and its hard deadline, or `nil` if its lease is not valid.
    package var validLease: (session: GuardSession, deadline: ClockReading)? {
        guard let served = self.served, case .valid(let deadlines, _) = served.lease else {
            return nil
        }
        return (served.session, deadlines.hard)
    }

    /// Returns whether the guard would refuse to launch this token (G5).
    package func isUsed(_ name: RunID) -> Bool { self.tokens.isUsed(name) }

    /// Handles an event.
    ///
    /// - Parameters:
    ///   - event: The event. Late and duplicate events are harmless.
    ///   - now: The current time. It must not be earlier than any time passed before.
    /// - Returns: The effects to execute, in order.
    package mutating func receive(_ event: GuardEvent, at now: ClockReading) -> [GuardEffect] {
        let before = Summary(of: self)
        var effects = self.handle(event, at: now)
        if let violation = self.violation(after: event, effects, from: before, at: now) {
            effects.append(.invariantViolated(violation))
        }
        return effects
    }

    private mutating func handle(_ event: GuardEvent, at now: ClockReading) -> [GuardEffect] {
        switch event {
        case .agentConnected: self.handleAgentConnected()
        case .request(let request): self.receive(request, at: now)
        case .launchTurn: self.launchNext(at: now)
        case .launchBlocked(let slot): self.handleLaunchBlocked(slot)
        case .forked(let slot, let processID): self.handleForked(slot, processID)
        case .launched(let slot, let processID): self.handleLaunched(slot, processID, at: now)
        case .launchFailed(let slot, let step, let errorNumber):
            self.handleFailedLaunch(slot, at: now) { name in
                .launchFailed(name, step: step, errorNumber: errorNumber)
            }
        case .launchTooLate(let slot):
            self.handleFailedLaunch(slot, at: now) { name in .refused(name, .fenced) }
        case .mainExited(let slot, let status, let isEmpty, let orphanCount):
            self.handleMainExited(slot, status, isEmpty: isEmpty, orphanCount, at: now)
        case .leftovers(let slot, let names, let count): self.handleLeftovers(slot, names, count)
        case .measured(let slot, let usage): self.handleMeasured(slot, usage)
        case .strayFound(let slot, let processID): self.handleStray(slot, processID)
        case .programRefused(let slot, let reason): self.recordFailure(slot, reason)
        case .execHelperDied(let slot): self.handleExecHelperDied(slot)
        case .untaggedProcessKilled: self.handleUntaggedProcessKilled(at: now)
        case .runner(let slot, let report): self.receive(report, from: slot, at: now)
        case .runnerClosed(let slot): self.handleRunnerClosed(slot, at: now)
        case .frozen(let slot): self.handleFrozen(slot, at: now) + self.confirmTrialFreeze(slot)
        case .emptied(let slot): self.handleEmptied(slot, at: now)
        case .escaped(let slot): self.handleEscaped(slot, at: now)
        case .halted(let slot): self.handleHalted(slot, at: now)
        case .addresses(let report): self.receive(report, at: now)
        case .enforced:
            self.endDueWarnings(at: now) + self.completeTransitions(at: now)
                + self.extendKernelTimer()
                + self.endDueTrialFreezes(at: now)
        case .clockDisrupted: self.handleClockDisruption(at: now)
        case .vmCloned: self.handleVMCloned(at: now)
        case .terminated: self.startShutdown(at: now)
        case .attachment(let event): self.receive(event, at: now)
        }
    }

    /// Assigns a number to a new agent (S11), and reports the guard's session, runs, exits and
    /// attachments to it.
    private mutating func handleAgentConnected() -> [GuardEffect] {
        self.agentNumber += 1
        self.queuedLaunches = []
        guard !self.isVMClone else { return [.disconnectAgent] }
        let live = self.runs.compactMap { run in run?.attachment == nil ? run : nil }
            .sorted { left, right in left.name < right.name }
        var hello = GuardHello(
            agentNumber: self.agentNumber, incarnation: self.settings.incarnation,
            containment: self.settings.containment, session: self.served?.session,
            isFenced: self.isFenced, isShuttingDown: self.shutdownState != .notRequested,
            retiredThrough: self.retiredThrough,
            runs: live.map { LiveRun(name: $0.name, processID: $0.jobID, isReady: $0.isReady) })
        hello.cgroupFailure = self.cgroupFailure
        var effects: [GuardEffect] = [.report(.hello(hello))]
        for run in live {
            effects += run.reports
            if run.stopState != .notRequested { effects.append(.report(.stopping(run.name))) }
        }
        for exit in self.exits.entries {
            effects.append(.report(.exited(exit.name, exit.exit)))
        }
        return effects + self.attachmentReports
    }

    /// Stores a run in the first free slot, growing the table if necessary, and returns the slot.
    mutating func insert(_ run: GuardRun) -> Int {
        let slot = self.runs.firstIndex { run in run == nil } ?? self.runs.count
        if slot == self.runs.count { self.runs.append(nil) }
        self.runs[slot] = run
        self.addToIndex(run, in: slot)
        return slot
    }

    /// Adds a run to the index by key, or an attachment to the index by nonce.
    private mutating func addToIndex(_ run: GuardRun, in slot: Int) {
        if let attachment = run.attachment {
            self.slotsByNonce[attachment.nonce] = slot
        } else {
            self.slotsByKey[ByteEqualString(run.name.key)] = slot
        }
    }

    /// Removes the run or attachment in a slot.
    mutating func freeSlot(_ slot: Int) {
        guard let run = self.run(in: slot) else { return }
        self.runs[slot] = nil
        self.addresses[slot] = nil
        guard let attachment = run.attachment else {
            self.slotsByKey[ByteEqualString(run.name.key)] = nil
            return
        }
        self.slotsByNonce[attachment.nonce] = nil
        if !attachment.stage.isWaiting { self.heldCount -= 1 }
    }

    /// Returns the live run in `slot`, or `nil` if the slot is empty, as it can be for a late
    /// event.
    func run(in slot: Int) -> GuardRun? {
        self.runs.indices.contains(slot) ? self.runs[slot] : nil
    }
}
