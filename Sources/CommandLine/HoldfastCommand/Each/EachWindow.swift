/// The lines of `holdfast each` that were read and whose output is not completely printed.
///
/// It decides which line runs next and which output is printed next, and bounds the memory that
/// both need. It performs no I/O.
struct EachWindow {
    /// The maximum number of lines, which is how far other lines can run ahead of a slow one.
    static let maxLines = 10_000
    /// The size of all buffered input and output at which later lines must wait.
    static let maxBytes = 16 << 20
    /// The size of the first line's buffered output at which its command must wait.
    static let maxFirstLineBytes = 1 << 20

    enum Chunk: Equatable {
        case output(OutputChannel, [UInt8])
        /// A message about the line, for standard error.
        case notice(String)

        /// The approximate memory use.
        fileprivate var size: Int {
            guard case .output(_, let bytes) = self else { return 256 }
            return bytes.count + 64
        }

        fileprivate var isStandardOutput: Bool {
            if case .output(.standardOutput, _) = self { true } else { false }
        }
    }

    /// The end of one attempt to run a line.
    enum Outcome: Equatable {
        case succeeded
        case failed(String, mayRetry: Bool)
        /// The command is certain not to have started.
        case notStarted
        /// The command was stopped because `each` is ending.
        case canceled
    }

    private struct Line {
        var text: [UInt8]
        var chunks: [Chunk] = []
        var outputBytes = 0
        var failures: UInt = 0
        /// Whether some standard output was printed, which another attempt would repeat.
        var hasPrinted = false
        var isFinished = false
    }

    private let retries: UInt
    private var lines: [Int: Line] = [:]
    /// The numbers of `lines` in input order.
    private var order: ArraySlice<Int> = []
    /// The numbers of the lines that wait for an attempt, in input order.
    private(set) var pending: [Int] = []
    private(set) var byteCount = 0
    private(set) var failedCount = 0
    /// Whether no further attempt starts.
    private(set) var isClosed = false

    init(retries: UInt) { self.retries = retries }

    /// The number of the line whose output is printed next.
    var first: Int? { self.order.first }

    var hasRoomForLine: Bool {
        self.pending.isEmpty && self.lines.count < Self.maxLines && self.byteCount < Self.maxBytes
    }

    func hasRoomForOutput(of number: Int) -> Bool {
        guard number == self.first else { return self.byteCount < Self.maxBytes }
        return self.lines[number]?.outputBytes ?? 0 < Self.maxFirstLineBytes
    }

    mutating func add(_ text: [UInt8], number: Int) {
        guard !self.isClosed else { return }
        self.lines[number] = Line(text: text)
        self.order.append(number)
        self.pending.append(number)
        self.byteCount += text.count
    }

    /// Removes the earliest pending line from `pending`, and returns it.
    mutating func startNext() -> (number: Int, text: [UInt8])? {
        guard let number = self.pending.first, let line = self.lines[number] else { return nil }
        self.pending.removeFirst()
        return (number, line.text)
    }

    mutating func append(_ chunk: Chunk, to number: Int) {
        self.lines[number]?.chunks.append(chunk)
        self.lines[number]?.outputBytes += chunk.size
        self.byteCount += chunk.size
    }

    /// Records the end of an attempt, and returns whether the line has its final result.
    mutating func finish(_ number: Int, _ outcome: Outcome) -> Bool {
        guard let line = self.lines[number] else { return false }
        switch outcome {
        case .notStarted where !self.isClosed:
            self.requeue(number)
            return false
        case .notStarted, .canceled:
            self.abandon(number)
            return false
        case .succeeded: break
        case .failed(let reason, let mayRetry):
            let wantsRetry = mayRetry && line.failures < self.retries && !self.isClosed
            let suffix =
                line.hasPrinted ? "; not retried, because its output was printed" : "; retrying"
            let text = String(decoding: line.text.prefix(240), as: UTF8.self).prefix(60)
            self.append(
                .notice("line \(number), '\(text)': \(reason)\(wantsRetry ? suffix : "")"),
                to: number)
            if wantsRetry, !line.hasPrinted {
                self.lines[number]?.failures += 1
                _ = self.removeChunks(of: number, where: \.isStandardOutput)
                self.requeue(number)
                return false
            }
            self.failedCount += 1
        }
        self.lines[number]?.isFinished = true
        return true
    }

    /// Drops the pending lines, and accepts no more lines or retries.
    mutating func close() {
        self.isClosed = true
        for number in self.pending { self.abandon(number) }
        self.pending = []
    }

    /// Removes the output that can be printed now, or returns `nil` if there is none.
    ///
    /// The standard output of an attempt that may be repeated is held back while it fits.
    mutating func takeOutput() -> (text: [UInt8], chunks: [Chunk], isLast: Bool)? {
        guard let number = self.first, let line = self.lines[number] else { return nil }
        let isHeld =
            !line.isFinished && !line.hasPrinted && line.failures < self.retries
            && self.hasRoomForOutput(of: number)
        let chunks = self.removeChunks(of: number) { !isHeld || !$0.isStandardOutput }
        if chunks.contains(where: \.isStandardOutput) { self.lines[number]?.hasPrinted = true }
        if line.isFinished {
            self.lines[number] = nil
            self.order.removeFirst()
            self.byteCount -= line.text.count
        }
        return chunks.isEmpty && !line.isFinished ? nil : (line.text, chunks, line.isFinished)
    }

    private mutating func requeue(_ number: Int) {
        self.pending = (self.pending + [number]).sorted()
    }

    /// Ends a line without a result, and counts it as failed if an earlier attempt has failed.
    private mutating func abandon(_ number: Int) {
        if self.lines[number]?.failures != 0 { self.failedCount += 1 }
        self.lines[number]?.isFinished = true
    }

    private mutating func removeChunks(of number: Int, where isRemoved: (Chunk) -> Bool) -> [Chunk]
    {
        let removed = self.lines[number]?.chunks.filter(isRemoved) ?? []
        let size = removed.reduce(0) { $0 + $1.size }
        self.lines[number]?.chunks.removeAll(where: isRemoved)
        self.lines[number]?.outputBytes -= size
        self.byteCount -= size
        return removed
    }
}
