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

    @Test("--prune deletes only the jobs of the given files, as diff predicts")
    func pruneByFile() throws {
        try self.write("d/a.yaml", jobs: "{a1: {}, a2: {}, a3: {}}")
        try self.write("d/b.yml", jobs: "{b: {}}")
        try self.write("d/sub/c.yaml", jobs: "{c: {}}")
        try self.run("apply d d/a.yaml d/sub/c.yaml")
        try self.run("run once --no-wait -- /bin/true")
        try self.write("d/a.yaml", jobs: "{a1: {}, a3: {}}")
        try self.run("diff d/a.yaml")
        #expect(try self.run("diff --prune d/a.yaml", status: 2).hasPrefix("a2  (deleted)\nhold"))
        try self.run("apply --prune d/a.yaml", status: 64)
        let output = try self.run("apply --prune --yes --json ./d/../d/a.yaml")
        #expect(output.filter { !$0.isWhitespace }.contains(#""pruned":["a2"]"#))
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

    @Test("--prune keeps a queue with unfinished tasks, and the dependencies of other jobs")
    func pruneKeepsNeededJobs() throws {
        try self.write(
            "version: 1\nqueues: {busy: {}, idle: {}}\n"
                + "jobs: {db: {command: [/bin/true], start: on-demand}}\n", to: "a.yaml")
        try self.write("b.yaml", jobs: "{web: {depends_on: db}}")
        try self.run("apply a.yaml b.yaml")
        try self.run("queue add busy --in 1h -- /bin/true")
        try self.write("a.yaml", jobs: "{}")
        for text in [
            try self.run("diff --prune a.yaml", status: 2), try self.run("apply --prune -y a.yaml"),
        ] {
            #expect(text.contains("busy is not pruned: the queue has 1 unfinished task"))
            #expect(text.contains("db is not pruned: 'web' depends on it"))
        }
        #expect(try self.keys() == ["busy", "db", "web"])

        // The agent checks again, in case the client's list was out of date.
        let request = BulkJobDeletionRequest(keys: ["busy"], ifRevisions: [1], ifIdle: true)
        let result = try self.server.call(EndpointRequest(.deleteJobs, body: request))
        #expect(result.failures.map(\.error.cause) == ["the queue has unfinished tasks"])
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
            try self.run("apply --prune --yes \(clone)/prod")
        }
        #expect(try self.keys() == ["y"])
        #expect(try self.run("revisions y").hasSuffix("set: example.com/ops/jobs:prod/a.yaml\n"))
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
        let row = try self.server.call(EndpointRequest(.applyJobs, body: request)).results[0]
        #expect(row.outcome == .failed && row.error?.hasSuffix("now at revision 2") == true)
        let deletion = BulkJobDeletionRequest(keys: ["a"], ifRevisions: [1])
        #expect(try self.server.call(EndpointRequest(.deleteJobs, body: deletion)).deleted == 0)
        #expect(try !self.run("revisions a --json").contains("secret"))
        #expect(try self.run("get a --revision 1 --show-env").contains("secret1"))
    }
}

@Suite("Choosing revisions and sets")
struct DeploymentChoiceTests {
    @Test(
        "undo skips failed revisions, and an automatic revert prefers the previous one",
        arguments: [
            ("good failed failed", 1, 1), ("good untested failed", 1, 2), ("good good", 1, 1),
            ("failed failed good", nil, 2), ("untested good", nil, 1),
            ("untested failed failed", 1, 2), ("failed", nil, nil),
        ] as [(String, UInt64?, UInt64?)])
    func targets(statuses: String, undo: UInt64?, revert: UInt64?) throws {
        let words = statuses.split(separator: " ").map(String.init)
        let list = JobRevisionList(
            revisions: try zip(UInt64(1)..., words).reversed().map { number, word in
                JobRevisionDocument(
                    revision: number, current: number == words.count,
                    status: try #require(.init(rawValue: word)), applied: "", set: nil, job: nil)
            })
        #expect(list.undoTarget?.revision == undo && list.revertTarget?.revision == revert)
    }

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
