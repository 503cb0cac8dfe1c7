import HoldfastAPI
import HoldfastAPISupport
import HoldfastServer
import Synchronization

/// Sends requests to the agent's real handlers, on a single-host cluster with a fake guard.
///
/// An input has up to four requests, separated by the byte 0xFE. Each is a line with the method and the
/// target, followed by the body. The cluster keeps its state for many inputs, so a crash can depend on earlier ones.
struct HandlerFuzzer {
    static let shared = Mutex(HandlerFuzzer())

    private static let inputsPerServer = 300
    private static let job = #"{"shell":"a","reload":"HUP","on_failure":"b"}"#
    private static let jobs = """
        {"jobs":[{"key":"web","job":\(Self.job)},{"key":"mail","job":{"queue":{"concurrency":2}}},\
        {"key":"yearly","job":{"command":["/a"],"schedule":{"cron":"@yearly","jitter":"1m"}}}]}
        """
    /// A valid body for each path that needs one.
    private static let bodies = [
        "/v1/jobs": Self.jobs, "/v1/prerequisites": Self.jobs, "/v1/keys/{key}/run": Self.job,
        "/v1/delete": #"{"keys":["web"],"if_revisions":[1]}"#,
        "/v1/kv/{bucket}/{key}": #"{"text":"a","replace":true,"while":{"host":"h1"},"until":9}"#,
        "/v1/locks/{key}": #"{"scope":"connection","timeout":1,"permits":2}"#,
        "/v1/queues/{queue}/tasks": #"{"command":["/a"],"key":"t","priority":1,"delay":9}"#,
    ]
    private static let setUp = [
        ("PUT /v1/jobs", "/v1/jobs"), ("PUT /v1/kv/b/web", "/v1/kv/{bucket}/{key}"),
        ("POST /v1/queues/mail/tasks", "/v1/queues/{queue}/tasks"),
        ("POST /v1/sequences/s/next", ""),
    ]

    private var server: TestServer?
    private let router = Router(AnyEndpoint.all)
    private var inputCount = 0
    /// The endpoints that have responded, and whether one of their responses was a success.
    private var outcomes: [ObjectIdentifier: Bool] = [:]

    /// A request to each endpoint, alone and with each of its query parameters.
    static var seeds: [[UInt8]] {
        AnyEndpoint.all.flatMap { endpoint in
            let names = ["{host}": "h1", "{queue}": "mail", "{task}": "t", "{bucket}": "b"]
            let keys = endpoint.path.contains("{key}") ? ["web", "yearly", "new"] : ["s"]
            let options = endpoint.parameters.filter { $0.kind != .path }
            let required = options.filter { $0.isRequired || $0 === endpoint.selector }
            let queries = [required] + options.map { $0.isRequired ? required : required + [$0] }
            let body = endpoint.body == nil ? "" : Self.bodies[endpoint.path] ?? ""
            return keys.flatMap { key in
                let path = endpoint.path.split(separator: "/").map {
                    "/" + ($0.hasPrefix("{") ? names[String($0)] ?? key : String($0))
                }.joined()
                return queries.map { query in
                    let text = query.map { "\($0.name)=1" }.joined(separator: "&")
                    return Array("\(endpoint.method.rawValue) \(path)?\(text)\n\(body)".utf8)
                }
            }
        }
    }

    mutating func run(_ input: [UInt8]) {
        do {
            let server = try self.server ?? Self.makeServer()
            self.server = server
            var hasLeft = false
            for request in input.split(separator: 0xFE).prefix(4) {
                let line = request.prefix { $0 != 0x0A }
                let text = String(decoding: line, as: UTF8.self)
                let body = Array(request.dropFirst(line.count + 1))
                let response = try? server.send(text, body: body, within: .milliseconds(100))
                if let response { self.record(response.status, for: text) }
                hasLeft = hasLeft || text.contains("/cluster/leave")
            }
            let status = try server.send("GET /healthz").status
            guard status == 200 else { throw TestFailure("the health check has status \(status)") }
            if let reason = server.haltReasons.first { throw TestFailure(reason) }
            self.inputCount += 1
            if hasLeft || self.inputCount % Self.inputsPerServer == 0 { self.server.take()?.stop() }
        } catch {
            fail("\(error)")
        }
    }

    /// Stops the agent, and describes the coverage of the endpoints if any was called.
    mutating func finish() -> String? {
        self.server.take()?.stop()
        guard self.inputCount > 0 else { return nil }
        return "\(self.outcomes.count) of \(AnyEndpoint.all.count) endpoints "
            + "(\(self.outcomes.values.count { $0 }) with a success)"
    }

    private static func makeServer() throws -> TestServer {
        let server = try TestServer()
        for (request, path) in Self.setUp {
            let response = try server.send(request, body: Array((Self.bodies[path] ?? "").utf8))
            guard response.status == 200 else {
                throw TestFailure(String(decoding: response.body, as: UTF8.self))
            }
        }
        return server
    }

    private mutating func record(_ status: Int, for request: String) {
        let words = request.split(separator: " ").map(String.init)
        guard words.count == 2,
            let match = try? self.router.match(method: words[0], target: words[1])
        else { return }
        let endpoint = ObjectIdentifier(match.arguments.endpoint)
        self.outcomes[endpoint] = self.outcomes[endpoint] == true || status < 300
    }
}
