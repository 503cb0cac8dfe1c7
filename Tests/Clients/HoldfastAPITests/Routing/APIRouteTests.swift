import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastJSON
import HoldfastRecords
import HoldfastServer
import HoldfastSpec
import Testing

@testable import HoldfastDaemon

@Suite("API routes")
struct APIRouteTests {
    static let job = JobDocument(JobSpec(command: ["/bin/sleep", "60"]))

    @Test("A job can be applied, located, restarted, stopped, started and deleted")
    func jobLifecycle() throws {
        let server = try TestServer()
        defer { server.stop() }
        let key = "billing worker/ä"
        let wait = Duration.seconds(30)

        let body = ApplyRequest(
            jobs: [.init(key: key, job: Self.job)], options: .init(minHealthySeconds: 0))
        let applied = try server.call(EndpointRequest(.applyJobs, body: body))
        #expect(applied.results.map(\.key) == [key] && applied.results[0].outcome == .created)
        let number = "\(applied.deployment.number)"
        #expect(
            try server.call(EndpointRequest(.getDeployment, number).with(.wait, wait)).state
                == .succeeded)
        let status = try server.call(EndpointRequest(.getKey, key).with(.wait, wait))
        #expect(status.host == "h1" && status.pid == 4121 && status.basis == .consistent)
        #expect(try server.call(.listKeys).keys.map(\.key) == [key])

