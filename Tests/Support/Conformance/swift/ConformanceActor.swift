import Glibc
import Holdfast

/// Runs one step of the clients' conformance suite, as `ClientConformance` describes it.
@main
enum ConformanceActor {
    private static let client = HoldfastClient()

    static func main() async throws {
        let words = Array(CommandLine.arguments.dropFirst(2))
        do {
            switch CommandLine.arguments[1] {
            case "count": try await Self.count(words[0], trace: words[1])
            case "run":
                try await Self.run(
                    words[0], program: words[1], field: words[2],
                    wait: .seconds(Double(words[3]) ?? 0))
            case "connect":
                Self.say(try await Self.ask(words[0]).map { "answer \($0)" } ?? "error Reset")
            case "tally": try await Self.tally(words[0], trace: words[1], stopFile: words[2])
            case "effects": try await Self.effects(words[0], trace: words[1], stopFile: words[2])
            case "repeat":
                let value = [UInt8](repeating: 0x76, count: Int(words[2]) ?? 0)
                for _ in 0..<(Int(words[1]) ?? 0) { try await Self.call(words[0], value) }
            case "remove":
                guard try await Self.client.stop(words[0]).host == nil else { break }
                try await Self.client.deleteJob(words[0])
                Self.say("removed")
            case "states":
                for try await change in try await Self.client.watch(
                    prefix: "s/", in: "app", withState: true)
                where change.kind != .skipped {
                    Self.say(
                        change.key.map { "\($0)=\(change.text ?? "gone")" } ?? "\(change.kind)")
                }
            default:
                try await Self.hold(
                    words[0], wait: .seconds(Double(words[1]) ?? 0), stopFile: words[2],
                    option: words.dropFirst(3).first)
            }
        } catch let error as HoldfastError {
            let names: [HoldfastError.Code: String] = [
                .busy: "Busy", .lockLost: "LockLost", .notPermitted: "PermissionDenied",
                .unreachable: "Unreachable", .conflict: "Conflict",
                .invalidRequest: "InvalidRequest", .notReady: "NotReady", .notFound: "NotFound",
                .unavailable: "Unavailable",
            ]
            Self.say("error \(names[error.code] ?? "\(error.code)") \(error.cause) \(error.hint)")
        }
        Self.say("end")
        try await Task.sleep(for: .seconds(300))
    }

    private static func say(_ text: String, to file: Int32 = STDOUT_FILENO) {
        _ = write(file, text + "\n", text.utf8.count + 1)
    }

    private static func call(_ verb: String, _ value: [UInt8]) async throws {
        switch verb {
        case "put": _ = try await Self.client.put("repeated", value, in: "app", condition: .always)
        case "get": _ = try await Self.client.get("repeated", in: "app")
        default: try await Self.client.withLock("repeated") { _ in }
        }
    }

    private static func run(_ key: String, program: String, field: String, wait: Duration)
        async throws
    {
        let job: JobDocument = ["command": ["\(program)"], field: 8123, "ready": ["tcp": true]]
        try await withThrowingTaskGroup(of: JobProcess.self) { group in
            for _ in 0..<10 { group.addTask { try await Self.client.run(key, job, wait: wait) } }
            for try await process in group {
                guard try await Self.ask(key) == "\(process.pid)" else { continue }
                Self.say("process \(process.host) \(process.pid) \(process.token)")
            }
        }
    }

    /// Returns all that the process of a key sends, or `nil` if that is cut.
    private static func ask(_ key: String) async throws -> String? {
        let socket = try await Self.client.connect(key)
        defer { close(socket) }
        var (answer, buffer) = ([UInt8](), [UInt8](repeating: 0, count: 256))
        while case let count = read(socket, &buffer, buffer.count), count != 0 {
            guard count > 0 else { return nil }
            answer += buffer[..<count]
        }
        return String(decoding: answer, as: UTF8.self)
    }

    private static func tally(_ template: String, trace: String, stopFile: String) async throws {
        let file = open(trace, O_WRONLY | O_APPEND)
        while access(stopFile, F_OK) != 0 {
            let key = "\(template)\(Int.random(in: 1...4))"
            let floor = Self.monotonicTime
            if let answer = try? await Self.ask(key), !answer.isEmpty {
                Self.say("\(key) \(floor) \(Self.monotonicTime) \(answer)", to: file)
            }
            try await Task.sleep(for: .milliseconds(.random(in: 0...400)))
        }
    }

    private static func effects(_ name: String, trace: String, stopFile: String) async throws {
        let file = open(trace, O_WRONLY | O_APPEND)
        while access(stopFile, F_OK) != 0 {
            let effect = "\(name)-\(Self.monotonicTime)"
            var outcome = "ok"
            do {
                try await Self.client.addTask(TaskRequest(arguments: [effect]), to: "effects")
            } catch {
                outcome = error.outcome == .unknown ? "unknown" : "refused"
            }
            Self.say("\(effect) \(outcome)", to: file)
            try await Task.sleep(for: .milliseconds(200))
        }
    }

    private static var monotonicTime: Int {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return time.tv_sec * 1_000_000_000 + time.tv_nsec
    }

    private static func count(_ name: String, trace: String) async throws {
        let file = open(trace, O_WRONLY | O_APPEND)
        @Sendable func contend() async throws {
            for _ in 0..<10 {
                try await Self.client.withLock(name) { token in
                    Self.say("enter \(token)", to: file)
                    try await Task.sleep(for: .milliseconds(5))
                    Self.say("leave \(token)", to: file)
                }
            }
        }
        async let other: Void = contend()
        try await contend()
        try await other
    }

    private static func hold(_ name: String, wait: Duration, stopFile: String, option: String?)
        async throws
    {
        try await Self.client.withLock(
            name, permits: option == "permits" ? 2 : 1, wait: wait,
            onLost: option?.hasPrefix("notify") == true ? .notify : .kill,
            resignsOnDrain: option == "lead"
        ) { token in
            if option == "child" {
                var child: pid_t = 0
                posix_spawn(
                    &child, "/bin/sleep", nil, nil, [strdup("sleep"), strdup("300"), nil], nil)
                Self.say("child \(child)")
            }
            Self.say("held \(token)")
            while access(stopFile, F_OK) != 0 {
                guard (try? await Task.sleep(for: .milliseconds(20))) != nil else {
                    Self.say("lost")
                    if option == "notify-deaf" {
                        await Task { try? await Task.sleep(for: .seconds(300)) }.value
                    }
                    return
                }
            }
        }
        Self.say("released")
    }
}
