import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastSpec
import TestSupport
import Testing

/// A cluster of real agents and guards that one test runs on this machine.
///
/// `run` destroys all hosts when the test ends, and records an issue if a process or a cgroup
/// remains.
final class Cluster {
    struct Options {
        var size = 3
        /// The number of voters, or `nil` for the largest possible number.
        var voterCount: Int?
        /// The lease duration T, in seconds.
        ///
        /// The default keeps tests fast, but tolerates a machine that stalls for a second or two.
        var leaseSeconds = 4.0
        /// Lease settings that override the values derived from the lease duration, such as
        /// `soft: 750ms`.
        var leaseSettings: [String] = []
        /// The containment class of the guards, or `nil` for the best class that works.
        var containment: String?
        var users = UserLayout.standard
        /// Whether jobs may change jobs, locks and values.
        ///
        /// The packaged layout does not allow this by default.
        var jobsAreOperators = false
        /// Whether each host has its own network namespace, so that the test can partition the
        /// network.
        var isNetworked = false
        /// Whether each host has its own disk that the test can stall.
        var hasStallingDisks = false
        /// Whether each host has its own loopback address for the ports of jobs.
        var hasPorts = false
        /// The etcd cluster that stores the state, or `nil` for the built-in engine.
        var etcd = EtcdServers.Options.fromEnvironment
        /// The PostgreSQL servers that store the state instead.
        var postgresql = PostgreSQLServers.Options.fromEnvironment
    }

    let scratch: ScratchDirectory
    let options: Options
    let hosts: [TestHost]
    let etcd: EtcdServers?
    let postgresql: PostgreSQLServers?
    private let networkSwitch: NetworkSwitch?

    /// Creates a cluster without starting it, passes it to `body`, and then destroys it.
    static func run(
        _ options: Options = Options(), _ body: (Cluster) throws -> Void
    ) throws {
        let cluster = try Cluster(options)
        defer { cluster.destroy() }
        do {
            try body(cluster)
        } catch {
            cluster.printLogs(after: error)
            throw error
        }
    }

    /// Creates, starts and forms a cluster, passes it to `body`, and then destroys it.
    static func runFormed(
        _ options: Options = Options(), _ body: (Cluster) throws -> Void
    ) throws {
        try Self.run(options) { cluster in
            try cluster.start()
            try body(cluster)
        }
    }

    /// Creates, starts and forms a cluster, passes it to an asynchronous `body`, and then destroys
    /// it.
    static func runFormed(
        _ options: Options = Options(), waiting body: (Cluster) async throws -> Void
    ) async throws {
        let cluster = try Cluster(options)
        defer { cluster.destroy() }
        do {
            try cluster.start()
            try await body(cluster)
        } catch {
            cluster.printLogs(after: error)
            throw error
        }
    }

    private init(_ options: Options) throws {
        try TestPrograms.requireInstalled()
        let scratch = try ScratchDirectory()
        try options.users.jobAccount?.takeOwnership(of: scratch.path)
        self.scratch = scratch
        self.options = options
        let names = (1...options.size).map { "h\($0)" }
        let members =
            (0..<(options.etcd?.size ?? 0)).map { "e\($0 + 1)" } + (options.postgresql?.names ?? [])
        let networkSwitch =
            options.isNetworked ? try NetworkSwitch(names + members, seed: TestRandom().seed) : nil
        self.networkSwitch = networkSwitch
        self.etcd = try options.etcd.map {
            try EtcdServers(
                $0, in: scratch, namespaces: networkSwitch?.namespaces.suffix($0.size) ?? [],
                hasStallingDisks: options.hasStallingDisks)
        }
        self.postgresql = try options.postgresql.map {
            try PostgreSQLServers(
                $0, in: scratch, namespaces: networkSwitch?.namespaces.suffix($0.names.count) ?? [],
                hasStallingDisks: options.hasStallingDisks)
        }
        let ports =
            networkSwitch == nil
            ? try FreePorts.find(options.size) : [UInt16](repeating: 7411, count: options.size)
        self.hosts = try names.indices.map { index in
            try TestHost(
                names[index], in: scratch, port: ports[index],
                namespace: networkSwitch?.namespaces[index],
                users: options.users)
        }
        for host in self.hosts {
            host.containment = options.containment
            if options.hasStallingDisks {
                host.disk = try StallingDisk(host.name, in: scratch)
                try options.users.agentAccount?.takeOwnership(of: host.dataPath)
            }
            try TestFile.write(self.configuration(of: host), to: host.configurationPath)
        }
        networkSwitch?.start()
        try self.etcd?.create()
        try self.postgresql?.create()
    }

