import Glibc
import HoldfastAPISupport
import Testing

/// Compares `holdfast`, which has a fast path, with `holdfast-cli`, which has the general one.
@Suite("The fast path of the command line")
struct FastPathTests {
    struct Case: Sendable, CustomTestStringConvertible {
        let arguments: [String]
        let response: String
        var delay = Duration.zero
        var testDescription: String { self.arguments.joined(separator: " ") }

        /// Creates a case whose arguments are separated by `|`, and in which `S` is the socket.
        init(_ line: String, status: Int = 200, _ body: String) {
            self.arguments = line.split(separator: "|", omittingEmptySubsequences: false)
                .map(String.init)
            self.response =
                "HTTP/1.1 \(status) X\r\ncontent-length: \(body.utf8.count)\r\n\r\n\(body)"
        }

        /// Creates a case whose response is a stream of lock updates.
        init(_ line: String, updates: String..., isTruncated: Bool = false) {
            self.arguments = line.split(separator: "|").map(String.init)
            let chunks = updates.map { #"{"key":"k",\#($0)}"# + "\n" }
                .map { "\(String($0.utf8.count, radix: 16))\r\n\($0)\r\n" }
            self.response =
                "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n" + chunks.joined()
                + (isTruncated ? "" : "0\r\n\r\n")
        }

        var delayed: Case {
            var copy = self
            copy.delay = .milliseconds(200)
            return copy
        }
    }

    private struct Outcome: Equatable {
        var requests: [String]
        var output: String
        var errorOutput: String
        var status: Int32
    }

    private static func job(_ state: String) -> String {
        #"{"basis":"consistent","desired_state":"running","host":"h2","key":"k","pid":7,"#
            + #""phase":"\#(state)","restarts":0,"state":"\#(state)"}"#
    }

    private static let entry =
        #"{"at":"2026-01-01T00:00:00.000Z","base64":"YQoA","basis":"consistent","#
        + #""bucket":"default","bytes":3,"key":"k","token":2,"version":1}"#
    private static let won = #"{"entry":\#(Self.entry),"outcome":"committed","won":true}"#
    private static let number = #"{"ranges":[{"first":9,"last":9}],"sequence":"o"}"#
    private static let error = #"{"cause":"c","error":"e","exit":75,"hint":"h"}"#
    private static let held = #""containment":"cgroup","id":"1","state":"held","token":5"#
    private static let untracked = #""containment":"group","id":"1","state":"held","token":5"#
    private static let released = #""state":"released""#
    private static let lost = #""state":"lost","error":\#(Self.error)"#
    private static let script =
        "lock|k|--|sh|-c|echo $HOLDFAST_KEY $HOLDFAST_TOKEN $HOLDFAST_HANDOFF"

    static let finished = [
        Case("whereis|--socket|S|a/é b", Self.job("running")),
        Case("--socket|S|kv|get|k", Self.entry),
        Case("kv|put|k|é\"\n", Self.won),
        Case("kv|put|--replace|k|", Self.won),
        Case("kv|get|--bucket|b-1|k", Self.entry),
        Case("kv|put|k|v|--replace|--bucket|b", Self.won),
        Case("seq|next|o/p", Self.number),
        Case(Self.script + "; exit 3", updates: #""state":"queued""#, Self.held, Self.released),
        Case(Self.script + "; kill $$", updates: Self.untracked, Self.released),
        Case("lock|k|--|echo|--help|--|--socket", updates: #""state":"inside","token":5"#),
    ]

    static let handedOff = [
        Case("whereis|k", Self.job("stopped")),
        Case("kv|put|k|v", status: 504, Self.error),
        Case("seq|next|o", "{"),
        Case("seq|next|o", Self.number).delayed,
        Case(Self.script, updates: Self.held, Self.released).delayed,
        Case(Self.script, updates: #""state":"refused","error":\#(Self.error)"#),
        Case(Self.script + "; kill -9 $$", updates: Self.held, Self.lost),
        Case(Self.script + "; kill $$", updates: Self.untracked, isTruncated: true),
        Case("lock|k|--|/nonexistent", updates: Self.held, Self.released),
        Case("lock|k|--|/nonexistent/ssh|h", updates: Self.held, Self.released),
        Case("kv|--socket|S|get|k|--replace", Self.entry),
        Case("kv|get|k|--bucket|.runs", Self.entry),
        Case("whereis|k|--bucket|b", Self.job("running")),
    ]

    private static func run(_ program: String, _ test: Case, at server: CannedResponseServer) throws
        -> Outcome
    {
        let socket = test.arguments.contains("S") ? "/nonexistent" : server.path
        let result = try TestProcess(
            [program] + test.arguments.map { $0 == "S" ? server.path : $0 },
            environment: ["PATH=/usr/bin:/bin", "HOLDFAST_SOCKET=\(socket)"]
        ).waitForExit()
        // The process ID in a lock request, and so the request's length, differs between runs.
        let requests = server.takeRequests().map {
            $0.contains("\"pid\"") ? $0.replacing(/(length: |"pid":)\d+/) { $0.1 } : $0
        }
        // Unlike an agent, the server reports the release before a subreaper has exited.
        let errors = result.errorOutput.split(separator: "\n").filter { !$0.contains("still held") }
        return Outcome(
            requests: requests, output: result.output, errorOutput: errors.joined(separator: "\n"),
            status: result.status)
    }

    @Test("The fast path sends the same request and prints the same output", arguments: finished)
    func sameAsGeneralPath(test: Case) throws {
        let server = try CannedResponseServer(test.response)
        defer { server.stop() }
        // Without `holdfast-cli` in its directory, only the fast path can finish a command.
        let (directory, alone) = (server.path + ".alone", server.path + ".alone/holdfast")
        try #require(mkdir(directory, 0o700) == 0)
        defer { _ = (unlink(alone), rmdir(directory)) }
        let source = CommandOutput.programDirectory + "/holdfast"
        try #require(try TestProcess(["/bin/cp", source, alone]).waitForExit().status == 0)

        let expected = try Self.run(source + "-cli", test, at: server)
        #expect(expected.requests.count == 1 && !expected.output.isEmpty)
        // On a busy machine, the fast path can give up before the response arrives.
        var actual = try Self.run(alone, test, at: server)
        for _ in 0..<20 where actual.errorOutput.contains("install holdfast-cli") {
            actual = try Self.run(alone, test, at: server)
        }
        #expect(actual == expected)
    }

    @Test("holdfast-cli finishes the other cases without a second request", arguments: handedOff)
    func handoff(test: Case) throws {
        let server = try CannedResponseServer(test.response, after: test.delay)
        defer { server.stop() }
        let program = CommandOutput.programDirectory + "/holdfast"
        let expected = try Self.run(program + "-cli", test, at: server)
        #expect(expected.requests.count == (expected.status == 64 ? 0 : 1))
        #expect(try Self.run(program, test, at: server) == expected)
    }
}
