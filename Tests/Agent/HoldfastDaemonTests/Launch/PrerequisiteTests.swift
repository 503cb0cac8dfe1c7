import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastLinux
import HoldfastRecords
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

    /// Returns the problems of one job on this machine, which has no cgroup controllers.
    private static func problems(
        _ job: String, users: HostConfiguration.AllowedUsers = .any,
        allow: HostConfiguration.JobRestrictions = .init()
    ) throws -> String {
        let configuration = HostConfiguration(
            name: try HostName("h1"), dataDirectory: "/", logsDirectory: "/", socket: "",
            guardSocket: "", listen: nil, users: users, allow: allow)
        let inspector = PrerequisiteInspector(
            policy: HostJobLaunchPolicy(configuration, agentUserID: getuid()),
            guardProcessID: getpid(), containment: .subreaper)
        let needs = try Self.jobs("  a: {\(job)}")[0].1.prerequisites.map(\.prerequisite)
        return inspector.problems(with: needs).compactMap { $0?.text }.joined(separator: "; ")
    }

    @Test(
        "Everything that would fail a launch or a hook is reported once",
        arguments: [
            ("command: [/no/x]", "command '/no/x' does not exist"),
            ("shell: exec /no/x --flag", "command '/no/x' does not exist"),
            ("command: [/etc/passwd]", "command '/etc/passwd' is not executable"),
            ("command: [sh], env: {PATH: /no}", "command 'sh' was not found in /no"),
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
            "command: [/no/x], pre_start: [sh], env_file: /no/env",
            "command: [no-such], env_file: /etc/passwd",
            "command: [x], env: {PATH: bin}, state_directory: no-such, hosts: {require: {host: h1}}",
            "command: [sh], state_directory: no-such, directory: /var/lib/no-such, hosts: {require: {host: h1}}",
            "command: [/run/no-such/x], runtime_directory: no-such",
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
            try Self.problems("command: [sleep], directory: /etc, env: {LD_X: a}", allow: allow)
                == "variable LD_X is not allowed by 'allow.env'; "
                + "directory '/etc' is not allowed by 'allow.directories'")
    }

    @Test("A path counts only if the agent and the guard have the same mount there")
    func sandbox() throws {
        let root = try TemporaryTestDirectory.make("view")
        defer { TemporaryTestDirectory.remove(root) }
        #expect(symlink("private/x", root + "/link") == 0)
        let shared = "9 2 8:2 / /no rw - ext4 b rw\n2 1 8:1 / / rw - ext4 a rw\n"
        let sandbox = """
            3 2 8:1 /systemd-private-1 \(root)/private rw - ext4 a rw
            4 2 8:1 /usr /usr ro - ext4 a rw
            """
        let view = JobFileSystemView { (MountTable(shared + sandbox), MountTable(shared)) }
        #expect(["/no/x", "/usr/no/x", root + "/x", "/"].allSatisfy(view.isVisible))
        #expect(
            ![root + "/private/x", root + "/link", root + "/link/y"].contains(where: view.isVisible)
        )
        let blind = JobFileSystemView { (MountTable(shared), nil) }
        #expect(blind.isVisible("/no/x") && !blind.isVisible("/tmp/no/x"))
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
        #expect(survey.questions[hosts[1]]?.count == 5)
        for path in ["/no/own", "/no/x"] {
            for host in hosts.dropFirst() {
                survey.problems[host, default: [:]][
                    .program(path, searchPath: nil, directory: nil)] =
                    .init(text: "no \(path)")
            }
        }
        let others = "jobs 'j1', 'j2', 'j3' and 1997 more cannot run on h2, h3: "
        let own = "job 'own' cannot run on h2, h3: no /no/own"
        #expect(survey.report(for: nil).missing.map(\.text) == [own, others + "no /no/x"])
        let redacted = survey.report(
            for: RedactionPolicy(seesSecrets: false, userID: 2, userName: "bin"))
        #expect(
            redacted.missing.map(\.text)
                == [own, others + "the program in 'command' is missing or unusable"])
    }

    @Test("A file system that hangs takes one thread, and hides no other path")
    func hangingFileSystem() async throws {
        final class Hang: Sendable {
            let count = Atomic(0)
            let isOver = Atomic(false)
        }
        let (hang, loop) = (Hang(), MultiThreadedEventLoopGroup.singleton.next())
        defer { hang.isOver.store(true, ordering: .relaxed) }
        let responder = try await loop.submit {
            NIOLoopBound(
                PrerequisiteResponder(
                    pool: BlockingWorkPool(loop: loop), loop: loop, timeout: .milliseconds(700)),
                eventLoop: loop)
        }.get()
        func ask() async throws -> PrerequisiteQuery.Answer {
            let promise = loop.makePromise(of: PrerequisiteQuery.Answer.self)
            loop.execute {
                responder.value.answer(
                    [.file("/mnt/nfs/a"), .file("/mnt/nfs/b"), .file("/opt/x")],
                    using: { group in
                        if group.count == 2 { hang.count.add(1, ordering: .relaxed) }
                        for _ in 0..<6000
                        where group.count == 2 && !hang.isOver.load(ordering: .relaxed) {
                            usleep(10_000)
                        }
                        return group.map { _ in .init(text: "missing") }
                    }, promise.succeed)
            }
            return try await promise.futureResult.get()
        }
        func waitFor(_ condition: (PrerequisiteQuery.Answer) -> Bool) async throws {
            for _ in 0..<500 {
                if condition(try await ask()) { return }
                try await Task.sleep(for: .milliseconds(20))
            }
            Issue.record("no such answer")
        }
        for _ in 0..<3 { try await waitFor { !$0.isComplete && Array($0.problems.keys) == [2] } }
        #expect(hang.count.load(ordering: .relaxed) == 1)
        hang.isOver.store(true, ordering: .relaxed)
        try await waitFor { $0.isComplete && $0.problems.count == 3 }
    }

    @Test("Messages survive a round trip, and a query fits in a request")
    func messages() throws {
        let all: [Prerequisite] = [
            .user("a"), .group("b"), .account(user: nil, group: "c"), .variable("A="),
            .directory("/d"), .program("e", searchPath: "bin", directory: "/f"),
            .scriptProgram("/g"), .file("/h"), .controller("cpu"),
        ]
        let answer = PrerequisiteQuery.Answer(
            problems: [3: .init(text: "no", isForbidden: true)], isComplete: false)
        let query = try JSON.encode(PrerequisiteQuery(firstOf: all[...]))
        #expect(
            try JSON.decode(PrerequisiteQuery.self, from: query, isStrict: true).prerequisites
                == all)
        #expect(try JSON.decode(PrerequisiteQuery.Answer.self, from: JSON.encode(answer)) == answer)
        let long = Prerequisite.file(String(repeating: "\u{1}", count: 90_000))
        let page = PrerequisiteQuery(firstOf: Array(repeating: long, count: 50)[...])
        #expect(page.prerequisites.count == 3)
        #expect(try JSON.encode(page).count < AnyEndpoint.localPrerequisites.maxBodyBytes)
    }
}