    /// The switch that connects the hosts.
    ///
    /// Reading it throws `HarnessError` unless the cluster was created with `isNetworked`.
    var network: NetworkSwitch {
        get throws {
            guard let networkSwitch else { throw HarnessError("these hosts share one network") }
            return networkSwitch
        }
    }

    /// The value of `engine` in the host configurations, or `nil` for the built-in engine.
    var engine: String? { self.etcd?.configuration() ?? self.postgresql?.configuration }

    var leaseSeconds: Double { self.options.leaseSeconds }

    subscript(_ name: String) -> TestHost {
        get throws {
            guard let host = self.hosts.first(where: { $0.name == name }) else {
                throw HarnessError("there is no host '\(name)'")
            }
            return host
        }
    }

    /// Returns the contents of a host's configuration file.
    ///
    /// A test of invalid configurations can override the name and append lines.
    func configuration(of host: TestHost, name: String? = nil, appending: String = "") -> String {
        let lease =
            ["term: \(Int(self.options.leaseSeconds * 1000))ms"] + self.options.leaseSettings
        return """
            name: \(name ?? host.name)
            listen: \(host.address)
            \(self.options.hasPorts ? "ports: 127.0.0.\(host.name.dropFirst())" : "")
            \(self.userSettings)
            guard_socket: guard/guard.sock
            lease: {\(lease.joined(separator: ", "))}
            labels: {zone: z\(host.name.dropFirst())}
            \(host.disk.map { "data: \($0.path)" } ?? "")
            \(self.engine.map { "engine: \($0)" } ?? "")
            \(self.hasCgroups ? "" : "allow: {without_cgroups: [jobs, locks]}")
            \(appending)
            """
    }

    private var hasCgroups: Bool {
        Privileges.canCreateCgroups && self.options.users.guardAccount == nil
            && [nil, "cgroup"].contains(self.options.containment)
    }

    private var userSettings: String {
        guard self.options.users == .packaged else { return "" }
        let access =
            self.options.jobsAreOperators ? "access: {operators: \(TestAccount.jobs.name)}" : ""
        return "users: any\nuser: \(TestAccount.jobs.name)\n\(access)"
    }

    // MARK: - All hosts

    func start() throws {
        for host in self.hosts { try host.startGuard() }
        for host in self.hosts { try host.startAgent() }
        try self.form()
        try self.waitUntilServing()
        // A reconfiguration completes when a majority has activated it. A voter that is partitioned
        // before it activates must first hear from the other voters.
        try self.waitUntilAllVotersRespond()
    }

    /// Waits until every host gets responses from all voters, not only from a majority.
    func waitUntilAllVotersRespond() throws {
        for host in self.hosts {
            try MonotonicClock.wait(30, until: "all voters to answer \(host.name)") {
                let quorum = try host.api.send(.status).quorum
                return quorum.have == quorum.of
            }
        }
    }

    /// Starts all hosts, creates a cluster that contains only the first host, and returns that
    /// host.
    @discardableResult
    func startUnjoined() throws -> TestHost {
        for host in self.hosts { try host.start() }
        for host in self.hosts { try host.waitUntilResponding() }
        try self.hosts[0].api.send(EndpointRequest(.createCluster).with(.newClusterName, "test"))
        return self.hosts[0]
    }

    /// Joins all hosts into one cluster, and waits until it has the configured number of voters.
    func form() throws {
        let first = self.hosts[0]
        for host in self.hosts { try host.waitUntilResponding() }
        try first.api.send(EndpointRequest(.createCluster).with(.newClusterName, "test"))
        for host in self.hosts.dropFirst() { try host.join(first) }
        guard self.engine == nil else { return }
        let voterCount =
            self.options.voterCount ?? [7, 5, 3, 1].first { $0 <= self.hosts.count } ?? 1
        if voterCount > 3 {
            try first.api.send(EndpointRequest(.setVoterCount).with(.voterCount, voterCount))
        }
        try MonotonicClock.wait(30, until: "\(voterCount) to vote") {
            try first.api.send(.listVoters).voters.count == voterCount
        }
    }

    /// Waits until each of `hosts` has a quorum and an open session.
    ///
    /// The default is all hosts. The timeout is in seconds.
    func waitUntilServing(_ hosts: [TestHost]? = nil, within timeout: Double? = nil) throws {
        let timeout = timeout ?? self.leaseSeconds * 3 + 15
        for host in hosts ?? self.hosts {
            try MonotonicClock.wait(timeout, until: "\(host.name) to serve") { host.isServing }
        }
    }

