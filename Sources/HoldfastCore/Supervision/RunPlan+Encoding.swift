extension Limits {
    /// The maximum number of environment files, and of `pre_start` hooks, of one job.
    package static let planListCount = 32
}

extension ByteCodec<RunPlan> {
    /// Encodes a plan as numbered fields.
    ///
    /// A new field takes the next free number.
    package static let plan = Self.fields(
        [
            .init(1, \.ready, .readiness),
            .init(2, \.health, .health),
            .init(3, \.environmentFiles, .environmentFiles, default: []),
            .init(4, \.preStart, .hooks, default: []),
            .init(5, \.stopCommand, .command, default: []),
            .init(6, \.pidFile, .text()),
            .init(7, \.runtimeDirectory, .text()),
            .init(8, \.stateDirectory, .text()),
            .init(9, \.ulimits, .ulimits, default: []),
            .init(10, \.limits.memoryBytes, .integer(in: 1...UInt64.max)),
            .init(11, \.limits.milliCPUs, .integer(in: 1...UInt32.max)),
            .init(12, \.limits.pids, .integer(in: 1...UInt32.max)),
            .init(13, \.capabilities, .list(of: .text(limit: 32), limit: 64)),
            .init(14, \.protections, .list(of: .tag, limit: 4), default: []),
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
            .init(1, \.waitsForNotification, .bool, default: false),
            .init(2, \.probe, .probe),
            .init(3, \.after, .duration),
            .init(4, \.timeout, .duration),
        ], of: ReadinessCheck())
}

extension ByteCodec<HealthCheck> {
    fileprivate static let health = Self.fields(
        [
            .init(1, \.probe, .probe),
            .init(2, \.watchdog, .duration),
            .init(3, \.interval, .duration, default: .seconds(10)),
            .init(4, \.timeout, .duration, default: .seconds(5)),
            .init(5, \.retries, .integer(in: 1...100), default: 3),
        ], of: HealthCheck())
}

extension ByteCodec<Probe> {
    fileprivate static let probe = Self { writer, probe in
        switch probe {
        case .command(let command):
            writer.write(UInt8(1))
            ByteCodec<[String]>.command.write(&writer, command)
        case .http(let path, let port):
            writer.write(UInt8(2))
            writer.write(path)
            writer.write(port ?? 0)
        case .tcp(let port):
            writer.write(UInt8(3))
            writer.write(port ?? 0)
        }
    } read: { (r) throws(WireFormatError) in
        switch try r.byte() {
        case 1: return .command(try ByteCodec<[String]>.nonEmptyCommand.read(&r))
        case 2: return .http(path: try r.text(limit: Limits.textBytes), port: try r.optionalPort())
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
