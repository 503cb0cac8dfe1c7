import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastRecords
import HoldfastSpec
import TestSupport
import Testing

@testable import HoldfastServer

/// Checks which data the API hides from users without write permission.
@Suite("Redaction of secrets")
struct RedactionPolicyTests {
    private static func job(user: String?) -> JobDocument {
        var job = JobSpec(command: ["/bin/true", "--password", "hidden"])
        job.environment = [.init(name: "TOKEN", value: "hidden")]
        job.user = user
        return JobDocument(job)
    }

    @Test("Hooks, probes and the paths of environment files are withheld like the command")
    func redactsHooks() throws {
        let job = try JobDocument(
            json: """
                {"shell": "x", "env_file": "/hidden", "pre_start": "x hidden", "reload": "x hidden",
                 "ready": {"command": "hidden", "timeout": "7s"}, "stop": {"command": "hidden"},
                 "health": {"http": "http://localhost/?token=hidden"}, "depends_on": "db"}
                """)
        let (redacted, withheld) = JobDocument(try job.spec()).withoutSecrets()
        #expect(!redacted.json.contains("hidden"), "\(redacted.json)")
        #expect(["7s", "grace", "interval", "db"].allSatisfy { redacted.json.contains($0) })
        #expect(
            withheld == [
                "shell", "env_file", "pre_start", "ready.command", "health.http", "reload",
                "stop.command",
            ])
    }

    /// Starts a server with one job of root, two jobs of user 65534 (by name and by ID) and one
    /// key-value entry.
    private static func makeServer(_ others: HostConfiguration.AccessControl.Visibility) throws
        -> TestServer
    {
        // Root has every permission, so the tests send their requests as another user.
        let server = try TestServer(access: APIAuthorizationPolicy(agentUserID: 0, others: others))
        chmod(server.directory, 0o755)
        for (key, user) in [("theirs", nil), ("own", "nobody"), ("number", "65534")] {
            try server.run(key, Self.job(user: user))
        }
        try server.call(
            EndpointRequest(.putEntry, "default", "v", body: EntryPutRequest(text: "hidden")))
        return server
    }

    @Test(
        "Other users see where a job runs, but not its command or environment",
        .enabled(if: Privileges.canChangeUser, "requires root to act as another user"))
    func redactsCommandAndEnvironment() throws {
        let server = try Self.makeServer(.state)
        defer { server.stop() }
        let responses = try UnprivilegedClient.sendRequests(
            server.socket,
            [
                "GET /v1/keys/theirs", "GET /v1/keys", "GET /v1/keys/own", "GET /v1/keys/number",
                "GET /v1/kv/default", "GET /v1/kv/default/v?brief=1",
            ])
        #expect(responses[..<4].allSatisfy { $0.hasPrefix("HTTP/1.1 200") })
        #expect(responses[0].contains(#""pid":4121"#) && !responses[0].contains("hidden"))
        #expect(responses[0].contains(#""withheld":["job.command","job.env"]"#), "\(responses[0])")
        #expect(responses[1].split(separator: "withheld").count == 2)
        #expect(responses[2].contains("hidden") && !responses[2].contains("withheld"))
        #expect(responses[3].contains("hidden"))
        // The name of a key can be a secret too, such as a session ID.
        #expect(responses[4...].allSatisfy { $0.hasPrefix("HTTP/1.1 403") })
    }

    @Test(
        "Other users cannot read values or logs, except the logs of their own jobs",
        .enabled(if: Privileges.canChangeUser, "requires root to act as another user"))
    func deniesLogsAndValues() throws {
        let server = try Self.makeServer(.state)
        defer { server.stop() }
        // A deleted job has no user, but keeps its log while its run is stopping.
        try server.run("deleted", Self.job(user: "nobody"))
        server.fakeGuard.ignoreStops()
        try server.call(
            EndpointRequest(.deleteJobs, body: BulkJobDeletionRequest(keys: ["deleted"])))
        server.fakeGuard.write("own", "a line\n")
        try TestServer.poll(for: "the output") {
            try !server.send("GET /v1/keys/own/logs").body.isEmpty
        }
        let targets = [
            "/v1/keys/theirs/logs", "/v1/keys/deleted/logs", "/v1/kv/default/v",
            "/v1/kv/default/v?watch", "/v1/kv?watch", "/v1/kv/default?watch",
        ]
        for response in try UnprivilegedClient.sendRequests(
            server.socket, targets.map { "GET \($0)" })
        {
            let hasRemedy = ["everything", "buckets: {default: read}"].contains(
                where: response.contains)
            #expect(response.hasPrefix("HTTP/1.1 403") && hasRemedy, "\(response)")
            #expect(response.contains(#""exit":77"#) && !response.contains("hidden"))
        }
        let ownerResponses = try UnprivilegedClient.sendRequests(
            server.socket, ["GET /v1/keys/own/logs?lines=1", "GET /v1/keys/nobody/logs"])
        #expect(
            ownerResponses[0].hasSuffix("a line\n") && ownerResponses[1].hasPrefix("HTTP/1.1 404"))
    }

    @Test(
        "The access setting 'everything' shows all data, and 'nothing' shows none",
        .enabled(if: Privileges.canChangeUser, "requires root to act as another user"))
    func accessSettings() throws {
        let open = try Self.makeServer(.everything)
        defer { open.stop() }
        let targets = ["/v1/keys/theirs", "/v1/keys/theirs/logs?lines=1", "/v1/kv/default/v"]
        for response in try UnprivilegedClient.sendRequests(
            open.socket, targets.map { "GET \($0)" })
        {
            #expect(response.hasPrefix("HTTP/1.1 200"))
        }
        let closed = try Self.makeServer(.nothing)
        defer { closed.stop() }
        // Other users cannot even open the socket.
        #expect(try UnprivilegedClient.sendRequests(closed.socket, ["GET /v1/status"]) == [""])
    }

    @Test("A lock holder's command is hidden from other unprivileged users")
    func redactsLockHolderCommand() {
        func holder(_ user: UInt32?) -> LockStateDocument.Participant {
            .init(
                host: "h1", pid: 7, since: "2026-07-01T12:00:00.000Z", command: "backup hidden",
                uid: user)
        }
        var document = KeyDocument(
            key: "x", state: .locked, basis: .consistent, desiredState: .absent)
        document.lock = LockStateDocument(
            permits: 3, holders: [holder(7), holder(0), holder(nil)], waiters: [])
        let redacted = RedactionPolicy(seesSecrets: false, userID: 7).redact(document)
        #expect(redacted.lock?.holders.map(\.command) == ["backup hidden", nil, nil])
        #expect(redacted.withheld == ["lock.holders.command"])
        #expect(
            RedactionPolicy(seesSecrets: true, userID: 8).redact(document).lock == document.lock)
    }

    @Test("A redacted job document contains no secrets")
    func redactedJobHasNoSecrets() throws {
        let policy = RedactionPolicy(seesSecrets: false, userID: 7, userName: "app")
        for (job, redactedFields) in [
            (JobSpec(command: ["/bin/sh", "-c", "hidden"]), ["job.shell"]),
            (JobSpec(command: ["hidden"]), ["job.command"]),
        ] {
            let document = KeyDocument(
                key: "x", state: .running, basis: .consistent, job: JobDocument(job),
                desiredState: .running)
            let redacted = policy.redact(document)
            #expect(redacted.withheld == redactedFields)
            let text = String(decoding: try JSON.encode(redacted), as: UTF8.self)
            #expect(!text.contains("hidden") && text.contains("on_quorum_loss"))
        }
        #expect(policy.owns(jobOf: "app") && policy.owns(jobOf: "7"))
        #expect(!policy.owns(jobOf: nil) && !policy.owns(jobOf: "root"))
        #expect(!policy.owns(jobOf: "+7"), "'+7' is a user name, not an ID.")
        #expect(!RedactionPolicy(seesSecrets: false, userID: 7).owns(jobOf: "app"))
    }
}
