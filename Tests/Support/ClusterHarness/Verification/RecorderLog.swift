import Glibc

/// Reads the log that the recorder jobs of one key append to, and detects runs that overlapped.
///
/// Lines appear in the order in which they were written, across all processes. If two runs execute
/// concurrently, a line with a lower token therefore follows a line with a higher token.
struct RecorderLog {
    struct Run: Equatable {
        var token: UInt64
        var host: String
        var processID: Int32
        /// The monotonic time of the run's first line, in seconds.
        var firstSeconds: Double
        var lastSeconds: Double
        var lineCount: Int
        /// The longest interval between two lines of the run, in seconds.
        var longestGapSeconds = 0.0
        /// The number of lines that the run wrote while an older recorder still held the file lock.
        var unlockedCount: Int
    }

    let path: String
    private(set) var runs: [Run] = []
    private(set) var violations: [String] = []
    private var offset = 0

    init(_ path: String) {
        self.path = path
    }

    var newest: Run? { self.runs.last }

    /// Reads and checks the lines that were appended since the last call.
    mutating func readNewLines() {
        let descriptor = open(self.path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        var buffer = [UInt8](repeating: 0, count: 1 << 20)
        while true {
            let count = pread(descriptor, &buffer, buffer.count, self.offset)
            guard count > 0, let end = buffer[..<count].lastIndex(of: 0x0A) else { return }
            for line in buffer[..<end].split(separator: 0x0A, omittingEmptySubsequences: false) {
                self.record(String(decoding: line, as: UTF8.self))
            }
            self.offset += end + 1
        }
    }

    /// Waits until the run with `token`, or a later run, has written its first line.
    ///
    /// A run can be reported as running before it has written a line.
    mutating func wait(for token: UInt64?) throws {
        try MonotonicClock.wait(15, until: "the recorder of token \(token ?? 0) to begin") {
            self.readNewLines()
            return self.newest?.token ?? 0 >= token ?? 0
        }
    }

    private mutating func record(_ line: String) {
        let fields = line.split(separator: " ")
        guard fields.count == 5, let token = UInt64(fields[0]), let process = Int32(fields[2]),
            let time = Int(fields[4])
        else {
            self.violations.append("a line that no recorder writes: '\(line)'")
            return
        }
        let host = String(fields[1])
        let isUnlocked = fields[3].hasSuffix("unlocked")
        let seconds = Double(time) / 1e6
        guard var run = self.runs.last, run.token >= token else {
            if !fields[3].hasPrefix("start") {
                self.violations.append("token \(token) does not begin with its start: '\(line)'")
            }
            self.runs.append(
                Run(
                    token: token, host: host, processID: process, firstSeconds: seconds,
                    lastSeconds: seconds,
                    lineCount: 1, unlockedCount: isUnlocked ? 1 : 0))
            return
        }
        guard run.token == token else {
            self.violations.append("token \(token) acts after \(run.token): '\(line)'")
            return
        }
        if run.host != host || run.processID != process || fields[3].hasPrefix("start") {
            self.violations.append("token \(token) was given to two processes: '\(line)'")
        }
        run.longestGapSeconds = max(run.longestGapSeconds, seconds - run.lastSeconds)
        run.lastSeconds = seconds
        run.lineCount += 1
        run.unlockedCount += isUnlocked ? 1 : 0
        self.runs[self.runs.count - 1] = run
    }
}
