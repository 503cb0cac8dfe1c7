package import HoldfastCore

extension Limits {
    /// The maximum encoded size of a job definition.
    ///
    /// The rest of `recordBytes` is reserved for a staged definition, the holder and the history.
    /// An accepted job can therefore always be started, stopped and deleted.
    package static let jobBytes = 192 * 1024
    /// The maximum number of jobs in `depends_on`.
    package static let dependencyCount = 64
    /// The maximum of `alert_after`, which the default history of a schedule covers.
    package static let alertFailureCount: UInt32 = 20
    /// The maximum of `max_instances`.
    package static let instanceCount: UInt32 = 100_000
}

extension JobSpec {
    /// Whether the encoded job is within `Limits.jobBytes` and can be decoded again (P1).
    package var isStorable: Bool {
        var writer = ByteWriter()
        writer.write(self)
        var reader = ByteReader(writer.bytes)
        return writer.bytes.count <= Limits.jobBytes && (try? reader.jobSpec()) != nil
    }

    /// The name of a setting, and what to do while a host does not know it.
    package typealias NewSetting = (name: String, alternative: String)

    /// A setting that the previous release does not know.
    package var newestSetting: NewSetting? {
        switch self.type {
        case _ where self.schedule?.allowsBackfill == true:
            ("'backfill'", "leave the setting out until then")
        case .service?: ("'type'", "write 'ready: {after: 1s}' instead until then")
        case .once?: ("'type'", "write 'restart: never' instead until then")
        case nil: self.hasRC4Form ? nil : ("'unchecked'", "leave the setting out until then")
        }
    }

    /// The optional fields of a job, which follow its command.
    ///
    /// A new field takes the next free number, and `StoredJobFields` has number 19. The rows use
    /// accessors, because every encoding and decoding visits every field, and a key path is
    /// interpreted each time that it is applied.
    static let fields: [OptionalFieldCodec<JobSpec>] = [
        .init(1, .environment, default: [], get: { $0.environment }, set: { $0.environment = $1 }),
        .init(2, .text(), get: { $0.directory }, set: { $0.directory = $1 }),
        .init(3, .text(), get: { $0.user }, set: { $0.user = $1 }),
        .init(4, .text(), get: { $0.group }, set: { $0.group = $1 }),
        .init(
            5, .labels, default: [], get: { $0.placement.require },
            set: { $0.placement.require = $1 }),
        .init(
            6, .labels, default: [], get: { $0.placement.prefer }, set: { $0.placement.prefer = $1 }
        ),
        .init(7, .tag, default: .automatic, get: { $0.start }, set: { $0.start = $1 }),
        .init(
            8, .tag, default: .always, get: { $0.restart.condition },
            set: { $0.restart.condition = $1 }),
        .init(
            9, .duration, default: .seconds(1), get: { $0.restart.delay },
            set: { $0.restart.delay = $1 }),
        .init(
            10, .duration, default: .seconds(60), get: { $0.restart.maximumDelay },
            set: { $0.restart.maximumDelay = $1 }),
        .init(11, .restartLimit, get: { $0.restart.limit }, set: { $0.restart.limit = $1 }),
        .init(
            12, .integer(in: 1...64), default: 15, get: { $0.stop.signal },
            set: { $0.stop.signal = $1 }),
        .init(
            13, .duration, default: .seconds(10), get: { $0.stop.grace },
            set: { $0.stop.grace = $1 }),
        .init(14, .tag, default: .freeze, get: { $0.onQuorumLoss }, set: { $0.onQuorumLoss = $1 }),
        .init(15, .duration, get: { $0.freezeLimit }, set: { $0.freezeLimit = $1 }),
        .init(
            16, .logTarget, default: .file, get: { $0.logs.target }, set: { $0.logs.target = $1 }),
        .init(
            17, .integer(), default: 10_485_760, get: { $0.logs.fileBytes },
            set: { $0.logs.fileBytes = $1 }),
        .init(
            18, .integer(in: 1...100), default: 5, get: { $0.logs.fileCount },
            set: { $0.logs.fileCount = $1 }),
        .init(20, .schedule, get: { $0.schedule }, set: { $0.schedule = $1 }),
        .init(21, .attributes, default: [:], get: { $0.attributes }, set: { $0.attributes = $1 }),
        .init(22, .hostNumber, get: { $0.number }, set: { $0.number = $1 }),
        .init(
            23, .command, default: [], get: { $0.alertHooks.onFailure },
            set: { $0.alertHooks.onFailure = $1 }),
        .init(
            24, .command, default: [], get: { $0.alertHooks.onRecovery },
            set: { $0.alertHooks.onRecovery = $1 }),
        .init(
            25, .duration, get: { $0.alertHooks.expectedEvery },
            set: { $0.alertHooks.expectedEvery = $1 }),
        .init(26, .port, get: { $0.port }, set: { $0.port = $1 }),
        .init(
            27, .fields(QueuePolicy.fields, of: QueuePolicy()), get: { $0.queue },
            set: { $0.queue = $1 }),
        .init(28, .task, get: { $0.task }, set: { $0.task = $1 }),
        .init(
            29, .moveAfter, default: 3, get: { $0.restart.moveAfter },
            set: { $0.restart.moveAfter = $1 }),
        .init(30, .text(), get: { $0.summary }, set: { $0.summary = $1 }),
        .init(
            31, .list(of: .integer(), limit: 256), default: [0],
            get: { $0.successCodes }, set: { $0.successCodes = $1 }),
        .init(
            32, .list(of: .key, limit: Limits.dependencyCount), default: [],
            get: { $0.dependencies }, set: { $0.dependencies = $1 }),
        .init(33, .control, get: { $0.reload }, set: { $0.reload = $1 }),
        .init(34, .plan, default: RunPlan(), get: { $0.plan }, set: { $0.plan = $1 }),
        .init(35, .container, get: { $0.container }, set: { $0.container = $1 }),
        .init(36, .tag, default: .administrator, get: { $0.role }, set: { $0.role = $1 }),
        .init(
            45, .duration, get: { $0.alertHooks.clusterDelay },
            set: { $0.alertHooks.clusterDelay = $1 }),
        .init(
            46, .tag, default: Placement.Spread.none, get: { $0.placement.spread },
            set: { $0.placement.spread = $1 }),
        .init(
            47, .addresses, default: [], get: { $0.placement.addresses },
            set: { $0.placement.addresses = $1 }),
        .init(
            48, .integer(in: 1...Limits.alertFailureCount), default: 1,
            get: { $0.alertHooks.failureCount }, set: { $0.alertHooks.failureCount = $1 }),
        .init(
            49, .integer(in: 1...Limits.instanceCount), get: { $0.maxInstances },
            set: { $0.maxInstances = $1 }),
        .init(50, .integer(), get: { $0.templateGeneration }, set: { $0.templateGeneration = $1 }),
        .init(
            51, .companion, default: .automatic, get: { $0.placement.companion },
            set: { $0.placement.companion = $1 }),
        .init(
            52, .bool, default: false, get: { $0.refusesOutsideWork },
            set: { $0.refusesOutsideWork = $1 }),
        .init(
            53, .integer(in: 0...7), default: 0, get: { $0.checks.rawValue },
            set: { $0.checks = LaunchChecks(rawValue: $1) }),
        .init(54, .bool, default: false, get: { $0.isLiteral }, set: { $0.isLiteral = $1 }),
        .init(
            55, .bool, default: false, get: { $0.needsListedAccount },
            set: { $0.needsListedAccount = $1 }),
        .init(56, .tag, get: { $0.type }, set: { $0.type = $1 }),
    ]

