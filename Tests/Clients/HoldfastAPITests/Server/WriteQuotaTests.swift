import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastDaemon
import HoldfastServer
import HoldfastSpec
import Testing

@Suite("Quotas of stored and written bytes")
final class WriteQuotaTests {
    private static let queue = #"{"command":["/bin/true"],"queue":{}}"#

    private var server: TestServer?

    deinit { self.server?.stop() }

    /// Starts a server on which the user 64007 has a grant, and returns that user's socket.
    private func start(stored: Int = 1 << 30, written: Int = 1 << 30) throws -> (TestServer, String)
    {
        var access = APIAuthorizationPolicy(agentUserID: geteuid())
        let names: [GrantedAccess: [String]] = [
            .writeBucket: ["b", "c*", "cc"], .queue: ["q"], .sequence: ["s*"],
        ]
        access.grants = [
            64007: [.init(account: "64007", names: names)],
            64900: [.init(account: "64900", isGroup: true, names: names)],
        ]
        (access.quota.storedBytes, access.quota.writtenBytes) = (stored, written)
        let server = try TestServer(access: access)
        self.server = server
        return (server, try server.serve(as: APIClientIdentity(userID: 64007, groupID: 1)))
    }

    /// Returns the cause of a refusal for lack of room, or `nil` for any other response.
    private func refusal(_ request: String, _ body: String = "", on path: String?) throws -> String?
    {
        let failure = try self.server?.failure(of: request, body: Array(body.utf8), on: path)
        return failure?.status == 503 && failure?.exitStatus == .temporary ? failure?.why : nil
    }

