import Glibc
import Holdfast

/// A test program that acquires locks through the client library, so that tests can observe, cancel
/// and kill it.
///
///     locker KEY count FILE ROUNDS TASKS     increments the number in FILE under the lock
///     locker KEY hold [CANCEL-MILLISECONDS]  holds the lock until the task is canceled
///     locker KEY linger                      holds the lock, and ignores a cancellation
///     locker KEY leave FILE                  waits for FILE, starts a child, cancels the request
///
/// It writes each line to standard output with one write(2).
@main
enum LockTestClient {
    static func main() async {
        let arguments = CommandLine.arguments
        guard arguments.count >= 3 else { exit(64) }
        do {
            switch (arguments[2], arguments.count) {
            case ("count", 6):
                guard let rounds = Int(arguments[4]), let tasks = Int(arguments[5]) else {
                    exit(64)
                }
                try await Self.incrementCounter(
                    arguments[1], arguments[3], rounds: rounds, tasks: tasks)
            case ("hold", 3...4):
                let limit = arguments.count == 4 ? Int(arguments[3]) : nil
                try await Self.hold(arguments[1], cancelledAfter: limit)
            case ("linger", 3): try await Self.hold(arguments[1], lingers: true)
            case ("leave", 4): try await Self.cancelAfterSpawning(arguments[1], once: arguments[3])
            default: exit(64)
            }
        } catch let error as HoldfastError {
            Self.printLine("error \(error.code) \(error.outcome): \(error)")
            exit(1)
        } catch {
            Self.printLine("error \(error)")
            exit(1)
        }
    }

    private static func incrementCounter(
        _ key: String, _ path: String, rounds: Int, tasks: Int
    ) async throws {
        let holdfast = HoldfastClient()
        try await withThrowingTaskGroup(of: Void.self) { group in
            for _ in 0..<tasks {
                group.addTask {
                    for _ in 0..<rounds {
                        try await holdfast.withLock(key) { _ in
                            let number = Self.readCounter(path)
                            await Task.yield()
                            Self.write("\(number + 1)", path)
                        }
                    }
                }
            }
            try await group.waitForAll()
        }
    }

    private static func hold(
        _ key: String, cancelledAfter milliseconds: Int? = nil, lingers: Bool = false
    ) async throws {
        let task = Task {
            try await HoldfastClient().withLock(key) { token in
                Self.printLine("held \(token)")
                do {
                    try await Task.sleep(for: .seconds(1000))
                } catch {
                    Self.printLine("cancelled")
                    if lingers { sleep(1000) }
                }
            }
        }
        if let milliseconds {
            try await Task.sleep(for: .milliseconds(milliseconds))
            task.cancel()
        }
        try await task.value
        Self.printLine("returned")
    }

    /// Requests the lock, waits until `path` exists, starts a child, and cancels the request.
    ///
    /// It then prints the child's process ID and keeps running.
    private static func cancelAfterSpawning(_ key: String, once path: String) async throws {
        let task = Task { try await HoldfastClient().withLock(key) { _ in } }
        while access(path, F_OK) != 0 { try await Task.sleep(for: .milliseconds(20)) }
        var childArguments = [strdup("sleep"), strdup("60"), nil]
        defer { for argument in childArguments { free(argument) } }
        var child: pid_t = 0
        guard posix_spawn(&child, "/bin/sleep", nil, nil, &childArguments, environ) == 0 else {
            exit(71)
        }
        task.cancel()
        _ = await task.result
        Self.printLine("left \(child)")
        try await Task.sleep(for: .seconds(1000))
    }

    private static func readCounter(_ path: String) -> Int {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return 0 }
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: 32)
        let count = Glibc.read(descriptor, &bytes, bytes.count)
        return Int(String(decoding: bytes.prefix(max(0, count)), as: UTF8.self)) ?? 0
    }

    private static func write(_ text: String, _ path: String) {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o644)
        guard descriptor >= 0 else { exit(74) }
        _ = Glibc.write(descriptor, text, text.utf8.count)
        close(descriptor)
    }

    private static func printLine(_ line: String) {
        let text = line + "\n"
        _ = Glibc.write(1, text, text.utf8.count)
    }
}
