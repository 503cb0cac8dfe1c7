import Glibc
import HoldfastAPI
import HoldfastCore
import HoldfastSpec
import Testing

/// Hosts of a test's own on this machine.
///
/// Whatever the test does, nothing of them outlives `run`, which looks for what should not be
/// there.
final class Cluster {
    struct Options {
        var size = 3
        /// How many of them vote; `nil`: as many as can.
        var seats: Int?
        /// T, in seconds: short, so that rounds are, and long enough for a machine that halts for a
        /// second or two to lose nothing by it.
        var term = 4.0
        /// What of the lease does not follow from the term: `soft: 750ms`.
        var lease: [String] = []
        /// How children are to be held; `nil` for the best that works.
        var containment: String?
        var users = UserLayout.standard
        /// Allows jobs to change jobs, locks and values, which the packaged layout does not.
        var jobsAreOperators = false
        /// Gives each host a network of its own, with a cable that can be cut.
        var isNetworked = false
        /// Gives each host a disk of its own, which can stall.
        var canStall = false
        /// Gives each host a loopback address of its own for the ports of jobs.
        var hasPorts = false
    }

    let scratch: Scratch
    let options: Options
    let hosts: [TestHost]
    private let cable: NetworkSwitch?

    /// Makes a cluster that is not started, gives it to `body`, and clears it away.
    static func run(
        _ options: Options = Options(), _ body: (Cluster) throws -> Void
    ) throws {
        let cluster = try Cluster(options)
        defer { cluster.destroy() }
        do {
            try body(cluster)
        } catch {
            cluster.tell(about: error)
            throw error
        }
    }

    /// The same, started and formed.
    static func runFormed(
        _ options: Options = Options(), _ body: (Cluster) throws -> Void
    ) throws {
        try Self.run(options) { cluster in
            try cluster.start()
            try body(cluster)
        }
    }

    /// The same for tests that wait for tasks.
    static func runFormed(
        _ options: Options = Options(), waiting body: (Cluster) async throws -> Void
    ) async throws {
        let cluster = try Cluster(options)
        defer { cluster.destroy() }
        do {
            try cluster.start()
            try await body(cluster)
        } catch {
            cluster.tell(about: error)
            throw error
        }
    }

    private init(_ options: Options) throws {
        try Programs.requireInstalled()
        let scratch = try Scratch()
        try options.users.jobAccount?.own(scratch.path)
        self.scratch = scratch
        self.options = options
        let names = (1...options.size).map { "h\($0)" }
        let cable = options.isNetworked ? try NetworkSwitch(names, seed: Chance().seed) : nil
        self.cable = cable
        let ports =
            cable == nil
            ? try FreePorts.take(options.size) : [UInt16](repeating: 7411, count: options.size)
        self.hosts = try names.indices.map { index in
            try TestHost(
                names[index], in: scratch, port: ports[index], namespace: cable?.namespaces[index],
                users: options.users)
        }
        for host in self.hosts {
            host.containment = options.containment
            if options.canStall {
                host.disk = try StallingDisk(host.name, in: scratch)
                try options.users.agentAccount?.own(host.dataPath)
            }
            try TestFile.write(self.configuration(of: host), to: host.file)
        }
        cable?.start()
    }

    /// What connects the hosts, where they have networks of their own.
    var network: NetworkSwitch {
        get throws {
            guard let cable else { throw Trouble("these hosts share one network") }
            return cable
        }
    }

    var term: Double { self.options.term }

    subscript(_ name: String) -> TestHost {
        get throws {
            guard let host = self.hosts.first(where: { $0.name == name }) else {
                throw Trouble("there is no host '\(name)'")
            }
            return host
        }
    }

    /// The text of a host's file; parts can be replaced by a test of wrong ones.
    func configuration(of host: TestHost, name: String? = nil, more: String = "") -> String {
        let lease = ["term: \(Int(self.options.term * 1000))ms"] + self.options.lease
        return """
            name: \(name ?? host.name)
            listen: \(host.address)
            \(self.options.hasPorts ? "ports: 127.0.0.\(host.name.dropFirst())" : "")
            \(self.userSettings)
            guard_socket: guard/guard.sock
            lease: {\(lease.joined(separator: ", "))}
            labels: {zone: z\(host.name.dropFirst())}
            \(host.disk.map { "data: \($0.path)" } ?? "")
            \(more)
            """
    }

    private var userSettings: String {
        guard self.options.users == .packaged else { return "" }
        let access =
            self.options.jobsAreOperators ? "access: {operators: \(Account.jobs.name)}" : ""
        return "users: any\nuser: \(Account.jobs.name)\n\(access)"
    }

    // MARK: - All hosts

    func start() throws {
        for host in self.hosts { try host.startGuard() }
        for host in self.hosts { try host.startAgent() }
        try self.form()
        try self.waitUntilServing()
        // A change of the votes is over once a majority has gone on. One that is cut off before it has
        // must hear the others first.
        try self.waitUntilAllAnswer()
    }

