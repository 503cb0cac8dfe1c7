import Glibc
import HoldfastAPI
import HoldfastCommand

/// One host: a folder, a file, an agent and a guard, each a process of its own.
final class TestHost {
    let name: String
    let folder: String
    let port: UInt16
    /// With a network of its own, what runs inside it; otherwise the host is on the loopback.
    let namespace: NetworkNamespace?
    /// For its data; `nil` for the disk of the test.
    var disk: StallingDisk?
    /// What its agent takes for the time of day; `nil` for the clock of this machine.
    var clock: SteppedClock? {
        didSet { self.agentEnvironment = self.clock?.environment ?? [] }
    }
    /// Of the guard's control group and of the mark of its children.
    let guardName: String
    private(set) var agent: ChildProcess?
    private(set) var guardProcess: ChildProcess?
    /// What stands before a command to run it as somebody else.
    var prefix: [String] = []
    var containment: String?
    /// What the agent finds in its environment.
    var agentEnvironment: [String] = []
    var programs = (agent: Programs.agent, guardProgram: Programs.guardProgram)

    init(
        _ name: String, in scratch: Scratch, port: UInt16, namespace: NetworkNamespace? = nil
    ) throws {
        self.name = name
        self.namespace = namespace
        self.folder = scratch.path + "/" + name
        self.port = port
        let unique = scratch.path.split(separator: "/").last.map(String.init) ?? "hf"
        self.guardName = "\(unique)-\(name)"
        guard mkdir(self.folder, 0o755) == 0 else { throw Trouble("cannot make \(self.folder)") }
    }

    /// Where the other hosts reach it.
    var address: String { "\(self.namespace?.address ?? "127.0.0.1"):\(self.port)" }
    var file: String { self.folder + "/holdfast.yaml" }
    var socket: String { self.folder + "/holdfast.sock" }
    /// Of its agent.
    var dataPath: String { self.disk?.path ?? self.folder + "/data" }
    var guardSocket: String { self.folder + "/guard.sock" }
    var api: APIClient { APIClient(socket: self.socket) }
    var groups: ControlGroups? { ControlGroups(of: self.guardName) }
    var agentLog: String { self.folder + "/agent.log" }
    var guardLog: String { self.folder + "/guard.log" }

    /// Has this host enter the cluster of another one, which invites it.
    @discardableResult
    func join(_ member: TestHost, replacing host: String? = nil) throws -> MembershipDocument {
        try self.api.join(member.api.invite().invitation, replacing: host)
    }

    /// Both; the guard first, since an agent without it only waits.
    func start() throws {
        try self.startGuard()
        try self.startAgent()
    }

    func startAgent() throws {
        guard self.agent?.isAlive != true else { return }
        let command = [self.programs.agent, "--config", self.file]
        self.agent = try ChildProcess(
            self.place + command, output: self.agentLog, environment: self.agentEnvironment)
    }

    /// Whether the kernel has killed the guard: on a busy machine a job may be slow to die (G4).
    var hasLostGuard: Bool {
        self.guardProcess?.isAlive == false && self.guardProcess?.end == .signalled(SIGKILL)
    }

    /// Starts such a guard again, as a service manager would.
    func reviveGuard() throws {
        guard self.hasLostGuard else { return }
        print("the guard of \(self.name) was killed, and is started again")
        try self.startGuard()
    }

    /// Whether it has a quorum and an open session.
    var isServing: Bool {
        guard let status = try? self.api.status() else { return false }
        return status.quorum.ok && status.session.state == "open"
    }

    func startGuard() throws {
        guard self.guardProcess?.isAlive != true else { return }
        var command = [
            self.programs.guardProgram, "--config", self.file, "--name", self.guardName,
        ]
        if let containment { command += ["--contain", containment] }
        if self.prefix.isEmpty, getuid() == 0 { command += ["--users", "any"] }
        self.guardProcess = try ChildProcess(self.place + command, output: self.guardLog)
    }

    func waitUntilAnswering() throws {
        try Instant.wait(20, until: "the agent of \(self.name) to answer") {
            (try? self.api.status()) != nil
        }
    }

    private var place: [String] { (self.namespace?.prefix ?? []) + self.prefix }

    func killAgent() { self.agent?.kill() }
    func killGuard() { self.guardProcess?.kill() }

    /// Both by SIGKILL, as near to at once as can be.
    func kill() {
        self.agent?.signal(SIGKILL)
        self.guardProcess?.signal(SIGKILL)
        self.killAgent()
        self.killGuard()
    }

    /// As a service manager stops a host: the guard with its children, then the agent.
    ///
    /// - Returns: How both ended.
    func stop(within limit: Double = 20) throws -> (guardEnd: String, agentEnd: String) {
        self.guardProcess?.signal(SIGTERM)
        guard let guardEnd = self.guardProcess?.waitForEnd(limit) else {
            throw Trouble("the guard of \(self.name) did not end by SIGTERM")
        }
        self.agent?.signal(SIGTERM)
        guard let agentEnd = self.agent?.waitForEnd(limit) else {
            throw Trouble("the agent of \(self.name) did not end by SIGTERM")
        }
        return ("\(guardEnd)", "\(agentEnd)")
    }

    /// Whatever the state of this host: nothing of it is left.
    func destroy() {
        self.disk?.goOn()
        self.kill()
        self.groups?.clear()
        let marks = ["HOLDFAST_GUARD_RUN=\(self.guardName)/", self.folder + "/"]
        // Whoever is killed is gone some moments later, and may have started others until then.
        try? Instant.wait(10, until: "nothing of \(self.name) to be left") {
            let left = marks.flatMap { ProcessTable.find($0) }
            for number in left { Glibc.kill(number, SIGKILL) }
            return left.isEmpty
        }
    }

    /// Processes and control groups that outlived `destroy`.
    var remains: [String] {
        var found = ProcessTable.find(self.folder + "/").map { "process \($0)" }
        if let groups, groups.exists { found.append("control group \(groups.path)") }
        return found
    }
}
