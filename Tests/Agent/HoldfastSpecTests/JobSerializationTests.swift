import FoundationEssentials
import HoldfastAPI
import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("Serializing jobs")
struct JobSerializationTests {
    @Test("The canonical form of a file is compact and has a fixed field order")
    func canonicalForm() throws {
        let text = """
            version: 1
            jobs:
              b:
                logs: {count: 2}
                stop: {grace: 90s}
                restart: never
                hosts: {prefer: {b: "1", a: "yes"}}
                env: {Z: "", A: "x: y"}
                shell: |
                  echo a

                  echo "b"
                freeze_limit: 36h
                start: on-demand
                user: 1000
              a: {command: [/bin/echo, "true", "", "a\\tb", é]}
            """
        let file = try JobsFile.parse(text: text, file: "f")
        #expect(
            JobsFile.serialize(file.jobs.map { ($0.key, $0.spec) }) == """
                version: 1
                jobs:
                  b:
                    shell: |
                      echo a

                      echo "b"
                    env:
                      A: "x: y"
                      Z: ""
                    user: "1000"
                    hosts:
                      prefer:
                        a: "yes"
                        b: "1"
                    start: on-demand
                    restart:
                      policy: never
                      delay: 1s
                      max_delay: 1m
                    stop:
                      signal: TERM
                      grace: 1m30s
                    freeze_limit: 1d12h
                    logs:
                      to: file
                      size: 10M
                      count: 2
                  a:
                    command: [/bin/echo, "true", "", "a\\tb", "é"]

                """)
    }

    @Test("A file without jobs round-trips")
    func emptyFile() throws {
        #expect(JobsFile.serialize([]) == "version: 1\njobs: {}\n")
        #expect(try JobsFile.parse(text: JobsFile.serialize([]), file: "f").jobs.isEmpty)
    }

    /// Serializes a random job as YAML and as JSON, and parses both again.
    ///
    /// The job's strings contain characters that are special in YAML. A failure shows the seed.
    @Test("Any job round-trips through YAML and JSON", arguments: UInt64(1)...200)
    func roundTrip(seed: UInt64) throws {
        var generator = RandomJobGenerator(state: seed)
        let job = generator.job()
        let key = try Key(generator.text(allowsControl: false) + "k")
        let yaml = JobsFile.serialize([(key, job)])
        let read = try JobsFile.parse(text: yaml, file: "f")
        #expect(read.jobs.map(\.key) == [key], "\(yaml)")
        #expect(read.jobs.map(\.spec) == [job], "\(yaml)")

        for includesDefaults in [true, false] {
            let data = try JSON.encode(JobDocument(job, includesDefaults: includesDefaults))
            let document = try JSON.decode(JobDocument.self, from: data)
            #expect(try document.spec() == job)
        }
    }

    @Test("A key is a template if its first @ is its last character")
    func templateKeys() throws {
        #expect(JobsFile.isTemplate(try Key("w@")))
        #expect(!JobsFile.isTemplate(try Key("w@1")))
        #expect(!JobsFile.isTemplate(try Key("w@1@")))
        #expect(!JobsFile.isTemplate(try Key("w")))
    }
}

/// Generates random jobs from a seed, using xorshift64*.
private struct RandomJobGenerator {
    var state: UInt64

    private static let pieces = [
        "a", "B", "0", " ", "  ", ":", ": ", " #", "-", "- ", "'", "\"", "\\", "{", "}", "[", "]",
        ",", "&x", "*x", "!t", "%", "@", "`", "|", ">", "?", "~", "null", "true", "1e3", "0x1F",
        "é", "日本", "😀", "=", "\u{FEFF}", "\u{FFFE}", "\u{85}", "\u{2028}", "\u{E000}",
    ]
    private static let control = [
        "\n", "\n\n", "\t", "\r", "\u{1}", "\u{1B}", "\u{7F}", "\n ", " \n",
    ]

    mutating func next(_ bound: Int) -> Int {
        self.state ^= self.state >> 12
        self.state ^= self.state << 25
        self.state ^= self.state >> 27
        return Int((self.state &* 2_685_821_657_736_338_717) >> 33) % bound
    }

    mutating func text(allowsControl: Bool = true) -> String {
        let pieces = allowsControl ? Self.pieces + Self.control : Self.pieces.dropLast(3)
        return (0..<self.next(8)).map { _ in pieces[self.next(pieces.count)] }.joined()
    }

    mutating func number() -> HostSequenceNumberSetting? {
        guard let name = try? IDSequenceName("n\(self.next(100))") else { return nil }
        let responses: [HostSequenceNumberSetting.RenumberAction] = [
            .restart, .signal(Int32(self.next(31) + 1)),
            .run([ByteEqualString("/" + self.text()), ByteEqualString(self.text())]),
        ]
        let response = responses[self.next(3)]
        return HostSequenceNumberSetting(
            of: name, isAgreed: response == .restart && self.next(2) == 0, onRenumber: response)
    }

