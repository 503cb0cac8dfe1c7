import HoldfastCore

extension LaunchSpec {
    /// The valid stop signals.
    ///
    /// Signal 0 is excluded, because kill(2) sends nothing for it.
    package static let validSignals: ClosedRange<Int32> = 1...64

    /// The optional fields of a launch, which follow the required ones.
    ///
    /// A new field takes the next free number. The guard's hello reports the highest number that
    /// the guard knows, and the agent sends it no launch with a higher one.
    fileprivate static let fields: [OptionalFieldCodec<LaunchSpec>] = [
        .init(1, .guardDuration, get: { $0.freezeLimit }, set: { $0.freezeLimit = $1 }),
        .init(
            2, .bool, default: false, get: { $0.waitsForOrphans }, set: { $0.waitsForOrphans = $1 }),
        .init(
            3, .programRules, default: ExecRestrictions(), get: { $0.programRules },
            set: { $0.programRules = $1 }),
        .init(4, .integer(), get: { $0.stdinEntryIndex }, set: { $0.stdinEntryIndex = $1 }),
        .init(
            5, .attributes, default: AttributeValues(),
            get: { AttributeValues(values: $0.attributes) }, set: { $0.attributes = $1.values }),
        .init(6, .plan, default: [], get: { $0.plan }, set: { $0.plan = $1 }),
        .init(7, .bool, default: false, get: { $0.allowsRoot }, set: { $0.allowsRoot = $1 }),
        .init(
            8, .bool, default: false, get: { $0.mustStayInForeground },
            set: { $0.mustStayInForeground = $1 }),
        .init(10, .addresses, default: [], get: { $0.addresses }, set: { $0.addresses = $1 }),
        .init(11, .tag, default: .allowed, get: { $0.daemonAccess }, set: { $0.daemonAccess = $1 }),
    ]

    /// The highest number of an optional field in this release.
    package static let highestKnownField = Self.fields.last?.number ?? 0

    /// The highest number of an optional field that this launch sets, or 0 if it sets none.
    package var highestField: UInt8 { Self.fields.last { $0.isSet(self) }?.number ?? 0 }

    /// The size of the arguments as execve(2) counts it, including the NUL after each one.
    fileprivate var argumentBytes: Int {
        self.arguments.reduce(0) { sum, text in sum + text.utf8.count + 1 }
    }

    /// Whether the launch has an executable, arguments, a directory, and valid user and group IDs.
    ///
    /// An ID of -1 is invalid, because setresuid(2) would keep the guard's own ID.
    fileprivate var isWellFormed: Bool {
        !self.executable.isEmpty && !self.arguments.isEmpty && !self.directory.isEmpty
            && self.userID != .max && self.groupID != .max
    }
}

extension ByteWriter {
    /// Writes a launch, and validates only its name.
    mutating func launchSpec(_ spec: LaunchSpec) throws(GuardFrameError) {
        try self.runName(spec.name)
        self.write(spec.epoch)
        self.write(spec.executable)
        self.write(list: spec.arguments) { $0.write($1) }
        self.write(list: spec.environment) { $0.write($1) }
        self.write(spec.directory)
        self.write(spec.userID)
        self.write(spec.groupID)
        self.write(list: spec.supplementaryGroups) { $0.write($1) }
        self.write(spec.stopSignal)
        self.write(spec.stopGrace)
        self.write(spec.onDeadline.rawValue)
        self.write(LaunchSpec.fields, of: spec)
    }
}

extension ByteReader {
    mutating func launchSpec() throws -> LaunchSpec {
        var spec = LaunchSpec(
            name: try self.runName(), epoch: try self.integer(),
            executable: try self.cString(upTo: Limits.textBytes, .text),
            arguments: try self.cStrings(
                count: Limits.argumentCount, size: Limits.commandBytes, .arguments),
            environment: [], directory: "", userID: 0, groupID: 0, supplementaryGroups: [],
            stopSignal: 0, stopGrace: .zero, onDeadline: .freeze, freezeLimit: nil)
        spec.environment = try self.cStrings(
            count: Limits.environmentCount, size: Limits.commandBytes - spec.argumentBytes,
            .environment)
        spec.directory = try self.cString(upTo: Limits.textBytes, .text)
        spec.userID = try self.integer()
        spec.groupID = try self.integer()
        guard spec.isWellFormed else { throw GuardFrameError.invalid(.text) }
        spec.supplementaryGroups = try self.groups()
        spec.stopSignal = try self.integer()
        guard LaunchSpec.validSignals.contains(spec.stopSignal) else {
            throw GuardFrameError.invalid(.signal)
        }
        spec.stopGrace = try self.guardDuration()
        spec.onDeadline = try self.value(.action)
        return try self.read(LaunchSpec.fields, into: spec)
    }

    mutating func groups() throws -> [UInt32] {
        do {
            return try self.list(limit: Limits.groupCount) { (r) throws(WireFormatError) in
                try r.integer()
            }
        } catch {
            throw GuardFrameError(error, in: .groups)
        }
    }

    /// Reads a string of at most `limit` bytes that contains no NUL.
    private mutating func cString(upTo limit: Int, _ field: GuardFrameField) throws -> String {
        let text: String
        do { text = try self.text(limit: limit) } catch { throw GuardFrameError(error, in: field) }
        guard !text.utf8.contains(0) else { throw GuardFrameError.invalid(field) }
        return text
    }

    /// Reads a list of at most `limit` strings and `size` bytes in total.
    ///
    /// Each string counts with its terminating NUL.
    mutating func cStrings(count limit: Int, size: Int, _ field: GuardFrameField) throws -> [String]
    {
        let count: Int
        do { count = try self.count(limit: limit) } catch {
            throw GuardFrameError(error, in: field)
        }
        var bytesLeft = size
        return try (0..<count).map { _ in
            guard bytesLeft > 0 else { throw GuardFrameError.tooLong(field) }
            let text = try self.cString(upTo: bytesLeft - 1, field)
            bytesLeft -= text.utf8.count + 1
            return text
        }
    }
}

extension ByteCodec<Duration> {
    fileprivate static let guardDuration = Self {
        $0.write($1)
    } read: { (r) throws(WireFormatError) in
        .nanoseconds(try r.integer(in: 0...Limits.guardDurationNanoseconds))
    }
}

extension ByteCodec<[UInt8]> {
    fileprivate static let plan = Self {
        $0.write($1)
    } read: { (r) throws(WireFormatError) in
        try r.blob(limit: Limits.guardFrameBytes)
    }
}

/// The attributes of a launch, as a type that is not generic.
///
/// A dictionary as a generic argument would add a search of all protocol conformances to every start
/// of `holdfast-run`.
private struct AttributeValues: Equatable {
    var values: [UInt8: Int32] = [:]
}

extension ByteCodec<AttributeValues> {
    /// Encodes process attributes as pairs of number and value, in ascending order of number.
    ///
    /// An attribute that this guard does not know is decoded, and fails the launch in the child.
    fileprivate static let attributes = Self { writer, attributes in
        writer.write(list: attributes.values.sorted { $0.key < $1.key }) {
            $0.write($1.key)
            $0.write($1.value)
        }
    } read: { (r) throws(WireFormatError) in
        var (attributes, previous): ([UInt8: Int32], UInt8) = ([:], 0)
        for _ in 0..<(try r.count(limit: 127)) {
            let number = try r.byte()
            guard number > previous, number <= 127 else { throw .unknown }
            attributes[number] = try r.integer(Int32.self)
            previous = number
        }
        return AttributeValues(values: attributes)
    }
}
