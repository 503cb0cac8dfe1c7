import HoldfastCore

/// Decodes the parts of a serialized `GuardStateMachine`.
extension ByteReader {
    mutating func settings() throws -> GuardStateMachine.Settings {
        GuardStateMachine.Settings(
            incarnation: try self.integer(), containment: try self.value(.containment),
            allowedUsers: try self.bool() ? .any : .only(try self.users()),
            runLimit: try self.count(upTo: Limits.runCount, .runs),
            acknowledgmentTimeout: try self.guardDuration())
    }

    private mutating func users() throws -> [UInt32] {
        let count = try self.count(upTo: Limits.allowedUserCount, .users)
        var users: [UInt32] = []
        for _ in 0..<count { users.append(try self.integer()) }
        return users
    }

    mutating func servedSession() throws -> GuardStateMachine.ServedSession {
        let session = try self.guardSession()
        let lease: GuardStateMachine.Lease
        switch try self.byte() {
        case 1: lease = .waiting
        case 2:
            lease = .valid(
                GuardDeadlines(soft: try self.clockReading(), hard: try self.clockReading()),
                isPastSoft: try self.bool())
        case 3: lease = .fencing(since: try self.clockReading(), isOverdue: try self.bool())
        case 4: lease = .fenced
        default: throw GuardFrameError.invalid(.state)
        }
        return GuardStateMachine.ServedSession(session: session, lease: lease)
    }

    mutating func runs(upTo limit: Int) throws -> [GuardRun?] {
        let count = try self.count(upTo: limit, .runs)
        var runs: [GuardRun?] = []
        for _ in 0..<count { runs.append(try self.bool() ? try self.run() : nil) }
        return runs
    }

    private mutating func run() throws -> GuardRun {
        let name = try self.runName()
        let stopGrace = try self.guardDuration()
        let onDeadline: LeaseDeadlinePolicy = try self.value(.action)
        let freezeLimit = try self.bool() ? try self.guardDuration() : nil
        let waitsForOrphans = try self.bool()
        let processID = try self.integer(Int32.self)
        guard processID >= 0 else { throw GuardFrameError.invalid(.runs) }
        var run = GuardRun(
            name: name, stopGrace: stopGrace, onDeadline: onDeadline, freezeLimit: freezeLimit,
            waitsForOrphans: waitsForOrphans, launchedAt: try self.clockReading())
        run.processID = processID
        run.isStarting = try self.bool()
        run.stopState = try self.stopState()
        run.freezeState = try self.freezeState()
        if try self.bool() {
            run.trialFreeze = TrialFreeze(
                until: try self.deadline(),
                pendingRequest: try self.bool() ? try self.integer(UInt64.self) : nil,
                hasEscaped: try self.bool())
        }
        guard run.freezeState != .halted || run.stopState == .killed else {
            throw GuardFrameError.invalid(.action)
        }
        if try self.bool() {
            guard let status = try self.exitStatus() else { throw GuardFrameError.invalid(.status) }
            run.mainExit = GuardRun.MainExit(status: status, duration: try self.guardDuration())
        }
        run.cause = try self.value(.cause)
        run.details = try self.runDetails()
        if try self.bool() { run.signaledAt = try self.clockReading() }
        run.ranOutOfMemory = try self.bool()
        run.mustStayInForeground = try self.bool()
        if try self.bool() { run.runner = try self.runnerState() }
        run.waitingRevocations = try self.revocations()
        run.dependencies = try self.dependencies()
        if try self.bool() { run.attachment = try self.attachmentInfo() }
        return run
    }

    private mutating func attachmentInfo() throws -> ProcessAttachmentState {
        ProcessAttachmentState(
            nonce: try self.identifier(), mode: try self.value(.action),
            hasExited: try self.bool(),
            stage: try self.value(.state), containment: try self.value(.containment))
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

    mutating func exits(upTo limit: Int) throws -> [UnacknowledgedExits.Entry] {
        let count = try self.count(upTo: limit, .runs)
        var entries: [UnacknowledgedExits.Entry] = []
        for _ in 0..<count {
            entries.append(
                UnacknowledgedExits.Entry(name: try self.runName(), exit: try self.runExit()))
        }
        return entries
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

    private mutating func count(
        upTo limit: Int, _ field: GuardFrameField
    ) throws -> Int {
        let count = Int(try self.integer(UInt32.self))
        guard count <= limit else { throw GuardFrameError.tooLong(field) }
        return count
    }
}