        #expect(try server.call(EndpointRequest(.restartJob, key).with(.wait, wait)).pid == 4122)
        #expect(try server.call(EndpointRequest(.stopJob, key).with(.wait, wait)).state == .stopped)
        #expect(
            try server.call(EndpointRequest(.startJob, key).with(.wait, wait)).state == .running)
        #expect(try server.call(.deleteJob, key).desiredState == .absent)
        let failure = #expect(throws: APIFailure.self) { try server.call(.getKey, key) }
        #expect(try failure == .unknownKey(Key(key)))
    }

    @Test("run creates a job once and then reports where the job runs")
    func runIsIdempotent() throws {
        let server = try TestServer()
        defer { server.stop() }
        let first = try server.run("report", Self.job)
        let second = try server.run("report", Self.job)
        #expect(first.state == .running && first.token != nil)
        #expect(first.token == second.token && first.pid == second.pid)
        #expect(try first.job?.spec() == Self.job.spec())
    }

    @Test("The host list and the status reach the client intact")
    func hostsAndStatus() throws {
        let server = try TestServer()
        defer { server.stop() }
        #expect(try server.call(.listHosts).hosts.map(\.host) == ["h1"])
        let status = try server.call(.status)
        #expect(status.cluster == "dev" && status.quorum.ok && status.session.state == "open")
    }

    @Test("The parameters of whereis select the cache, or start the job and wait for it")
    func whereisParameters() throws {
        let server = try TestServer()
        defer { server.stop() }
        try server.apply(["x"])
        let cached = try server.call(EndpointRequest(.getKey, "x").with(.stale, true))
        #expect(cached.basis == .cached && cached.state == .stopped)
        let request = EndpointRequest(.getKey, "x").with(.start, true).with(.wait, .seconds(30))
        #expect(try server.call(request).state == .running)
    }

    @Test("/healthz needs only a live agent, and /readyz needs a quorum and a session")
    func healthAndReadiness() throws {
        for isInCluster in [true, false] {
            let server = try TestServer(isInCluster: isInCluster)
            defer { server.stop() }
            #expect(try server.send("GET /healthz") == (200, Array("ok\n".utf8)))
            #expect(try server.send("GET /readyz").status == (isInCluster ? 200 : 503))
        }
    }

    @Test("/readyz fails if the host lacks either a quorum or a session", arguments: [true, false])
    func readinessConditions(hasQuorum: Bool) throws {
        let server = try TestServer()
        defer { server.stop() }
        var status = try server.call(.status)
        if hasQuorum { status.session.state = "no guard" } else { status.quorum.ok = false }
        server.override(.readiness) { [status] in $0.reply(readinessOf: status) }
        #expect(try server.send("GET /readyz").status == 503)
    }

    /// An invalid HTTP request and the error response that it must produce.
    struct InvalidRequestCase {
        let method: String
        let target: String
        var body = ""
        let status: Int
        let cause: String
    }

    static let invalidRequests = [
        InvalidRequestCase(method: "GET", target: "/", status: 404, cause: "no such path"),
        InvalidRequestCase(method: "GET", target: "/v1", status: 404, cause: "no such path"),
        InvalidRequestCase(method: "GET", target: "/v2/keys", status: 404, cause: "no such path"),
        InvalidRequestCase(
            method: "GET", target: "/v1/keys/x/y/z", status: 404, cause: "no such path"),
        InvalidRequestCase(
            method: "POST", target: "/v1/keys/x/fly", status: 404, cause: "no such path"),
        InvalidRequestCase(
            method: "POST", target: "/v1/keys", status: 405, cause: "this path allows only GET"),
        InvalidRequestCase(
            method: "PUT", target: "/v1/keys/x", status: 405, cause: "only GET or DELETE"),
        InvalidRequestCase(
            method: "GET", target: "/v1/jobs", status: 405, cause: "this path allows only PUT"),
        InvalidRequestCase(
            method: "GET", target: "/v1/keys/x/start", status: 405, cause: "only POST"),
        InvalidRequestCase(method: "POST", target: "/healthz", status: 405, cause: "only GET"),
        InvalidRequestCase(
            method: "GET", target: "/v1/keys/%zz", status: 400, cause: "percent-encoding"),
        InvalidRequestCase(
            method: "GET", target: "/v1/keys/%FF", status: 400, cause: "percent-encoding"),
        InvalidRequestCase(
            method: "GET", target: "/v1/keys/", status: 400, cause: "1 to 255 bytes"),
        InvalidRequestCase(
            method: "GET", target: "/v1/keys/%0A", status: 400, cause: "control characters"),
        InvalidRequestCase(
            method: "GET", target: "/v1/keys/x?wait=-1", status: 400, cause: "'wait'"),
        InvalidRequestCase(
            method: "GET", target: "/v1/keys/x?wait=inf", status: 400, cause: "'wait'"),
        InvalidRequestCase(
            method: "GET", target: "/v1/keys/x?wait=nan", status: 400, cause: "'wait'"),
        InvalidRequestCase(
            method: "GET", target: "/v1/keys/x?start=maybe", status: 400, cause: "'start'"),
        InvalidRequestCase(
            method: "GET", target: "/v1/keys/x?stale&stale", status: 400, cause: "twice"),
        InvalidRequestCase(method: "GET", target: "/v1/keys?why=1", status: 400, cause: "'why'"),
        InvalidRequestCase(
            method: "GET", target: "/v1/events?since=-1", status: 400, cause: "'since'"),
        InvalidRequestCase(
            method: "GET", target: "/v1/keys/x/logs?lines=x", status: 400, cause: "'lines'"),
        InvalidRequestCase(
            method: "GET", target: "/v1/keys/x/logs?whole", status: 400, cause: "'whole'"),
        InvalidRequestCase(
            method: "PUT", target: "/v1/jobs", body: "{", status: 400, cause: "line 1"),
        InvalidRequestCase(
            method: "PUT", target: "/v1/jobs", body: "[]", status: 400, cause: "expected an object"
        ),
        InvalidRequestCase(
            method: "PUT", target: "/v1/jobs", body: "{}", status: 400, cause: "'jobs'"),
        InvalidRequestCase(
            method: "PUT", target: "/v1/jobs",
            body: #"{"jobs":[{"key":"a","job":{"command":["/bin/true"]}},{"key":3,"job":{}}]}"#,
            status: 400, cause: "jobs[1].key"),
        InvalidRequestCase(
            method: "PUT", target: "/v1/jobs",
            body: #"{"jobs":[{"key":"a\u0000","job":{"command":["/bin/true"]}}]}"#,
            status: 400, cause: "jobs[0].key: a key cannot contain control characters"),
        InvalidRequestCase(
            method: "PUT", target: "/v1/jobs",
            body: #"{"jobs":[{"key":"a","job":{"command":[]}}]}"#,
            status: 400, cause: "jobs[0].job"),
        InvalidRequestCase(
            method: "PUT", target: "/v1/jobs",
            body: #"{"jobs":[{"key":"a","job":{"command":["/b"]}},"#
                + #"{"key":"a","job":{"command":["/b"]}}]}"#,
            status: 400, cause: "jobs[1]: 'a' is listed twice"),
        InvalidRequestCase(
            method: "POST", target: "/v1/keys/x/run", body: "null", status: 400,
            cause: "the job requires 'command' or 'shell'"),
    ]

    @Test("An invalid request gets an error that identifies the invalid part")
    func rejectsInvalidRequest() throws {
        let server = try TestServer()
        defer { server.stop() }
        for testCase in Self.invalidRequests {
            let request = "\(testCase.method) \(testCase.target)"
            let failure = try server.failure(of: request, body: Array(testCase.body.utf8))
            #expect(failure?.status == testCase.status, "\(request) \(testCase.body)")
            #expect(failure?.why.contains(testCase.cause) == true, "\(failure?.why ?? "")")
        }
        #expect(try server.call(.listKeys).keys.isEmpty)
    }

    @Test("A job is found by its percent-encoded key, whichever characters the key contains")
    func keysWithSpecialCharacters() throws {
        let server = try TestServer()
        defer { server.stop() }
        for text in ["a/b", "%41", "?x=1", "a b", "ä€😀", "#", "..", "a%2Fb"] {
            try server.run(text, Self.job)
            #expect(try server.call(.getKey, text).key == text)
        }
    }
}
