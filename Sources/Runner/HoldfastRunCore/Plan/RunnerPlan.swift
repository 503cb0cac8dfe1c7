package import HoldfastCore

/// The runner's instructions: the job's `RunPlan`, and the facts that the agent resolves for it.
///
/// The encoded value is `LaunchSpec.plan`. The agent is not trusted (G16), so no field grants a
/// right. The user, the program rules and `allowsRoot` come from the launch, which the guard checks.
package struct RunnerPlan: Hashable, Sendable {
    /// An address to which the agent's proxy, or a probe, connects.
    package enum Listener: Hashable, Sendable {
        /// A TCP port of 127.0.0.1.
        case port(UInt16)
        /// The absolute path of a Unix socket.
        case socket(String)
    }

    /// Another TCP port of 127.0.0.1 to which the agent's proxy connects.
    package struct ExtraPort: Hashable, Sendable {
        package var number: UInt16
        package var hasProxyHeader: Bool

        package init(number: UInt16, hasProxyHeader: Bool) {
            (self.number, self.hasProxyHeader) = (number, hasProxyHeader)
        }
    }

    package var job: RunPlan
    /// The address at which the run must listen before it is ready.
    package var listener: Listener?
    /// Whether connections to `listener` start with a PROXY protocol header.
    package var hasProxyHeader = false
    /// Whether `listener` is a socket in a directory that only the job's user and the proxy may enter.
    package var isListenerPrivate = false
    /// The ports at which the run must listen in addition to `listener`.
    package var extraPorts: [ExtraPort] = []
    /// The user ID with which the proxy connects to `listener` or to an attached run.
    package var proxyUserID: UInt32 = 0
    package var proxyGroupIDs: [UInt32] = []
    /// Whether the job must neither exit before it is ready, nor daemonize unless `isDaemon` is set.
    package var isService = true
    /// Whether a successful exit ends the job, and so counts even before the health probe has passed.
    package var mayFinish = false
    /// Whether the processes that the command leaves behind are the job.
    package var isDaemon = false
    package var hasReloadCommand = false
    /// The signal of `holdfast reload`, or 0 if the job has none.
    package var reloadSignal: UInt8 = 0
    /// The time in which the job must exit after it has sent `STOPPING=1`.
    package var stopGrace = Duration.seconds(10)
    /// Whether the command is `holdfast-run container`.
    package var isContainer = false
    /// The time allowed for the `pre_start` hooks and for becoming ready.
    package var readyTimeout: Duration
    package var successCodes: [UInt8] = [0]
    /// The number of leading entries of the launch's environment that an `env_file` may replace.
    package var defaultVariableCount: UInt8 = 0
    /// Whether the state directory replaces the launch's working directory.
    package var startsInStateDirectory = false
    /// The name of the job's user, for messages.
    package var userName = ""
    /// The directory that replaces /run if the runner is not root, or "" if there is none.
    package var userRuntimeDirectory = ""
    /// The directory that replaces /var/lib if the runner is not root, or "" if there is none.
    package var userStateDirectory = ""
    /// Whether the state directories must be on a network file system, because the job can move.
    package var needsNetworkState = false
    /// Whether an unclear line of an `env_file` fails the launch.
    package var refusesUnclearVariables = false
    /// Whether other jobs have the same account, so that it may get no variables that it could not read itself.
    package var sharesAccount = false
    /// The names of the state directories that the job has used here, and that must therefore exist (C46).
    package var usedStateDirectories: [String] = []

    /// Creates the plan of a service without a listener.
    ///
    /// - Parameters:
    ///   - job: The fields of the job.
    ///   - defaultTimeout: The ready timeout if the job sets none. `ready.after` is added to it.
    package init(_ job: RunPlan, defaultTimeout: Duration = ReadinessCheck.defaultTimeout) {
        self.job = job
        self.readyTimeout =
            job.ready?.timeout
            ?? min(defaultTimeout + (job.ready?.after ?? .zero), DurationFormat.maximum)
    }

    /// Whether the runner stays as the job's parent, instead of executing the command itself.
    package var needsKeeper: Bool {
        self.usesNotifications || self.job.ready?.probe != nil || self.job.ready?.after != nil
            || self.job.health != nil || self.job.pidFile != nil || !self.job.stopCommand.isEmpty
            || self.listener != nil || self.isDaemon || self.hasReloadCommand
            || self.job.attachSecret != nil || self.job.stopsAllProcesses
    }

    /// The addresses at which the run must listen before it is ready.
    package var listeners: [Listener] {
        (self.listener.map { [$0] } ?? []) + self.extraPorts.map { .port($0.number) }
    }

    /// Returns whether connections to an address start with a PROXY protocol header.
    package func expectsProxyHeader(at address: Listener) -> Bool {
        address == self.listener
            ? self.hasProxyHeader
            : self.extraPorts.contains { $0.hasProxyHeader && address == .port($0.number) }
    }

    /// Whether the job gets a `NOTIFY_SOCKET`.
    package var usesNotifications: Bool {
        self.job.ready?.waitsForNotification == true || self.job.health?.watchdog != nil
    }
}

