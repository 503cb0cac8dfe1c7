import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastRecords
import HoldfastRunCore
import HoldfastSpec
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import HoldfastDaemon
@testable import HoldfastServer

@Suite("Prerequisites of jobs", .timeLimit(.minutes(2)))
struct PrerequisiteTests {
    private static func jobs(_ text: String) throws -> [(Key, JobSpec)] {
        try JobsFile.parse(text: "version: 1\njobs:\n" + text, file: "f").jobs.map {
            ($0.key, $0.spec)
        }
    }

    private static func launch(_ job: String) throws -> RehearsedLaunch {
        RehearsedLaunch(try Self.jobs("  a: {\(job)}")[0].1)
    }

    /// Returns the problems that the real runner finds with one job on this machine, which has no cgroup controllers.
    private static func problems(
        _ job: String, users: HostConfiguration.AllowedUsers = .any,
        allow: HostConfiguration.JobRestrictions = .init()
    ) throws -> String {
        let configuration = HostConfiguration(
            name: try HostName("h1"), dataDirectory: "/", logsDirectory: "/", socket: "",
            guardSocket: "", listen: nil, users: users, allow: allow)
        let runner = try JobSpec.runnerPath()
        let inspector = PrerequisiteInspector(
            host: configuration.name,
            policy: HostJobLaunchPolicy(configuration, agentUserID: getuid()),
            guardProcessID: getpid(), containment: .subreaper
        ) { CallerRehearsal.rehearse($0, runner: runner) }
        let problems = try #require(inspector.problems(with: [try Self.launch(job)])[0])
        return problems.map(\.text).joined(separator: "; ")
    }

    @Test(
        "Everything that would fail a launch or a hook is reported once",
        arguments: [
            ("command: [/no/x]", "command '/no/x' does not exist"),
            ("shell: exec /no/x --flag", "command '/no/x' does not exist"),
            ("command: [/etc/passwd]", "command '/etc/passwd' is not executable"),
            (
                "command: [sh], env: {PATH: /no}",
                "command 'sh' was not found in the PATH set in the job's 'env'"
            ),
            ("command: [sh], user: no-such", "user 'no-such' does not exist"),
            ("command: [sh], group: no-such", "group 'no-such' does not exist"),
            ("command: [sh], directory: /no, pre_start: [sh]", "directory '/no' does not exist"),
            ("command: [sh], env_file: [/no/a, -/no/b]", "file '/no/a' does not exist"),
            ("command: [/no/x], pre_start: [/no/h]", "command '/no/h' does not exist"),
            ("command: [sh], health: {command: [/no/h]}", "command '/no/h' does not exist"),
            ("command: [sh], on_failure: [/no/h]", "command '/no/h' does not exist"),
            ("command: [sh], limits: {cpus: 1}", "the cgroup v2 controller 'cpu' is not available"),
        ])
    func missing(job: String, problem: String) throws {
        #expect(try Self.problems(job) == problem)
    }

    @Test(
        "Nothing is reported that the launch may provide",
        arguments: [
            "command: [/no/x], pre_start: [sh]",
            "command: [sh], state_directory: no-such, directory: /var/lib/no-such, hosts: {require: {host: h1}}",
            "shell: /no/x || true", "shell: /no/$NAME", "queue: {}",
        ])
    func inconclusive(job: String) throws {
        #expect(try Self.problems(job) == "")
    }

