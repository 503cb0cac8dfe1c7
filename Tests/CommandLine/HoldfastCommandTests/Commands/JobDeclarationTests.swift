import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastServer
import Testing

@Suite("Declaring jobs with dependencies and hooks")
struct JobDeclarationTests {
    private static func run(_ arguments: [String], _ jobs: String = "", on server: TestServer)
        throws
        -> CommandOutput
    {
        try CommandOutput.runCLI(
            arguments, socket: server.socket,
            input:
                "version: 1\ndefaults: {command: [/bin/true], start: on-demand}\njobs:\n  \(jobs)\n"
        )
    }

    private static func apply(_ jobs: String, on server: TestServer) throws {
        let result = try Self.run(["apply", "-", "--no-wait"], jobs, on: server)
        try #require(result.status == 0, "\(result.errorOutput)")
    }

    @Test("Every way to declare a job refuses a cycle through the cluster's jobs")
    func cycles() throws {
        let server = try TestServer()
        defer { server.stop() }
        try Self.apply("{a: {depends_on: b}, b: {}}", on: server)
        try Self.apply("{a: {}, b: {depends_on: c}, c: {depends_on: a}}", on: server)
        let cycle = "cycle: 'a' -> 'b' -> 'c' -> 'a'"
        for command in [["apply", "-"], ["diff", "-"], ["check", "-", "--cluster"]] {
            let result = try Self.run(command, "a: {depends_on: b}", on: server)
            #expect(result.status == (command[0] == "check" ? 1 : 65))
            #expect(
                result.errorOutput.contains(":4:19: 'depends_on' forms a \(cycle)"), "\(result)")
        }
        let undo = try Self.run(["undo", "a"], on: server)
        #expect(undo.status == 65 && undo.errorOutput.contains(cycle), "\(undo)")
        let failure = #expect(throws: APIFailure.self) {
            try server.run("a", #"{"command": ["/bin/true"], "depends_on": "b"}"#)
        }
        #expect(failure?.why.contains(cycle) == true)
        #expect(try !Self.run(["get", "a"], on: server).output.contains("depends_on"))
    }

    @Test("A dependency must exist, and must not be a queue or about to be pruned")
    func unknownDependencies() throws {
        let server = try TestServer()
        defer { server.stop() }
        let set = ["apply", "-", "--set", "s"]
        #expect(try Self.run(set, "db: {}\nqueues: {q: {}}", on: server).status == 0)
        for (name, reason) in [("nope", "does not exist"), ("q", "is a queue")] {
            let result = try Self.run(["apply", "-"], "a: {depends_on: \(name)}", on: server)
            #expect(result.status == 65 && result.errorOutput.contains(reason), "\(result)")
            let failure = #expect(throws: APIFailure.self) {
                try server.apply(["a"], #"{"command": ["/bin/true"], "depends_on": "\#(name)"}"#)
            }
            #expect(failure?.why == "'a' depends on '\(name)', which \(reason)")
        }
        let prune = try Self.run(set + ["--prune", "-y"], "a: {depends_on: db}", on: server)
        #expect(prune.status == 65 && prune.errorOutput.contains("which is no longer declared"))
        #expect(try Self.run(["get", "a"], on: server).status == 4)
        try Self.apply("a: {depends_on: db}", on: server)
    }

    @Test("The agent declares a job after its dependencies")
    func order() throws {
        let server = try TestServer()
        defer { server.stop() }
        let jobs = try [("web", #"["api"]"#), ("api", #"["db"]"#), ("db", "[]")].map { key, list in
            let json = #"{"command": ["/bin/true"], "start": "on-demand", "depends_on": \#(list)}"#
            return ApplyRequest.Job(key: key, job: try JobDocument(json: json))
        }
        let result = try server.call(EndpointRequest(.applyJobs, body: ApplyRequest(jobs: jobs)))
        #expect(result.results.map(\.key) == ["web", "api", "db"])
        let lines = try Self.run(["events", "--json"], on: server).output.split(separator: "\n")
        let order = lines.filter { $0.contains("job created") }.compactMap { line in
            jobs.map(\.key).first { line.contains("\"\($0)\"") }
        }
        #expect(order == ["db", "api", "web"], "\(lines)")
    }

    @Test("'diff' says whether a change restarts the job")
    func restarts() throws {
        let server = try TestServer()
        defer { server.stop() }
        try Self.apply("{a: {}, b: {}}", on: server)
        try server.call(EndpointRequest(.startJob, "a").with(.wait, .seconds(30)))
        let harmless = try Self.run(
            ["diff", "-"],
            "a: {description: x, depends_on: b, reload: [x], success_codes: 3, "
                + "restart: {move_after: 1, delay: 3s}}", on: server)
        #expect(harmless.status == 2 && !harmless.output.contains("(restarts)"), "\(harmless)")
        #expect(harmless.output.contains("works after the job's next start"))
        let health = try Self.run(["diff", "-"], "a: {health: {tcp: 80}}", on: server)
        #expect(health.output.hasPrefix("a  (restarts)\n+ health:\n+   tcp: 80\n"), "\(health)")
    }

    @Test("'run' passes environment files and limits, and validates them")
    func runOptions() throws {
        let server = try TestServer()
        defer { server.stop() }
        let options = ["--no-wait", "--env-file", "/e", "--cpus", "0.5", "--memory"]
        let wrong = try Self.run(["run", "a"] + options + ["1GB", "--", "/bin/true"], on: server)
        #expect(wrong.status == 65 && wrong.errorOutput.contains("'1G'"), "\(wrong)")
        _ = try Self.run(["run", "a"] + options + ["1G", "--", "/bin/true"], on: server)
        let text = try Self.run(["get", "a"], on: server).output
        #expect(["env_file: [/e]", "memory: 1G", "cpus: 0.5"].allSatisfy { text.contains($0) })
    }

    @Test("An operator cannot declare a job that needs root")
    func operatorCannotUseRoot() throws {
        let server = try TestServer(
            access: APIAuthorizationPolicy(agentUserID: getuid(), operatorGroupID: 8))
        defer { server.stop() }
        let path = try server.serve(as: APIClientIdentity(userID: 7, groupID: 8))
        func status(_ fields: String, on path: String?, key: String = "a") throws -> Int {
            let job = #"{"command": ["/bin/true"], "start": "on-demand", \#(fields)}"#
            let body = #"{"jobs": [{"key": "\#(key)", "job": \#(job)}]}"#
            return try server.send("PUT /v1/jobs", body: Array(body.utf8), on: path).status
        }
        for fields in [
            #""pre_start": [["/bin/true"], {"command": "id", "user": "root"}]"#,
            #""capabilities": ["setuid"]"#, #""ulimits": {"nofile": "1024:2000000"}"#,
        ] {
            #expect(try status(fields, on: path) == 403, "\(fields)")
            #expect(try status(fields, on: nil) == 200, "\(fields)")
        }
        let allowed = #""pre_start": "id", "capabilities": [], "ulimits": {"nofile": 65536}"#
        #expect(try status(allowed, on: path, key: "b") == 200)
    }
}
