import Foundation
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSpec
import HoldfastStorage
import NIOCore
import NIOPosix
import Testing

@testable import HoldfastControllers
@testable import HoldfastDaemon

@Suite("Job limits")
struct JobLimitTests {
    /// A test case for one size limit of a jobs file.
    struct LimitCase: CustomTestStringConvertible, Sendable {
        let testDescription: String
        let limit: Int
        /// A substring of the error message that is expected for a size of `limit + 1`.
        let error: String
        /// Returns the YAML fields of a job with the given size.
        let fields: @Sendable (Int) -> String
    }

    private static func text(_ count: Int) -> String { String(repeating: "x", count: count) }

    private static func words(_ count: Int) -> String {
        "[" + Array(repeating: "/bin/true", count: count).joined(separator: ",") + "]"
    }

    private static func labels(_ count: Int, from first: Int = 100) -> String {
        let pairs = (0..<count).map {
            Self.text(Limits.labelNameBytes - 3) + "\(first + $0): "
                + Self.text(Limits.labelValueBytes)
        }
        return "{" + pairs.joined(separator: ",") + "}"
    }

    /// The fields that make Holdfast add the most environment variables to a launch.
    private static let extras = "number: {of: n, agreed: false}, port: 8080"

    // "/bin/true" counts as 10 bytes, and the variable "V" as 3 plus its value.
    static let bounds = [
        LimitCase(testDescription: "command bytes", limit: 90_112, error: "the limit is 90112") {
            "command: [/bin/true, \(Self.text($0 - 11))], \(Self.extras)"
        },
        LimitCase(testDescription: "environment bytes", limit: 90_112, error: "the limit is 90112")
        {
            "command: [/bin/true], env: {V: \(Self.text($0 - 13))}, \(Self.extras)"
        },
        LimitCase(testDescription: "arguments", limit: 1024, error: "more than 1024 words") {
            "command: \(Self.words($0))"
        },
        LimitCase(testDescription: "variables", limit: 960, error: "more than 960 variables") {
            "command: [/bin/true], on_failure: x, number: {of: n, renumbered: [/bin/true]}, env: {"
                + (0..<$0).map { "V\($0): x" }.joined(separator: ",") + "}"
        },
        LimitCase(testDescription: "variable name", limit: 255, error: "1 to 255 bytes") {
            "command: [/bin/true], env: {\(Self.text($0)): x}"
        },
        LimitCase(testDescription: "renumbered bytes", limit: 90_112, error: "the limit is 90112") {
            "command: [/bin/true], number: {of: n, renumbered: [/bin/true, \(Self.text($0 - 21))]}"
        },
        LimitCase(testDescription: "renumbered words", limit: 100, error: "more than 100 words") {
            "command: [/bin/true], number: {of: n, renumbered: \(Self.words($0))}"
        },
        LimitCase(testDescription: "on_failure bytes", limit: 40_960, error: "the limit is 40960") {
            "command: [/bin/true], on_failure: [/bin/true, \(Self.text($0 - 11))]"
        },
        LimitCase(
            testDescription: "on_failure with env", limit: 40_960, error: "the limit is 40960"
        ) {
            "command: [/bin/true], on_failure: [/bin/true], env: {V: \(Self.text($0 - 13))}"
        },
        LimitCase(testDescription: "on_recovery bytes", limit: 40_960, error: "the limit is 40960")
        {
            "command: [/bin/true], on_recovery: [/bin/true, \(Self.text($0 - 11))]"
        },
        LimitCase(testDescription: "on_failure words", limit: 100, error: "more than 100 words") {
            "command: [/bin/true], on_failure: \(Self.words($0))"
        },
        LimitCase(testDescription: "reload bytes", limit: 90_112, error: "the limit is 90112") {
            "command: [/bin/true], reload: [/bin/true, \(Self.text($0 - 21))]"
        },
        LimitCase(testDescription: "hook bytes", limit: 90_112, error: "the limit is 90112") {
            var (plan, sample) = (RunPlan(), ByteWriter())
            plan.preStart = [.init(command: ["/bin/true", Self.text($0)])]
            ByteCodec.plan.write(&sample, plan)
            let word = Self.text($0 - 10 - (sample.bytes.count - $0))
            return "command: [/bin/true], pre_start: [/bin/true, \(word)], \(Self.extras)"
        },
        LimitCase(testDescription: "hooks", limit: 32, error: "more than 32 items") {
            "command: [/bin/true], pre_start: [\(String(repeating: "[/bin/true],", count: $0))]"
        },
        LimitCase(testDescription: "description", limit: 1024, error: "at most 1024 bytes") {
            "command: [/bin/true], description: \(Self.text($0))"
        },
        LimitCase(testDescription: "labels", limit: 64, error: "more than 64 labels") {
            "command: [/bin/true], hosts: {require: \(Self.labels($0))}"
        },
        LimitCase(testDescription: "directory", limit: 4095, error: "'directory'") {
            "command: [/bin/true], directory: /\(Self.text($0 - 1))"
        },
        LimitCase(testDescription: "limit", limit: 100, error: "100") {
            "command: [/bin/true], restart: {limit: \($0) in 1h}"
        },
        LimitCase(testDescription: "log files", limit: 100, error: "100") {
            "command: [/bin/true], logs: {count: \($0)}"
        },
        LimitCase(testDescription: "kept ticks", limit: 1000, error: "1000") {
            "command: [/bin/true], schedule: {every: 1h, history_limit: \($0)}"
        },
        LimitCase(testDescription: "queued ticks", limit: 100, error: "100") {
            "command: [/bin/true], schedule: {every: 1h, overlap: {queue: \($0)}}"
        },
        LimitCase(testDescription: "retries", limit: 100, error: "100") {
            "command: [/bin/true], schedule: {every: 1h, retries: {count: \($0)}}"
        },
    ]