extension RunnerPlan {
    private static let trailingFields: [OptionalFieldCodec<RunnerPlan>] = [
        .init(
            1, .bool, default: false, get: { $0.needsNetworkState },
            set: { $0.needsNetworkState = $1 }),
        .init(
            2, .bool, default: false, get: { $0.isListenerPrivate },
            set: { $0.isListenerPrivate = $1 }),
        .init(
            128, .bool, default: false,
            get: { $0.refusesUnclearVariables },
            set: { $0.refusesUnclearVariables = $1 }),
        .init(
            129, .bool, default: false, get: { $0.sharesAccount }, set: { $0.sharesAccount = $1 }),
        .init(
            130, .list(of: .text(), limit: Limits.guardFrameBytes), default: [],
            get: { $0.usedStateDirectories }, set: { $0.usedStateDirectories = $1 }),
    ]

    package var bytes: [UInt8] {
        var writer = ByteWriter()
        ByteCodec.plan.write(&writer, self.job)
        switch self.listener {
        case nil: writer.write(UInt8(0))
        case .port(let port):
            writer.write(UInt8(1))
            writer.write(port)
        case .socket(let path):
            writer.write(UInt8(2))
            writer.write(path)
        }
        writer.write(self.hasProxyHeader)
        writer.write(list: self.extraPorts) {
            $0.write($1.number)
            $0.write($1.hasProxyHeader)
        }
        writer.write(self.proxyUserID)
        writer.write(list: self.proxyGroupIDs) { $0.write($1) }
        writer.write(self.isService)
        writer.write(self.mayFinish)
        writer.write(self.isDaemon)
        writer.write(self.hasReloadCommand)
        writer.write(self.reloadSignal)
        writer.write(self.stopGrace)
        writer.write(self.isContainer)
        writer.write(self.readyTimeout)
        writer.write(self.successCodes)
        writer.write(self.defaultVariableCount)
        writer.write(self.startsInStateDirectory)
        writer.write(self.userName)
        writer.write(self.userRuntimeDirectory)
        writer.write(self.userStateDirectory)
        writer.write(trailing: Self.trailingFields, of: self)
        return writer.bytes
    }

    /// Decodes a plan.
    ///
    /// - Throws: `WireFormatError` unless `bytes` is exactly one plan, and its paths are safe.
    package init(bytes: [UInt8]) throws(WireFormatError) {
        var reader = ByteReader(bytes)
        self.init(try ByteCodec.plan.read(&reader))
        switch try reader.byte() {
        case 0: break
        case 1: self.listener = .port(try reader.integer(in: 1...UInt16.max))
        case 2: self.listener = .socket(try reader.text(limit: Limits.textBytes))
        default: throw .unknown
        }
        self.hasProxyHeader = try reader.bool()
        for _ in 0..<(try reader.count(limit: Limits.guardFrameBytes)) {
            let number = try reader.integer(in: 1...UInt16.max)
            self.extraPorts.append(ExtraPort(number: number, hasProxyHeader: try reader.bool()))
        }
        self.proxyUserID = try reader.integer()
        for _ in 0..<(try reader.count(limit: Limits.guardFrameBytes)) {
            self.proxyGroupIDs.append(try reader.integer())
        }
        self.isService = try reader.bool()
        self.mayFinish = try reader.bool()
        self.isDaemon = try reader.bool()
        self.hasReloadCommand = try reader.bool()
        self.reloadSignal = try reader.byte()
        self.stopGrace = try reader.configuredDuration()
        self.isContainer = try reader.bool()
        self.readyTimeout = try reader.configuredDuration()
        self.successCodes = try reader.blob(limit: 256)
        self.defaultVariableCount = try reader.byte()
        self.startsInStateDirectory = try reader.bool()
        self.userName = try reader.text(limit: Limits.textBytes)
        self.userRuntimeDirectory = try reader.text(limit: Limits.textBytes)
        self.userStateDirectory = try reader.text(limit: Limits.textBytes)
        // Few plans have such a field, and the table would slow down the start of every runner.
        if reader.remaining > 0 {
            self = try reader.read(trailing: Self.trailingFields, into: self)
        }
        try reader.finishWithUnknownFields()
        guard self.hasSafePaths else { throw .badText }
    }

    private var hasSafePaths: Bool {
        self.job.directories.allSatisfy { Self.isDirectoryName($0.name) }
            && Self.isAbsolute(self.job.pidFile)
            && self.job.environmentFiles.allSatisfy { Self.isAbsolute($0.path) }
    }

    private static func isAbsolute(_ path: String?) -> Bool {
        guard let path else { return true }
        return path.utf8.first == UInt8(ascii: "/") && !path.utf8.contains(0)
    }

    /// Returns whether a relative path stays below the directory that it starts from.
    private static func isDirectoryName(_ name: String) -> Bool {
        let parts = name.fields(separatedBy: "/", keepingEmpty: true)
        return !name.utf8.contains(0) && parts.allSatisfy { !$0.isEmpty && $0 != "." && $0 != ".." }
    }
}
