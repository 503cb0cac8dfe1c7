import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// The guard's single-threaded event loop, which feeds events to `GuardStateMachine` and executes
/// the resulting effects.
///
/// A step handles one packet, one exit or one fork. Every step ends with `enforce`, so traffic
/// delays a deadline by at most one step. No step blocks on anything that a user controls (G12).
final class GuardLoop {
    /// The origin of a poller event.
    ///
    /// The event's data encodes the source and, for a child, its generation and slot.
    enum EventSource: UInt64 {
        case timer = 1
        case signals = 2
        case listener = 3
        case agent = 4
        case process = 5
        case cgroup = 6
        case sentinel = 7
        case runner = 8
        case receiver = 9
        case addresses = 10
        case execHelper = 11
        case rehearsal = 12
        case launch = 32
        /// A helper process.
        ///
        /// The slot field contains the PID that the helper works on.
        case helper = 33
        case policy = 16

        static func data(_ source: EventSource, generation: UInt32 = 0, slot: Int = 0) -> UInt64 {
            source.rawValue << 56 | UInt64(generation & 0xFF_FFFF) << 32 | UInt64(slot)
        }
    }

    /// The maximum number of packets to read from the agent before other events are handled.
    private static let packetsPerTurn = 16
    /// The initial interval for polling process trees that produce no events.
    ///
    /// It grows by one eighth with each poll.
    private static let minPollInterval = Duration.milliseconds(5)
    private static let maxPollInterval = Duration.seconds(1)
    /// The delay between two slices of a /proc scan.
    private static let scanSliceDelay = Duration.milliseconds(1)
    /// How often pending launches, helper processes and policy lookups are checked for timeouts.
    private static let timeoutCheckInterval = Duration.milliseconds(500)

    let strategy: any ContainmentStrategy
    /// The process trees of attachments that have no cgroup.
    let attachedTrees = AttachedProcessTrees()
    /// The process that kills all jobs and lock holders if the guard dies (G10).
    var sentinel: Sentinel? {
        didSet { self.strategy.exemptSentinel(self.sentinel?.processID) }
    }
    /// When the last attempt to start a sentinel failed.
    var sentinelFailedAt: ClockReading?
    /// The processes that judge the programs of runs (G32).
    var execHelpers: [ExecHelper] = []
    var rehearsals: [RehearsingRunner] = []
    let launcher: ChildLauncher
    let poller: Poller
    let setup: GuardProcessSettings
    /// The launch policies of users, or `nil` if the agent has the same privileges as the guard.
    let policies: LaunchPolicyCache?
    let listener: UnixSeqpacketListener
    var kernelTimer: KillTimer
    var machine: GuardStateMachine
    /// The live runs and attachments, indexed by their slots in the state machine.
    var children: [SupervisedProcessTree?] = []
    /// The read ends of the log pipes of live runs and unacknowledged exits.
    ///
    /// They stay open while no agent is connected, because writing to a pipe without a reader would
    /// kill the job.
    var pipes: [RunID: OwnedDescriptor] = [:]
    /// The log pipes and connections that `closeRetiredDescriptors` has not closed yet.
    var retiredDescriptors: [OwnedDescriptor] = []
    var launchCount: UInt32 = 0
    /// When the starting children were last checked for being blocked.
    var launchesCheckedAt = Clocks.read()
    var floating = FloatingAddressState()
    /// The attachment requests that are waiting for a helper process.
    var preparations = PendingProcessAttachments()
    /// The processes whose identity a helper has recently verified.
    var verifiedProcesses = VerifiedProcesses()
    /// The names of the released lock cgroups that `removeReleasedCgroups` has not handled yet.
    var releasedCgroups: [String] = []
    /// Whether a run with private temporary directories has ended since their last removal began.
    var needsTemporaryFileRemoval = false
    /// The PID of the latest helper that removes them.
    var temporaryFileRemover: Int32?
    /// The PIDs of the helper processes that have not been reaped.
    var helpers: Set<Int32> = []
    /// When pending launches and helper processes are next checked for timeouts, or `nil` if there
    /// are none.
    private var nextTimeoutCheck: ClockReading?
    /// Whether process trees must be polled, because the guard awaits a change that no event
    /// reports.
    var isPolling = false
    private var pollInterval = GuardLoop.minPollInterval
    private var lastPolled: ClockReading?
    /// The slots of runs that have finished, unless one of their processes has left its cgroup.
    var unverifiedExits: [Int] = []
    /// Whether frozen runs must still be scanned for processes that the freeze missed.
    var needsEscapeScan = false
    /// Whether `reapOrphans` reached its limit and must continue in the next iteration.
    var hasUnreapedOrphans = false
    var shouldExit = false
    /// The end of the shutdown that the service manager knows of.
    private var announcedDeadline: ClockReading?
    /// When the survivors of lock holders were last checked, or `nil` if no lock holder needs the
    /// check.
    var survivorsCheckedAt: ClockReading?
    /// The slot at which the next check for survivors starts.
    var survivorCursor = 0
    /// Whether SIGHUP was received and the re-exec is still pending.
    var isReexecRequested = false
    /// When the children that were killed or have exited were last checked, or when the first appeared.
    ///
    /// `nil` if there are none.
    var killsCheckedAt: ClockReading? = Clocks.read()
    /// The time and the last slot of the latest search for processes outside their cgroups.
    var strayCheck = (time: Clocks.read(), slot: -1)
    /// The stuck children that were last reported to the agent.
    var reportedStuck: [RunID] = []
    var badFrameCount: UInt64 = 0
    private(set) var vmClock: VMPauseAndCloneDetector?