    /// The hook whose variable the job has.
    fileprivate var markedHook: JobKind.Hook? {
        for variable in self.environment {
            if variable.name == JobVariable.alertText { return .alert }
            if variable.name == JobVariable.oldNumber, self.restart.condition == .onFailure {
                return .renumbering
            }
        }
        return nil
    }

    /// The meaning of a record without the field `leftovers`.
    var absentLeftovers: OrphanProcessPolicy {
        self.kind == .scheduled || self.markedHook != nil ? .wait : .stop
    }

    /// The stored fields in which each setting has its own place.
    var plainForm: StoredJobFields {
        StoredJobFields(
            spec: self, leftovers: self.leftovers == self.absentLeftovers ? nil : self.leftovers)
    }

    /// The encoding of `plainForm`, which is the same in every later release.
    package var plainBytes: [UInt8] {
        var writer = ByteWriter()
        writer.write(self.plainForm)
        return writer.bytes
    }

    package init(plainBytes: [UInt8]) throws(WireFormatError) {
        var reader = ByteReader(plainBytes)
        self = try reader.jobSpec()
        try reader.finish()
    }
}

/// The values of a definition's stored fields.
///
/// `leftovers` stands apart, because the meaning of its absence depends on fields that follow it.
struct StoredJobFields {
    var spec: JobSpec
    var leftovers: OrphanProcessPolicy?

    fileprivate static let before = JobSpec.fields.filter { $0.number < 19 }
    fileprivate static let leftovers: [OptionalFieldCodec<OrphanProcessPolicy?>] = [
        .init(19, .tag, get: { $0 }, set: { $0 = $1 })
    ]
    fileprivate static let after = JobSpec.fields.filter { $0.number > 19 }
}

