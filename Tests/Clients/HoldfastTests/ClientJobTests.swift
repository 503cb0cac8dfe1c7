import Holdfast
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

/// Tests the client library's job and cluster operations against a single-host agent.
@Suite("Client job operations", .timeLimit(.minutes(10)))
struct ClientJobTests {
    private static func withClient(
        _ body: (TestServer, HoldfastClient) async throws -> Void
    ) async throws {
        let server = try TestServer()
        defer { server.stop() }
        try await body(server, HoldfastClient(socket: server.socket))
    }

    @Test("A job's probes, hooks and limits mean the same as in a jobs file")
    func supervisionFields() throws {
        var job = Job(command: ["a"])
        (job.summary, job.move, job.pidFile, job.successCodes) = ("s", .never, "/p", [0, 3])
        job.ready = .init(waitsForNotification: true, probe: .tcp(port: 1), timeout: .seconds(9))
        job.health = .init(probe: .http(path: "/h", port: 2), interval: .seconds(2), retries: 5)
        job.preStart = [.init(["b"]), .init(["c"], runsAsRoot: true)]
        (job.environmentFiles, job.dependencies, job.stopCommand) = (["-/e"], ["db"], ["d"])
        (job.reload, job.runtimeDirectory, job.stateDirectory) = (.signal("HUP"), "r", "t")
        (job.ulimits, job.capabilities, job.protections) = (["nofile": "1:2"], [], [.home, .tmp])
        job.limits = .init(memoryBytes: 1 << 30, cpus: 0.5, pids: 8)
        let text = """
            {version: 1, jobs: {a: {command: [a], description: s, pid_file: /p,
              restart: {policy: on-failure, move_after: never}, success_codes: [0, 3],
              ready: {notify: true, tcp: 1, timeout: 9s}, pre_start: [[b], {command: [c], user: root}],
              health: {http: {path: /h, port: 2}, interval: 2s, retries: 5}, env_file: -/e,
              depends_on: db, stop: {command: [d]}, reload: HUP, runtime_directory: r,
              state_directory: t, ulimits: {nofile: "1:2"}, capabilities: [], protect: [tmp, home],
              limits: {memory: 1G, cpus: 0.5, pids: 8}}}}
            """
        #expect(try job.document.spec() == JobsFile.parse(text: text, file: "f").jobs[0].spec)
    }

    @Test("run creates a job once with the given definition, and whereis finds it")
    func runCreatesJobOnce() async throws {
        try await Self.withClient { server, holdfast in
            let job = Job(
                command: ["/bin/sleep", "\"1\" ä"], environment: ["A": "b=c"], directory: "/tmp",
                user: "app", group: "app", requiredLabels: ["zone": "eu"],
                preferredLabels: ["disk": "ssd"], restart: .always, startsOnDemand: true,
                onQuorumLoss: .kill, stopGrace: .milliseconds(2500))
            // No host has the required label, so this job does not start.
            #expect(try await holdfast.run("full", job, wait: nil).location == nil)
            let spec = try await holdfast.describe("full").job?.spec()
            #expect(spec?.command == job.command)
            #expect(spec?.environment.map { "\($0.name):\($0.value)" } == ["A:b=c"])
            #expect(spec?.directory == "/tmp")
            #expect(spec?.user == "app" && spec?.group == "app")
            #expect(spec?.placement.require == [Label(name: "zone", value: "eu")])
            #expect(spec?.placement.prefer == [Label(name: "disk", value: "ssd")])
            #expect(spec?.restart.condition == .always)
            #expect(spec?.start == .onDemand)
            #expect(spec?.onQuorumLoss == .kill)
            #expect(spec?.stop.grace == .milliseconds(2500))
            let status = try await holdfast.run("k", Job(command: ["/bin/sleep", "1"]))
            #expect(status.state == .running)
            #expect(status.location?.description == "h1 4121")
            #expect(try status.token?.rawValue == server.call(.getKey, "k").token)
            #expect(try await holdfast.run("k", Job(command: ["other"])) == status)
            #expect(try await holdfast.whereis("k") == status)
            #expect(try await holdfast.keys().map(\.key) == ["full", "k"])
        }
    }