    /// The encoded request that stops a runner's job at the soft deadline, without an allocation.
    private let fencedStop = RunnerRequest.stop(isFenced: true).bytes
    private let timer: BoottimeTimerFD
    private let signals: SignalFD
    private var connection: AgentConnection?
    private var connectionGeneration: UInt32 = 0

    /// Creates an event loop.
    ///
    /// - Parameters:
    ///   - machine: The state machine that makes all decisions.
    ///   - strategy: Contains the process trees of children.
    ///   - launcher: Starts children.
    ///   - listener: Accepts connections from agents.
    ///   - signals: The source of the signals that this process has blocked.
    ///   - setup: The settings that are passed on to the next process image on a re-exec.
    ///   - kernelTimer: A timer that is already armed, or `nil` to create one.
    ///   - vmReading: The last reading of the virtual machine's clock before a re-exec.
    /// - Throws: `SystemCallFailure` if the poller or a timer cannot be set up.
    init(
        _ machine: GuardStateMachine, strategy: any ContainmentStrategy, launcher: ChildLauncher,
        listener: UnixSeqpacketListener, signals: SignalFD, setup: GuardProcessSettings,
        kernelTimer: KillTimer? = nil, vmReading: VMPauseAndCloneDetector.Reading? = nil
    ) throws(SystemCallFailure) {
        self.machine = machine
        self.strategy = strategy
        self.launcher = launcher
        self.listener = listener
        self.signals = signals
        self.setup = setup
        self.poller = try Poller()
        self.policies = LaunchPolicyCache(
            setup, allowedUsers: machine.allowedUsers, poller: self.poller,
            eventData: EventSource.data(.policy))
        self.timer = try BoottimeTimerFD()
        if let kernelTimer {
            self.kernelTimer = kernelTimer
        } else {
            self.kernelTimer = try KillTimer()
        }
        self.vmClock = VMPauseAndCloneDetector(since: vmReading)
        try self.poller.add(self.timer.fileDescriptor, EventSource.data(.timer))
        try self.poller.add(self.signals.fileDescriptor, EventSource.data(.signals))
        try self.poller.add(self.listener.fileDescriptor, EventSource.data(.listener))
    }

    /// Runs the event loop until the state machine tells the guard to exit.
    func run() {
        self.retrySentinel()
        self.verifyExits()
        while !self.shouldExit {
            self.updateAddresses()
            if self.isReexecDue, !self.hasAddressKeeper {
                self.reexec()
                self.updateAddresses()
            }
            self.setTimer()
            self.poller.wait { event in self.handle(event) }
            self.strategy.invalidateScan()
            self.attachedTrees.invalidateScan()
            self.checkVMClock()
            self.enforce()
            self.startQueuedLaunches()
            self.strategy.continueScan()
            self.attachedTrees.continueScan()
            if self.hasUnreapedOrphans { self.reapOrphans() }
            self.checkTimeouts()
            self.poll()
            self.checkForStuckChildren()
            self.checkForStrays()
            self.verifyExits()
            self.verifyKills()
            if self.needsEscapeScan { self.reportEscapesOfFrozenRuns() }
            if self.machine.unverifiedKill() != nil { self.startPolling() }
            self.retrySentinel()
            self.closeRetiredDescriptors()
            self.removeReleasedCgroups()
            self.removeTemporaryFilesIfDue()
            self.checkSurvivorsIfDue()
            self.reportUntaggedKill()
            self.extendShutdown()
        }
        self.flushConnection()
        if let receiver = self.connection?.receiver, self.helpers.remove(receiver.processID) != nil
        {
            receiver.killAndReap()
        }
        self.cancelRehearsals()
        self.stopAddressKeeper()
        self.stopExecHelpers()
        self.awaitHelpers()
        self.stopSentinel()
        self.guardedProcesses.killAndWriteReceipt(within: .zero)
        self.strategy.tearDown()
        self.leaveDescriptorsToHelper(connection: self.connection?.socket)
    }

