import HoldfastAPI
import HoldfastCore

/// Merges the last lines of a job's output from all hosts, in the order of its runs.
///
/// Confined to the loop of its `LogRelay`.
final class LogMerger {
    private struct Source {
        let host: HostName
        var readHandle: LogReadHandle?
        var chunks: [LogChunk] = []
        var isFinished = false
    }

    private let sink: ClientLogStreamBuffer
    private let query: LogQuery
    /// The highest token of the runs whose output is omitted.
    private let hiddenThroughToken: Token
    private var sources: [Source]
    private let unreachable: [HostName]
    /// The number of leading lines to drop to meet the requested total.
    ///
    /// It is known once every source has responded.
    private var excessLines: Int?
    /// The run whose dropped output ends in the middle of a line.
    private var runWithOpenLine: Token?
    private var isFinished = false

    /// Creates a merger for one request.
    ///
    /// - Parameters:
    ///   - hosts: The hosts to read from, without duplicates.
    ///   - unreachable: The hosts that are reported as missing without being queried.
    ///   - query: The total number of lines and the filter.
    ///   - token: Only the lines of runs with a higher token are sent.
    ///   - subscriber: Receives the merged output.
    init(
        _ hosts: [HostName], unreachable: [HostName] = [], _ query: LogQuery,
        above token: Token = 0,
        _ subscriber: @escaping Subscriber<LogStreamEvent>
    ) {
        self.sink = ClientLogStreamBuffer(subscriber)
        self.query = query
        self.hiddenThroughToken = token
        self.sources = hosts.map { Source(host: $0) }
        self.unreachable = unreachable
    }

    /// Starts to read the log from all hosts.
    ///
    /// - Returns: A function that cancels the reads.
    func start(_ key: Key, _ relay: LogRelay) -> Cancellation {
        for host in self.unreachable {
            self.sink.add(.missing(host, why: "\(host) is unreachable")) { _ in }
        }
        if self.sources.isEmpty { self.drain() }
        for index in self.sources.indices {
            let handle = relay.read(
                key, from: self.sources[index].host, .lines(self.query.lines),
                self.query.filter, follow: false
            ) { self.receive($0, index) }
            guard !self.isFinished else {
                handle.cancel()
                break
            }
            self.sources[index].readHandle = handle
        }
        return { self.cancel() }
    }

    private func cancel() {
        self.isFinished = true
        for index in self.sources.indices {
            self.sources[index].readHandle?.cancel()
            self.sources[index].readHandle = nil
        }
    }

    private func receive(_ signal: ResponseStreamEvent<LogChunk>, _ index: Int) {
        guard !self.isFinished else { return }
        switch signal {
        case .opened: return self.sink.open()
        case .element(let chunk): self.sources[index].chunks.append(chunk)
        case .backlog(let next):
            while let chunk = next() { self.sources[index].chunks.append(chunk) }
        case .ended(let failure):
            self.sources[index].isFinished = true
            if let failure {
                self.sink.add(.missing(self.sources[index].host, why: failure.why)) { _ in }
            }
        }
        self.drain()
    }

    /// Forwards chunks in run order for as long as every unfinished source has one buffered.
    private func drain() {
        while self.sources.allSatisfy({ $0.isFinished || !$0.chunks.isEmpty }) {
            self.computeExcessLines()
            let next = self.sources.indices.filter { !self.sources[$0].chunks.isEmpty }
                .min { self.sources[$0].chunks[0].run < self.sources[$1].chunks[0].run }
            guard let next else {
                self.cancel()
                return self.sink.finish(nil)
            }
            self.forward(self.sources[next].chunks.removeFirst(), of: self.sources[next])
        }
    }

    private func computeExcessLines() {
        guard self.excessLines == nil else { return }
        let counts = self.sources.compactMap { $0.chunks.first.map { Int($0.lineCount) } }
        self.excessLines = max(0, counts.reduce(0, +) - self.query.lines)
    }

    private func forward(_ chunk: LogChunk, of source: Source) {
        var bytes = chunk.bytes[...]
        // The end of a run also ends a line.
        if !bytes.isEmpty, let run = self.runWithOpenLine.take(), run != chunk.run {
            self.excessLines? -= 1
        }
        while let excessLines, excessLines > 0, !bytes.isEmpty {
            guard let end = bytes.firstIndex(of: 0x0A) else {
                (bytes, self.runWithOpenLine) = ([], chunk.run)
                break
            }
            bytes = bytes[(end + 1)...]
            self.excessLines = excessLines - 1
        }
        if !chunk.isFromRun(after: self.hiddenThroughToken) { bytes = [] }
        source.readHandle?.didConsume(chunk.bytes.count - bytes.count)
        guard !bytes.isEmpty else { return }
        self.sink.add(.output(Array(bytes), host: source.host, run: chunk.run)) {
            [handle = source.readHandle] in handle?.didConsume($0)
        }
    }
}

extension APILoopNodeClient {
    /// Reads the stored output of the runs above a token from all hosts that `query` selects.
    func mergeLogs(
        of key: Key, _ query: LogQuery, above floor: Token,
        _ subscriber: @escaping Subscriber<LogStreamEvent>
    ) -> Cancellation {
        var (isCancelled, stopStream) = (false, Cancellation?.none)
        // Refresh the node's health to learn which hosts are unreachable.
        self.refresh {
            guard !isCancelled else { return }
            let hosts = query.host.map { [$0] } ?? self.cache.hosts
            let unreachable = hosts.filter {
                $0 != self.host && self.cache.isUnreachable($0, at: NodeDriver.now())
            }
            stopStream = LogMerger(
                hosts.filter { !unreachable.contains($0) }, unreachable: unreachable, query,
                above: floor, subscriber
            ).start(key, self.logRelay)
        }
        return {
            isCancelled = true
            stopStream?()
        }
    }
}
