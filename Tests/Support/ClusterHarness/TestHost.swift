import Glibc
import Holdfast
import HoldfastAPI
import HoldfastCommand
import Testing

import struct HoldfastLinux.LockCgroups

/// One host of a test cluster: a directory, a configuration file, an agent process and a guard
/// process.
final class TestHost {
    let name: String
    let directory: String
    let port: UInt16
    /// The network namespace in which the host runs, or `nil` if it uses the machine's loopback
    /// interface.
    let namespace: NetworkNamespace?
    /// The disk for the host's data, or `nil` if the data is in the test's directory.
    var disk: StallingDisk?
    /// The wall clock of the agent, or `nil` for the machine's clock.
    var clock: SteppedClock? {
        didSet { self.agentEnvironment = self.clock?.environment ?? [] }
    }
    /// The guard's name, which is part of its cgroup path and of the tag on its child processes.
    let guardName: String
    private(set) var agent: ChildProcess?
    private(set) var guardProcess: ChildProcess?
    let users: UserLayout
    /// The last guard process whose unexpected exit was reported.
    private var reportedGuard: ChildProcess?
    var containment: String?
    /// Additional environment variables for the agent, each as `NAME=value`.
    var agentEnvironment: [String] = []
    /// A script that root runs in new mount and UTS namespaces, in which the agent then starts.
    var machineSetup: String?
    /// The same as `machineSetup` for the guard, whose mounts the jobs inherit.
    var guardSetup: String?
    /// The file systems of the host, or `nil` if it uses those of the machine.
    var machine: TestMachine?
    lazy var programs = (agent: TestPrograms.agent, guardProgram: TestPrograms.guardProgram)

    init(
        _ name: String, in scratch: ScratchDirectory, port: UInt16,
        namespace: NetworkNamespace? = nil,
        users: UserLayout = .standard
    ) throws {
        self.name = name
        self.users = users
        self.namespace = namespace
        self.directory = scratch.path + "/" + name
        self.port = port
        let unique = scratch.path.split(separator: "/").last.map(String.init) ?? "hf"
        self.guardName = "\(unique)-\(name)"
        // As in the Debian package, the agent cannot write to the directory of the guard's socket.
        let directories = [
            (self.directory, users.agentAccount), (self.directory + "/guard", users.guardAccount),
        ]
        for (path, owner) in directories {
            guard mkdir(path, 0o755) == 0, chmod(path, 0o755) == 0 else {
                throw HarnessError("cannot create \(path)")
            }
            try owner?.takeOwnership(of: path)
        }
    }

    /// The address and port at which the other hosts reach this host.
    var address: String { "\(self.namespace?.address ?? "127.0.0.1"):\(self.port)" }
    var configurationPath: String { self.directory + "/holdfast.yaml" }
    var socket: String { self.directory + "/holdfast.sock" }
    /// The path of the agent's data directory.
    var dataPath: String { self.disk?.path ?? self.directory + "/data" }
    var guardSocket: String { self.directory + "/guard/guard.sock" }
    var api: HoldfastClient { HoldfastClient(socket: self.socket) }
    var cgroups: GuardCgroups? { GuardCgroups(of: self.guardName) }
    var agentLog: String { self.directory + "/agent.log" }
    var guardLog: String { self.directory + "/guard.log" }

    /// Joins the cluster of `member`, using a new invitation from `member`.
    @discardableResult
    func join(_ member: TestHost, replacing host: String? = nil, asWitness: Bool = false) throws
        -> MembershipDocument
    {
        try self.api.send(
            EndpointRequest(.join).with(.invitation, text: member.api.send(.invite).invitation)
                .with(.replacedHost, text: host).with(.witness, asWitness))
    }

    /// Starts the guard and then the agent, which would otherwise wait for the guard.
    func start() throws {
        try self.startGuard()
        try self.startAgent()
    }

    func startAgent() throws {
        guard self.agent?.isAlive != true else { return }
        let command = [self.programs.agent, "--config", self.configurationPath]
        self.agent = try ChildProcess(
            Self.commandPrefix(runningFirst: self.machineSetup)
                + self.commandPrefix(for: self.users.agentAccount) + command,
            output: self.agentLog,
            environment: self.agentEnvironment)
    }

    /// Records an issue if the guard has exited although the test did not stop it.
    ///
    /// The harness calls this before it restarts a guard and at the end of every test.
    func checkGuard() {
        guard let process = self.guardProcess, process !== self.reportedGuard,
            process.hasExitedUnexpectedly, let termination = process.termination
        else { return }
        self.reportedGuard = process
        let log = TestFile.read(self.guardLog).split(separator: "\n").suffix(10)
        Issue.record(
            UnexpectedGuardExit(
                host: self.name, termination: termination, log: log.joined(separator: "\n")))
    }

    /// Whether the host has a quorum and an open session.
    var isServing: Bool {
        guard let status = try? self.api.send(.status) else { return false }
        return status.quorum.ok && status.session.state == "open"
    }