    /// Asks the service manager to wait for the grace of each run that is stopping, and a minute more.
    ///
    /// If its socket is full, the next turn of the loop asks again.
    private func extendShutdown() {
        guard let deadline = self.machine.shutdownDeadline, deadline != self.announcedDeadline
        else { return }
        let seconds = max(0, deadline.holderElapsed(since: Clocks.read()).components.seconds) + 60
        if SystemdNotify.notify("EXTEND_TIMEOUT_USEC=\(seconds)000000", waits: false) {
            self.announcedDeadline = deadline
        }
    }

    /// Checks whether the virtual machine was paused or cloned (S8).
    ///
    /// The check runs periodically, and before every event that could launch, thaw or renew.
    func checkVMClock() {
        switch self.vmClock?.pollChange() {
        case .none?, nil: return
        case .disrupted:
            GuardLog.write("the virtual machine was paused or migrated; fencing")
            self.perform(self.machine.receive(.clockDisrupted, at: Clocks.read()))
        case .cloned:
            GuardLog.write(
                """
                this virtual machine is a copy, restored from a saved state, and the original may \
                still be running; killing all jobs and refusing agents until the guard is \
                restarted
                """)
            self.perform(self.machine.receive(.vmCloned, at: Clocks.read()))
        }
    }

    private func setTimer() {
        var wait = self.machine.nextClockCheck(
            after: Clocks.read(), hasVMClock: self.vmClock != nil)
        if self.isPolling { wait = min(wait ?? self.pollInterval, self.pollInterval) }
        if self.sentinelFailedAt != nil {
            wait = min(wait ?? Self.sentinelRetryPeriod, Self.sentinelRetryPeriod)
        }
        if self.survivorsCheckedAt != nil {
            wait = min(wait ?? Self.survivorCheckInterval, Self.survivorCheckInterval)
        }
        if self.killsCheckedAt != nil {
            wait = min(wait ?? Self.killCheckPeriod, Self.killCheckPeriod)
        }
        if self.nextTimeoutCheck != nil {
            wait = min(wait ?? Self.timeoutCheckInterval, Self.timeoutCheckInterval)
        }
        if self.strategy.isScanning || self.attachedTrees.isScanning || self.hasUnreapedOrphans {
            wait = min(wait ?? Self.scanSliceDelay, Self.scanSliceDelay)
        }
        if self.machine.hasQueuedLaunches {
            let isDue = self.machine.isLaunchDue(at: Clocks.read())
            let limit = isDue ? Duration.zero : Self.blockedLaunchCheckInterval
            wait = min(wait ?? limit, limit)
        }
        self.timer.set(wait)
    }

    /// Schedules a call of `checkTimeouts`, unless one is already scheduled.
    func scheduleTimeoutCheck() {
        if self.nextTimeoutCheck == nil {
            self.nextTimeoutCheck = Clocks.read().advanced(by: Self.timeoutCheckInterval)
        }
    }

    private func checkTimeouts() {
        guard let due = self.nextTimeoutCheck, Clocks.read().hasReached(due) else { return }
        self.nextTimeoutCheck = nil
        self.logStuckLaunches()
        self.expirePreparations()
        self.expireLookups()
        self.resumeThrottledRunners()
    }

    /// Starts polling at the minimum interval, because a change to a process tree is expected soon.
    func startPolling() {
        self.isPolling = true
        self.pollInterval = Self.minPollInterval
    }

