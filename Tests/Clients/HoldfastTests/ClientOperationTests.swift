import Holdfast
import HoldfastAPISupport
import Testing

/// Tests the methods of the library that return API documents, against a single-host agent.
///
/// The tests of the command line cover the remaining methods, because the commands call them.
@Suite("Client operations", .timeLimit(.minutes(10)))
struct ClientOperationTests {
    private static func withClient(
        _ body: (TestServer, HoldfastClient) async throws -> Void
    ) async throws {
        let server = try TestServer()
        defer { server.stop() }
        try await body(server, HoldfastClient(socket: server.socket))
    }

    private static func code(of call: () async throws -> some Any) async -> HoldfastError.Code? {
        await #expect(throws: HoldfastError.self) { _ = try await call() }?.code
    }

    @Test("A scheduled job is applied, inspected, paused, run and deleted")
    func schedules() async throws {
        try await Self.withClient { _, holdfast in
            let job = try JobDocument(
                json: #"{"shell": "backup", "schedule": {"cron": "0 2 1 1 *"}}"#)
            let result = try await holdfast.apply([
                .init(key: "backup", job: job),
                .init(key: "web", job: ["command": ["/bin/sleep", "9"]]),
            ])
            #expect(result.results.map(\.outcome) == [.created, .created])
            #expect(
                try await holdfast.call(EndpointRequest(.listTimers)).timers.map(\.key) == [
                    "backup"
                ])
            #expect(
                try await holdfast.call(EndpointRequest(.nextTicks, "backup").with(.tickCount, 1))
                    .ticks.count == 1)
            #expect(try await holdfast.pauseSchedule("backup", for: .seconds(60)).state == .paused)
            #expect(try await holdfast.resumeSchedule("backup").state == .scheduled)
            #expect(
                await Self.code {
                    try await holdfast.call(EndpointRequest(.acknowledgeTick, "backup"))
                } == .conflict)
            try await holdfast.runNow("backup")
            #expect(await Self.code { try await holdfast.runNow("backup") } == .busy)
            #expect(await Self.code { try await holdfast.tickHistory(of: "web") } == .conflict)
            #expect(await Self.code { try await holdfast.tickHistory(of: "x") } == .notFound)
            #expect(try await holdfast.call(EndpointRequest(.auditSchedules)).findings.isEmpty)
            #expect(
                try await holdfast.call(
                    EndpointRequest(
                        .deleteJobs, body: BulkJobDeletionRequest(keys: ["backup", "x"]))
                ).unknownKeys == ["x"])
        }
    }

    @Test("A task is added once, listed, retried and deleted")
    func queues() async throws {
        try await Self.withClient { _, holdfast async throws in
            var request = TaskRequest(command: ["/bin/true"])
            (request.key, request.delay) = ("pay", 3600)
            #expect(await Self.code { try await holdfast.addTask(request, to: "q") } == .notFound)
            request.create = true
            #expect(try await holdfast.addTask(request, to: "q").created == true)
            #expect(try await holdfast.addTask(request, to: "q").created == false)
            #expect(try await holdfast.queues().queues.map(\.queue) == ["q"])
            #expect(try await holdfast.tasks(in: "q").tasks.map(\.id) == ["pay"])
            #expect(try await holdfast.tasks(in: "q", states: [.failed]).tasks.isEmpty)
            #expect(try await holdfast.task("pay", in: "q").state == .pending)
            #expect(try await holdfast.pauseQueue("q", for: .seconds(60)).pausedUntil != nil)
            #expect(try await holdfast.queue("q", wait: .milliseconds(10)).paused == true)
            #expect(try await holdfast.resumeQueue("q").paused == nil)
            #expect(
                await Self.code { try await holdfast.retryTask("pay", in: "q", ifIn: [.held]) }
                    == .conflict)
            #expect(try await holdfast.deleteTask("pay", in: "q").state == .deleted)
            #expect(await Self.code { try await holdfast.task("x", in: "q") } == .notFound)
            request.delay = .nan
            #expect(
                await Self.code { try await holdfast.addTask(request, to: "q") } == .invalidRequest)
        }
    }

    @Test("The output of a job is followed, and a stream without 'follow' ends")
    func logsAndEvents() async throws {
        try await Self.withClient { server, holdfast in
            let token = try await holdfast.run("k", ["command": ["/bin/sleep", "9"]]).token.rawValue
            let followed = try await holdfast.logs(of: "k", follow: true)
            server.fakeGuard.write("k", "one\n")
            let part = try await followed.first { !$0.bytes.isEmpty }
            #expect(part?.bytes == Array("one\n".utf8) && part?.run == token)
            let all = try await holdfast.logs(of: "k").reduce([UInt8]()) { $0 + $1.bytes }
            #expect(all == Array("one\n".utf8))
            #expect(await Self.code { try await holdfast.logs(of: "x") } == .notFound)
            let events = try await holdfast.call(
                EndpointRequest(.listEvents).with(.eventKey, text: "k")
            ).events
            #expect(events.contains { $0.kind == "started" })
        }
    }

    @Test("Membership calls report the hosts, and their errors have the documented codes")
    func membership() async throws {
        try await Self.withClient { _, holdfast async throws in
            #expect(
                try await holdfast.call(EndpointRequest(.listHosts)).hosts.map(\.host) == ["h1"])
            #expect(try await holdfast.call(EndpointRequest(.listVoters)).voters == ["h1"])
            #expect(try await holdfast.call(EndpointRequest(.previewBalance)).moves.isEmpty)
            let codes = [
                await Self.code {
                    try await holdfast.call(
                        EndpointRequest(.createCluster).with(.newClusterName, "other"))
                },
                await Self.code { try await holdfast.call(EndpointRequest(.invite)) },
                await Self.code { try await holdfast.call(EndpointRequest(.leave)) },
                await Self.code { try await holdfast.call(EndpointRequest(.drainHost, "h9")) },
                await Self.code {
                    try await holdfast.call(
                        EndpointRequest(.uploadBackup, bytes: [1]).with(.offset, 0))
                },
            ]
            #expect(codes.allSatisfy { $0 == .conflict }, "\(codes)")
            #expect(
                await Self.code {
                    try await holdfast.call(EndpointRequest(.setVoterCount).with(.voterCount, 2))
                } == .invalidRequest)
            #expect(
                await Self.code {
                    try await holdfast.call(EndpointRequest(.join).with(.invitation, text: "x"))
                } == .invalidRequest)
        }
    }

    @Test("A backup is validated and described, and an error of the receiver ends it")
    func backup() async throws {
        try await Self.withClient { _, holdfast in
            try await holdfast.put("k", "v")
            var byteCount = 0
            let summary = try await holdfast.backup { byteCount += $0.count }
            #expect(summary.cluster == "dev" && summary.recordCount > 0)
            #expect(summary.byteCount == byteCount)
            await #expect(throws: TestFailure.self) {
                try await holdfast.backup { _ in throw TestFailure("the disk is full") }
            }
        }
    }
}
