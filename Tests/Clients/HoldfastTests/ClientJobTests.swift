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

    @Test("run creates a job once with the given definition, and whereis finds it")
    func runCreatesJobOnce() async throws {
        try await Self.withClient { server, holdfast in
            let job: JobDocument = [
                "command": ["/bin/sleep", "\"1\" ä"], "env": ["A": "b=c"], "directory": "/tmp",
                "user": "app", "group": "app",
                "hosts": ["require": ["zone": "eu"], "prefer": ["disk": "ssd"]],
                "restart": "always", "start": "on-demand",
                "on_quorum_loss": "kill", "stop": ["grace": "2500ms"],
            ]
            let failure = await #expect(throws: HoldfastError.self) {
                try await holdfast.run("full", job, wait: .zero)
            }
            #expect(failure?.code == .notReady && failure?.cause.contains("host") == true)
            let spec = try await holdfast.describe("full").job?.spec()
            #expect(spec?.command == ["/bin/sleep", "\"1\" ä"])
            #expect(spec?.environment.map { "\($0.name):\($0.value)" } == ["A:b=c"])
            #expect(spec?.directory == "/tmp")
            #expect(spec?.user == "app" && spec?.group == "app")
            #expect(spec?.placement.require == [Label(name: "zone", value: "eu")])
            #expect(spec?.placement.prefer == [Label(name: "disk", value: "ssd")])
            #expect(spec?.restart.condition == .always)
            #expect(spec?.start == .onDemand)
            #expect(spec?.onQuorumLoss == .kill)
            #expect(spec?.stop.grace == .milliseconds(2500))
            let status = try await holdfast.run("k", ["command": ["/bin/sleep", "1"]])
            #expect(status.host == "h1" && status.pid == 4121)
            #expect(try status.token.rawValue == server.call(.getKey, "k").token)
            #expect(try await holdfast.run("k", ["command": ["other"]]).token == status.token)
            #expect(try await holdfast.whereis("k").pid == status.pid)
            #expect(try await holdfast.keys().map(\.key) == ["full", "k"])
        }
    }

    @Test("A job can be stopped, started, restarted and deleted")
    func lifecycleOperations() async throws {
        try await Self.withClient { _, holdfast in
            _ = try await holdfast.run("k", ["command": ["sleep", "1"]])
            let stopped = try await holdfast.stop("k")
            #expect(stopped.state == .stopped)
            #expect(stopped.host == nil)
            #expect(try await holdfast.start("k").state == .running)
            #expect(try await holdfast.restart("k").pid == 4123)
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
            _ = try await holdfast.run("k", ["command": ["sleep", "1"]])
            _ = try await holdfast.whereis("k", wait: .seconds(2))
            _ = try await holdfast.whereis("k", startIfNeeded: false)
            #expect(try await holdfast.whereisStale("k").basis == .cached)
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
                try await holdfast.run("k", ["command": []])
            }
            #expect(failure?.code == .invalidRequest)
            #expect(failure?.cause.contains("'command' is empty") == true)
            #expect(try server.call(.listKeys).keys.isEmpty)
        }
    }

    @Test("status reports the host and quorum counts")
    func clusterStatus() async throws {
        try await Self.withClient { server, holdfast in
            let status = try await holdfast.call(EndpointRequest(.status))
            #expect(status.quorum.ok)
            #expect(status.host == "h1" && status.quorum.of == 1)
            try server.reportNoQuorum()
            let minority = try await holdfast.call(EndpointRequest(.status))
            #expect(!minority.quorum.ok && minority.quorum.have == 1)
            #expect(minority.quorum.of == 3 && minority.quorum.need == 2)
        }
    }

    @Test(
        "An event stream starts when the call returns and closes when its task is canceled")
    func eventStream() async throws {
        try await Self.withClient { server, holdfast in
            let stream = ScriptedStream(events: .followEvents, of: server)
            let events = try await holdfast.stream(EndpointRequest(.followEvents))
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
            for try await event in try await holdfast.stream(
                EndpointRequest(.followEvents).with(.sinceIndex, 0)
            ).prefix(0) {
                Issue.record("\(event)")
            }
            try await server.waitUntil("the subscription to end") { _ in stream.openCount == 0 }
        }
    }
}
