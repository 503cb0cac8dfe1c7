import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import Testing

@Suite("Queue commands")
struct QueueCommandTests {
    /// Runs a command line, and expects its exit status and a part of its output.
    static func expect(
        _ line: String, _ status: Int32, _ text: String = "", on server: TestServer,
        sourceLocation: SourceLocation = #_sourceLocation
    ) throws {
        let result = try CommandOutput.runCLI(
            line.split(separator: " ").map(String.init), socket: server.socket)
        let output = (result.output + result.errorOutput).split(whereSeparator: \.isWhitespace)
            .joined(separator: " ")
        #expect(
            result.status == status && (text.isEmpty || output.contains(text)),
            "\(line): \(result.status) \(output)", sourceLocation: sourceLocation)
    }

    @Test("Every command rejects a misspelled queue and suggests the right one")
    func misspelledQueue() throws {
        try CommandTests.withServer { server in
            try Self.expect("queue add pay -- /bin/true", 4, "--create", on: server)
            try Self.expect("queue add pay --create --in 1h -- /bin/true", 0, on: server)
            for line in [
                "queue add pya -- /bin/true", "queue list pya", "queue show pya",
                "queue show pya t",
                "queue wait pya", "queue wait pya t", "queue retry pya t", "queue delete pya t",
                "queue retry pya --failed", "pause pya", "resume pya",
            ] {
                try Self.expect(line, 4, "did you mean 'pay'?", on: server)
            }
            try Self.expect("queue wait pay t", 4, "cannot find the task", on: server)
            #expect(try server.call(EndpointRequest(.listQueues)).queues.count == 1)
        }
    }

    @Test("A paused queue accepts tasks, and a wait for them times out")
    func pauseAndTimeout() throws {
        try CommandTests.withServer { server in
            try server.apply(["q"], #"{"queue":{"rate_limit":"5/1m"}}"#)
            try Self.expect("queue wait q", 0, "0 pending", on: server)
            try Self.expect("pause q --note upgrade", 0, "until resumed: upgrade", on: server)
            try Self.expect("queue add q --key a -- /bin/true", 0, on: server)
            try Self.expect("queue wait q a --timeout 300ms", 3, "a pending", on: server)
            try Self.expect("queue wait q a --timeout 1ms", 3, "no tasks: paused", on: server)
            try Self.expect("queue wait q --timeout 100ms", 3, "paused until", on: server)
            try Self.expect("ps", 0, "paused until", on: server)
            try Self.expect("queue show q", 0, "rate limit 5/1m", on: server)
            try Self.expect("stop q", 0, on: server)
            try Self.expect("queue show q", 0, "stopped, and paused until", on: server)
            try Self.expect("start q", 0, "but is paused until", on: server)
            try server.apply(["q"], #"{"queue":{"concurrency":2}}"#)
            try Self.expect("queue show q", 0, "paused until", on: server)
            try Self.expect("resume q", 0, "resumed", on: server)
        }
    }

    @Test("The key of a failed task is refused, unless --again replaces the task")
    func failedKey() throws {
        try CommandTests.withServer { server in
            try server.apply(["q"], #"{"queue":{}}"#)
            try Self.expect("queue add q --key a -- no-such-program", 0, on: server)
            try Self.expect("queue wait q a --timeout 60s", 1, "a failed", on: server)
            try Self.expect("queue wait q", 1, "1 failed", on: server)
            try Self.expect("queue add q --key a -- /bin/true", 1, "--again", on: server)
            try Self.expect("queue add q --again -- /bin/true", 64, "--key", on: server)
            try Self.expect("queue add q --key a --again --in 1h -- /bin/new", 0, on: server)
            try Self.expect("queue add q --key a --again -- /bin/x", 0, "(pending)", on: server)
            let task = try server.call(EndpointRequest(.getTask, "q", "a"))
            #expect(task.command == ["/bin/new"] && task.runs.isEmpty && task.attempts == 0)
        }
    }

    @Test("A task says which dependency blocks it, and an invalid dependency adds no task")
    func dependencies() throws {
        try CommandTests.withServer { server in
            try server.apply(["q"], #"{"queue":{}}"#)
            for (line, status, text) in [
                ("queue add q --key a --in 1h -- /bin/true", Int32(0), ""),
                ("queue add q --key b --after x -- /bin/true", 4, "dependency 'x'"),
                ("queue add q --key b --after b -- /bin/true", 65, "after itself"),
                ("queue add q --key b --after a --after a -- /bin/true", 0, ""),
                ("queue retry q b", 0, ""), ("queue list q", 0, "(waiting for a)"),
                ("queue show q", 0, "1 task waits for other tasks"), ("queue delete q a", 0, ""),
                ("queue add q --key b --after a -- /bin/true", 0, "already exists"),
                ("queue wait q b", 1, "blocked because task 'a' no longer exists"),
                ("queue wait q", 1, "1 task is blocked by dependencies"),
            ] {
                try Self.expect(line, status, text, on: server)
            }
            for (page, text) in [
                ("queue?key=q", "waiting for a"), ("task?key=q&id=b", "no longer"),
            ] {
                let body = try server.send("GET /ui/" + page).1
                #expect(String(decoding: body, as: UTF8.self).contains(text))
            }
        }
    }

    @Test("An agreed sequence has bounds and can be deleted, unless a job uses it")
    func sequenceLifecycle() throws {
        try CommandTests.withServer { server in
            for (line, status, text) in [
                ("seq create s --start 9 --max 8", Int32(65), "below the first"),
                ("seq create s --start 0", 64, "--start and --max must be from 1"),
                ("seq create s --start 10 --max 12", 0, "starts at 10 and ends at 12"),
                ("seq next s --free", 65, "omit --free"), ("seq next s -n 2", 0, "10 11"),
                ("seq create s --start 10 --max 12", 0, ""), ("seq create s", 1, "other settings"),
                ("seq next s --agreed -n 2", 65, "1 left"), ("seq mine s --agreed", 0, "12"),
                ("seq next s --agreed", 65, "0 left"), ("seq mine s --agreed", 0, "12"),
                ("seq map s 9", 65, "never issued"), ("seq map s 10", 0, "10"),
                ("seq resume s --above 13", 65, "ends at 12"),
                ("seq resume s --above 12", 0, "no numbers left"),
                ("seq delete s", 64, "--yes"), ("seq delete s --yes", 0, "3 numbers"),
                ("seq delete s --yes", 4, "no sequence"), ("seq next s --free", 0, "1"),
                ("seq next s", 0, "2"),
                ("seq delete s --yes", 65, "only agreed"), ("seq create s", 1, "other settings"),
                ("seq create used", 0, ""),
            ] {
                try Self.expect(line, status, text, on: server)
            }
            try server.apply(
                ["job"], #"{"command":["/bin/true"],"number":{"of":"used","agreed":true}}"#)
            try Self.expect("seq delete used --yes", 1, "the job 'job'", on: server)
            // The file of a job with a free number can be applied again.
            for number in [#""s""#, #"{"of":"t","agreed":false}"#, #""t""#] {
                try server.apply(["old"], #"{"command":["/bin/true"],"number":\#(number)}"#)
                try Self.expect("get old", 0, "agreed: false", on: server)
            }
            try server.apply(["new"], #"{"command":["/bin/true"],"number":"fresh"}"#)
            try Self.expect("get new", 0, "agreed: true", on: server)
        }
    }
}
