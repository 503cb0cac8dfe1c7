import HoldfastAPI
import HoldfastAPISupport
import HoldfastCommand
import HoldfastCore
import HoldfastGuardCore
import Testing

@Suite("Readiness, causes, reloads and signals")
struct SupervisionCommandTests {
    private static func withJob(
        _ fields: String, _ body: (TestServer, ([String]) throws -> CommandOutput) throws -> Void
    ) throws {
        let server = try TestServer()
        defer { server.stop() }
        try server.apply(["web"], #"{"command":["/bin/sleep","60"],\#(fields)}"#)
        try TestServer.poll(for: "the launch") { server.fakeGuard.isRunning("web") }
        try body(server) { try CommandOutput.runCLI($0, socket: server.socket) }
    }

    private static func report(_ server: TestServer, isReady: Bool, _ text: String? = nil) throws {
        server.fakeGuard.report(
            "web", .status(RunStatus(processID: 5000, isReady: isReady, text: text)))
        try TestServer.poll(for: "the status") {
            let document = try server.call(.getKey, "web")
            return document.pid == 5000 && document.ready == isReady
        }
    }

    @Test("A run is starting until it is ready, and only whereis without --timeout names it")
    func starting() throws {
        try Self.withJob(#""ready":"notify","description":"The shop""#) { server, run in
            try Self.report(server, isReady: false, "loading")
            #expect(try run(["whereis", "web"]).output == "h1 5000\n")
            let waited = try run(["whereis", "web", "--timeout", "50ms"])
            #expect(waited.status == 3 && waited.errorOutput.contains("is not ready"))
            #expect(
                try run(["ps"]).output.contains(
                    "waiting up to 1m30s for READY=1; loading; The shop"))
            #expect(try server.call(.status).jobs.starting == 1)
            try Self.report(server, isReady: true)
            #expect(try run(["start", "web"]).output == "h1 5000\n")
        }
    }

    @Test("A signal reaches a starting run, a reload does not, and both name one token")
    func reloadAndSignal() throws {
        try Self.withJob(#""ready":"notify","reload":"HUP""#) { server, run in
            try Self.report(server, isReady: false)
            #expect(try run(["signal", "web", "usr1"]).output == "h1 5000\n")
            #expect(try run(["reload", "web"]).status == 75)
            try Self.report(server, isReady: true)
            #expect(try run(["reload", "web"]).status == 0)
            #expect(try server.failure(of: "POST /v1/keys/web/reload?token=999999")?.status == 409)
            #expect(try server.failure(of: "POST /v1/keys/web/signal?signal=99")?.status == 400)
            #expect(server.fakeGuard.controls == [.signal(10), .signal(1)])
            let audit = try run(["events", "--audit"]).output
            #expect(audit.contains("signal USR1 by") && audit.contains("reload by"), "\(audit)")
        }
    }

    @Test("The result of a reload command is the answer, and a request is not repeated")
    func reloadCommand() throws {
        try Self.withJob(#""reload":["/bin/false"]"#) { server, run in
            try Self.report(server, isReady: true)
            server.fakeGuard.answerControls(with: .failed("exited with status 1"))
            let failed = try run(["reload", "web"])
            #expect(
                failed.status == 1 && failed.errorOutput.contains("on h1: exited with status 1"))
            server.fakeGuard.answerControls(with: nil)
            #expect(try server.failure(of: "POST /v1/keys/web/reload?wait=0.05")?.status == 504)
            let busy = try server.failure(of: "POST /v1/keys/web/reload")
            #expect(busy?.why.contains("still in progress") == true)
            #expect(server.fakeGuard.controls.count == 2)
        }
    }

    @Test("A job without a reload field, or without a run, is refused with advice")
    func refusals() throws {
        try Self.withJob(#""restart":"never""#) { server, run in
            #expect(try run(["reload", "web"]).status == 65)
            server.fakeGuard.exit("web")
            try TestServer.poll(for: "the end") { try server.call(.getKey, "web").token == nil }
            let ended = try run(["signal", "web", "HUP"])
            #expect(ended.status == 3 && ended.errorOutput.contains("holdfast start web"))
        }
    }

    @Test("An unhealthy run is reported with its cause, and only its owner sees its output")
    func unhealthy() throws {
        try Self.withJob(#""ready":"notify","restart":"never""#) { server, run in
            try Self.report(server, isReady: true, "hidden")
            let stranger = try server.serve(as: .init(userID: 4242, groupID: 4242))
            func reveals(_ path: String, on socket: String?) throws -> Bool {
                let response = try server.send("GET /v1/\(path)", on: socket)
                try #require(response.status == 200)
                return String(decoding: response.body, as: UTF8.self).contains("hidden")
            }
            try TestServer.poll(for: "the text") { try reveals("keys/web", on: nil) }
            #expect(try !reveals("keys/web", on: stranger) && !reveals("keys", on: stranger))

            let details = RunDetails(message: "the probe failed", lastLine: "hidden\u{1B}")
            server.fakeGuard.report("web", .failed(.unhealthy, details))
            try TestServer.poll(for: "the history") { try reveals("keys/web/runs", on: nil) }
            #expect(try server.call(.getKey, "web").last?.cause == .unhealthy)
            for path in ["keys", "keys?brief", "keys/web", "keys/web/runs", "events", "status"] {
                #expect(try !reveals(path, on: stranger), "\(path)")
            }
            for command in [["history", "web"], ["why", "web"], ["ps", "--failed"], ["status"]] {
                let text = try run(command).output
                #expect(text.contains("unhealthy: the probe failed"), "\(command): \(text)")
                #expect(!text.contains("\u{1B}"))
            }
        }
    }

    @Test("Sizes have at most five characters")
    func sizes() {
        let sizes: [UInt64] = [0, 1536, 102_350, 1_023_487, 1_023_488, 13_107_200, 5 << 30, .max]
        #expect(
            sizes.map(RunFormat.size)
                == ["0.0K", "1.5K", "100K", "999K", "1.0M", "12.5M", "5.0G", "16.0E"])
    }
}
