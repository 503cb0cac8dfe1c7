import HoldfastCore

/// Decodes the state that a guard passes to the program that replaces it (G14).
///
/// Each method reads what the method of the same name in `ByteWriter+StateMachine.swift` writes, in
/// the same order. An enum is a tag byte and then its payload, and an optional is a flag and then its
/// value. Every count has a limit. The methods throw `GuardFrameError` or `WireFormatError`.
extension ByteReader {
    // MARK: The guard

    mutating func settings() throws -> GuardStateMachine.Settings {
        let incarnation = try self.integer(UInt64.self)
        let containment: Containment = try self.value(.containment)
        let allowsAnyUser = try self.bool()
        let users =
            allowsAnyUser
            ? []
            : try self.elements(upTo: Limits.allowedUserCount, .users) {
                try $0.integer(UInt32.self)
            }
        return GuardStateMachine.Settings(
            incarnation: incarnation, containment: containment,
            allowedUsers: allowsAnyUser ? .any : .only(users),
            runLimit: try self.count(upTo: Limits.runCount, .runs),
            acknowledgmentTimeout: try self.guardDuration())
    }

    mutating func servedSession() throws -> GuardStateMachine.ServedSession {
        GuardStateMachine.ServedSession(session: try self.guardSession(), lease: try self.lease())
    }

    private mutating func lease() throws -> GuardStateMachine.Lease {
        switch try self.byte() {
        case 1: .waiting
        case 2:
            .valid(
                GuardDeadlines(soft: try self.clockReading(), hard: try self.clockReading()),
                isPastSoft: try self.bool())
        case 3: .fencing(since: try self.clockReading(), isOverdue: try self.bool())
        case 4: .fenced
        default: throw GuardFrameError.invalid(.state)
        }
    }

    mutating func shutdownState() throws -> GuardStateMachine.ShutdownState {
        switch try self.byte() {
        case 1: .notRequested
        case 2: .stopping
        case 3: .awaitingAcknowledgment(until: try self.deadline())
        case 4: .finished
        default: throw GuardFrameError.invalid(.state)
        }
    }

    mutating func exits(upTo limit: Int) throws -> [UnacknowledgedExits.Entry] {
        try self.elements(upTo: limit, .runs) {
            UnacknowledgedExits.Entry(name: try $0.runName(), exit: try $0.runExit())
        }
    }

    // MARK: Runs

    /// Reads all slots, of which the empty ones are `nil`.
    mutating func runs(upTo limit: Int) throws -> [GuardRun?] {
        try self.elements(upTo: limit, .runs) { slot in try slot.ifPresent { try $0.run() } }
    }

    private mutating func run() throws -> GuardRun {
        var run = try self.launchedRun()

        // The actions of the guard that are in progress.
        run.isStarting = try self.bool()
        run.stopState = try self.stopState()
        run.freezeState = try self.freezeState()
        run.trialFreeze = try self.ifPresent { try $0.trialFreeze() }
        // G11: only a run that was killed can be halted.
        guard run.freezeState != .halted || run.stopState == .killed else {
            throw GuardFrameError.invalid(.action)
        }

        // The results that the guard reports when the run has ended.
        run.mainExit = try self.ifPresent { try $0.mainExit() }
        run.cause = try self.value(.cause)
        run.details = try self.runDetails()
        run.signaledAt = try self.ifPresent { try $0.clockReading() }
        run.ranOutOfMemory = try self.bool()
        run.mustStayInForeground = try self.bool()

        // Its relations to the runner, the agent and other runs.
        run.runner = try self.ifPresent { try $0.runnerState() }
        run.waitingRevocations = try self.revocations()
        run.dependencies = try self.dependencies()
        run.attachment = try self.ifPresent { try $0.attachmentInfo() }
        return run
    }

