import HoldfastCore

/// Encodes the parts of a `GuardStateMachine`.
extension ByteWriter {
    mutating func settings(_ settings: GuardStateMachine.Settings) throws(GuardFrameError) {
        self.write(settings.incarnation)
        self.write(settings.containment.rawValue)
        switch settings.allowedUsers {
        case .any: self.write(true)
        case .only(let users):
            self.write(false)
            guard users.count <= Limits.allowedUserCount else { throw .tooLong(.users) }
            self.write(UInt32(users.count))
            for user in users { self.write(user) }
        }
        guard (0...Limits.runCount).contains(settings.runLimit) else { throw .tooLong(.runs) }
        self.write(UInt32(settings.runLimit))
        try self.guardDuration(settings.acknowledgmentTimeout)
    }

    mutating func servedSession(_ served: GuardStateMachine.ServedSession) throws(GuardFrameError) {
        try self.guardSession(served.session)
        switch served.lease {
        case .waiting: self.write(UInt8(1))
        case .valid(let deadlines, let isPastSoft):
            self.write(UInt8(2))
            try self.clockReading(deadlines.soft)
            try self.clockReading(deadlines.hard)
            self.write(isPastSoft)
        case .fencing(let since, let isOverdue):
            self.write(UInt8(3))
            try self.clockReading(since)
            self.write(isOverdue)
        case .fenced: self.write(UInt8(4))
        }
    }

    /// Writes all slots, including the empty ones, so that each run keeps its slot.
    mutating func runs(_ runs: [GuardRun?]) throws(GuardFrameError) {
        self.write(UInt32(runs.count))
        for run in runs {
            self.write(run != nil)
            if let run { try self.run(run) }
        }
    }

    private mutating func run(_ run: GuardRun) throws(GuardFrameError) {
        try self.runName(run.name)
        try self.guardDuration(run.stopGrace)
        self.write(run.onDeadline.rawValue)
        self.write(run.freezeLimit != nil)
        if let limit = run.freezeLimit { try self.guardDuration(limit) }
        self.write(run.waitsForOrphans)
        self.write(run.processID)
        try self.clockReading(run.launchedAt)
        self.write(run.isStarting)
        switch run.stopState {
        case .notRequested: self.write(UInt8(1))
        case .grace(let until):
            self.write(UInt8(2))
            try self.deadline(until)
        case .killed: self.write(UInt8(3))
        }
        try self.freezeState(run.freezeState)
        self.write(run.trialFreeze != nil)
        if let trial = run.trialFreeze {
            try self.deadline(trial.until)
            self.write(trial.pendingRequest) { $0.write($1) }
            self.write(trial.hasEscaped)
        }
        self.write(run.mainExit != nil)
        if let mainExit = run.mainExit {
            self.write(mainExit.status)
            try self.guardDuration(mainExit.duration)
        }
        self.write(run.cause.rawValue)
        self.write(run.details)
        self.write(run.signaledAt != nil)
        if let moment = run.signaledAt { try self.clockReading(moment) }
        self.write(run.ranOutOfMemory)
        self.write(run.mustStayInForeground)
        self.write(run.runner != nil)
        if let runner = run.runner { try self.runnerState(runner) }
        self.write(UInt8(run.waitingRevocations.count))
        for token in run.waitingRevocations { self.write(token) }
        self.write(list: run.dependencies) { $0.write($1) }
        self.write(run.attachment != nil)
        guard let attachment = run.attachment else { return }
        self.write(attachment.nonce)
        self.write(attachment.mode.rawValue)
        self.write(attachment.hasExited)
        self.write(attachment.stage.rawValue)
        self.write(attachment.containment.rawValue)
        self.write(attachment.mayBeWarned)
        self.write(attachment.isKillingChildren)
    }

    private mutating func freezeState(_ state: GuardRun.FreezeState) throws(GuardFrameError) {
        switch state {
        case .running: self.write(UInt8(1))
        case .freezing(let since):
            self.write(UInt8(2))
            try self.clockReading(since)
        case .frozen(let since):
            self.write(UInt8(3))
            try self.clockReading(since)
        case .halted: self.write(UInt8(4))
        }
    }

    mutating func exits(_ entries: [UnacknowledgedExits.Entry]) throws(GuardFrameError) {
        self.write(UInt32(entries.count))
        for entry in entries {
            try self.runName(entry.name)
            try self.runExit(entry.exit)
        }
    }

    mutating func shutdownState(_ state: GuardStateMachine.ShutdownState) throws(GuardFrameError) {
        switch state {
        case .notRequested: self.write(UInt8(1))
        case .stopping: self.write(UInt8(2))
        case .awaitingAcknowledgment(let until):
            self.write(UInt8(3))
            try self.deadline(until)
        case .finished: self.write(UInt8(4))
        }
    }

    /// Writes a time that may exceed a valid clock reading by up to the maximum duration.
    private mutating func deadline(_ reading: ClockReading) throws(GuardFrameError) {
        for clock in [
            reading.bootNanoseconds, reading.monotonicNanoseconds, reading.rawNanoseconds,
        ] {
            guard Limits.deadlineRangeNanoseconds.contains(clock) else { throw .invalid(.time) }
            self.write(clock)
        }
    }
}