    private static let key = Self.text(Limits.keyBytes)

    private static func read(_ fields: String, under section: String = "jobs") throws -> JobSpec {
        let text = "version: 1\n\(section):\n  a: {\(fields)}\n"
        return try #require(try JobsFile.parse(text: text, file: "f").jobs.first?.spec)
    }

    @Test("A job at a limit passes every decoder and can be launched", arguments: bounds)
    func atLimit(_ bound: LimitCase) throws {
        let spec = try Self.read(bound.fields(bound.limit))
        let json = try JSON.encode(JobDocument(spec))
        #expect(try JSON.decode(JobDocument.self, from: json).spec() == spec)
        for job in [spec] + (try Self.hooks(of: spec)) {
            try Self.checkRoundTrips(of: Self.record(of: job))
            try Self.checkLaunch(of: job)
        }
    }

    @Test("A job above a limit is rejected with an error that names the limit", arguments: bounds)
    func aboveLimit(_ bound: LimitCase) throws {
        let error = #expect(throws: InvalidConfigFileError.self) {
            try Self.read(bound.fields(bound.limit + 1))
        }
        #expect(error?.errors.contains { $0.message.contains(bound.error) } == true)
    }

    @Test(
        "A jobs file that no cluster would accept is rejected by the parser",
        arguments: [
            (jobs: ".queue/q/1: {command: [x]}", error: "reserved for queues"),
            (jobs: "\(ReservedKeyPrefixes.alerts)a: {command: [x]}", error: "reserved for alert"),
            (jobs: "a/b: {queue: {}}", error: "a queue name must be"),
            (
                jobs:
                    "a: {command: [x], number: {of: n, agreed: false}}, b: {command: [x], number: {of: n, agreed: true}}",
                error: "the same 'agreed' setting"
            ),
        ])
    func rejectedByEveryCluster(jobs: String, error text: String) throws {
        let error = #expect(throws: InvalidConfigFileError.self) {
            try JobsFile.parse(text: "version: 1\njobs: {\(jobs)}\n", file: "f")
        }
        #expect(error?.errors.contains { $0.message.contains(text) } == true)
    }

    @Test("A jobs file cannot define more ports than a cluster allows", arguments: [0, 2])
    func portLimit(excess: Int) throws {
        let jobs = (0..<(Limits.jobPortCount + excess) / 2).map {
            "  j\($0): {command: [x], port: {listen: \(2000 + $0), target: \(6000 + $0)}}\n"
        }
        var messages: [String] = []
        do throws(InvalidConfigFileError) {
            _ = try JobsFile.parse(text: "version: 1\njobs:\n" + jobs.joined(), file: "f")
        } catch {
            messages = error.errors.map(\.message)
        }
        #expect(messages == (excess == 0 ? [] : ["a cluster can have at most 2000 ports"]))
    }

    @Test("The largest task can be launched in the largest queue")
    func largestTask() throws {
        let queue = try Self.read(
            "env: {V: \(Self.text(Limits.jobCommandBytes / 2 - 100))}", under: "queues")
        let task = QueuedTask(
            command: ["/bin/true", Self.text(QueuedTask.byteLimit)],
            added: WallTime(milliseconds: 0))
        try Self.checkLaunch(of: task.job(in: queue))
    }

    @Test("The largest job fits in a record together with the longest tick history")
    func largestRecord() throws {
        let spec = try Self.read(
            "command: [/bin/true, \(Self.text(Limits.jobCommandBytes - 11))], "
                + "directory: /\(Self.text(4094)), schedule: {every: 1h, history_limit: 1000}, "
                + "hosts: {require: \(Self.labels(64)), prefer: \(Self.labels(64, from: 200))}")
        var record = Self.record(of: spec)
        var state = ScheduleState(since: WallTime(milliseconds: 0))
        state.outcomes = try (0..<Limits.keptTickCount + 2 * Limits.queuedTickCount).map { number in
            let time = WallTime(milliseconds: Int64(number % 2) << 49)
            let result = TickRunResult(
                host: try HostName(Self.text(Limits.hostNameBytes - 4) + "\(1000 + number)"),
                token: Limits.counter >> (number % 2), termination: .refused(Self.text(80)),
                cause: .spontaneous, attempts: .max, startedAt: WallTime(milliseconds: 1 << 48),
                endedAt: time, wasReplaced: false, details: .init(orphanCount: .max))
            return TickOutcome(time, .ended(result))
        }
        record.schedule = state
        try Self.checkRoundTrips(of: record)
    }

    @Test("The port list is complete even if concurrent applies exceeded the port limit")
    func portList() throws {
        let ports = try (0...JobPortPeerMessage.maxPorts).map {
            (
                try Key(Self.text(Limits.keyBytes - 4) + "\(1000 + $0)"),
                PublishedPort(port: JobPort(.port(1, to: nil)))
            )
        }
        let frame = OpaquePeerMessage.port(.list(Dictionary(uniqueKeysWithValues: ports)))
        #expect(frame.bytes.count < Limits.peerFrameBytes)
        #expect(try OpaquePeerMessage(bytes: frame.bytes) == frame)
    }

    @Test("A revision that is larger than a value in the key-value store is kept")
    func oversizedRevision() throws {
        let host = try SingleHostCluster(fakeGuard: FakeGuard())
        let key = try Key("job")
        let jobs = ["1", Self.text(Limits.entryBytes), "3"].map {
            [(key, JobSpec(command: ["/bin/true", $0], start: .onDemand))]
        }
        let isKept: [Bool] = try host.run { client, promise in
            let service = host.services(of: client)
            service.apply(jobs[0]) { _ in
                service.apply(jobs[1]) { _ in
                    service.apply(jobs[2]) { _ in
                        JobRevisionStore(client).revisions(of: key) {
                            promise.succeed($1.map { $0.job != nil })
                        }
                    }
                }
            }
        }
        #expect(isKept.prefix(2) == [true, true])
        try host.shutDown()
    }

    @Test(
        "Only the typed cause of a failure changes how its alert command runs",
        arguments: [false, true])
    func wordingInAlert(isQueue: Bool) throws {
        var spec = JobSpec(command: ["/a"], directory: "/srv", user: "ops")
        (spec.queue, spec.alertHooks.onFailure) = (isQueue ? QueuePolicy() : nil, ["/page"])
        spec.plan.environmentFiles = [.init(path: "/env", isOptional: false)]
        func hook(_ cause: LaunchFailureCause?) throws -> JobSpec {
            let text = "failed to start: unknown user 'x'; cannot change to its directory; env_file"
            var alert = KeyAlert(.failed, token: 1, host: nil, text)
            alert.launchFailure = cause
            var job = AlertPolicy.JobStatus(
                key: try Key("job"), spec: spec, alert: alert, isHealthy: false, state: nil)
            if isQueue {
                let (id, time) = (TaskFailure.ID(slot: 1, turn: 1), WallTime(milliseconds: 0))
                job.taskFailures = [.init(id: id, task: try Key("t"), alert: alert, seenAt: time)]
            }
            var policy = AlertPolicy()
            let updates = [0, 60_000].flatMap {
                policy.updates([job], at: WallTime(milliseconds: $0), isFirst: true)
            }
            try #require(!updates.isEmpty)
            return AlertHookJobBuilder.job(.init(id: "", updates: updates), id: "", [:])
        }
        let plain = try hook(nil)
        #expect(plain.user == "ops" && plain.directory == "/srv")
        #expect(plain.plan.environmentFiles.count == 1)
        #expect(try hook(.unknownAccount).user == nil)
        #expect(try hook(.directory).directory == nil)
        #expect(try hook(.environmentFile).plan.environmentFiles.isEmpty)
    }

    @Test(
        "The recovery command avoids a missing user, unless the job has run since",
        arguments: [(false, false, nil), (false, true, "ops"), (true, true, nil)]
            as [(Bool, Bool, String?)])
    func recoveryWithMissingUser(isQueue: Bool, isWanted: Bool, user: String?) throws {
        var spec = JobSpec(command: ["/a"], user: "ops")
        (spec.queue, spec.alertHooks.onRecovery) = (isQueue ? QueuePolicy() : nil, ["/resolve"])
        let state = AlertState(
            kind: 2, token: 1, reason: "", at: 0, count: 1, launchFailure: .unknownAccount)
        let job = AlertPolicy.JobStatus(
            key: try Key("job"), spec: spec, alert: nil, isHealthy: isWanted, isWanted: isWanted,
            state: state)
        var policy = AlertPolicy()
        let updates = [0, 5000].flatMap {
            policy.updates([job], at: WallTime(milliseconds: $0), isFirst: true)
        }
        try #require(updates.map(\.state.isOver) == [true])
        #expect(AlertHookJobBuilder.job(.init(id: "", updates: updates), id: "", [:]).user == user)
    }

    // MARK: Helpers

    private static func record(of spec: JobSpec) -> KeyRecord {
        var record = KeyRecord()
        record.job = JobDefinition(spec: spec, generation: 1, isWanted: true, isTransient: false)
        return record
    }

    /// Returns the hook jobs that Holdfast derives from `spec`, each at its maximum size.
    private static func hooks(of spec: JobSpec) throws -> [JobSpec] {
        var jobs: [JobSpec] = []
        if case .run(let command) = spec.number?.onRenumber {
            jobs.append(
                HostSequenceNumberController.job(
                    command.map(\.text), spec, .max, .max, on: SingleHostCluster.host))
        }
        for isOver in [false, true] {
            let state = AlertState(
                kind: 1, token: .max, host: Self.text(63), reason: Self.text(1100), at: 0,
                count: 1, isOver: isOver)
            let updates = try (1000..<1100).map {
                AlertPolicy.Update(key: try Key(Self.text(251) + "\($0)"), spec: spec, state: state)
            }
            guard !updates[0].command.isEmpty else { continue }
            // The last job that fits in the alert text has 4,000 bytes of invalid UTF-8 as its
            // output.
            let output = [updates[16].key: String(repeating: "\u{FFFD}", count: 4000)]
            let job = AlertHookJobBuilder.job(.init(id: "", updates: updates), id: Self.key, output)
            #expect(spec.environment.allSatisfy(job.environment.contains))
            jobs.append(job)
        }
        return jobs
    }

    /// Checks that a record survives a round trip through its own encoding, a peer frame, the store
    /// and a backup.
    private static func checkRoundTrips(of record: KeyRecord) throws {
        #expect(try KeyRecord(bytes: record.bytes) == record)
        let id = Identifier128(high: 1, low: 1)
        let register = RegisterID.key(try Key(Self.key))
        let accepted = Accepted(
            ballot: Ballot(counter: Limits.counter, incarnation: 1), value: record.bytes)
        let envelope = Envelope(
            cluster: id, version: 1, acceptor: id, messages: [.chosen(register, accepted)])
        #expect(try Envelope(bytes: envelope.bytes) == envelope)

        let directory = try TemporaryTestDirectory.make("limits")
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let store = try AcceptorStore(
            directory: directory + "/data", host: SingleHostCluster.host, freshIdentity: id)
        try store.commit([.accepted(register, accepted)], commitNumber: 1)
        #expect(try store.load().registers == [register: accepted])

        let row = BackupFile.Row(
            register: register, counter: Limits.counter, incarnation: 1, value: record.bytes)
        let head = BackupFile.Header(
            cluster: id, name: "prod", host: SingleHostCluster.host, release: "1",
            createdAt: WallTime(milliseconds: 0), maxLeaseDuration: .seconds(6),
            desiredVoterCount: 5, replacementDelay: .seconds(60))
        var (writer, reader) = (BackupWriter(), BackupReader())
        let bytes = writer.encodeHeader(head) + writer.encodeRows([row, row]) + writer.encodeEnd()
        #expect(try reader.append(bytes) == [row, row])
    }

    /// Checks that the guard can decode the launch spec of a job, including the largest values that
    /// Holdfast adds.
    private static func checkLaunch(of spec: JobSpec) throws {
        var spec = spec
        // Schedules, ports and queues add these variables before the launch spec is built.
        for name in ["TICK", "ATTEMPT", "PORT", "QUEUE", "TASK"] {
            spec.environment.append(.init(name: "HOLDFAST_" + name, value: Self.text(200)))
        }
        spec.environment.append(.init(name: "PORT", value: "65535"))
        spec.environment.append(.init(name: "HOME", value: Self.text(Limits.textBytes)))
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let promise = loop.makePromise(of: LaunchSpec.self)
        loop.execute { [spec] in
            LaunchSpecBuilder(
                host: SingleHostCluster.host, policy: SingleHostCluster.policy(),
                threads: .singleton, loop: loop
            )
            .prepare(RunID(key: Self.key, token: .max), epoch: 1, spec, number: .max) {
                promise.completeWith($0.mapError { $0 })
            }
        }
        var launch = try promise.futureResult.wait()
        launch.supplementaryGroups = Array(0..<UInt32(Limits.groupCount))
        #expect(try GuardFrame.decodeRequest(GuardFrame.encode(.launch(launch))) == .launch(launch))
    }
}
