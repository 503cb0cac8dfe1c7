import Glibc
import Holdfast
import HoldfastAPI
import HoldfastCommand

/// One host of the benchmark cluster, with its directory, configuration file, agent and guard.
final class BenchmarkHost {
    let name: String
    let hostDirectory: String
    let port: UInt16
    let dashboardPort: UInt16
    /// The name of the guard's cgroup.
    let guardName: String
    private(set) var agent: SpawnedProcess?
    private(set) var guardProcess: SpawnedProcess?

    init(_ name: String, in directory: String, port: UInt16, dashboardPort: UInt16)
        throws(BenchmarkError)
    {
        self.name = name
        self.hostDirectory = directory + "/" + name
        self.port = port
        self.dashboardPort = dashboardPort
        let prefix = directory.split(separator: "/").suffix(2).joined(separator: "-")
        self.guardName = "\(prefix)-\(name)"
        guard mkdir(self.hostDirectory, 0o755) == 0 else {
            throw .system("make \(self.hostDirectory)")
        }
    }

    var socketPath: String { self.hostDirectory + "/holdfast.sock" }
    var api: HoldfastClient { HoldfastClient(socket: self.socketPath) }
    var configurationPath: String { self.hostDirectory + "/holdfast.yaml" }

    /// Starts the guard and then the agent.
    ///
    /// An agent without a guard would only wait.
    func start() throws(BenchmarkError) {
        var users: [String] = []
        if getuid() == 0 { users = ["--users", "any"] }
        self.guardProcess = try SpawnedProcess(
            [
                BenchmarkExecutables.guardProgram, "--config", self.configurationPath, "--name",
                self.guardName,
                "--exit-with-parent",
            ] + users, output: self.hostDirectory + "/guard.log")
        self.agent = try SpawnedProcess(
            [BenchmarkExecutables.agent, "--config", self.configurationPath, "--exit-with-parent"],
            output: self.hostDirectory + "/agent.log")
    }

    /// Sends SIGKILL to the agent and the guard at nearly the same instant, and reaps both.
    func kill() {
        self.agent?.signal(SIGKILL)
        self.guardProcess?.signal(SIGKILL)
        self.agent?.kill()
        self.guardProcess?.kill()
    }

    /// Returns the resident set size of the agent, in megabytes.
    func agentResidentMegabytes() throws(BenchmarkError) -> Double {
        try ProcessMetrics.memoryKilobytes(self.agent?.processID ?? 0, "Rss") / 1000
    }

    var isAlive: Bool { self.agent?.isAlive ?? false && self.guardProcess?.isAlive ?? false }

    var isServing: Bool {
        guard let status = try? self.api.send(.status) else { return false }
        return status.quorum.ok && status.session.state == "open"
    }

    /// Stops the guard and its jobs, and then the agent.
    func stop() {
        self.guardProcess?.terminate(within: 20)
        self.agent?.terminate(within: 5)
    }
}