    mutating func job() -> JobSpec {
        var job = JobSpec(
            command: ["/" + self.text()] + (0..<self.next(4)).map { _ in self.text() })
        if self.next(3) == 0 { job.command = ["/bin/sh", "-c", self.text()] }
        job.environment = (0..<self.next(4)).map {
            EnvironmentVariable(name: "V\($0)", value: self.text())
        }
        if self.next(2) == 0 { job.directory = "/" + self.text() }
        if self.next(2) == 0 { job.user = "u\(self.next(100))" }
        if self.next(2) == 0 { job.group = "\(self.next(100))" }
        job.placement.require = (0..<self.next(3)).map {
            Label(name: "l\($0)", value: self.text(allowsControl: false))
        }
        job.start = StartMode.allCases[self.next(2)]
        job.restart.condition = RestartPolicy.Condition.allCases[self.next(4)]
        job.restart.delay = .milliseconds(self.next(60_000))
        if self.next(2) == 0 {
            job.restart.limit = .init(
                count: UInt32(self.next(100) + 1), within: .milliseconds(self.next(100_000) + 1))
        }
        job.stop = StopPolicy(
            signal: Int32(self.next(31) + 1), grace: .milliseconds(self.next(1_000_000)))
        job.onQuorumLoss = QuorumLossAction.allCases[self.next(3)]
        if self.next(2) == 0 { job.freezeLimit = .milliseconds(self.next(1_000_000_000) + 1) }
        if self.next(2) == 0 { job.leftovers = .wait }
        if self.next(2) == 0 { job.number = self.number() }
        if self.next(3) == 0 { job.alertHooks.onFailure = ["/bin/sh", "-c", self.text()] }
        if self.next(3) == 0 { job.alertHooks.onRecovery = ["/" + self.text(), self.text()] }
        if self.next(3) == 0 { job.alertHooks.expectedEvery = .seconds(self.next(100_000) + 1) }
        if self.next(2) == 0 { job.attributes[.umask] = Int32(self.next(0o1000)) }
        if self.next(2) == 0 { job.attributes[.nice] = Int32(self.next(40)) - 20 }
        job.logs.fileBytes = UInt64(4_096 + self.next(1_000_000))
        job.logs.fileCount = UInt32(self.next(100) + 1)
        if self.next(4) > 0 { self.addSupervision(to: &job) }
        job.refusesOutsideWork = self.next(2) == 0
        job.checks = job.applicableChecks.intersection(LaunchChecks(rawValue: UInt8(self.next(8))))
        if job.kind == .oneTime { job.restart.limit = nil }
        return job
    }

    private mutating func command() -> [String] {
        switch self.next(4) {
        case 0: ["/bin/sh", "-c", self.text()]
        case 1: ["/bin/sh", "-c", ["none", "HUP", "notify", "x"][self.next(4)]]
        default: ["/" + self.text()] + (0..<self.next(3)).map { _ in self.text() }
        }
    }

    private mutating func probe() -> Probe {
        let port = UInt16(self.next(1000) + 1)
        switch self.next(3) {
        case 0: return .command(self.command())
        case 1:
            return .http(
                path: "/a?b=%\(self.next(100))#", port: port, namesLocalhost: self.next(2) == 0)
        default: return .tcp(port: port)
        }
    }

    private mutating func addSupervision(to job: inout JobSpec) {
        job.summary = "d" + self.text(allowsControl: false)
        job.restart.moveAfter = [nil, 1, 3, 100][self.next(4)]
        job.successCodes = [[0], [3], [0, 1, 255]][self.next(3)]
        job.dependencies = ["1", "db", "none"].prefix(self.next(4)).compactMap { try? Key($0) }
        job.reload = [nil, .signal(1), .signal(40), .command(self.command())][self.next(4)]
        var plan = RunPlan()
        plan.ready =
            [
                nil, ReadinessCheck(waitsForNotification: true),
                ReadinessCheck(timeout: .seconds(5)),
                ReadinessCheck(probe: self.probe(), after: .seconds(2)),
            ][self.next(4)]
        plan.health =
            [nil, HealthCheck(watchdog: .seconds(3)), HealthCheck(probe: self.probe())][
                self.next(3)]
        if plan.health?.probe != nil { plan.health?.retries = UInt32(self.next(100) + 1) }
        plan.environmentFiles = (0..<self.next(3)).map {
            .init(path: "/\(self.text(allowsControl: false))e", isOptional: $0 == 1)
        }
        plan.preStart = (0..<self.next(4)).map {
            .init(command: self.command(), runsAsRoot: $0 == 1)
        }
        if self.next(2) == 0 { plan.stopCommand = self.command() }
        if self.next(2) == 0 { plan.pidFile = "/\(self.text(allowsControl: false))p" }
        plan[.runtime] = [[], ["run"], ["a/b"], ["1", "2"]][self.next(4)]
        plan[.state] = [[], ["none"], ["var/lib/x"]][self.next(3)]
        plan[.cache] = [[], ["c"]][self.next(2)]
        plan[.logs] = [[], ["l", "m"]][self.next(2)]
        plan.ulimits = RunPlan.Ulimit.Resource.allCases.dropFirst(self.next(5)).map {
            let soft = UInt64(self.next(60)) << (self.next(2) * 20)
            return .init($0, soft: soft, hard: [soft, soft + 1, .max][self.next(3)])
        }
        if self.next(2) == 0 {
            plan.limits = .init(
                memoryBytes: UInt64(self.next(3) + 1 << 20),
                milliCPUs: UInt32(self.next(5000) + 10), pids: [nil, 1, 1 << 22][self.next(3)])
        }
        plan.capabilities = [nil, [], ["chown", "net_raw"]][self.next(3)]
        plan.protections = Array(RunPlan.Protection.allCases.dropFirst(self.next(5)))
        job.plan = plan
    }
}