    func startGuard() throws {
        guard self.guardProcess?.isAlive != true else { return }
        self.checkGuard()
        var command = [
            self.programs.guardProgram, "--config", self.configurationPath, "--name",
            self.guardName,
            "--socket", self.guardSocket,
        ]
        if let containment { command += ["--contain", containment] }
        if self.users == .packaged {
            command += ["--users", "any", "--agent", TestAccount.agent.name]
        }
        self.guardProcess = try ChildProcess(
            Self.commandPrefix(runningFirst: self.guardSetup)
                + self.commandPrefix(for: self.users.guardAccount) + command, output: self.guardLog)
    }

    func waitUntilResponding() throws {
        try MonotonicClock.wait(20, until: "the agent of \(self.name) to answer") {
            (try? self.api.send(.status)) != nil
        }
    }

    /// Returns the command prefix that runs a command as `account` in this host's namespaces.
    func commandPrefix(for account: TestAccount?) -> [String] {
        (self.machine?.commandPrefix ?? self.namespace?.commandPrefix ?? [])
            + (account?.commandPrefix ?? [])
    }

    /// Returns the command prefix that runs a script in new mount and UTS namespaces.
    private static func commandPrefix(runningFirst script: String?) -> [String] {
        guard let script else { return [] }
        return [
            "/usr/bin/unshare", "--mount", "--uts", "sh", "-ec", script + "\nexec \"$@\"", "sh",
        ]
    }

    /// Sets a top-level field of the host's configuration file, or removes the field if `value` is
    /// `nil`.
    func configure(_ field: String, _ value: String?) throws {
        let lines = TestFile.read(self.configurationPath).split(separator: "\n").map(String.init)
        let kept = lines.filter { !$0.hasPrefix(field + ":") }
        let added = value.map { ["\(field): \($0)"] } ?? []
        try TestFile.write(
            (kept + added).joined(separator: "\n") + "\n", to: self.configurationPath)
    }

    func restartAgent() throws {
        self.killAgent()
        try self.startAgent()
        try self.waitUntilResponding()
    }

    func killAgent() { self.agent?.kill() }
    func killGuard() { self.guardProcess?.kill() }

    /// Kills the agent and the guard with SIGKILL, as close to simultaneously as possible.
    func kill() {
        self.agent?.signal(SIGKILL)
        self.guardProcess?.signal(SIGKILL)
        self.killAgent()
        self.killGuard()
    }

    /// Stops the host as a service manager does: first the guard and its jobs, then the agent.
    ///
    /// Returns descriptions of how the two processes terminated. The timeout is in seconds and
    /// applies to each process.
    func stop(within timeout: Double = 20) throws -> (guardEnd: String, agentEnd: String) {
        self.guardProcess?.signal(SIGTERM)
        guard let guardEnd = self.guardProcess?.waitForExit(timeout) else {
            throw HarnessError("the guard of \(self.name) did not end by SIGTERM")
        }
        self.agent?.signal(SIGTERM)
        guard let agentEnd = self.agent?.waitForExit(timeout) else {
            throw HarnessError("the agent of \(self.name) did not end by SIGTERM")
        }
        return ("\(guardEnd)", "\(agentEnd)")
    }

    /// Kills all processes of this host and removes its cgroups, regardless of the host's state.
    func destroy() {
        self.checkGuard()
        self.disk?.resume()
        self.kill()
        self.cgroups?.destroy()
        let holders = LockCgroups(socketPath: self.guardSocket)
        try? MonotonicClock.wait(10, until: "the lock holders of \(self.name) to end") {
            holders.kill(of: nil)
        }
        holders.releaseAll { _, _ in true }
        holders.removeEmpty(of: nil)
        let patterns = ["HOLDFAST_GUARD_RUN=\(self.guardName)/", self.directory + "/"]
        // Repeat the search, because a killed process takes a moment to exit and may have forked.
        try? MonotonicClock.wait(10, until: "nothing of \(self.name) to be left") {
            let remaining = patterns.flatMap { ProcessTable.find(containing: $0) }
            for pid in remaining { Glibc.kill(pid, SIGKILL) }
            return remaining.isEmpty
        }
    }

    /// Descriptions of the processes and cgroups that still exist after `destroy`.
    var leakedResources: [String] {
        var found = ProcessTable.find(containing: self.directory + "/").map { "process \($0)" }
        if let cgroups, cgroups.exists { found.append("cgroup \(cgroups.path)") }
        return found
    }
}

extension TestHost {
    /// Fills the data directory's disk with the file `ballast`, including the store's reserve.
    func exhaustDisk(then body: () throws -> Void = {}) throws {
        // The agent would reserve the released blocks again.
        let agent = self.agent?.processID ?? 0
        if agent > 0 { Glibc.kill(agent, SIGSTOP) }
        defer { if agent > 0 { Glibc.kill(agent, SIGCONT) } }
        for path in ["/store.db", "/store.db-wal"].map({ self.dataPath + $0 }) {
            truncate(path, TestFile.size(path))
        }
        try TestFile.fillDisk(self.dataPath + "/ballast")
        try body()
    }
}
