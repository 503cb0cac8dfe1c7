import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastNode
import HoldfastServer
import HoldfastSpec
import Testing

@testable import HoldfastDaemon

@Suite("Dashboard")
struct DashboardTests {
    private static let name = #"<i>"a" & b"#
    private static let key = "key=" + PercentEncoding.encode(Self.name)
    private static let pages = [
        "", "jobs", "job?\(Self.key)", "job?key=nightly", "schedules", "queues", "queue?key=mail",
        "task?key=mail&id=t1", "locks", "hosts", "events", "events?before=999999", "alerts",
        "output?\(Self.key)",
    ]

    private static func get(
        _ server: TestServer, _ target: String, on socket: String? = nil
    ) throws -> (status: Int, text: String) {
        let (status, body) = try server.send("GET \(target)", on: socket)
        return (status, String(decoding: body, as: UTF8.self))
    }

    /// Creates a failed job, a schedule and a failed task, whose sensitive parts contain `secret`.
    private static func populate(_ server: TestServer) throws {
        try server.run(
            Self.name,
            #"{"command":["/bin/x","secret-argument"],"env":{"A":"password"},"restart":"never"}"#)
        server.fakeGuard.write(Self.name, "<b>secret-output\n")
        try TestServer.poll(for: "the output") {
            try Self.get(server, "/ui/output?\(Self.key)").text.contains("secret-output")
        }
        server.fakeGuard.exit(Self.name, code: 3)
        try server.apply(["nightly"], #"{"command":["/bin/x"],"schedule":{"cron":"0 0 29 2 *"}}"#)
        var task = TaskRequest(command: ["/bin/x", "secret-task"])
        (task.key, task.create) = ("t1", true)
        try server.call(EndpointRequest(.addTask, "mail", body: task))
        try TestServer.poll(for: "the task") { server.fakeGuard.isRunning(".queue/mail/1") }
        server.fakeGuard.exit(".queue/mail/1", code: 1)
        try TestServer.poll(for: "the failures") {
            try server.call(.listKeys).keys.count(where: \.hasFailed) == 2
        }
    }

    @Test("The overview leads to a failed run and its output, and all text is escaped")
    func failedRun() throws {
        let server = try TestServer()
        defer { server.stop() }
        try Self.populate(server)
        for page in Self.pages where !page.hasPrefix("output") {
            let (status, text) = try Self.get(server, "/ui/" + page)
            #expect(status == 200, "\(page): \(text.prefix(200))")
            #expect(!text.contains("<i>") && !text.contains("<b>secret"), "\(page)")
            #expect(!text.contains("password"), "\(page)")
        }
        let overview = try Self.get(server, "/ui/").text
        #expect(overview.contains("<h1>2 jobs failed</h1>"))
        #expect(overview.contains(#"href="job?\#(Self.key)">&lt;i&gt;&quot;a&quot; &amp; b</a>"#))
        #expect(overview.contains(#"<span class="kind bad">run-failed</span>"#))
        let token = try #require(try server.call(.getKey, Self.name).last?.token)
        let run = try Self.get(server, "/ui/job?\(Self.key)&run=\(token)").text
        #expect(run.contains("&lt;b&gt;secret-output") && run.contains("exited 3"))
        #expect(try !Self.get(server, "/ui/job?\(Self.key)&run=1").text.contains("secret-output"))
        #expect(try Self.get(server, "/ui/job?key=nightly").text.contains("-02-29"))
        let failed = try Self.get(server, "/ui/jobs?state=failed&q=a+%26").text
        #expect(failed.contains(Self.key) && !failed.contains("key=mail"))
        #expect(try Self.get(server, "/ui/queue?key=mail").text.contains("Failed and held tasks"))
        let unknown = try Self.get(server, "/ui/job?key=nightli")
        #expect(unknown.status == 404 && unknown.text.contains("did you mean &#39;nightly&#39;?"))
        #expect(try Self.get(server, "/ui/job?key=nightly&run=x").status == 400)
    }

    @Test("Commands, tasks, output and buttons appear only for clients that have the right")
    func access() throws {
        let server = try TestServer()
        defer { server.stop() }
        try Self.populate(server)
        let lock = try Key("deploy")
        try server.withState {
            $0.node.events.append(
                ClusterEventLogEntry(kind: .locked, key: lock, text: "locked by user alice"),
                at: WallTime(milliseconds: 0))
        }
        func everyPage(_ prefix: String, on socket: String?) throws -> String {
            try Self.pages.map { page in
                let query = (page.contains("?") ? "&" : "?") + "controls=1&notice=forged"
                return try Self.get(server, prefix + page + query, on: socket).text
            }.joined()
        }
        let viewer = try server.serve(as: APIClientIdentity(userID: 54_321, groupID: 54_321))
        let closed = try server.serveStatusPage(visibility: .nothing)
        let clients = [
            ("operator", try everyPage("/ui/", on: nil), secrets: true, buttons: true),
            ("viewer", try everyPage("/ui/", on: viewer), false, false),
            ("state", try everyPage("/", on: server.serveStatusPage()), false, false),
            ("nothing", try everyPage("/", on: closed), false, false),
            (
                "everything",
                try everyPage("/", on: server.serveStatusPage(visibility: .everything)),
                true, false
            ),
        ]
        for (client, text, secrets, buttons) in clients {
            for secret in ["secret-argument", "secret-output", "secret-task"] {
                #expect(text.contains(secret) == secrets, "\(client): \(secret)")
            }
            for control in [#"<form method="post""#, #"value="retry""#, "forged"] {
                #expect(text.contains(control) == buttons, "\(client): \(control)")
            }
            #expect(text.contains("Show the output") == secrets, "\(client)")
            #expect(text.contains("nightly") == (client != "nothing"), "\(client)")
            let seesUsers = !["state", "nothing"].contains(client)
            for part in [">audit<", "alice"] {
                #expect(text.contains(part) == seesUsers, "\(client): \(part)")
            }
        }
        #expect(clients[0].1.contains(#"data-confirm="Run nightly now?""#))
        #expect(try !Self.get(server, "/ui/job?key=nightly").text.contains(#"method="post""#))
        #expect(try Self.get(server, "/", on: closed).status == 403)
        #expect(try Self.get(server, "/metrics", on: closed).status == 200)
        #expect(try server.send("POST /ui/action").status == 405)
    }

    @Test("Errors on the open address neither name a lock's user nor quote the configuration")
    func errors() throws {
        let server = try TestServer()
        defer { server.stop() }
        let holder = try RawSocket(server.socket)
        let body = #"{"pid":\#(getpid()),"scope":"connection"}"#
        holder.transmit(
            "POST /v1/locks/deploy HTTP/1.1\r\ncontent-length: \(body.utf8.count)\r\n\r\n\(body)")
        try TestServer.poll(for: "the lock") {
            try Self.get(server, "/ui/output?key=deploy").text.contains("held by")
        }
        try server.withState {
            $0.node.rejectedConfiguration = .init(file: "/a", copy: "/b", reason: "'hunter2'")
        }
        let open = try server.serveStatusPage()
        #expect(try Self.get(server, "/ui/output?key=deploy").text.contains("of user"))
        #expect(try !Self.get(server, "/output?key=deploy", on: open).text.contains("of user"))
        let overview = try Self.get(server, "/", on: open).text
        #expect(overview.contains("/a cannot be used") && !overview.contains("hunter2"))
        #expect(try !Self.get(server, "/readyz", on: open).text.contains("hunter2"))
        _ = consume holder
    }

    @Test("The page of a queue says why it has failed, and pauses or resumes it")
    func queue() throws {
        let server = try TestServer()
        defer { server.stop() }
        try Self.populate(server)
        func page() throws -> String { try Self.get(server, "/ui/queue?key=mail&controls=1").text }
        #expect(try page().contains(#"class="message bad">a task failed"#))
        #expect(try page().contains(#"value="pause-queue""#))
        #expect(try page().contains(#"value="retry-failed""#))
        #expect(try page().contains(">0 succeeded<") && page().contains(">1 failed<"))
        for (state, isListed) in [("failed", true), ("pending", false)] {
            let text = try Self.get(server, "/ui/queue?key=mail&state=\(state)").text
            #expect(text.contains("The queue has no \(state) tasks") != isListed)
        }
        #expect(try Self.get(server, "/ui/queue?key=mail&state=x").status == 400)
        #expect(
            try Self.get(server, "/metrics", on: server.serveStatusPage()).text
                .contains(#"holdfast_queue_tasks{key="mail",state="failed"} 1"#))
        try server.call(EndpointRequest(.pauseQueue, "mail"))
        #expect(try page().contains(#"value="resume-queue""#))
        #expect(try page().contains("paused until resumed"))
        try server.call(EndpointRequest(.pauseSchedule, "nightly"))
        #expect(try Self.get(server, "/ui/jobs?q=nightly").text.contains(#"warn">paused<"#))
    }

    @Test("The overview shows the warnings of status, and scheduled runs displace no event")
    func overview() throws {
        let server = try TestServer()
        defer { server.stop() }
        try server.apply(["nightly"], #"{"command":["/bin/x"],"schedule":{"cron":"0 0 29 2 *"}}"#)
        try server.apply(["broken"], #"{"command":["no-such-x"],"start":"on-demand"}"#)
        let key = try Key("nightly")
        try server.withState { state in
            for kind in [.hostDown]
                + Array(repeating: ClusterEventLogEntry.Kind.started, count: 200)
            {
                state.node.events.append(
                    ClusterEventLogEntry(kind: kind, key: key, text: ""),
                    at: WallTime(milliseconds: 0))
            }
        }
        try TestServer.poll(for: "the warning") {
            try Self.get(server, "/ui/").text.contains("cannot run on h1")
        }
        let open = try Self.get(server, "/", on: server.serveStatusPage()).text
        #expect(open.contains(">host-down<") && !open.contains(">started<"))
        #expect(open.contains("cannot run on h1") && !open.contains("no-such-x"))
    }

    @Test("The link of an event leads to the events of a job that no longer exists")
    func deletedJob() throws {
        let server = try TestServer()
        defer { server.stop() }
        try server.apply(["gone"], #"{"command":["/bin/x"],"schedule":{"cron":"0 0 29 2 *"}}"#)
        try server.call(EndpointRequest(.deleteJobs, body: BulkJobDeletionRequest(keys: ["gone"])))
        try TestServer.poll(for: "the event") {
            try Self.get(server, "/ui/job?key=gone").text.contains("job deleted")
        }
    }

    @Test("A user who has no access to the API has none to the dashboard")
    func noAccess() throws {
        let server = try TestServer(access: .init(agentUserID: getuid(), others: .nothing))
        defer { server.stop() }
        let stranger = try server.serve(as: APIClientIdentity(userID: 54_321, groupID: 54_321))
        #expect(try Self.get(server, "/ui/", on: stranger).status == 403)
    }

    @Test("A host that is not in a cluster says so")
    func noCluster() throws {
        let server = try TestServer(isInCluster: false)
        defer { server.stop() }
        #expect(try Self.get(server, "/ui/").text.contains("<h1>This host is not in a cluster"))
    }

    @Test("A page contains a bounded part of a job's output")
    func longOutput() throws {
        let server = try TestServer()
        defer { server.stop() }
        try server.run("a")
        for _ in 0..<20 { server.fakeGuard.write("a", String(repeating: "x", count: 4000) + "\n") }
        server.fakeGuard.write("a", "the end\n")
        try TestServer.poll(for: "the output") {
            try server.send("GET /ui/output?key=a").body.suffix(8) == Array("the end\n".utf8)[...]
        }
        let page = try Self.get(server, "/ui/job?key=a").text
        #expect(page.utf8.count < 78_000 && page.contains("earlier output is omitted"))
    }
}