    /// Until each host is answered by all voters, and not only by a majority.
    func waitUntilAllAnswer() throws {
        for host in self.hosts {
            try Instant.wait(30, until: "all voters to answer \(host.name)") {
                let quorum = try host.api.status().quorum
                return quorum.have == quorum.of
            }
        }
    }

    /// Starts all hosts, and makes a cluster of the first one alone.
    @discardableResult
    func startApart() throws -> TestHost {
        for host in self.hosts { try host.start() }
        for host in self.hosts { try host.waitUntilAnswering() }
        _ = try self.hosts[0].api.found("test")
        return self.hosts[0]
    }

    /// Makes one cluster of all hosts, in which as many vote as can.
    func form() throws {
        let first = self.hosts[0]
        for host in self.hosts { try host.waitUntilAnswering() }
        _ = try first.api.found("test")
        for host in self.hosts.dropFirst() { try host.join(first) }
        let seats = self.options.seats ?? [7, 5, 3, 1].first { $0 <= self.hosts.count } ?? 1
        if seats > 3 { _ = try first.api.vote(seats) }
        try Instant.wait(30, until: "\(seats) to vote") {
            try first.api.voters().voters.count == seats
        }
    }

    /// Until every one of these hosts has a quorum and an open session.
    func waitUntilServing(_ hosts: [TestHost]? = nil, within limit: Double? = nil) throws {
        let limit = limit ?? self.term * 3 + 15
        for host in hosts ?? self.hosts {
            try Instant.wait(limit, until: "\(host.name) to serve") { host.isServing }
        }
    }

    private func destroy() {
        for host in self.hosts { host.checkGuard() }
        for host in self.hosts { host.disk?.goOn() }
        for host in self.hosts { host.kill() }
        for host in self.hosts { host.destroy() }
        self.cable?.stop()
        for host in self.hosts { host.disk?.remove() }
        let remains = self.hosts.flatMap(\.remains)
        if !remains.isEmpty { Issue.record("left behind: \(remains)") }
        if getenv("HOLDFAST_KEEP") == nil { self.scratch.remove() }
    }

    /// The ends of all logs, for whoever reads the failure.
    private func tell(about error: any Error) {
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

    /// Declares the jobs of a file's text.
    func apply(_ text: String, at host: TestHost? = nil) throws {
        let file = try JobsFile.read(text: "version: 1\njobs:\n" + text, file: "jobs.yaml")
        let jobs = file.jobs.map { job in
            ApplyRequest.Job(key: job.key.text, job: JobDocument(job.spec))
        }
        let result = try (host ?? self.hosts[0]).api.apply(ApplyRequest(jobs: jobs))
        for row in result.results where row.outcome != .created && row.outcome != .changed {
            throw Trouble("'\(row.key)' was not declared: \(row.outcome) \(row.error ?? "")")
        }
    }

    func whereis(_ key: String, at host: TestHost) throws -> KeyDocument {
        try host.api.whereis(Key(key), WhereisQuestion())
    }

    /// Until `host` says for certain that the key runs, with a token above `token`.
    func waitUntilRunning(
        _ key: String, above token: UInt64 = 0, at host: TestHost? = nil, within limit: Double = 20
    ) throws -> KeyDocument {
        try Instant.wait(limit, for: "'\(key)' to run with a token above \(token)") {
            guard let document = try? self.whereis(key, at: host ?? self.hosts[0]),
                document.state == .running, document.pid != nil,
                let found = document.token, found > token
            else { return nil }
            return document
        }
    }

    /// Until the key runs on the host that its job prefers.
    ///
    /// That one only comes first (C6): where it is slow for a moment another host takes the key,
    /// which is then started anew.
    func waitUntilRunning(_ key: String, preferring host: String) throws -> KeyDocument {
        try Instant.wait(40, for: "'\(key)' to run on \(host)") {
            let run = try self.waitUntilRunning(key)
            guard run.host != host else { return run }
            _ = try? self.hosts[0].api.restart(Key(key), wait: nil)
            return nil
        }
    }

    /// Until the key is in this state.
    @discardableResult
    func wait(
        _ key: String, for state: KeyDocument.State, at host: TestHost? = nil,
        within limit: Double = 20
    ) throws -> KeyDocument {
        try Instant.wait(limit, for: "'\(key)' to be \(state)") {
            let document = try? self.whereis(key, at: host ?? self.hosts[0])
            return document?.state == state ? document : nil
        }
    }

    /// A witness's command as YAML, and the file that it writes.
    func witness(_ name: String, _ options: String = "") -> (command: String, log: WitnessLog) {
        let path = self.scratch.path + "/" + name + ".witness"
        let words = [Programs.witness, path] + options.split(separator: " ").map(String.init)
        return ("[\(words.joined(separator: ", "))]", WitnessLog(path))
    }
}