    private func put(_ name: String, _ size: Int, on path: String?) throws -> String? {
        let text = String(repeating: "x", count: size)
        return try self.refusal(
            "PUT /v1/kv/\(name)", #"{"text":"\#(text)","replace":true}"#, on: path)
    }

    @Test("The stored quota covers all buckets of a user, and a deletion makes room")
    func values() throws {
        let (_, user) = try self.start(stored: 100_000)
        #expect(try self.put("other/k", 60_000, on: nil) == nil)
        for name in ["b/k", "c1/k", "cc/k"] { #expect(try self.put(name, 30_000, on: user) == nil) }
        #expect(try self.put("c2/k", 30_000, on: user)?.contains("reached the quota") == true)
        #expect(try self.put("b/k", 30_000, on: user) == nil)
        #expect(try self.put("b/k", 45_000, on: user) != nil)
        #expect(try self.put("b/root", 1, on: nil) == nil)
        #expect(try self.refusal("DELETE /v1/kv/cc/k", on: user) == nil)
        #expect(try self.put("c2/k", 30_000, on: user) == nil)
    }

    @Test(
        "Tasks, sequences and fenced tombstones count as stored",
        arguments: [
            ("POST /v1/queues/q/tasks?", #"{"arguments":["a"],"delay":99}"#),
            ("POST /v1/sequences/s#/next?agreed", ""), ("DELETE /v1/kv/b/k#?fence=1", ""),
        ])
    func otherRecords(request: String, body: String) throws {
        let (server, user) = try self.start(stored: 2000)
        try server.apply(["q"], Self.queue)
        let first = try (0..<12).first {
            try self.refusal(request.replacing("#", with: "\($0)"), body, on: user) != nil
        }
        #expect((3...8).contains(first ?? 0))
    }

    @Test("All user IDs under the grant of a group share each quota", arguments: [false, true])
    func groupGrant(limitsStorage: Bool) throws {
        let (server, _) = try limitsStorage ? self.start(stored: 2000) : self.start(written: 10_000)
        try server.apply(["q"], Self.queue)
        let first = try (0..<12).first { (index: UInt32) in
            let user = try server.serve(
                as: APIClientIdentity(userID: 70000 + index, groupID: 64900))
            return try self.refusal(
                "POST /v1/queues/q/tasks", #"{"arguments":["a"],"delay":99}"#, on: user) != nil
        }
        #expect((2...8).contains(first ?? 0))
        let member = try server.serve(as: APIClientIdentity(userID: 64007, groupID: 64900))
        #expect(try self.put("b/k", 500, on: member) == nil)
    }

    @Test("A user at the quota can remove the fence that a deleted value has left")
    func fences() throws {
        let (_, user) = try self.start(stored: 1000)
        for index in 0..<3 {
            #expect(try self.refusal("DELETE /v1/kv/b/k\(index)?fence=5", on: user) == nil)
        }
        #expect(try self.put("b/new", 1, on: user) != nil)
        let reset = #"{"text":"","replace":true,"fence":0,"reset_fence":true}"#
        #expect(try self.refusal("PUT /v1/kv/b/k0", reset, on: user) == nil)
        #expect(try self.refusal("DELETE /v1/kv/b/k0", on: user) == nil)
        #expect(try self.put("b/new", 1, on: user) == nil)
    }

    @Test("A user starts only a share of the free sequences, and a refusal stores nothing")
    func freeSequences() throws {
        let (server, user) = try self.start()
        func next(_ name: String, on path: String?) throws -> Int {
            try server.send("POST /v1/sequences/\(name)/next?agreed=0", on: path).status
        }
        #expect(try (0..<256).allSatisfy { try next("s\($0)", on: user) == 200 })
        #expect(try next("sx", on: user) == 409)
        #expect(try next("s0", on: user) == 200 && next("other", on: nil) == 200)
        #expect(try server.send("POST /v1/sequences/sx/next?agreed", on: user).status == 200)
    }

    @Test("Replacing a value uses up the write quota during a shortage too")
    func replacements() throws {
        let (server, user) = try self.start(written: 100_000)
        #expect(try self.put("b/k", 60_000, on: user) == nil)
        _ = try server.withState {
            $0.space.record(
                .init(
                    directory: "/", freeBytes: 200 << 20, totalBytes: 1 << 40, hasFreeInodes: true))
        }
        #expect(try (0..<5).count { _ in try self.put("b/k", 60_000, on: user) == nil } == 1)
    }

    @Test("Rewriting a value uses up the write quota, even if the condition fails")
    func rewrites() throws {
        let (_, user) = try self.start(written: 100_000)
        #expect(try self.put("b/k", 60_000, on: user) == nil)
        for request in ["PUT /v1/kv/b/k", "DELETE /v1/kv/b/k?if_token=999999"] {
            let body = request.hasPrefix("PUT") ? #"{"text":""}"# : ""
            let refusals = try (0..<3).map { _ in try self.refusal(request, body, on: user) }
            #expect(refusals.contains { $0?.contains("in a minute") == true })
        }
        #expect(try self.put("b/k", 1, on: nil) == nil)
        #expect(try self.refusal("DELETE /v1/kv/b/k", on: user) == nil)
    }

    @Test("Locks use up the write quota, and many user IDs without a grant get only two")
    func locks() throws {
        let (server, granted) = try self.start(written: 10_000)
        func admitted(on path: String) throws -> Int {
            try (0..<30).count { _ in try self.refusal("POST /v1/locks/l", "{}", on: path) == nil }
        }
        let counts = try (64100..<64105).map {
            try admitted(on: server.serve(as: APIClientIdentity(userID: $0, groupID: 1)))
        }
        #expect((10..<20).contains(counts[0]) && counts.reduce(0, +) < 45, "\(counts)")
        #expect(try admitted(on: granted) >= 10)
    }

    @Test("The only voter accepts no new data while its store is missing")
    func missingStore() throws {
        let (server, user) = try self.start()
        try server.apply(["q"], Self.queue)
        try server.withState { $0.space.isStoreMissing = true }
        #expect(try self.put("b/k", 1, on: nil)?.contains("unmounted on h1") == true)
        #expect(try self.refusal("POST /v1/queues/q/tasks", #"{"arguments":[]}"#, on: nil) != nil)
        #expect(try self.refusal("POST /v1/locks/leader", "{}", on: user) != nil)
        #expect(throws: APIFailure.self) { try server.apply(["new"]) }
        try server.withState { $0.space.isStoreMissing = false }
        #expect(try self.put("b/k", 1, on: nil) == nil)
    }

    @Test("Near the end of a disk, users and then everyone can add nothing, but keep working")
    func shortage() throws {
        let (server, user) = try self.start()
        func leave(mebibytes: UInt64) throws {
            _ = try server.withState {
                $0.space.record(
                    .init(
                        directory: "/", freeBytes: mebibytes << 20, totalBytes: 1 << 40,
                        hasFreeInodes: true))
            }
        }
        try server.apply(["q"], Self.queue)
        try server.run("web")
        #expect(try self.put("b/old", 100, on: user) == nil)
        try leave(mebibytes: 200)
        #expect(try self.put("b/new", 1, on: user) == "the disk of h1 is nearly full")
        #expect(try self.put("b/root", 1, on: nil) == nil)

        try leave(mebibytes: 100)
        #expect(try self.put("b/new", 1, on: nil) != nil)
        #expect(try self.refusal("POST /v1/queues/q/tasks", #"{"arguments":[]}"#, on: nil) != nil)
        #expect(throws: APIFailure.self) { try server.apply(["new"]) }
        #expect(try server.call(.status).warnings.contains { $0.contains("new data is refused") })
        try server.apply(["q"], Self.queue)
        try server.call(.restartJob, "web")
        #expect(try self.put("b/old", 100, on: user) == nil)
        #expect(try self.refusal("POST /v1/locks/leader", "{}", on: user) == nil)
        let bound = #"{"text":"me","while":{"host":"h1"}}"#
        #expect(try self.refusal("PUT /v1/kv/b/leader", bound, on: user) == nil)
        #expect(try self.refusal("DELETE /v1/kv/b/old?fence=3", on: user) == nil)

        try leave(mebibytes: 300)
        #expect(try self.put("b/new", 1, on: user) == nil)
    }
}
