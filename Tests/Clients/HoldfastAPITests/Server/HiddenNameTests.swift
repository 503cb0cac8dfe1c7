import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastServer
import HoldfastSpec
import Testing

@Suite("Names that a grant protects or the settings hide")
struct HiddenNameTests {
    private static let app = APIClientIdentity(userID: 64007, groupID: 1)

    private static func access(_ others: HostConfiguration.AccessControl.Visibility)
        -> APIAuthorizationPolicy
    {
        var access = APIAuthorizationPolicy(agentUserID: geteuid(), others: others)
        let names: [GrantedAccess: [String]] = [
            .lock: ["app/*"], .queue: ["mail*"], .readBucket: ["b"], .writeBucket: ["b"],
        ]
        access.grants = [64007: [.init(account: "64007", names: names)]]
        return access
    }

    @Test("A name under a grant is closed to others, even if 'access.locks' lists it")
    func protectedLocks() throws {
        var access = Self.access(.state)
        let other = APIClientIdentity(userID: 64008, groupID: 1)
        for listed in [nil, ["*"]] {
            access.lockNames = listed
            #expect(try access.allowsLockName(Key("app/leader"), for: Self.app))
            #expect(try access.allowsLockName(Key("free"), for: other))
            for name in ["app/leader", "mail"] {
                #expect(try !access.allowsLockName(Key(name), for: other))
            }
        }
    }

    @Test("A user with a grant gets the same responses whether or not hidden jobs exist")
    func grantedUser() throws {
        let server = try TestServer(access: Self.access(.nothing))
        defer { server.stop() }
        let path = try server.serve(as: Self.app)
        func send(_ request: String, _ body: String = "", on path: String?) throws -> String {
            let (status, bytes) = try server.send(request, body: Array(body.utf8), on: path)
            return "\(status) " + String(decoding: bytes, as: UTF8.self)
        }
        func probe() throws -> [String] {
            try [
                "GET /v1/keys/apps%2Fhidden", "GET /v1/keys/app%2Fhidden",
                "GET /v1/queues/mail-hidden",
                "GET /v1/queues/mail-hidden/tasks", "GET /v1/queues/mail-job",
            ].map { try send($0, on: path) } + [
                send("PUT /v1/kv/b/k", #"{"text":"","while":{"key":"secret"}}"#, on: path)
            ]
        }
        let before = try probe()
        for job in ["apps/hidden", "app/own", "mail-job", "secret"] { try server.run(job) }
        try server.apply(["mai-hidden"], #"{"queue":{}}"#)
        #expect(try probe() == before)
        try server.apply(["secret-db"], #"{"command":["/bin/true"],"start":"on-demand"}"#)
        try server.apply(["app/web"], #"{"command":["/bin/true"],"depends_on":["secret-db"]}"#)
        let dependent = try send("GET /v1/keys/app%2Fweb", on: path)
        #expect(dependent.hasPrefix("200") && !dependent.contains("secret"), "\(dependent)")

        _ = try send("PUT /v1/kv/b/bound", #"{"text":"","while":{"key":"secret"}}"#, on: nil)
        for request in ["GET /v1/kv/b/bound", "GET /v1/kv/b/bound?brief", "GET /v1/kv/b"] {
            #expect(try send(request, on: nil).contains("secret"))
            #expect(try !send(request, on: path).contains("secret"))
        }
        #expect(try !send("PUT /v1/kv/b/bound", #"{"text":""}"#, on: path).contains("secret"))

        try server.run("own", #"{"command":["/bin/sleep","60"],"user":"64007"}"#)
        let own = try send("PUT /v1/kv/b/own", #"{"text":"","while":{"key":"own"}}"#, on: path)
        #expect(own.hasPrefix("200"), "\(own)")
    }

    @Test("The metrics name no job where the 'http' address shows nothing")
    func metrics() throws {
        let server = try TestServer()
        defer { server.stop() }
        try server.run("secret")
        let text = "access: {others: nothing}"
        let hidden = try HostConfiguration.parse(text: text, file: "/f", machineName: "h").access
            .http
        for visibility in [.state, hidden] {
            let page = try server.serveStatusPage(visibility: visibility)
            let body = String(
                decoding: try server.send("GET /metrics", on: page).body, as: UTF8.self)
            #expect(body.contains("holdfast_jobs"))
            #expect(body.contains("secret") == (visibility == .state))
        }
        #expect(hidden == .nothing)
    }
}