    private func poll() {
        guard self.isPolling else { return self.lastPolled = nil }
        let now = Clocks.read()
        if let lastPolled, now.holderElapsed(since: lastPolled) < self.pollInterval { return }
        self.lastPolled = now
        self.pollInterval = min(self.pollInterval * 9 / 8, Self.maxPollInterval)
        self.pollTrees()
    }

    private func handle(_ event: Poller.Event) {
        guard let source = EventSource(rawValue: event.data >> 56) else { return }
        let slot = Int(event.data & 0xFFFF_FFFF)
        let generation = UInt32(truncatingIfNeeded: event.data >> 32 & 0xFF_FFFF)
        switch source {
        case .timer: self.timer.drain()
        case .signals: self.handleSignals()
        case .listener: self.acceptConnections()
        case .agent, .receiver:
            guard generation == self.connectionGeneration & 0xFF_FFFF else { break }
            self.serveAgent(isForwarded: source == .receiver)
        case .process: self.reap(slot, generation)
        case .cgroup: self.handleCgroupEvent(slot, generation)
        case .runner: self.handleRunnerEvent(slot, generation)
        case .sentinel: self.replaceSentinel()
        case .execHelper: self.consultExecHelpers()
        case .rehearsal: self.finishRehearsal()
        case .addresses: self.handleAddressReport()
        case .launch: self.handleLaunchEvent(slot, generation)
        case .helper: self.finishPreparation(of: Int32(truncatingIfNeeded: slot))
        case .policy: self.handleWaitingRequests(limit: Self.packetsPerTurn)
        }
        self.enforce()
    }

    /// Enforces the deadlines that have passed.
    ///
    /// Signaling, freezing and killing do not allocate (G1, G3).
    func enforce() {
        var now = Clocks.read()
        if self.machine.isFreezeOverdue(at: now) {
            // A run that has frozen must not be killed just because its event is still unread
            // (G11).
            self.refreshTreeStates()
            now = Clocks.read()
        }
        let hasActed = self.machine.enforce(at: now) { effect, slot in
            guard slot < self.children.count else { return }
            if effect != .signal { self.children[slot]?.changedAt = now }
            guard let child = self.children[slot] else { return }
            switch effect {
            case .signal:
                self.children[slot]?.wasSignaled = true
                guard let channel = child.channel else { return self.sendStopSignal(child) }
                channel.send(self.fencedStop)
                self.continueStoppedProcesses(of: child)
            case .freeze:
                self.children[slot]?.isFreezePending = true
                self.children[slot]?.isFreezeRequested = true
                self.setFrozen(child, true)
            case .kill:
                self.markKilled(slot)
                self.killTree(child)
            }
        }
        guard hasActed else { return }
        self.pollInterval = Self.minPollInterval
        // Send this event first, because it extends the kernel timer.
        self.perform(self.machine.receive(.enforced, at: Clocks.read()))
        self.refreshTreeStates()
    }

    private func handleSignals() {
        // The loop is bounded because a job can keep SIGCHLD pending. An unread signal wakes the
        // next iteration.
        for _ in 0..<4 {
            guard let signal = self.signals.next() else { return }
            switch signal {
            case .terminate:
                GuardLog.write(
                    "shutting down: stopping all jobs", ["count": "\(self.machine.liveCount)"])
                self.perform(self.machine.receive(.terminated, at: Clocks.read()))
            case .reload: self.isReexecRequested = true
            case .childExited:
                self.continueStoppedExecHelpers()
                self.reapOrphans()
            }
        }
    }

    // MARK: - Agent connection

    private func acceptConnections() {
        for _ in 0..<Self.packetsPerTurn {
            guard let connection = self.acceptConnection() else { return }
            self.replaceConnection(with: connection)
        }
    }

    /// Accepts a connection, or returns `nil` if none is pending or the guard refuses it.
    private func acceptConnection() -> AgentConnection? {
        guard let (socket, userID) = self.listener.accept() else { return nil }
        if ![CurrentProcess.userID, 0, self.setup.options.agentUser].contains(userID) {
            GuardLog.write("refused a connection from an unauthorized user", ["uid": "\(userID)"])
        } else {
            do {
                let connection = try AgentConnection(socket)
                self.helpers.insert(connection.receiver.processID)
                return connection
            } catch {
                GuardLog.write("cannot start the receiver for an agent", ["error": error.why])
            }
        }
        socket.shutDown()
        if let copy = socket.duplicate() { self.retiredDescriptors.append(copy) }
        return nil
    }

