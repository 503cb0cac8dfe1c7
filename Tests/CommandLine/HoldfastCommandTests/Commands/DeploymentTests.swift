import Foundation
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCommand
import Testing

@Suite("Sets, pruning and rollbacks")
final class DeploymentTests {
    private let server: TestServer
    private let directory: String

    init() throws {
        self.directory = try TemporaryTestDirectory.make("deploy")
        self.server = try TestServer()
    }

    deinit {
        self.server.stop()
        TemporaryTestDirectory.remove(self.directory)
    }

    private func write(_ text: String, to path: String) throws {
        let url = URL(fileURLWithPath: "\(self.directory)/\(path)")
        try FileManager.default.createDirectory(
            at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
        try text.write(to: url, atomically: false, encoding: .utf8)
    }

    private func write(_ path: String, jobs: String) throws {
        try self.write(
            "version: 1\ndefaults: {command: [/bin/true], start: on-demand}\njobs: \(jobs)\n",
            to: path)
    }

    /// Runs a command line, checks its exit status, and returns all of its output.
    @discardableResult
    private func run(
        _ line: String, status: Int32 = 0, input: String = "",
        sourceLocation: SourceLocation = #_sourceLocation
    ) throws -> String {
        let result = try CommandOutput.runCLI(
            line.split(separator: " ").map(String.init), socket: self.server.socket, input: input,
            directory: self.directory)
        #expect(result.status == status, "\(line): \(result)", sourceLocation: sourceLocation)
        return result.output + result.errorOutput
    }

    private func keys() throws -> [String] {
        try self.server.call(EndpointRequest(.listKeys)).keys
            .filter { $0.desiredState != .absent }.map(\.key)
    }

    /// Applies releases of the pool `w@`, each with a version and a number of instances.
    private func deployPool(_ releases: [(String, Int)]) throws {
        for (version, count) in releases {
            try self.write(
                "a.yaml", jobs: "{w@: {command: [/bin/echo, \(version)], instances: \(count)}}")
            try self.run("apply a.yaml")
        }
    }

    /// Returns the versions of all jobs.
    private func pool() throws -> String {
        try self.keys().map { key in
            try self.server.call(EndpointRequest(.getKey, key)).job?.spec().command.last ?? ""
        }.joined()
    }

    @Test("A deleted instance returns only on the release of its pool")
    func deletedInstance() throws {
        try self.deployPool([("a", 3), ("b", 2), ("c", 2)])
        #expect(try self.run("undo w@3", status: 1).contains("run 'holdfast undo w@'"))
        for line in ["delete w@2", "undo w@"] { try self.run(line) }
        #expect(try self.pool() == "cc")
        try self.run("delete w@ --yes")
        try self.run("undo w@")
        #expect(try self.pool() == "cc")
        try self.run("undo other@", status: 4)
    }

    @Test("undo --to takes a whole pool to one release, which becomes its rollback point")
    func chosenRelease() throws {
        try self.deployPool([("a", 1), ("b", 2), ("c", 2)])
        for (line, expected) in [("--to 1", "a"), ("--to 2", "bb"), ("--no-wait", "bb")] {
            try self.run("undo w@ \(line)")
            #expect(try self.pool() == expected)
        }
        try self.run("undo w@ --to 99", status: 4)
        // The first rollback has installed revision 4 of the first instance, and then the pool has grown.
        try self.deployPool([("b", 3), ("d", 3)])
        try self.run("undo w@ --to 4")
        #expect(try self.pool() == "a")
    }

    @Test("A job does not take a port whose owner has not given it up")
    func takenPort() throws {
        let gate = "gate: {start: automatic, restart: never, hosts: {require: {gpu: x}}}"
        try self.write("a.yaml", jobs: "{a: {port: 8080}}")
        try self.run("apply a.yaml")
        try self.write(
            "a.yaml", jobs: "{\(gate), a: {port: 8081, depends_on: gate}, b: {port: 8080, nice: 1}}"
        )
        try self.run("apply a.yaml --timeout 200ms", status: 1)
        #expect(try self.keys() == ["a", "gate"])
    }

    @Test("Jobs with different rollback points are refused, with a command that works")
    func differentPoints() throws {
        for (x, y) in [("a", "a"), ("b", "b"), ("c", "b")] {
            try self.write(
                "a.yaml", jobs: "{x: {command: [/bin/echo, \(x)]}, y: {command: [/bin/ls, \(y)]}}")
            try self.run("apply a.yaml")
        }
        #expect(try self.run("revisions x").contains("2 (undo)"))
        #expect(try self.run("undo x y", status: 1).contains("'holdfast undo x y --to 1'"))
        try self.run("undo x y --to 1")
        #expect(try self.pool() == "aa")
        for line in ["delete x y", "undo x y", "undo x y"] { try self.run(line) }
        #expect(try self.pool() == "aa")
    }

    @Test(
        "A deployment with --auto-revert refuses another apply, and undo or a deletion reverts it")
    func protectedRevert() throws {
        for line in ["undo x", "delete y"] {
            try self.write("a.yaml", jobs: "{x: {command: [/bin/echo, a]}}")
            try self.run("apply a.yaml")
            let stuck = "start: automatic, hosts: {require: {gpu: x}}"
            try self.write("a.yaml", jobs: "{x: {command: [/bin/echo, b]}, y: {\(stuck)}}")
            try self.run("apply a.yaml --auto-revert --timeout 1h --no-wait")
            #expect(
                try self.run("apply a.yaml", status: 1).contains(
                    "revert it now with 'holdfast undo"))
            let number = try #require(
                self.server.call(EndpointRequest(.status)).deployments?.last?.number)
            try self.run(line)
            let row = try self.server.call(
                EndpointRequest(.getDeployment, "\(number)").with(.wait, .seconds(60)))
            #expect(try row.state == .failed && row.reverted == true && self.pool() == "a")
        }
    }

    @Test("A stop fails a deployment, whose revert ends with the job")
    func stoppedJob() throws {
        try self.write("a.yaml", jobs: "{x: {start: automatic}}")
        try self.run("apply a.yaml --min-healthy-time 0s")
        try self.write("a.yaml", jobs: "{x: {start: automatic, nice: 1}}")
        try self.run("apply a.yaml --min-healthy-time 1h --auto-revert --no-wait")
        try self.run("stop x")
        let row = try self.server.call(
            EndpointRequest(.getDeployment, "2").with(.wait, .seconds(60)))
        #expect(row.reverted == true && row.failure == "x was stopped before it had worked")
        #expect(try self.run("revisions x").hasSuffix("/a.yaml\n"))
        #expect(try self.run("status").contains("was reverted"))
        try self.run("delete x")
        #expect(try !self.run("status").contains("was reverted"))
    }

    /// Runs a command that is refused, and returns the arguments of the one that its hint recommends.
    private func hint(_ line: String, sourceLocation: SourceLocation = #_sourceLocation) throws
        -> String
    {
        let output = try self.run(line, status: 65, sourceLocation: sourceLocation)
        return String(try #require(output.firstMatch(of: /: holdfast (apply .*)/)).1)
    }

    @Test("C41: Dropping a job needs --prune, and undo does not revive it beside a later job")
    func renamedJob() throws {
        try self.write("a.yaml", jobs: "{old: {}}")
        try self.run("apply a.yaml")
        try self.write("a.yaml", jobs: "{new: {command: [/bin/echo]}}")
        let plan = try self.run("diff a.yaml --json", status: 2)
        #expect(plan.contains("\"deleted\"") && plan.contains("\"refusal\""))
        let command = try self.hint("apply a.yaml")
        #expect(try self.keys() == ["old"])
        try self.run(command)
        #expect(try self.keys() == ["new"])
        #expect(try self.run("undo old", status: 1).contains("'old' would run beside 'new'"))
        // A return that is reverted does not make the successor any older.
        try self.write("b.yaml", jobs: "{old: {start: automatic, ready: notify}}")
        try self.run("apply b.yaml --auto-revert --timeout 1s", status: 1)
        #expect(try self.keys() == ["new"])
        #expect(try self.run("undo old", status: 1).contains("'old' would run beside 'new'"))
        try self.run("delete new")
        try self.run("undo old")
    }

    @Test(
        "C41: The hint for a new release directory adopts all of its files, and deletes nothing unseen"
    )
    func releaseDirectories() throws {
        for (release, name) in [("r1", "mail"), ("r2", "mailer")] {
            try self.write("\(release)/web.yaml", jobs: "{web: {}}")
            try self.write("\(release)/mail.yaml", jobs: "{\(name): {}}")
        }
        try self.run("apply r1")
        let command = try self.hint("apply r2 --prune --yes")
        #expect(try self.run(command, status: 64).contains("  mail\n"))
        for _ in 1...2 { try self.run(command + " --yes") }
        #expect(try self.keys() == ["mailer", "web"])
        #expect(try self.run("apply r1", status: 65).contains("add the line 'set: NAME'"))
        #expect(
            try self.run("apply r2/web.yaml r1/mail.yaml --adopt typo", status: 65).contains(
                "no job belongs"))
    }

    @Test("C41: A new name lifts no pause or stop, and no dependency is dropped")
    func refusedDrops() throws {
        try self.write("a.yaml", jobs: "{db: {}, old: {start: automatic, schedule: '@yearly'}}")
        try self.write("b.yaml", jobs: "{web: {depends_on: db}}")
        try self.run("apply a.yaml b.yaml")
        try self.write("a.yaml", jobs: "{old: {start: automatic, schedule: '@yearly'}}")
        #expect(
            try self.run("apply a.yaml --prune --yes", status: 65).contains("'web' depends on 'db'")
        )
        try self.write("a.yaml", jobs: "{db: {}, new: {}}")
        for command in ["pause old", "resume old|stop old"] {
            for line in command.split(separator: "|") { try self.run(String(line)) }
            #expect(
                try self.run("apply a.yaml --prune --yes", status: 65).contains(
                    "holdfast delete old"))
        }
        #expect(try self.keys() == ["db", "old", "web"])
    }

    @Test("After a rename has failed, the earlier file brings all instances back")
    func failedRename() throws {
        let old = "{old@: {start: automatic, instances: 2}}"
        try self.write("a.yaml", jobs: old)
        try self.run("apply a.yaml --min-healthy-time 0s")
        try self.write("a.yaml", jobs: "{new: {start: automatic, hosts: {require: {gpu: x}}}}")
        try self.run("apply a.yaml --prune --yes", status: 65)
        try self.write("a.yaml", jobs: "{new: {start: automatic, ready: notify}}")
        try self.run("apply a.yaml --prune --yes --timeout 1s", status: 1)
        #expect(try self.run("undo old@", status: 1).contains("would run beside 'new'"))
        try self.write("a.yaml", jobs: old)
        #expect(
            try !self.run("apply a.yaml --prune --yes --min-healthy-time 0s").contains(
                "stays stopped"))
        #expect(try self.keys() == ["old@1", "old@2"])
    }

    /// Applies a job as another host would, whose files have other sets.
    private func apply(_ key: String, inSet set: String) throws {
        let body =
            #"{"jobs": [{"key": "\#(key)", "set": "\#(set)", "job": {"command": ["/bin/true"], "start": "on-demand"}}]}"#
        try #require(try self.server.send("PUT /v1/jobs", body: Array(body.utf8)).status == 200)
        try TestServer.poll(for: "the job") { try self.keys().contains(key) }
    }

    @Test(
        "C41: A file that names its set takes another host's jobs of its path only if it declares one of them"
    )
    func formerSetOfOtherHost() throws {
        try self.apply("a", inSet: "elsewhere:\(self.directory)/jobs.yaml")
        func write(_ key: String, set: String) throws {
            try self.write(
                "{version: 1, set: \(set), jobs: {\(key): {command: [/bin/true], start: on-demand}}}",
                to: "jobs.yaml")
        }
        for (key, set) in [("b", "mine"), ("a", "theirs")] {
            try write(key, set: set)
            try self.run("apply jobs.yaml")
            #expect(try self.run("revisions \(key)").hasSuffix("set: \(set)\n"))
        }
        #expect(try self.keys() == ["a", "b"])
    }

    @Test("C41: A file changes the job of another only with both files")
    func takeover() throws {
        for name in ["shop", "blog"] {
            try self.write("\(name)/jobs.yaml", jobs: "{backup: {command: [/bin/echo, \(name)]}}")
        }
        try self.run("apply shop/jobs.yaml")
        #expect(try self.run("apply blog/jobs.yaml --yes", status: 65).contains("shop/jobs.yaml"))
        try self.write("shop/jobs.yaml", jobs: "{}")
        try self.run("apply shop/jobs.yaml blog/jobs.yaml")
        #expect(try self.pool() == "blog")
        // The same path on another host is the same set, but only --adopt drops that host's jobs.
        let elsewhere = "elsewhere:\(self.directory)/blog/jobs.yaml"
        try self.run("delete backup")
        try self.apply("backup", inSet: elsewhere)
        try self.write("blog/jobs.yaml", jobs: "{feed: {}}")
        #expect(try self.hint("apply blog/jobs.yaml --prune").hasSuffix("--adopt \(elsewhere)"))
        try self.write("blog/jobs.yaml", jobs: "{backup: {}}")
        try self.run("apply blog/jobs.yaml")
    }

    @Test("A file is unchanged, although its 'number' names no kind")
    func copyWithNumber() throws {
        try self.write("jobs.yaml", jobs: "{worker: {number: workers}}")
        try self.run("apply jobs.yaml")
        try self.run("diff jobs.yaml")
    }

    @Test("A list of hosts and 'alert_after' are stored, and an explicit default is kept")
    func newSettings() throws {
        try self.write(
            "a.yaml",
            jobs: "{x: {start: automatic, hosts: {require: {host: [h2, h1]}}, alert_after: 3, "
                + "schedule: {cron: '@yearly', overlap: skip}}}")
        try self.run("apply a.yaml --no-wait")
        let stored = try self.run("get x")
        #expect(
            ["[h1, h2]", "alert_after: 3", "overlap: skip"].allSatisfy(stored.contains), "\(stored)"
        )
        try self.run("diff a.yaml")
    }

    @Test("--prune deletes only the jobs of the given files, as diff predicts")
    func pruneByFile() throws {
        try self.write("d/a.yaml", jobs: "{a1: {}, a2: {}, a3: {}}")
        try self.write("d/b.yml", jobs: "{b: {}}")
        try self.write("d/sub/c.yaml", jobs: "{c: {}}")
        try self.run("apply d d/a.yaml d/sub/c.yaml")
        try self.run("run once --no-wait -- /bin/true")
        try self.write("d/a.yaml", jobs: "{a1: {}, a3: {}}")
        try self.run("diff d/a.yaml", status: 2)
        #expect(try self.run("diff --prune d/a.yaml", status: 2).hasPrefix("a2  (deleted)\nhold"))
        try self.run("apply --prune d/a.yaml", status: 64)
        let output = try self.run("apply --prune --yes --json ./d/../d/a.yaml")
        #expect(output.filter { !$0.isWhitespace }.contains(#""key":"a2","outcome":"deleted""#))
        #expect(try self.keys() == ["a1", "a3", "b", "c", "once"])

        try FileManager.default.removeItem(atPath: self.directory + "/d/a.yaml")
        try self.write("d/b.yml", jobs: "{b: {}, a3: {}}")
        #expect(try self.run("apply --prune --yes d").contains("unchanged  moved from set"))
        #expect(try self.keys() == ["a3", "b", "c", "once"])
        try self.run("undo a1")
        #expect(try self.run("revisions a1").hasSuffix("/d/a.yaml\n"))
    }

    @Test("Streams and empty directories prune nothing")
    func pruneWithoutSet() throws {
        let empty = "version: 1\njobs: {}\n"
        try self.write("a.yaml", jobs: "{a: {}}")
        try self.write("", to: "d/README")
        try self.run("apply a.yaml --set team")
        try self.run("apply --prune --yes d --set team", status: 65)
        for path in ["-", "/dev/stdin", "/dev/fd/0"] {
            #expect(
                try self.run("diff --prune \(path)", status: 64, input: empty).contains("--set"))
        }
        try self.run("apply --prune --yes - --set team", input: empty)
        #expect(try self.keys().isEmpty)
    }

    @Test("--prune keeps a queue with unfinished tasks, and a deletion spares a dependency")
    func pruneKeepsNeededJobs() throws {
        try self.write(
            "version: 1\nqueues: {busy: {}, idle: {}}\n"
                + "jobs: {db: {command: [/bin/true], start: on-demand}}\n", to: "a.yaml")
        try self.write("b.yaml", jobs: "{web: {depends_on: db}}")
        try self.run("apply a.yaml b.yaml")
        try self.run("queue add busy --in 1h -- /bin/true")
        try self.write("a.yaml", jobs: "{db: {}}")
        for text in [
            try self.run("diff --prune a.yaml", status: 2), try self.run("apply --prune -y a.yaml"),
        ] {
            #expect(text.contains(" is not pruned: the queue has unfinished tasks"))
        }
        #expect(try self.keys() == ["busy", "db", "web"])

        // The agent checks again, in case the client's list was out of date.
        var request = ApplyRequest(jobs: [])
        request.prune = [.init(key: "busy"), .init(key: "db")]
        let number =
            "\(try self.server.call(EndpointRequest(.applyJobs, body: request)).deployment.number)"
        try self.server.call(EndpointRequest(.getDeployment, number).with(.wait, .seconds(30)))
        #expect(
            try self.server.call(EndpointRequest(.listDeploymentJobs, number)).jobs.map(\.error)
                == ["the queue has unfinished tasks", "'web' depends on it"])
    }

    @Test("Conflicts between files name both files")
    func conflicts() throws {
        try self.write("a.yaml", jobs: "{x: {}, a: {port: 8001, depends_on: b}}")
        for (jobs, message) in [
            ("{x: {}}", "b.yaml:3:8: 'x' is already defined at a.yaml:3"),
            ("{b: {port: 8001}}", "by the job 'a' at a.yaml:3"),
            ("{b: {depends_on: a}}", "cycle"),
        ] {
            try self.write("b.yaml", jobs: jobs)
            #expect(try self.run("apply a.yaml b.yaml", status: 65).contains(message))
        }
        #expect(try self.keys().isEmpty)
    }

    @Test("Two clones of a repository have the same sets")
    func clones() throws {
        for (clone, url) in [
            ("x", "git@example.com:ops/jobs.git"), ("y", "https://example.com/ops/jobs"),
        ] {
            try self.write("[remote \"origin\"]\n\turl = \(url)\n", to: "\(clone)/.git/config")
            try self.write("\(clone)/prod/a.yaml", jobs: "{\(clone): {}}")
            try self.run("apply \(clone == "y" ? "--prune --yes " : "")\(clone)/prod")
        }
        #expect(try self.keys() == ["y"])
        #expect(try self.run("revisions y").hasSuffix("set: example.com/ops/jobs:prod/a.yaml\n"))
    }

    @Test("undo restores the instances of the rollback point, however often it is repeated")
    func repeatedUndo() throws {
        try self.deployPool([("a", 2), ("b", 3), ("b", 1)])
        for isRepeated in [false, true] {
            #expect(try self.run("undo w@").contains("nothing changes") == isRepeated)
            #expect(try self.pool() == "bbb")
        }
        try self.deployPool([("a", 4)])
        try self.run("undo w@")
        #expect(try self.pool() == "bbb")
    }

    @Test("undo neither splits a pool nor deletes it, whatever else has its template")
    func undoKeepsPool() throws {
        try self.write("a.yaml", jobs: "{w@: {instances: 2}}")
        try self.run("apply a.yaml")
        try self.run("run w@debug --no-wait -- /bin/true")
        try self.run("undo w@", status: 4)
        try self.write("a.yaml", jobs: "{w@: {instances: 3}}")
        try self.run("apply a.yaml")
        #expect(try self.run("undo w@1", status: 1).contains("have one rollback point"))
        #expect(try self.keys() == ["w@1", "w@2", "w@3", "w@debug"])
    }

    @Test("A revert deletes only the jobs that its deployment has created")
    func revertKeepsExistingJobs() throws {
        let stuck = "{start: automatic, hosts: {require: {gpu: x}}}"
        try self.run("run once --no-wait -- /bin/true")
        try self.write("a.yaml", jobs: "{first: \(stuck)}")
        try self.write("b.yaml", jobs: "{old: {}}")
        try self.run("apply a.yaml b.yaml --timeout 200ms", status: 1)
        try self.write(
            "b.yaml",
            jobs: "{gate: {start: automatic, restart: never, hosts: {require: {gpu: x}}}, "
                + "old: {depends_on: gate}, once: {}, new: {}}")
        let output = try self.run("apply b.yaml --auto-revert --timeout 200ms --yes", status: 1)
        #expect(
            output.contains("once was not reverted") && output.contains("deleted the new job new"))
        #expect(try self.keys() == ["first", "old", "once"])
        #expect(try self.run("status").contains("deployment 2 (apply"))
    }

    @Test("Only the last batch commits, and a later deployment supersedes one that is staging")
    func batches() throws {
        let job = try JobDocument(json: #"{"command": ["/bin/true"], "start": "on-demand"}"#)
        func send(_ key: String, continuing number: UInt64? = nil, more: Bool) throws
            -> DeploymentDocument
        {
            var request = ApplyRequest(jobs: [.init(key: key, job: job)])
            request.deployment = number
            request.more = more
            return try self.server.call(EndpointRequest(.applyJobs, body: request)).deployment
        }
        let first = try send("a", more: true)
        #expect(try self.keys().isEmpty && self.run("status").contains("is receiving its jobs"))
        #expect(try self.run("ps").contains("deployment 1 will create it"))
        #expect(try self.run("run a -- /bin/true", status: 1).contains("deployment 1 is changing"))
        _ = try send("b", continuing: first.number, more: false)
        #expect(try self.keys() == ["a", "b"])

        let second = try send("c", more: true)
        _ = try send("c", more: false)
        let failure = #expect(throws: APIFailure.self) {
            try send("d", continuing: second.number, more: false)
        }
        #expect(
            try failure?.why.contains("later deployment 3") == true
                && self.keys() == ["a", "b", "c"])
    }

    @Test("A change that names an older revision is refused")
    func staleRevision() throws {
        for number in 1...2 {
            try self.write("a.yaml", jobs: "{a: {env: {PIN: secret\(number)}}}")
            #expect(try !self.run("diff a.yaml", status: 2).contains("secret"))
            try self.run("apply a.yaml")
        }
        let job = try JobDocument(json: #"{"command": ["/bin/false"]}"#)
        let request = ApplyRequest(jobs: [.init(key: "a", job: job, ifRevision: 1)])
        let failure = #expect(throws: APIFailure.self) {
            try self.server.call(EndpointRequest(.applyJobs, body: request))
        }
        #expect(failure?.why.hasSuffix("now at revision 2") == true)
        let deletion = BulkJobDeletionRequest(keys: ["a"], ifRevisions: [1])
        #expect(try self.server.call(EndpointRequest(.deleteJobs, body: deletion)).deleted == 0)
        #expect(try !self.run("revisions a --json").contains("secret"))
        #expect(try self.run("get a --revision 1 --show-env").contains("secret1"))
    }
}

@Suite("Choosing sets")
struct DeploymentChoiceTests {
    @Test(
        "Every form of a Git URL gives the same origin, without credentials",
        arguments: [
            "git@Example.com:ops/jobs.git", "ssh://git@example.com:2222/ops/jobs.git",
            "https://ci:p@ss/word@example.com/ops/jobs/", "\"https://example.com/ops/jobs\"",
        ])
    func origin(url: String) {
        let text = "[remote \"fork\"]\n\turl = x:y\n[remote \"origin\"]\n\turl = \(url)\n"
        #expect(JobSetIdentity.origin(inConfiguration: text) == "example.com/ops/jobs")
    }
}