    @Test("A job can be stopped, started, restarted and deleted")
    func lifecycleOperations() async throws {
        try await Self.withClient { _, holdfast in
            _ = try await holdfast.run("k", Job(command: ["sleep", "1"]))
            let stopped = try await holdfast.stop("k")
            #expect(stopped.state == .stopped)
            #expect(stopped.location == nil)
            #expect(try await holdfast.start("k").state == .running)
            #expect(try await holdfast.restart("k").location?.processID == 4123)
            try await holdfast.stop("k")
            try await holdfast.deleteJob("k")
            let failure = await #expect(throws: HoldfastError.self) {
                try await holdfast.whereis("k")
            }
            #expect(failure?.code == .notFound)
        }
    }

    @Test("whereis sends its start, wait and stale options to the agent")
    func whereisOptions() async throws {
        try await Self.withClient { server, holdfast in
            _ = try await holdfast.run("k", Job(command: ["sleep", "1"]))
            _ = try await holdfast.whereis("k", wait: .seconds(2))
            _ = try await holdfast.whereis("k", startIfNeeded: false)
            #expect(try await holdfast.whereisStale("k").isConsistent == false)
            let requests = server.requests(to: .getKey)
            #expect(requests.map { $0[.start] } == [true, false, false])
            #expect(requests.map { $0[.wait] } == [.seconds(2), nil, nil])
            #expect(requests.map { $0[.stale] } == [false, false, true])
        }
    }

    @Test("An invalid job is rejected with a reason")
    func invalidJob() async throws {
        try await Self.withClient { server, holdfast async throws in
            let failure = await #expect(throws: HoldfastError.self) {
                try await holdfast.run("k", Job(command: []))
            }
            #expect(failure?.code == .invalidRequest)
            #expect(failure?.cause.contains("'command' is empty") == true)
            #expect(try server.call(.listKeys).keys.isEmpty)
        }
    }

    @Test("status reports the host and quorum counts")
    func clusterStatus() async throws {
        try await Self.withClient { server, holdfast in
            let status = try await holdfast.status()
            #expect(status.hasQuorum)
            #expect(status.host == "h1" && status.voterCount == 1)
            try server.reportNoQuorum()
            let minority = try await holdfast.status()
            #expect(!minority.hasQuorum && minority.reachableVoterCount == 1)
            #expect(minority.voterCount == 3 && minority.quorumSize == 2)
        }
    }

    @Test(
        "An event stream starts when the call returns and closes when its task is canceled")
    func eventStream() async throws {
        try await Self.withClient { server, holdfast in
            let stream = ScriptedStream(events: .followEvents, of: server)
            let events = try await holdfast.events()
            for index in UInt64(1)...3 {
                try stream.send(
                    EventDocument(
                        index: index, at: TestServer.time, kind: "test", text: "event \(index)"))
            }
            let (received, receivedAll) = (LockedValue<[String]>([]), AsyncLatch())
            let task = Task {
                for try await event in events {
                    received.update { $0.append(event.text) }
                    if event.index == 3 { receivedAll.signal() }
                }
                return "ended"
            }
            await receivedAll.wait()
            task.cancel()
            #expect(try await task.value == "ended")
            #expect(received.value == ["event 1", "event 2", "event 3"])
            try await server.waitUntil("the subscription to end") { _ in stream.openCount == 0 }
        }
    }

    @Test("An event stream closes its connection when it is no longer referenced")
    func droppedEventStream() async throws {
        try await Self.withClient { server, holdfast in
            let stream = ScriptedStream(events: .followEvents, of: server)
            for try await event in try await holdfast.events(since: 0).prefix(0) {
                Issue.record("\(event)")
            }
            try await server.waitUntil("the subscription to end") { _ in stream.openCount == 0 }
        }
    }
}