    /// The host that the first responding host knows as the voter of a cluster on an external store.
    var voter: TestHost {
        get throws {
            let engine = self.hosts.lazy.compactMap { try? $0.api.send(.status).engine }.first
            return try self[engine?.voter ?? ""]
        }
    }

    private func destroy() {
        for host in self.hosts { host.checkGuard() }
        for host in self.hosts { host.disk?.resume() }
        for host in self.hosts { host.kill() }
        for host in self.hosts { host.destroy() }
        self.etcd?.destroy()
        self.postgresql?.destroy()
        self.networkSwitch?.stop()
        for host in self.hosts { host.disk?.remove() }
        let leaks = self.hosts.flatMap(\.leakedResources)
        if !leaks.isEmpty { Issue.record("left behind: \(leaks)") }
        if getenv("HOLDFAST_KEEP") == nil { self.scratch.remove() }
    }

    /// Prints `error` and the last lines of every agent log and guard log, to help diagnose a
    /// failure.
    private func printLogs(after error: any Error) {
        var text = "\n\(error)\n"
        for host in self.hosts {
            for path in [host.agentLog, host.guardLog] {
                let lines = TestFile.read(path).split(separator: "\n").suffix(40)
                text += "--- \(path)\n\(lines.joined(separator: "\n"))\n"
            }
        }
        print(text)
    }

    // MARK: - Jobs

    /// Applies job definitions.
    ///
    /// `text` is the YAML below the `jobs` key of a jobs file.
    func apply(_ text: String, at host: TestHost? = nil) throws {
        let file = try JobsFile.parse(text: "version: 1\njobs:\n" + text, file: "jobs.yaml")
        let jobs = file.jobs.map { job in
            ApplyRequest.Job(key: job.key.text, job: JobDocument(job.spec))
        }
        let result = try (host ?? self.hosts[0]).api.send(
            EndpointRequest(
                .applyJobs, body: ApplyRequest(jobs: jobs, options: .init(minHealthySeconds: 0))))
        for row in result.results where row.outcome != .created && row.outcome != .changed {
            throw HarnessError("'\(row.key)' was not declared: \(row.outcome) \(row.error ?? "")")
        }
    }

    func whereis(_ key: String, at host: TestHost) throws -> KeyDocument {
        try host.api.send(EndpointRequest(.getKey, key))
    }

    /// Waits until `host` reports, from a consistent read, that `key` is running with a token
    /// greater than `token`.
    func waitUntilRunning(
        _ key: String, above token: UInt64 = 0, at host: TestHost? = nil,
        within timeout: Double = 20
    ) throws -> KeyDocument {
        try MonotonicClock.wait(timeout, for: "'\(key)' to run with a token above \(token)") {
            guard let document = try? self.whereis(key, at: host ?? self.hosts[0]),
                document.phase == .running, document.pid != nil,
                let found = document.token, found > token
            else { return nil }
            return document
        }
    }

    /// Waits until `key` runs on the host that its job prefers.
    ///
    /// The preferred host only gets a head start (C6). If it is slow, another host claims the key,
    /// and this function restarts the job.
    func waitUntilRunning(_ key: String, preferring host: String) throws -> KeyDocument {
        try MonotonicClock.wait(40, for: "'\(key)' to run on \(host)") {
            let run = try self.waitUntilRunning(key)
            guard run.host != host else { return run }
            _ = try? self.hosts[0].api.send(EndpointRequest(.restartJob, key))
            return nil
        }
    }

    /// Waits until `key` is in `state`, and returns the key's document.
    @discardableResult
    func wait(
        _ key: String, for state: KeyDocument.State, at host: TestHost? = nil,
        within timeout: Double = 20
    ) throws -> KeyDocument {
        try MonotonicClock.wait(timeout, for: "'\(key)' to be \(state)") {
            let document = try? self.whereis(key, at: host ?? self.hosts[0])
            return document?.phase == state ? document : nil
        }
    }

    /// Returns the command of a recorder job as a YAML list, and a reader for the log that the job
    /// writes.
    func recorder(_ name: String, _ options: String = "") -> (command: String, log: RecorderLog) {
        let path = self.scratch.path + "/" + name + ".recorder"
        let arguments =
            [TestPrograms.recorder, path] + options.split(separator: " ").map(String.init)
        return ("[\(arguments.joined(separator: ", "))]", RecorderLog(path))
    }
}
