package import HoldfastCore

/// The encoding of a key record: a format version, followed by the fields in order.
///
/// A host that finds an unknown format does not interpret the record, and applies no change to it.
extension KeyRecord {
    private static let format: UInt8 = 13

    /// The trailing fields that an earlier release must not ignore, which precede those of the mark.
    private static let requiredFields: [OptionalFieldCodec<Self>] = [
        .init(
            1, .manualRun, get: { ($0.schedule?.run ?? $0.schedule?.held?.run)?.request },
            set: { record, request in
                guard request != nil else { return }
                record.schedule?.run?.request = request
                record.schedule?.held?.run.request = request
            }),
        .init(2, .window, get: { $0.window }, set: { $0.window = $1 }),
    ]
    /// The trailing fields that follow those of the mark.
    private static let noteFields = TickNotes.fields(from: 131)
    /// The trailing field that follows those of the notes.
    private static let failureFields: [OptionalFieldCodec<HolderFailure?>] = [
        .init(134, HolderFailure.codec, get: { $0 }, set: { $0 = $1 })
    ]

    /// The trailing fields that follow the failure.
    private static let historyFields: [OptionalFieldCodec<Self>] = [
        .init(135, SucceededWork.codec, get: { $0.succeededWork }, set: { $0.succeededWork = $1 }),
        .init(136, UsedState.codec, get: { $0.usedState }, set: { $0.usedState = $1 }),
    ]

    /// The trailing field that follows those of the history.
    private static let givenUpFields: [OptionalFieldCodec<GivenUpTicks?>] = [
        .init(137, GivenUpTicks.codec, get: { $0 }, set: { $0 = $1 })
    ]

    /// `DeploymentMark.givenUp` with its deployment, because an earlier release keeps the field under another mark.
    private struct GivenUpTicks {
        let deployment: UInt64
        let ticks: TickSpan

        static let codec = ByteCodec<Self> {
            $0.writeVarint($1.deployment)
            TickSpan.codec.write(&$0, $1.ticks)
        } read: { (r) throws(WireFormatError) in
            Self(deployment: try r.smallCounter(), ticks: try TickSpan.codec.read(&r))
        }
    }

    /// `Holder.failure` with the token of its run, because an earlier release keeps the field when the run ends.
    private struct HolderFailure {
        let token: Token
        let reason: String

