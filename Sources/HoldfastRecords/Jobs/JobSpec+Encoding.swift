package import HoldfastCore

extension Limits {
    /// The maximum encoded size of a job definition.
    ///
    /// The rest of `recordBytes` is reserved for the holder, the last outcome and the tick history.
    /// An accepted job can therefore always be started, stopped and deleted.
    package static let jobBytes = 192 * 1024
    /// The maximum number of jobs in `depends_on`.
    package static let dependencyCount = 64
}

extension JobSpec {
    /// Whether the encoded job is within `Limits.jobBytes` and can be decoded again (P1).
    package var isStorable: Bool {
        var writer = ByteWriter()
        writer.write(self)
        var reader = ByteReader(writer.bytes)
        return writer.bytes.count <= Limits.jobBytes && (try? reader.jobSpec()) != nil
    }

    /// The optional fields of a job, which follow its command.
    ///
    /// A new field takes the next free number.
    static let fields: [OptionalFieldCodec<JobSpec>] = [
        .init(1, \.environment, .environment, default: []),
        .init(2, \.directory, .text()),
        .init(3, \.user, .text()),
        .init(4, \.group, .text()),
        .init(5, \.placement.require, .labels, default: []),
        .init(6, \.placement.prefer, .labels, default: []),
        .init(7, \.start, .tag, default: .automatic),
        .init(8, \.restart.condition, .tag, default: .always),
        .init(9, \.restart.delay, .duration, default: .seconds(1)),
        .init(10, \.restart.maximumDelay, .duration, default: .seconds(60)),
        .init(11, \.restart.limit, .restartLimit),
        .init(12, \.stop.signal, .integer(in: 1...64), default: 15),
        .init(13, \.stop.grace, .duration, default: .seconds(10)),
        .init(14, \.onQuorumLoss, .tag, default: .freeze),
        .init(15, \.freezeLimit, .duration),
        .init(16, \.logs.target, .logTarget, default: .file),
        .init(17, \.logs.fileBytes, .integer(), default: 10_485_760),
        .init(18, \.logs.fileCount, .integer(in: 1...100), default: 5),
        .init(19, \.orphanPolicy, .tag),
        .init(20, \.schedule, .schedule),
        .init(21, \.attributes, .attributes, default: [:]),
        .init(22, \.number, .hostNumber),
        .init(23, \.alertHooks.onFailure, .command, default: []),
        .init(24, \.alertHooks.onRecovery, .command, default: []),
        .init(25, \.alertHooks.expectedEvery, .duration),
        .init(26, \.port, .port),
        .init(27, \.queue, .fields(QueuePolicy.fields, of: QueuePolicy())),
        .init(28, \.task, .task),
        .init(29, \.restart.moveAfter, .moveAfter, default: 3),
        .init(30, \.summary, .text()),
        .init(31, \.successCodes, .list(of: .integer(), limit: 256), default: [0]),
        .init(32, \.dependencies, .list(of: .key, limit: Limits.dependencyCount), default: []),
        .init(33, \.reload, .control),
        .init(34, \.plan, .plan, default: RunPlan()),
        .init(35, \.container, .container),
    ]
}

extension ByteWriter {
    mutating func write(_ spec: JobSpec) {
        ByteCodec.command.write(&self, spec.command)
        self.write(JobSpec.fields, of: spec)
    }
}

extension ByteReader {
    mutating func jobSpec() throws(WireFormatError) -> JobSpec {
        let command = try ByteCodec.nonEmptyCommand.read(&self)
        return try self.read(JobSpec.fields, into: JobSpec(command: command))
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