extension ByteWriter {
    mutating func write(_ spec: JobSpec) { self.write(spec.rc4Form ?? spec.plainForm) }

    mutating func write(_ fields: StoredJobFields) {
        ByteCodec.command.write(&self, fields.spec.command)
        self.write(trailing: StoredJobFields.before, of: fields.spec)
        self.write(trailing: StoredJobFields.leftovers, of: fields.leftovers)
        self.write(trailing: StoredJobFields.after, of: fields.spec)
        // mutant c42UnknownFieldsAreKept: UnknownFields()
        let unknownFields = fields.spec.unknownFields
        self.write(unknownFields)
        self.write(UInt8(0))
    }
}

extension ByteReader {
    mutating func jobSpec() throws(WireFormatError) -> JobSpec {
        let command = try ByteCodec.nonEmptyCommand.read(&self)
        var spec = try self.read(trailing: StoredJobFields.before, into: JobSpec(command: command))
        let leftovers = try self.read(trailing: StoredJobFields.leftovers, into: nil)
        spec = try self.read(trailing: StoredJobFields.after, into: spec)
        spec.unknownFields = try self.unknownFieldsAndTerminator()
        spec.hook = spec.markedHook
        spec.leftovers = leftovers ?? spec.absentLeftovers
        spec.readRC4Form()
        return spec
    }

    /// Reads the bytes of a job's specification without decoding or validating its fields.
    mutating func jobSpecBytes() throws(WireFormatError) -> [UInt8] {
        var end = self
        // The command is a list of strings, and each field has a number and a length.
        for _ in 0..<(try end.count(limit: .max)) {
            _ = try end.raw(count: try end.count(limit: .max))
        }
        while try end.byte() != 0 { _ = try end.raw(count: try end.count(limit: .max)) }
        return Array(try self.raw(count: self.remaining - end.remaining))
    }
}

extension ByteCodec<Key> {
    fileprivate static let key = Self(
        write: { $0.write($1.text) }, read: { (r) throws(WireFormatError) in try r.key() })
}

extension ByteCodec<Placement.Companion> {
    /// Encodes `hosts.with` as an optional key.
    fileprivate static let companion = Self { writer, companion in
        guard case .job(let key) = companion else { return writer.write(false) }
        writer.write(true)
        writer.write(key.text)
    } read: { (r) throws(WireFormatError) in
        try r.bool() ? .job(try r.key()) : .nobody
    }
}

extension ByteCodec<UInt32?> {
    /// Encodes `restart.move_after`, with 0 for "never".
    fileprivate static let moveAfter = Self {
        $0.write($1 ?? 0)
    } read: { (r) throws(WireFormatError) in
        let count: UInt32 = try r.integer(in: 0...100)
        return count == 0 ? nil : count
    }
}

extension ByteCodec<[EnvironmentVariable]> {
    static let environment = Self.list(
        of: ByteCodec<EnvironmentVariable> {
            $0.write($1.name)
            $0.write($1.value)
        } read: { (r) throws(WireFormatError) in
            EnvironmentVariable(
                name: try r.text(limit: Limits.commandBytes),
                value: try r.text(limit: Limits.commandBytes))
        }, limit: Limits.environmentCount)
}

extension ByteCodec<[Label]> {
    fileprivate static let labels = Self.list(
        of: ByteCodec<Label> {
            $0.write($1.name)
            $0.write($1.value)
        } read: { (r) throws(WireFormatError) in
            Label(
                name: try r.text(limit: Limits.textBytes),
                value: try r.text(limit: Limits.textBytes))
        }, limit: Limits.labelCount)
}

extension ByteCodec<RestartPolicy.Limit> {
    fileprivate static let restartLimit = Self {
        $0.write($1.count)
        $0.write($1.within)
    } read: { (r) throws(WireFormatError) in
        RestartPolicy.Limit(count: try r.integer(in: 1...100), within: try r.configuredDuration())
    }
}

extension ByteCodec<LogPolicy.Target> {
    fileprivate static let logTarget = Self {
        $0.write($1.rawValue)
    } read: { (r) throws(WireFormatError) in
        guard let target = LogPolicy.Target(rawValue: try r.text(limit: Limits.textBytes)) else {
            throw .unknown
        }
        return target
    }
}

extension ByteCodec<[ProcessAttribute: Int32]> {
    /// Encodes each process attribute as a nested field with the attribute's own number.
    fileprivate static let attributes = Self.fields(
        ProcessAttribute.all.map { OptionalFieldCodec($0.number, \.[$0], .integer(in: $0.range)) },
        of: [:])
}
