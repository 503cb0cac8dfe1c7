import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastSpec

/// A cluster on the loopback interface.
///
/// The hosts run as they would on separate machines, except that they share one disk.
final class BenchmarkCluster {
    let directory: String
    let leaseSeconds: Double
    let hosts: [BenchmarkHost]
    let startPipe: JobStartPipe
    /// The value of `engine` in the host configurations.
    private let engine: String

    /// Starts a cluster, calls `body` when all hosts are serving, and then stops the cluster.
    static func run(
        _ directory: String, leaseSeconds: Double, engine: String = "builtin", size: Int = 3,
        _ body: (BenchmarkCluster) throws -> Void
    ) throws {
        let cluster = try BenchmarkCluster(directory, leaseSeconds: leaseSeconds, engine, size)
        // The voters stop last, so that the other hosts can release their leases.
        defer { for host in cluster.hosts.reversed() { host.stop() } }
        for host in cluster.hosts { try host.start() }
        try cluster.bootstrap()
        for host in cluster.hosts { try cluster.waitUntilServing(host) }
        try body(cluster)
    }

    private init(_ directory: String, leaseSeconds: Double, _ engine: String, _ size: Int)
        throws(BenchmarkError)
    {
        guard mkdir(directory, 0o755) == 0 else { throw .system("make \(directory)") }
        self.directory = directory
        self.leaseSeconds = leaseSeconds
        self.engine = engine
        self.startPipe = try JobStartPipe(directory + "/signposts")
        var hosts: [BenchmarkHost] = []
        let ports = try PortAllocator.allocate(2 * size)
        for index in 0..<size {
            hosts.append(
                try BenchmarkHost(
                    "h\(index + 1)", in: directory, port: ports[index],
                    dashboardPort: ports[size + index]))
        }
        self.hosts = hosts
        for host in hosts { try self.configure(host) }
    }

    private func configure(_ host: BenchmarkHost) throws(BenchmarkError) {
        let text = """
            name: \(host.name)
            listen: 127.0.0.1:\(host.port)
            \(getuid() == 0 ? "users: any" : "")
            http: 127.0.0.1:\(host.dashboardPort)
            lease: {term: \(Int(self.leaseSeconds))s}
            engine: \(self.engine)

            """
        try BenchmarkExecutables.write(text, to: host.configurationPath)
    }

    private func bootstrap() throws {
        let first = self.hosts[0]
        for host in self.hosts {
            try BenchmarkClock.wait(20, until: "the agent of \(host.name) answers") {
                (try? host.api.send(.status)) != nil
            }
        }
        try first.api.send(EndpointRequest(.createCluster).with(.newClusterName, "benchmark"))
        for host in self.hosts.dropFirst() {
            try host.api.send(
                EndpointRequest(.join).with(.invitation, text: first.api.send(.invite).invitation))
        }
        try BenchmarkClock.wait(30, until: "the voters are chosen") {
            (try? first.api.send(.listVoters).voters.count) ?? 0
                >= (self.engine == "builtin" ? 3 : 1)
        }
    }

    func waitUntilServing(_ host: BenchmarkHost) throws(BenchmarkError) {
        try BenchmarkClock.wait(3 * self.leaseSeconds + 20, until: "\(host.name) serves") {
            host.isServing || !host.isAlive
        }
        guard host.isAlive else { throw BenchmarkError("\(host.name) exited; see its logs") }
    }

    func host(_ name: String) throws(BenchmarkError) -> BenchmarkHost {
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
            BenchmarkExecutables.cli, "apply", "--socket", self.hosts[0].socketPath, file,
        ]
        guard try SpawnedProcess.run(command, output: log) == 0 else {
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
