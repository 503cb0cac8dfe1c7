import Glibc

/// A test job that appends a line to a shared file every few milliseconds, so that tests can detect
/// overlapping runs.
///
///     recorder FILE [--for MILLISECONDS] [--code N] [--every MILLISECONDS]
///         [--ignore-term] [--headless]
///
/// Each line has the form `TOKEN HOST PID WORD MICROSECONDS`, where the last field is
/// `CLOCK_MONOTONIC`. Each line is appended with one write(2), so the file shows the order in which
/// the lines were written. If two recorders execute concurrently, a line with a lower token follows
/// a line with a higher token.
///
/// The recorder also tries to lock the file. It logs `unlocked` while the lock is held by an older
/// recorder that is frozen but not yet killed.
///
/// With `--headless`, the main thread exits and a second thread does the work. SIGUSR1 makes the
/// process exit with status 42.
@main
enum Recorder {
    static func main() {
        guard CommandLine.arguments.contains("--headless") else { return self.run() }
        var thread = pthread_t()
        // Without @Sendable, the closure would be isolated to the main actor and would trap on
        // another thread.
        pthread_create(
            &thread, nil,
            { @Sendable _ in
                Recorder.run()
                return nil
            }, nil)
        pthread_exit(nil)
    }

    private static func run() {
        let arguments = Array(CommandLine.arguments.dropFirst())
        guard let path = arguments.first else { exit(64) }
        let lifetimeMilliseconds = option("--for", arguments).flatMap { Int($0) }
        let code = option("--code", arguments).flatMap { Int32($0) } ?? 0
        let intervalMilliseconds = option("--every", arguments).flatMap { UInt32($0) } ?? 3
        if arguments.contains("--ignore-term") { signal(SIGTERM, SIG_IGN) }
        signal(SIGUSR1) { _ in _exit(42) }

        let descriptor = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o666)
        guard descriptor >= 0 else { exit(74) }
        var isLocked = flock(descriptor, LOCK_EX | LOCK_NB) == 0
        appendLine(isLocked ? "start" : "start-unlocked", descriptor)
        let startMicroseconds = microseconds()
        while lifetimeMilliseconds.map({ microseconds() - startMicroseconds < $0 * 1000 }) ?? true {
            usleep(intervalMilliseconds * 1000)
            if !isLocked { isLocked = flock(descriptor, LOCK_EX | LOCK_NB) == 0 }
            appendLine(isLocked ? "beat" : "unlocked", descriptor)
        }
        appendLine("end", descriptor)
        exit(code)
    }

    private static func option(_ name: String, _ arguments: [String]) -> String? {
        guard let index = arguments.firstIndex(of: name), index + 1 < arguments.count else {
            return nil
        }
        return arguments[index + 1]
    }

    private static func microseconds() -> Int {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return time.tv_sec * 1_000_000 + time.tv_nsec / 1000
    }

    private static func appendLine(_ word: String, _ descriptor: Int32) {
        let token = getenv("HOLDFAST_TOKEN").map { String(cString: $0) } ?? "0"
        let host = getenv("HOLDFAST_HOST").map { String(cString: $0) } ?? "-"
        let line = "\(token) \(host) \(getpid()) \(word) \(microseconds())\n"
        guard write(descriptor, line, line.utf8.count) == line.utf8.count else { exit(74) }
    }
}
