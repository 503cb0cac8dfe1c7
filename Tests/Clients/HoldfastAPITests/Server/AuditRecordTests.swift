import HoldfastAPI
import HoldfastAPISupport
import HoldfastServer
import Testing

@Suite("Audit records of requests")
struct AuditRecordTests {
    @Test("A change is recorded under its command, and a read is not recorded")
    func actions() throws {
        let server = try TestServer()
        defer { server.stop() }
        try server.apply(
            ["nightly"], #"{"command":["/bin/true"],"schedule":{"cron":"30 2 1 1 *"}}"#)
        for request in [
            "POST /v1/keys/nightly/pause?for=60", "POST /v1/keys/nightly/resume",
            "GET /v1/cluster/voters", "POST /v1/cluster/voter-replacement?off",
            "POST /v1/sequences/s/resume?after=7", "GET /v1/cluster/backup",
            "POST /v1/hosts/h1/undrain",
        ] {
            #expect(try server.send(request).status == 200, "\(request)")
        }
        let expected = [
            "apply (create)", "pause --for 1m", "resume", "voters --replace-after off",
            "seq resume s 7", "backup", "undrain h1",
        ]
        let events = try server.call(EndpointRequest(.listEvents).with(.auditOnly, true)).events
        #expect(events.count == expected.count, "\(events.map(\.text))")
        for (event, action) in zip(events, expected) { #expect(event.text.contains(action)) }
    }

    @Test("Records about tasks are hidden from a client that may not see secrets")
    func taskRecords() throws {
        let server = try TestServer()
        defer { server.stop() }
        var task = TaskRequest(command: ["/bin/true"])
        (task.key, task.delay, task.create) = ("secret-task", 3600, true)
        try server.call(EndpointRequest(.addTask, "q", body: task))
        try server.apply(["last"])
        for (role, isShown) in [(RemoteClientRole.view, false), (.operate, true)] {
            let path = try server.serve(as: .init(name: "client", address: "::1", role: role))
            for query in ["", "?since=0", "?since=0&follow"] {
                let socket = try RawSocket(path)
                socket.transmit("GET /v1/events\(query) HTTP/1.0\r\n\r\n")
                let text = socket.receive(until: #""key":"last""#)
                #expect(text.contains("secret-task") == isShown, "\(role) \(query)")
            }
        }
    }

    @Test("A job and its audit record outlive a restart of the agent")
    func restart() throws {
        let server = try TestServer()
        defer { server.stop() }
        let before = try server.run("a")
        try server.restart()
        let after = try server.call(.getKey, "a")
        #expect(after.state == .running && after.token == before.token)
        let events = try server.call(EndpointRequest(.listEvents).with(.auditOnly, true)).events
        #expect(events.map(\.key) == ["a"])
    }
}