        static let codec = ByteCodec<Self> {
            $0.write($1.token)
            $0.write($1.reason)
        } read: { (r) throws(WireFormatError) in
            Self(token: try r.counter(), reason: try r.text(limit: Limits.runMessageBytes))
        }
    }

    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: 256)
        out.write(Self.format)
        out.write(self.token)
        out.write(self.holder) { $0.write($1) }
        out.write(self.job) { $0.write($1) }
        out.write(self.lastOutcome) { $0.write($1) }
        out.write(self.totals) { $0.write($1) }
        out.write(self.restarts)
        out.write(self.losses)
        out.write(self.delay)
        out.write(list: self.recentExitTimes) { $0.write($1.milliseconds) }
        out.write(self.idleReason.rawValue)
        out.write(self.lastRequest) { $0.write($1) }
        out.write(self.lock) { $0.write($1) }
        out.write(self.schedule) { $0.write($1) }
        out.write(self.destination) { $0.write($1.text) }
        out.write(self.move) { $0.write($1) }
        out.write(self.queuePause) { $0.write($1) }
        out.write(self.hostFailures)
        out.writeVarint(self.definitionToken)
        out.write(self.mark) { $0.write($1) }
        out.write(self.writers)
        if self.schedule != nil || self.window != nil {
            out.write(trailing: Self.requiredFields, of: self)
        }
        if let mark = self.mark { out.write(trailing: DeploymentMark.trailingFields, of: mark) }
        if let state = self.schedule {
            out.write(
                trailing: Self.noteFields,
                of: TickNotes(of: state.outcomes, window: state.windowPeriod))
        }
        if let reason = self.holder?.failure {
            out.write(
                trailing: Self.failureFields, of: HolderFailure(token: self.token, reason: reason))
        }
        if self.job != nil { out.write(trailing: Self.historyFields, of: self) }
        if let ticks = self.mark?.givenUp {
            out.write(
                trailing: Self.givenUpFields, of: GivenUpTicks(deployment: self.fence, ticks: ticks)
            )
        }
        out.write(self.unknownFields)
        return out.bytes
    }

    /// Decodes a key record.
    ///
    /// - Throws: `WireFormatError` if the bytes are malformed, or `.unknown` if they use the format
    ///   of a later release.
    package init(bytes: [UInt8]) throws(WireFormatError) {
        try self.init(bytes: bytes, decodeSpec: EncodedJobSpec.init(bytes:))
    }

    /// Decodes a key record, with `decodeSpec` for the bytes of its job's specification.
    init(
        bytes: [UInt8], decodeSpec: ([UInt8]) throws(WireFormatError) -> EncodedJobSpec
    ) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self.init()
        self.token = try input.counter()
        self.holder = try input.optional { (r) throws(WireFormatError) in try r.holder() }
        self.job = try input.bool() ? try input.jobDefinition(decodeSpec) : nil
        self.lastOutcome = try input.optional { (r) throws(WireFormatError) in try r.runOutcome() }
        self.totals = try input.optional { (r) throws(WireFormatError) in try r.runTotals() }
        self.restarts = try input.integer(in: 0...1_000_000)
        self.losses = try input.integer()
        self.delay = try input.configuredDuration()
        self.recentExitTimes = try input.list(limit: 100) { (r) throws(WireFormatError) in
            try r.wallTime()
        }
        self.idleReason = try input.tag(JobIdleReason.self)
        let lastRequest = try input.optional { (r) throws(WireFormatError) in
            try r.identifier()
        }
        self.lock = try input.optional { (r) throws(WireFormatError) in try r.lockState() }
        self.schedule = try input.optional { (r) throws(WireFormatError) in try r.scheduleState() }
        self.destination = try input.optional { (r) throws(WireFormatError) in try r.hostName() }
        if try input.bool() { self.move = try input.jobMove() }
        self.queuePause = try input.optional { (r) throws(WireFormatError) in try r.pause() }
        self.hostFailures = try input.hostFailures()
        self.definitionToken = try input.varint()
        if try input.bool() { self.mark = try input.deploymentMark(decodeSpec) }
        self.requests = Requests(lastRequest, try input.recentWriters())
        guard input.remaining > 0 else { return }
        self = try input.read(trailing: Self.requiredFields, into: self)
        // An earlier release keeps these fields even if it drops the mark.
        let mark = try input.read(
            trailing: DeploymentMark.trailingFields, into: self.mark ?? DeploymentMark(0, .keep))
        if self.mark != nil { self.mark = mark }
        let notes = try input.read(trailing: Self.noteFields, into: TickNotes())
        if let state = self.schedule { self.schedule?.outcomes = notes.added(to: state.outcomes) }
        self.schedule?.windowPeriod = notes.windowPeriod
        if let failure = try input.read(trailing: Self.failureFields, into: nil),
            // mutant g32FailureNamesItsRun: true
            failure.token == self.token
        {
            self.holder?.failure = failure.reason
        }
        let history = try input.read(trailing: Self.historyFields, into: self)
        if self.job != nil { self = history }
        if let givenUp = try input.read(trailing: Self.givenUpFields, into: nil),
            givenUp.deployment == self.fence
        {
            self.mark?.givenUp = givenUp.ticks
        }
        self.unknownFields = try input.finishWithUnknownFields()
    }
}