    /// Replaces the connection to the agent.
    ///
    /// The guard obeys only the newest agent (S11).
    private func replaceConnection(with connection: AgentConnection) {
        self.closeConnection()
        self.connectionGeneration += 1
        let data = EventSource.data(.receiver, generation: self.connectionGeneration)
        guard (try? self.poller.add(connection.receiver.socket.fileDescriptor, data)) != nil else {
            return connection.close()
        }
        self.connection = connection
        self.updateInterest()
        self.perform(self.machine.receive(.agentConnected, at: Clocks.read()))
        self.resendSurvivors()
        self.prefetchPolicy()
        if !self.reportedStuck.isEmpty { self.report(.stuck(self.reportedStuck), attached: nil) }
        GuardLog.write("an agent connected", ["number": "\(self.machine.agentNumber)"])
    }

    /// Identifies the current connection to an agent, or is `nil` if there is none.
    var connectionID: UInt32? { self.connection == nil ? nil : self.connectionGeneration }

    func closeConnection() {
        guard let connection = self.connection else { return }
        self.connection = nil
        self.preparations.dropRequests()
        self.policies?.reset()
        self.cancelRehearsals()
        self.poller.remove(connection.receiver.socket.fileDescriptor)
        self.poller.remove(connection.socket?.fileDescriptor ?? -1)
        connection.close()
    }

    /// Handles an event of the agent's socket or, if `isForwarded`, of the receiver's socket.
    private func serveAgent(isForwarded: Bool) {
        guard let connection = self.connection else { return }
        defer { self.updateInterest() }
        // A hangup of the agent's socket is not always reported as writability.
        if connection.hasQueuedFrames, !connection.flush() { return self.closeConnection() }
        for index in 0..<Self.packetsPerTurn {
            guard self.connection === connection else { return }
            switch isForwarded && index == 0 ? connection.receiveForwarded() : connection.receive()
            {
            case .wouldBlock: return
            case .request(let request, let hasConsent):
                self.authorize(request, hasConsent: hasConsent)
                if self.policies?.isOverCapacity == true { return self.closeConnection() }
            case .closed(let reason):
                if let reason {
                    self.badFrameCount += 1
                    GuardLog.write(
                        "closed a connection that sent an invalid request",
                        ["cause": reason, "count": "\(self.badFrameCount)"])
                }
                return self.closeConnection()
            }
        }
    }

    /// Passes a request to the state machine and executes the resulting effects.
    func dispatch(_ request: GuardRequest) {
        self.checkVMClock()
        self.perform(self.machine.receive(.request(request), at: Clocks.read()))
    }

    func report(_ report: GuardReport, attached: OwnedDescriptor?) {
        guard let connection = self.connection else { return }
        var report = report
        if case .hello(var hello) = report {
            hello.requiresConsent = self.policies != nil
            hello.rehearses = true
            hello.isRootWithoutCgroups =
                CurrentProcess.userID == 0 && self.strategy.containment != .cgroup
                && self.setup.options.containment == nil
            report = .hello(hello)
        }
        guard connection.send(report, attached: attached) else {
            GuardLog.write("closed the connection to an agent that exited or stopped reading")
            return self.closeConnection()
        }
        if connection.hasQueuedFrames { self.updateInterest() }
    }

    func disconnectAgent() {
        GuardLog.write("closed the connection to an agent that requested an invalid lease")
        self.closeConnection()
    }

    /// Polls the agent's socket for the events that its connection is waiting for.
    private func updateInterest() {
        guard let connection = self.connection, let socket = connection.socket else { return }
        let wanted = (isReading: !connection.awaitsReceiver, isWriting: connection.hasQueuedFrames)
        guard connection.interest != wanted else { return }
        connection.interest = wanted
        do {
            try self.poller.setInterest(
                socket.fileDescriptor,
                EventSource.data(.agent, generation: self.connectionGeneration),
                isReading: wanted.isReading, isWriting: wanted.isWriting)
        } catch {
            self.closeConnection()
        }
    }

    /// Sends the remaining queued reports, for at most half a second.
    private func flushConnection() {
        let start = Clocks.read()
        while let connection = self.connection, connection.hasQueuedFrames, connection.flush(),
            Clocks.read().holderElapsed(since: start) < .milliseconds(500)
        {
            CurrentProcess.sleep(milliseconds: 1)
        }
    }
}
