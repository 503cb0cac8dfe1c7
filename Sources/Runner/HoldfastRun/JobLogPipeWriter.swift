import Glibc

/// Writes to the job's log pipe without blocking, so that a slow reader delays no deadline.
struct JobLogPipeWriter {
    /// The backlog above which the runner's own lines are dropped.
    private static let backlogLimit = 16 * 1024

    /// A second opening of the pipe, because the job shares the blocking mode of the first.
    let descriptor: Int32
    /// The bytes that the pipe has not taken yet.
    private var backlog: [UInt8] = []

    init() {
        let fd = open("/proc/self/fd/2", O_WRONLY | O_APPEND | O_NONBLOCK | O_CLOEXEC)
        self.descriptor = fd < 0 ? 2 : fd
    }

    var isBlocked: Bool { !self.backlog.isEmpty }

    /// Writes one of the runner's own lines, and waits until the pipe takes it.
    static func write(_ message: String) {
        let line = Self.line(message)
        _ = Glibc.write(2, line, line.count)
    }

    static func line(_ message: String) -> [UInt8] {
        Array("holdfast-run: \(message)\n".utf8)
    }

    mutating func append(message: String) {
        if self.backlog.count < Self.backlogLimit { self.append(Self.line(message)) }
    }

    /// Passes on the output of a hook or of an attached job.
    ///
    /// The caller limits the total, or stops reading more while the log `isBlocked`.
    mutating func append(_ bytes: [UInt8]) {
        self.backlog += bytes
        self.flush()
    }

    mutating func flush() {
        let count = Glibc.write(self.descriptor, self.backlog, self.backlog.count)
        if count == self.backlog.count || count < 0 && errno != EAGAIN {
            self.backlog = []
        } else if count > 0 {
            self.backlog.removeFirst(count)
        }
    }

    /// Waits until the pipe has taken the backlog, as the job would for its own output.
    mutating func finish() {
        if self.isBlocked { _ = Glibc.write(2, self.backlog, self.backlog.count) }
        self.backlog = []
    }
}
