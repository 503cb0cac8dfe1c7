import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastJSON
import HoldfastRecords
import HoldfastSpec
import TestSupport
import Testing

@testable import HoldfastServer

/// What users see who may not change things.
@Suite("Secrets")
struct SecretsTests {
    private static func job(user: String?) -> JobDocument {
        var job = JobSpec(command: ["/bin/worker", "--password", "hidden"])
        job.environment = [.init(name: "TOKEN", value: "hidden")]
        job.user = user
        return JobDocument(job)
    }

    /// A server with a job of root's, one of user 65534's, and a value.
    private static func server(_ others: HostConfiguration.Access.Others) throws -> TestServer {
        // Root may everything, so that another asks.
        let server = try TestServer(access: APIAccess(ownUserID: 0, others: others))
        chmod(server.directory, 0o755)
        for (key, user) in [("theirs", nil), ("own", "nobody"), ("number", "65534")] {
            _ = try server.client.run(try Key(key), Self.job(user: user), wait: nil)
        }
        let entry = EntryID(bucket: .usual, key: try Key("v"))
        _ = try server.client.put(entry, EntryPutRequest(text: "hidden"))
        return server
    }

    @Test(
        "others see where a job runs, and not with what",
        .enabled(if: Privileges.isRoot, "requires root to act as another user"))
    func state() throws {
        let server = try Self.server(.state)
        defer { server.stop() }
        let answers = try OtherUser.ask(
            server.socket,
            [
                "GET /v1/keys/theirs", "GET /v1/keys", "GET /v1/keys/own", "GET /v1/keys/number",
                "GET /v1/kv/default", "GET /v1/kv/default/v?brief=1",
            ])
        #expect(answers.allSatisfy { $0.hasPrefix("HTTP/1.1 200") })
        #expect(answers[0].contains(#""pid":4121"#) && !answers[0].contains("hidden"))
        #expect(answers[0].contains(#""withheld":["job.command","job.env"]"#), "\(answers[0])")
        #expect(answers[1].split(separator: "withheld").count == 2)
        #expect(answers[2].contains("hidden") && !answers[2].contains("withheld"))
        #expect(answers[3].contains("hidden"))
        #expect(!answers[4].contains("hidden") && !answers[5].contains("hidden"))
    }

    @Test(
        "output and values are refused in words; the output of a job of one's own is not",
        .enabled(if: Privileges.isRoot, "requires root to act as another user"))
    func refused() throws {
        let server = try Self.server(.state)
        defer { server.stop() }
        try server.with {
            $0.backend.set(
                KeyDocument(key: "deleted", state: .stopping, basis: .chosen, wanted: .absent))
        }
        let targets = [
            "/v1/keys/theirs/logs", "/v1/keys/deleted/logs", "/v1/kv/default/v",
            "/v1/kv/default/v?watch", "/v1/kv?watch", "/v1/kv/default?watch",
        ]
        for answer in try OtherUser.ask(server.socket, targets.map { "GET \($0)" }) {
            #expect(answer.hasPrefix("HTTP/1.1 403") && answer.contains("everything"), "\(answer)")
            #expect(answer.contains(#""exit":77"#) && !answer.contains("hidden"))
        }
        let own = try OtherUser.ask(
            server.socket, ["GET /v1/keys/own/logs?lines=1", "GET /v1/keys/nobody/logs"])
        #expect(own[0].hasSuffix("a line\n") && own[1].hasPrefix("HTTP/1.1 404"))
    }

    @Test(
        "one setting shows everything, another nothing",
        .enabled(if: Privileges.isRoot, "requires root to act as another user"))
    func settings() throws {
        let open = try Self.server(.everything)
        defer { open.stop() }
        let targets = ["/v1/keys/theirs", "/v1/keys/theirs/logs?lines=1", "/v1/kv/default/v"]
        for answer in try OtherUser.ask(open.socket, targets.map { "GET \($0)" }) {
            #expect(answer.hasPrefix("HTTP/1.1 200"))
        }
        let closed = try Self.server(.nothing)
        defer { closed.stop() }
        // The socket itself is closed to them.
        #expect(try OtherUser.ask(closed.socket, ["GET /v1/status"]) == [""])
    }

    @Test("what has a lock is shown with its command to its own user")
    func holders() {
        func holder(_ user: UInt32?) -> LockStateDocument.Party {
            .init(host: "h1", pid: 7, since: TestBackend.at, command: "backup hidden", uid: user)
        }
        var document = KeyDocument(key: "x", state: .locked, basis: .chosen, wanted: .absent)
        document.lock = LockStateDocument(
            permits: 3, holders: [holder(7), holder(0), holder(nil)], waiters: [])
        let seen = Viewer(seesSecrets: false, userID: 7).view(document)
        #expect(seen.lock?.holders.map(\.command) == ["backup hidden", nil, nil])
        #expect(seen.withheld == ["lock.holders.command"])
        #expect(Viewer(seesSecrets: true, userID: 8).view(document).lock == document.lock)
    }

    @Test("nothing of a secret is left in what is shown of a job")
    func document() throws {
        let viewer = Viewer(seesSecrets: false, userID: 7, name: "app")
        for (job, withheld) in [
            (JobSpec(command: ["/bin/sh", "-c", "hidden"]), ["job.shell"]),
            (JobSpec(command: ["hidden"]), ["job.command"]),
        ] {
            let document = KeyDocument(
                key: "x", state: .running, basis: .chosen, job: JobDocument(job), wanted: .running)
            let seen = viewer.view(document)
            #expect(seen.withheld == withheld)
            let text = String(decoding: try JSON.encode(seen), as: UTF8.self)
            #expect(!text.contains("hidden") && text.contains("on_quorum_loss"))
        }
        #expect(viewer.owns(jobOf: "app") && viewer.owns(jobOf: "7"))
        #expect(!viewer.owns(jobOf: nil) && !viewer.owns(jobOf: "root"))
        #expect(!viewer.owns(jobOf: "+7"), "That is a name.")
        #expect(!Viewer(seesSecrets: false, userID: 7).owns(jobOf: "app"))
    }
}