    @Test("The host's 'users' and 'allow' are checked")
    func policy() throws {
        #expect(
            try Self.problems("shell: x, user: bin", users: .only(["daemon"])).contains("'users'"))
        #expect(try Self.problems("shell: x", allow: .init(shell: false)).contains("allow.shell"))
        let allow = HostConfiguration.JobRestrictions(directories: ["/usr/bin", "/bin"])
        #expect(try Self.problems("command: [/bin/sleep]", allow: allow) == "")
        #expect(
            try Self.problems("command: [sleep], env: {LD_X: a}", allow: allow)
                == "variable LD_X is not allowed by 'allow.env'")
        #expect(
            try Self.problems("command: [sleep], directory: /etc", allow: allow).contains(
                "allow.directories"))
    }

    @Test(
        "Jobs that differ only in arguments, secrets and times have one launch, which holds no secret"
    )
    func reduction() throws {
        let one = try Self.launch("command: [/a, one], env: {TOKEN: first}, schedule: {every: 1h}")
        #expect(
            try one
                == Self.launch("command: [/a, two], env: {TOKEN: second}, schedule: {every: 2h}"))
        #expect(one.spec?.environment.map(\.value) == [""] && one.spec?.command == ["/a"])
    }

    @Test(
        "A queue's launch has its own program, if any",
        arguments: ["", ", command: [/a]", ", container: image"])
    func queues(fields: String) throws {
        let launch = try Self.launch("queue: {}" + fields)
        #expect(
            launch.spec?.command.first?.isEmpty == false
                && launch.programs.isEmpty == fields.isEmpty)
    }

    @Test(
        "A shell's first program is required only if its failure fails the line",
        arguments: [
            ("/a --flag 2>&1", true), ("exec /a && b", true), ("/a ; b", false), ("/a | b", false),
            ("/a & wait", false),
        ])
    func shellLines(line: String, isRequired: Bool) {
        let launch = RehearsedLaunch(JobSpec(command: ["/bin/sh", "-c", line]))
        #expect(
            launch.programs.last?.name == "/a" && launch.programs.last?.isRequired == isRequired)
    }

    @Test("Equal jobs are asked about once and reported together, with their eligible hosts only")
    func survey() throws {
        let hosts = try ["h1", "h2", "h3"].map(HostName.init)
        var jobs = try Self.jobs(
            """
              own: {command: [/no/own], user: bin}
              pinned: {command: [/no/x], hosts: {require: {host: h1}}}
            """)
        jobs += try (1...2000).map { (try Key("j\($0)"), JobSpec(command: ["/no/x"])) }
        var survey = PrerequisiteSurvey(jobs, hosts: hosts.map { .init(host: $0, labels: []) })
        #expect(survey.questions[hosts[1]]?.count == 2)
        for (job, path) in [(0, "/no/own"), (2, "/no/x")] {
            for host in hosts.dropFirst() {
                survey.record(
                    [.init(.command, .missing, "no \(path)")], of: RehearsedLaunch(jobs[job].1),
                    on: host)
            }
        }
        #expect(survey.commonProblem(ofJob: 2, where: \.isFatal)?.text == "no /no/x")
        #expect(survey.commonProblem(ofJob: 1, where: \.isFatal) == nil)
        survey.record([], of: RehearsedLaunch(jobs[2].1), on: hosts[0])
        #expect(survey.commonProblem(ofJob: 2, where: \.isFatal) == nil)
        let others = "jobs 'j1', 'j2', 'j3' and 1997 more cannot run on h2, h3: "
        let own = "job 'own' cannot run on h2, h3: no /no/own"
        #expect(survey.report(for: nil).missing.map(\.text) == [own, others + "no /no/x"])
        let redacted = survey.report(
            for: RedactionPolicy(seesSecrets: false, userID: 2, userName: "bin"))
        #expect(
            redacted.missing.map(\.text)
                == [own, others + "the program in 'command' is missing or unusable"])
    }

    /// A responder on an event loop, with `inspect` in place of the runner.
    private struct Responder {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let responder: NIOLoopBound<PrerequisiteResponder>
        let inspect: PrerequisiteResponder.Inspect

        init(
            timeout: TimeAmount, passLifetime: TimeAmount,
            _ inspect: @escaping PrerequisiteResponder.Inspect
        ) async throws {
            self.inspect = inspect
            self.responder = try await self.loop.submit { [loop = self.loop] in
                NIOLoopBound(
                    PrerequisiteResponder(
                        pool: BlockingWorkPool(loop: loop), loop: loop, timeout: timeout,
                        passLifetime: passLifetime),
                    eventLoop: loop)
            }.get()
        }

        func ask(_ programs: [String], acceptsRecentPass: Bool = false) async throws -> [Int:
            [PrerequisiteQuery.Problem]]
        {
            var query = PrerequisiteQuery(programs.map { RehearsedLaunch(JobSpec(command: [$0])) })
            query.acceptsRecentPass = acceptsRecentPass
            let promise = self.loop.makePromise(of: PrerequisiteQuery.Answer.self)
            self.loop.execute { [query, responder, inspect] in
                responder.value.answer(query, using: inspect, promise.succeed)
            }
            return try await promise.futureResult.get().verdicts
        }
    }

    private final class Probe: Sendable {
        let count = Atomic(0)
        let isOver = Atomic(false)
    }

    @Test("A file system that hangs takes one thread, and hides no other path")
    func hangingFileSystem() async throws {
        let hang = Probe()
        defer { hang.isOver.store(true, ordering: .relaxed) }
        let responder = try await Responder(timeout: .milliseconds(700), passLifetime: .minutes(10))
        { group in
            if group.count == 2 { hang.count.add(1, ordering: .relaxed) }
            for _ in 0..<6000 where group.count == 2 && !hang.isOver.load(ordering: .relaxed) {
                usleep(10_000)
            }
            return group.map { _ in [] }
        }
        func waitFor(_ indices: [Int]) async throws {
            for _ in 0..<500 {
                if try await responder.ask(["/mnt/nfs/a", "/mnt/nfs/b", "/opt/x"]).keys.sorted()
                    == indices
                {
                    return
                }
                try await Task.sleep(for: .milliseconds(20))
            }
            Issue.record("no such answer")
        }
        for _ in 0..<3 { try await waitFor([2]) }
        #expect(hang.count.load(ordering: .relaxed) == 1)
        hang.isOver.store(true, ordering: .relaxed)
        try await waitFor([0, 1, 2])
    }

    @Test(
        "For status, a pass lasts for its lifetime, and a failure is rehearsed each time",
        arguments: [false, true])
    func recentPasses(expires: Bool) async throws {
        let probe = Probe()
        let responder = try await Responder(
            timeout: .seconds(60), passLifetime: expires ? .zero : .minutes(10)
        ) { group in
            probe.count.add(1, ordering: .relaxed)
            return group.map { _ in
                probe.isOver.load(ordering: .relaxed) ? [.init(.command, .missing, "gone")] : []
            }
        }
        func hasProblem(forStatus: Bool) async throws -> Bool {
            try await responder.ask(["/a"], acceptsRecentPass: forStatus)[0]?.isEmpty == false
        }
        for _ in 0..<3 { #expect(try await !hasProblem(forStatus: true)) }
        #expect(probe.count.load(ordering: .relaxed) == (expires ? 3 : 1))
        probe.isOver.store(true, ordering: .relaxed)
        for forStatus in [false, true] { #expect(try await hasProblem(forStatus: forStatus)) }
        probe.isOver.store(false, ordering: .relaxed)
        #expect(try await !hasProblem(forStatus: true))
    }

    @Test("Messages survive a round trip, and a query fits in a request")
    func messages() throws {
        let all = [try Self.launch("command: [a], user: b, env_file: /c, on_failure: [/d]")]
        var answer = PrerequisiteQuery.Answer()
        answer.verdicts = [0: [], 3: [.init(.user, .forbidden, "no")]]
        let query = try JSON.encode(PrerequisiteQuery(firstOf: all[...]))
        #expect(
            try JSON.decode(PrerequisiteQuery.self, from: query, isStrict: true).launches == all)
        #expect(try JSON.decode(PrerequisiteQuery.Answer.self, from: JSON.encode(answer)) == answer)
        let long = RehearsedLaunch(JobSpec(command: [String(repeating: "\u{1}", count: 90_000)]))
        let page = PrerequisiteQuery(firstOf: Array(repeating: long, count: 50)[...])
        #expect(page.launches.count == 2)
        #expect(try JSON.encode(page).count < AnyEndpoint.localPrerequisites.maxBodyBytes)
    }
}