    /// Reads the properties that a run has had since its launch.
    private mutating func launchedRun() throws -> GuardRun {
        let name = try self.runName()
        let stopGrace = try self.guardDuration()
        let onDeadline: LeaseDeadlinePolicy = try self.value(.action)
        let freezeLimit = try self.ifPresent { try $0.guardDuration() }
        let waitsForOrphans = try self.bool()
        let processID = try self.integer(Int32.self)
        guard processID >= 0 else { throw GuardFrameError.invalid(.runs) }
        var run = GuardRun(
            name: name, stopGrace: stopGrace, onDeadline: onDeadline, freezeLimit: freezeLimit,
            waitsForOrphans: waitsForOrphans, launchedAt: try self.clockReading())
        run.processID = processID
        return run
    }

    private mutating func trialFreeze() throws -> TrialFreeze {
        TrialFreeze(
            until: try self.deadline(),
            pendingRequest: try self.ifPresent { try $0.integer(UInt64.self) },
            hasEscaped: try self.bool())
    }

    private mutating func mainExit() throws -> GuardRun.MainExit {
        guard let status = try self.exitStatus() else { throw GuardFrameError.invalid(.status) }
        return GuardRun.MainExit(status: status, duration: try self.guardDuration())
    }

    private mutating func attachmentInfo() throws -> ProcessAttachmentState {
        ProcessAttachmentState(
            nonce: try self.identifier(), mode: try self.value(.action),
            hasExited: try self.bool(),
            stage: try self.value(.state), containment: try self.value(.containment),
            mayBeWarned: try self.bool(), isKillingChildren: try self.bool())
    }

    private mutating func stopState() throws -> GuardRun.StopState {
        switch try self.byte() {
        case 1: .notRequested
        case 2: .grace(until: try self.deadline())
        case 3: .killed
        default: throw GuardFrameError.invalid(.action)
        }
    }

    private mutating func freezeState() throws -> GuardRun.FreezeState {
        switch try self.byte() {
        case 1: .running
        case 2: .freezing(since: try self.clockReading())
        case 3: .frozen(since: try self.clockReading())
        case 4: .halted
        default: throw GuardFrameError.invalid(.action)
        }
    }

    /// Reads the tokens whose revocation waits for the run to end, which must be in ascending order.
    private mutating func revocations() throws -> [Token] {
        let count = Int(try self.byte())
        guard count <= Limits.waitingRevocationCount else { throw GuardFrameError.tooLong(.token) }
        var tokens: [Token] = []
        for _ in 0..<count {
            let token = try self.integer(Token.self)
            guard tokens.last.map({ last in last < token }) ?? true else {
                throw GuardFrameError.invalid(.token)
            }
            tokens.append(token)
        }
        return tokens
    }

    // MARK: Building blocks

    /// Reads a time that may exceed a valid clock reading by up to the maximum duration.
    private mutating func deadline() throws -> ClockReading {
        let reading = ClockReading(
            boot: try self.integer(), monotonic: try self.integer(), raw: try self.integer())
        for clock in [
            reading.bootNanoseconds, reading.monotonicNanoseconds, reading.rawNanoseconds,
        ] {
            guard Limits.deadlineRangeNanoseconds.contains(clock) else {
                throw GuardFrameError.invalid(.time)
            }
        }
        return reading
    }

    private mutating func ifPresent<Value>(_ read: (inout Self) throws -> Value) throws -> Value? {
        try self.bool() ? try read(&self) : nil
    }

    private mutating func elements<Value>(
        upTo limit: Int, _ field: GuardFrameField, _ read: (inout Self) throws -> Value
    ) throws -> [Value] {
        try (0..<self.count(upTo: limit, field)).map { _ in try read(&self) }
    }

    private mutating func count(
        upTo limit: Int, _ field: GuardFrameField
    ) throws -> Int {
        let count = Int(try self.integer(UInt32.self))
        guard count <= limit else { throw GuardFrameError.tooLong(field) }
        return count
    }
}
