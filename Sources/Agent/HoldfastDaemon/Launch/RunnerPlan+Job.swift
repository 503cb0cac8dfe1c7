import Glibc
import HoldfastCore
import HoldfastLinux
import HoldfastRecords
import HoldfastRunCore

extension JobSpec {
    /// Returns the number on which a run must listen for a port, from the run's environment.
    func assignedNumber(of port: JobPort.TCP) -> UInt16? {
        self.environment.last { $0.name == port.variable }.flatMap { UInt16($0.value) }
    }
}

extension RunnerPlan {
    /// Creates the plan for one run of a job on this host.
    ///
    /// - Parameters:
    ///   - spec: The job, whose last variables hold the ports that were assigned to the run.
    ///   - account: The job's user.
    /// - Throws: `LaunchPreparationError` if the job has a `port` but none was assigned, or has a
    ///   `socket` that the agent cannot reach.
    init(_ spec: JobSpec, _ account: UserAccount) throws(LaunchPreparationError) {
        let portTimeout = spec.port.map(\.connectTimeout).flatMap { $0 > .zero ? $0 : nil }
        self.init(spec.plan, defaultTimeout: portTimeout ?? ReadinessCheck.defaultTimeout)
        for port in spec.port?.tcpPorts ?? [] {
            guard let number = port.target ?? spec.assignedNumber(of: port) else {
                throw LaunchPreparationError(reason: "no port was assigned to the run")
            }
            if port.name.isEmpty {
                self.listener = .port(number)
            } else {
                self.extraPorts.append(.init(number: number, hasProxyHeader: port.hasProxyHeader))
            }
        }
        if spec.port?.endpoint == .privateSocket {
            let path = spec.environment.last { $0.name == PrivateSocket.variable }?.value ?? ""
            try PrivateSocket(path: path).admit(account)
            self.listener = .socket(path)
            self.isListenerPrivate = true
            self.proxyGroupIDs = Self.agentGroups
        }
        if case .socket(let path)? = spec.port?.endpoint {
            let start = path.text.hasPrefix("/") ? "" : (spec.directory ?? "") + "/"
            try Self.checkReachable(start + path.text, in: MountTable(processID: getpid()))
            self.listener = .socket(start + path.text)
            self.proxyGroupIDs = Self.agentGroups
        }
        self.proxyUserID = geteuid()
        self.hasProxyHeader = spec.port?.hasProxyHeader == true
        self.isService = !spec.kind.runsToEnd
        self.mayFinish = spec.restart.condition != .always
        self.isDaemon = spec.isDaemon
        if case .command = spec.reload { self.hasReloadCommand = true }
        if case .signal(let number) = spec.reload { self.reloadSignal = UInt8(clamping: number) }
        self.stopGrace = spec.stop.grace
        self.successCodes = spec.successCodes
        self.startsInStateDirectory = spec.directory == nil
        self.needsNetworkState = spec.checks.contains(.stateDirectory)
        self.usedStateDirectories = spec.usedStateDirectories
        self.refusesUnclearVariables = spec.checks.contains(.environmentFile)
        self.userName = account.name
        self.userRuntimeDirectory = Self.path(in: "XDG_RUNTIME_DIR") ?? ""
        self.userStateDirectory =
            Self.path(in: "XDG_STATE_HOME") ?? Self.path(in: "HOME").map { $0 + "/.local/state" }
            ?? ""
    }

    /// Rejects a socket in a directory that systemd has replaced for the agent (`PrivateTmp=`).
    ///
    /// The runner would find the socket and report readiness, but the proxy could never connect.
    static func checkReachable(_ socket: String, in mounts: MountTable?)
        throws(LaunchPreparationError)
    {
        let location = mounts?.location(of: socket).split(separator: "/") ?? []
        guard location.contains(where: { $0.hasPrefix("systemd-private-") }) else { return }
        throw LaunchPreparationError(
            reason: "the agent cannot reach a socket in /tmp or /var/tmp; put the socket in the "
                + "job's 'runtime_directory'")
    }

    private static var agentGroups: [UInt32] {
        var groups = [gid_t](repeating: 0, count: Int(max(0, getgroups(0, nil))))
        let count = getgroups(Int32(groups.count), &groups)
        return [getegid()] + groups.prefix(Int(max(0, count)))
    }

    /// Returns the value of one of the agent's variables if it is an absolute path.
    private static func path(in variable: String) -> String? {
        getenv(variable).map { String(cString: $0) }.flatMap { $0.hasPrefix("/") ? $0 : nil }
    }
}
