import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastSpec

@testable import ClusterHarness

/// A cluster on the loopback interface.
///
/// The hosts run as they would on separate machines, except that they share one disk.
final class BenchmarkCluster {
    let directory: String
    let leaseSeconds: Double
    let hosts: [TestHost]
    let startPipe: JobStartPipe
    /// The port of the first host's dashboard.
    let dashboardPort: UInt16
    /// The value of `engine` in the host configurations.
    private let engine: String

    /// Starts a cluster, calls `body` when all hosts are serving, and then stops the cluster.
    static func run(
        _ directory: String, leaseSeconds: Double, engine: String = "builtin", size: Int = 3,
        _ body: (BenchmarkCluster) throws -> Void
    ) throws {
        let cluster = try BenchmarkCluster(directory, leaseSeconds: leaseSeconds, engine, size)
        // The voters stop last, so that the other hosts can release their leases.
        defer { for host in cluster.hosts.reversed() { _ = try? host.stop() } }
        for host in cluster.hosts { try host.start() }
        try cluster.bootstrap()
        for host in cluster.hosts { try cluster.waitUntilServing(host) }
        try body(cluster)
    }

    private init(_ directory: String, leaseSeconds: Double, _ engine: String, _ size: Int) throws {
        // The guards' names, and thus their cgroups, are derived from the last component.
        let scratch = try ScratchDirectory(creating: "\(directory)-hfb\(getpid())")
        let directory = scratch.path
        self.directory = directory
        self.leaseSeconds = leaseSeconds
        self.engine = engine
        self.startPipe = try JobStartPipe(directory + "/signposts")
        self.dashboardPort = try FreePorts.find(1)[0]
        self.hosts = try FreePorts.find(size).enumerated().map {
            let host = try TestHost("h\($0 + 1)", in: scratch, port: $1, users: .single(nil))
            host.programs = (BenchmarkExecutables.agent, BenchmarkExecutables.guardProgram)
            return host
        }
        for host in hosts { try self.configure(host) }
    }

    private func configure(_ host: TestHost) throws(BenchmarkError) {
        let text = """
            name: \(host.name)
            listen: 127.0.0.1:\(host.port)
            guard_socket: \(host.guardSocket)
            \(host === self.hosts[0] ? "http: 127.0.0.1:\(self.dashboardPort)" : "")
            lease: {term: \(Int(self.leaseSeconds))s}
            engine: \(self.engine)

            """
        try BenchmarkExecutables.write(text, to: host.configurationPath)
    }

    private func bootstrap() throws {
        let first = self.hosts[0]
        for host in self.hosts { try host.waitUntilResponding() }
        try first.api.send(EndpointRequest(.createCluster).with(.newClusterName, "benchmark"))
        for host in self.hosts.dropFirst() { try host.join(first) }
        try BenchmarkClock.wait(30, until: "the voters are chosen") {
            (try? first.api.send(.listVoters).voters.count) ?? 0
                >= (self.engine == "builtin" ? 3 : 1)
        }
    }

    func waitUntilServing(_ host: TestHost) throws(BenchmarkError) {
        try BenchmarkClock.wait(3 * self.leaseSeconds + 20, until: "\(host.name) serves") {
            host.isServing || host.agent?.isAlive != true
        }
        guard host.agent?.isAlive == true else {
            throw BenchmarkError("\(host.name) exited; see its logs")
        }
    }

    func host(_ name: String) throws(BenchmarkError) -> TestHost {
        guard let host = self.hosts.first(where: { $0.name == name }) else {
            throw BenchmarkError("there is no host '\(name)'")
        }
        return host
    }

    // MARK: Jobs

    /// Returns a job that reports its start on the start pipe and then sleeps.
    ///
    /// If `host` is set, the job runs only on that host. `extraFields` contains additional job
    /// fields in YAML.
    func job(host: String? = nil, extraFields: String = "") throws -> JobDocument {
        let command = self.startPipe.command.map { "'\($0)'" }.joined(separator: ", ")
        let placement = host.map { "hosts: {require: {host: \($0)}}, " } ?? ""
        return try Self.job("command: [\(command)], \(placement)\(extraFields)")
    }

    /// Parses a job from its fields in YAML.
    static func job(_ fields: String) throws -> JobDocument {
        let file = try JobsFile.parse(
            text: "version: 1\njobs:\n  job: {\(fields)}\n",
            file: "jobs.yaml")
        guard let job = file.jobs.first else { throw BenchmarkError("there is no job") }
        return JobDocument(job.spec)
    }

    /// Runs `holdfast apply` on a jobs file with these sections.
    func apply(_ sections: String) throws {
        let (file, log) = (self.directory + "/jobs.yaml", self.directory + "/apply.log")
        try BenchmarkExecutables.write("version: 1\n\(sections)\n", to: file)
        let command = [
            BenchmarkExecutables.cli, "apply", "--socket", self.hosts[0].socket, file,
        ]
        guard try ChildProcess.run(command, output: log) == .exited(0) else {
            throw BenchmarkError("apply failed: \(try ProcessMetrics.read(log).suffix(500))")
        }
    }

    func createJobs(_ keys: [String], _ job: JobDocument) throws {
        let jobs = keys.map { ApplyRequest.Job(key: $0, job: job) }
        let result = try self.hosts[0].api.send(
            EndpointRequest(.applyJobs, body: ApplyRequest(jobs: jobs)))
        for row in result.results where row.outcome != .created {
            throw BenchmarkError("'\(row.key)' was not created: \(row.outcome) \(row.error ?? "")")
        }
    }
}

extension TestHost {
    /// Returns the resident set size of the agent, in megabytes.
    func agentResidentMegabytes() throws(BenchmarkError) -> Double {
        try ProcessMetrics.memoryKilobytes(self.agent?.processID ?? 0, "Rss") / 1000
    }
}
