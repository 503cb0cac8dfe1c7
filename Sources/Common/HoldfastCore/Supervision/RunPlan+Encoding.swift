extension Limits {
    /// The maximum number of a job's environment files, hooks, or directories of one kind.
    package static let planListCount = 32
}

extension ByteCodec<RunPlan> {
    /// Encodes a plan as numbered fields.
    ///
    /// A new field takes the next free number.
    package static let plan = Self.fields(
        [
            .init(1, .readiness, get: { $0.ready }, set: { $0.ready = $1 }),
            .init(2, .health, get: { $0.health }, set: { $0.health = $1 }),
            .init(
                3, .environmentFiles, default: [], get: { $0.environmentFiles },
                set: { $0.environmentFiles = $1 }),
            .init(4, .hooks, default: [], get: { $0.preStart }, set: { $0.preStart = $1 }),
            .init(5, .command, default: [], get: { $0.stopCommand }, set: { $0.stopCommand = $1 }),
            .init(6, .text(), get: { $0.pidFile }, set: { $0.pidFile = $1 }),
            .init(
                7, .directories, default: [], get: { $0.directories },
                set: { $0.directories = $1 }),
            .init(9, .ulimits, default: [], get: { $0.ulimits }, set: { $0.ulimits = $1 }),
            .init(
                10, .integer(in: 1...UInt64.max), get: { $0.limits.memoryBytes },
                set: { $0.limits.memoryBytes = $1 }),
            .init(
                11, .integer(in: 1...UInt32.max), get: { $0.limits.milliCPUs },
                set: { $0.limits.milliCPUs = $1 }),
            .init(
                12, .integer(in: 1...UInt32.max), get: { $0.limits.pids },
                set: { $0.limits.pids = $1 }),
            .init(
                13, .list(of: .text(limit: 32), limit: 64), get: { $0.capabilities },
                set: { $0.capabilities = $1 }),
            .init(
                14, .list(of: .tag, limit: 4), default: [], get: { $0.protections },
                set: { $0.protections = $1 }),
            .init(15, .integer(), get: { $0.attachSecret }, set: { $0.attachSecret = $1 }),
            .init(
                16, .bool, default: false, get: { $0.hasContainerVariables },
                set: { $0.hasContainerVariables = $1 }),
            .init(17, .integer(), get: { $0.attachOwner }, set: { $0.attachOwner = $1 }),
            .init(
                18, .bool, default: false, get: { $0.stopsAllProcesses },
                set: { $0.stopsAllProcesses = $1 }),
        ], of: RunPlan())
}

extension ByteCodec<[String]> {
    /// Encodes a program and its arguments.
    package static let command = Self.list(
        of: .text(limit: Limits.commandBytes), limit: Limits.argumentCount)

    /// Encodes a command that has at least a program.
    package static let nonEmptyCommand = Self(write: Self.command.write) {
        (r) throws(WireFormatError) in
        let command = try Self.command.read(&r)
        guard !command.isEmpty else { throw .unknown }
        return command
    }
}

extension ByteCodec<ReadinessCheck> {
    fileprivate static let readiness = Self.fields(
        [
            .init(
                1, .bool, default: false, get: { $0.waitsForNotification },
                set: { $0.waitsForNotification = $1 }),
            .init(2, .probe, get: { $0.probe }, set: { $0.probe = $1 }),
            .init(3, .duration, get: { $0.after }, set: { $0.after = $1 }),
            .init(4, .duration, get: { $0.timeout }, set: { $0.timeout = $1 }),
        ], of: ReadinessCheck())
}

extension ByteCodec<HealthCheck> {
    fileprivate static let health = Self.fields(
        [
            .init(1, .probe, get: { $0.probe }, set: { $0.probe = $1 }),
            .init(2, .duration, get: { $0.watchdog }, set: { $0.watchdog = $1 }),
            .init(
                3, .duration, default: .seconds(10), get: { $0.interval }, set: { $0.interval = $1 }
            ),
            .init(
                4, .duration, default: .seconds(5), get: { $0.timeout }, set: { $0.timeout = $1 }),
            .init(
                5, .integer(in: 1...100), default: 3, get: { $0.retries }, set: { $0.retries = $1 }),
        ], of: HealthCheck())
}

extension ByteCodec<Probe> {
    fileprivate static let probe = Self { writer, probe in
        switch probe {
        case .command(let command):
            writer.write(UInt8(1))
            ByteCodec<[String]>.command.write(&writer, command)
        case .http(let path, let port, let namesLocalhost):
            writer.write(UInt8(namesLocalhost ? 4 : 2))
            writer.write(path)
            writer.write(port ?? 0)
        case .tcp(let port):
            writer.write(UInt8(3))
            writer.write(port ?? 0)
        }
    } read: { (r) throws(WireFormatError) in
        let kind = try r.byte()
        switch kind {
        case 1: return .command(try ByteCodec<[String]>.nonEmptyCommand.read(&r))
        case 2, 4:
            return .http(
                path: try r.text(limit: Limits.textBytes), port: try r.optionalPort(),
                namesLocalhost: kind == 4)
        case 3: return .tcp(port: try r.optionalPort())
        default: throw .unknown
        }
    }
}

extension ByteReader {
    fileprivate mutating func optionalPort() throws(WireFormatError) -> UInt16? {
        let port: UInt16 = try self.integer()
        return port == 0 ? nil : port
    }
}

extension ByteCodec<[RunPlan.EnvironmentFile]> {
    fileprivate static let environmentFiles = Self.list(
        of: ByteCodec<RunPlan.EnvironmentFile> {
            $0.write($1.path)
            $0.write($1.isOptional)
        } read: { (r) throws(WireFormatError) in
            .init(path: try r.text(limit: Limits.textBytes), isOptional: try r.bool())
        }, limit: Limits.planListCount)
}

extension ByteCodec<[RunPlan.PreStartHook]> {
    fileprivate static let hooks = Self.list(
        of: ByteCodec<RunPlan.PreStartHook> {
            ByteCodec<[String]>.command.write(&$0, $1.command)
            $0.write($1.runsAsRoot)
        } read: { (r) throws(WireFormatError) in
            .init(
                command: try ByteCodec<[String]>.nonEmptyCommand.read(&r), runsAsRoot: try r.bool())
        }, limit: Limits.planListCount)
}

extension ByteCodec<[RunPlan.Ulimit]> {
    fileprivate static let ulimits = Self.list(
        of: ByteCodec<RunPlan.Ulimit> {
            $0.write($1.resource.rawValue)
            $0.write($1.soft)
            $0.write($1.hard)
        } read: { (r) throws(WireFormatError) in
            .init(try r.tag(), soft: try r.integer(), hard: try r.integer())
        }, limit: RunPlan.Ulimit.Resource.allCases.count)
}

extension ByteCodec<[RunPlan.Directory]> {
    fileprivate static let directories = Self.list(
        of: ByteCodec<RunPlan.Directory> {
            $0.write($1.kind.rawValue)
            $0.write($1.name)
        } read: { (r) throws(WireFormatError) in
            guard let kind = RunPlan.Directory.Kind(rawValue: try r.byte()) else { throw .unknown }
            return RunPlan.Directory(kind, try r.text(limit: Limits.textBytes))
        }, limit: RunPlan.Directory.Kind.allCases.count * Limits.planListCount)
}