extension ByteWriter {
    mutating func write(_ holder: Holder) {
        self.write(holder.session)
        self.write(holder.nonce)
        switch holder.phase {
        case .starting: self.write(UInt8(1))
        case .running(let processID):
            self.write(UInt8(2))
            self.write(processID)
        }
        self.write(holder.generation)
        self.write(holder.since.milliseconds)
        self.write(holder.isAwaitingReadiness)
        self.write(holder.isStopping)
        self.write(holder.startupMilliseconds)
        self.write(holder.statusText) { $0.write($1) }
    }

    mutating func write(_ job: JobDefinition) {
        self.write(raw: job.encodedSpec.bytes)
        self.write(job.generation)
        self.write(job.desiredState.rawValue)
        self.write(job.isTransient)
        self.write(job.visibleRunFloor)
        self.write(job.revision) { $0.write($1) }
    }

    mutating func write(_ termination: RunOutcome.Termination) {
        switch termination {
        case .exited(let code):
            self.write(UInt8(1))
            self.write(code)
        case .signalled(let signal, let dumpedCore):
            self.write(UInt8(2))
            self.write(signal)
            self.write(dumpedCore)
        case .launchFailed(let step, let errorNumber):
            self.write(UInt8(3))
            self.write(step)
            self.write(errorNumber)
        case .refused(let reason):
            self.write(UInt8(4))
            self.write(reason)
        case .lost: self.write(UInt8(5))
        case .neverStarted: self.write(UInt8(6))
        }
    }

    mutating func write(_ outcome: RunOutcome) {
        self.write(outcome.token)
        self.write(outcome.session)
        self.write(outcome.termination)
        self.write(outcome.cause.rawValue)
        self.write(outcome.details)
        self.write(outcome.endedAt.milliseconds)
        self.write(outcome.duration)
    }
}

extension ByteReader {
    mutating func holder() throws(WireFormatError) -> Holder {
        let session = try self.session()
        let nonce = try self.identifier()
        let phase: Holder.Phase
        switch try self.byte() {
        case 1: phase = .starting
        case 2: phase = .running(processID: try self.integer())
        default: throw .unknown
        }
        var holder = Holder(
            session: session, nonce: nonce, phase: phase, generation: try self.counter(),
            since: try self.wallTime())
        holder.isAwaitingReadiness = try self.bool()
        holder.isStopping = try self.bool()
        holder.startupMilliseconds = try self.integer()
        holder.statusText = try self.runMessage()
        return holder
    }

    mutating func jobDefinition(
        _ decodeSpec: ([UInt8]) throws(WireFormatError) -> EncodedJobSpec
    ) throws(WireFormatError) -> JobDefinition {
        let spec = try decodeSpec(try self.jobSpecBytes())
        let generation = try self.counter()
        let desiredState = try self.tag(JobDefinition.DesiredState.self)
        var job = JobDefinition(
            encodedSpec: spec, generation: generation, isWanted: false,
            isTransient: try self.bool(), visibleRunFloor: try self.counter(),
            revision: try self.bool() ? try self.jobRevisionInfo() : nil)
        job.desiredState = desiredState
        return job
    }

    mutating func termination() throws(WireFormatError) -> RunOutcome.Termination {
        switch try self.byte() {
        case 1: return .exited(code: try self.byte())
        case 2: return .signalled(try self.byte(), dumpedCore: try self.bool())
        case 3: return .launchFailed(step: try self.byte(), errorNumber: try self.integer())
        case 4: return .refused(try self.text(limit: Limits.textBytes))
        case 5: return .lost
        case 6: return .neverStarted
        default: throw .unknown
        }
    }

    mutating func runOutcome() throws(WireFormatError) -> RunOutcome {
        let token = try self.counter()
        let session = try self.session()
        let termination = try self.termination()
        let cause = try self.tag(RunOutcome.Cause.self)
        let details = try self.runDetails()
        return RunOutcome(
            token: token, session: session, termination: termination, cause: cause,
            endedAt: try self.wallTime(),
            duration: try self.elapsedDuration(), details: details)
    }
}
