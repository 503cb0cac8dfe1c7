import Glibc
import HoldfastAPI
package import HoldfastCore
package import HoldfastGuardCore
package import HoldfastLinux
import HoldfastListeners
package import HoldfastRecords
package import Logging
package import NIOCore
import Synchronization

/// Reads the output of this host's jobs from their pipes and writes it to log files.
///
/// The pipes belong to the guard, which outlives the agent. While no agent runs, a job blocks once
/// its pipe is full, so no output is lost. Files are used on the log loop, so that a slow disk
/// cannot delay heartbeats. Pipes are read on another loop, which drops the output if the disk hangs (D6).
/// The methods are thread-safe.
package final class LogCollector: Sendable {
    /// The maximum size of one chunk that is delivered to a reader.
    package static let chunkBytes = 64 * 1024

    let directory: String
    let loop: any EventLoop
    let statistics = LogWriteStatistics()
    private let pipeLoop: any EventLoop
    /// The runs whose pipes are being read, confined to the pipe loop.
    private let openPipes: NIOLoopBoundBox<[RunID: Pipe]>
    private let journal: JournalForwarder?
    private let logger: Logger
    private let state: NIOLoopBoundBox<State>
    private let lastReaderID = Atomic<UInt64>(0)

    private final class Pipe: Sendable {
        /// Requests the next chunk, and is set while the last one waits for the log loop.
        let resume = Mutex<(@Sendable () -> Void)?>(nil)
        /// The number of bytes that were dropped since the last chunk that went to the log loop.
        let droppedBytes = Atomic(0)

        func resumeIfWaiting() { self.resume.withLock { $0.take() }?() }
    }

    private struct State {
        /// The writers of the logs that are being written or read, by key.
        var writers: [ByteEqualString: RotatingLogWriter] = [:]
        /// The number of open pipes of each run.
        var pipes: [RunID: Int] = [:]
        /// The output of each key that was lost, and that its log does not mention yet.
        var gaps: [ByteEqualString: RunOutputSize] = [:]
        var readers: [ByteEqualString: [UInt64: Reader]] = [:]
        var pauses: [RunID: Pause] = [:]
        var lostBytes = 0
        /// The amount of output from the newest run of each key.
        var latestRuns: [ByteEqualString: RunOutputSize] = [:]
    }

    private struct Pause {
        var pace = PipePace()
        /// The pipe that is being left alone, and the timer that resumes it.
        var pending: (pipe: Pipe, timer: Scheduled<Void>)?
    }

    private struct RunOutputSize {
        let token: Token
        var byteCount = 0
    }

    private final class Reader {
        let log: LogReader
        /// The number of bytes that the reader can currently accept.
        var windowBytes: Int
        let deliver: @Sendable (LogChunk) -> Void
        var isReading = false
        /// The number of bytes that were neither written to a file nor sent to this reader.
        var missedBytes = 0

        init(_ log: LogReader, windowBytes: Int, deliver: @escaping @Sendable (LogChunk) -> Void) {
            self.log = log
            self.windowBytes = windowBytes
            self.deliver = deliver
        }
    }

    /// The maximum number of finished runs that `latestRuns` retains.
    private static let maxFinishedRuns = 4096

    /// Creates a collector for a log directory.
    ///
    /// - Parameters:
    ///   - directory: The log directory, which must exist.
    ///   - loop: The log loop, which must have no urgent work.
    ///   - pipeLoop: A loop that uses no disk. Without one, a hung disk blocks the jobs.
    ///   - journal: Receives a copy of the output of jobs that log to the journal.
    ///   - logger: The logger for reports of lost output.
    package init(
        directory: String, loop: any EventLoop, pipeLoop: (any EventLoop)? = nil,
        journal: JournalForwarder? = nil, logger: Logger
    ) {
        self.pipeLoop = pipeLoop ?? loop
        self.openPipes = .makeBoxSendingValue([:], eventLoop: self.pipeLoop)
        self.journal = journal
        self.directory = directory
        self.loop = loop
        self.logger = logger
        self.state = .makeBoxSendingValue(State(), eventLoop: loop)
    }

    /// Collects a run's output from its pipe until end of file.
    ///
    /// Has no effect if the run is already being collected.
    package func collect(
        _ name: RunID, policy: LogPolicy, tick: WallTime? = nil, pipe: OwnedDescriptor
    ) {
        self.loop.execute {
            self.writer(of: name.key).policy = policy
            self.state.value.pipes[name, default: 0] += 1
            self.endPause(of: name)
            // The guard sends the pipe again with the exit report, possibly after it was read to
            // the end.
            let key = ByteEqualString(name.key)
            if self.state.value.latestRuns[key]?.token != name.token {
                self.state.value.latestRuns[key] = RunOutputSize(token: name.token)
            }
        }
        self.pipeLoop.execute {
            let descriptor = pipe.take()
            guard let descriptor, self.openPipes.value[name] == nil else {
                descriptor.map(DescriptorDisposalClient.shared.close)
                return self.loop.execute { self.finishRun(name, dropped: 0) }
            }
            let open = Pipe()
            self.openPipes.value[name] = open
            let journal = NIOLoopBoundBox(
                policy.target == .journal ? self.journal?.stream(of: name, tick: tick) : nil,
                eventLoop: self.pipeLoop)
            DescriptorDisposalClient.shared.read(pipe: descriptor, on: self.pipeLoop) {
                buffer, resume in
                guard let buffer else {
                    journal.value?.flush()
                    self.openPipes.value[name] = nil
                    let dropped = open.droppedBytes.exchange(0, ordering: .relaxed)
                    return self.loop.execute { self.finishRun(name, dropped: dropped) }
                }
                journal.value?.write(Array(buffer: buffer))
                open.resume.withLock { $0 = resume }
                self.forward(buffer, of: name, from: open)
            }
        }
    }

    /// Passes a chunk to the log loop or drops it, and then resumes its pipe.
    ///
    /// Must be called on the pipe loop.
    private func forward(_ buffer: ByteBuffer, of name: RunID, from pipe: Pipe) {
        guard !self.statistics.isDropping.load(ordering: .relaxed) else {
            pipe.droppedBytes.add(buffer.readableBytes, ordering: .relaxed)
            self.statistics.recordLoss(
                of: buffer.readableBytes, cause: LogWriteStatistics.stalledCause)
            return pipe.resumeIfWaiting()
        }
        self.loop.execute {
            self.markGap(of: name, adding: 0)
            self.append(name, buffer)
            self.resume(pipe, of: name, afterChunkOf: buffer.readableBytes)
        }
    }

    /// Lets a pipe be read again, at once or after a pause.
    ///
    /// Must be called on the log loop.
    private func resume(_ pipe: Pipe, of name: RunID, afterChunkOf byteCount: Int) {
        var pause = self.state.value.pauses[name] ?? Pause()
        pause.pending = pause.pace.pause(afterChunkOf: byteCount, at: .now()).map {
            (
                pipe,
                self.loop.scheduleTask(in: $0) {
                    self.state.value.pauses[name]?.pending = nil
                    pipe.resumeIfWaiting()
                }
            )
        }
        self.state.value.pauses[name] = pause
        if pause.pending == nil { pipe.resumeIfWaiting() }
    }

    /// Has the last output of a run read without delay.
    ///
    /// Must be called on the log loop.
    private func endPause(of name: RunID) {
        guard let (pipe, timer) = self.state.value.pauses.removeValue(forKey: name)?.pending else {
            return
        }
        timer.cancel()
        pipe.resumeIfWaiting()
    }

    /// Starts or stops dropping output, so that jobs continue while the log directory hangs.
    package func setDropping(_ isDropping: Bool) {
        self.pipeLoop.execute {
            guard self.statistics.isDropping.exchange(isDropping, ordering: .relaxed) != isDropping
            else { return }
            for (name, pipe) in self.openPipes.value {
                if isDropping { pipe.resumeIfWaiting() }
                let dropped = pipe.droppedBytes.exchange(0, ordering: .relaxed)
                if dropped > 0 { self.loop.execute { self.markGap(of: name, adding: dropped) } }
            }
        }
    }

    /// The error for a reader, if the directory has not responded for 10 s.
    var stallFailure: APIFailure? {
        guard self.statistics.isDropping.load(ordering: .relaxed) else { return nil }
        return APIFailure(
            status: 503, summary: "cannot read \(self.directory)",
            why: "the disk of \(self.directory) does not respond",
            next: "check the disk and the kernel log", exit: .unavailable)
    }

    /// Writes a line about lost output into a log, as soon as that is possible.
    ///
    /// Must be called on the log loop.
    private func markGap(of name: RunID, adding count: Int) {
        let key = ByteEqualString(name.key)
        let earlier = self.state.value.gaps.removeValue(forKey: key)
        let gap = RunOutputSize(
            token: earlier?.token ?? name.token, byteCount: count + (earlier?.byteCount ?? 0))
        guard gap.byteCount > 0, let file = self.state.value.writers[key] else { return }
        let before = file.writtenBytes
        let notice =
            "[holdfast: \(gap.byteCount) bytes dropped: the log file could not be written]\n"
        let isMarked = file.append(notice: notice, of: gap.token, at: WallClock.read())
        self.setGap(isMarked ? nil : gap, of: key, in: file)
        guard file.writtenBytes > before else { return }
        self.state.value.latestRuns[key]?.byteCount += file.writtenBytes - before
        for (id, _) in self.state.value.readers[key] ?? [:] { self.serve(key, id) }
    }

    /// Remembers lost output, also for the next agent.
    private func setGap(_ gap: RunOutputSize?, of key: ByteEqualString, in file: RotatingLogWriter)
    {
        self.state.value.gaps[key] = gap
        file.files.gap = gap.map { ($0.token, $0.byteCount) }
    }

    /// Returns the writer for a key's log, and creates it if needed.
    ///
    /// Must be called on the log loop.
    private func writer(of key: String) -> RotatingLogWriter {
        if let file = self.state.value.writers[ByteEqualString(key)] { return file }
        let file = RotatingLogWriter(
            LogFileSet(directory: self.directory, name: Self.fileName(of: key)),
            statistics: self.statistics)
        self.state.value.writers[ByteEqualString(key)] = file
        if self.state.value.gaps[ByteEqualString(key)] == nil, let gap = file.files.gap {
            self.state.value.gaps[ByteEqualString(key)] = RunOutputSize(
                token: gap.token, byteCount: gap.byteCount)
        }
        return file
    }

    private func finishRun(_ name: RunID, dropped: Int) {
        self.markGap(of: name, adding: dropped)
        self.endPause(of: name)
        self.state.value.pipes[name] = self.state.value.pipes[name].flatMap {
            $0 > 1 ? $0 - 1 : nil
        }
        let key = ByteEqualString(name.key)
        for (id, _) in self.state.value.readers[key] ?? [:] { self.serve(key, id) }
        self.closeWriterIfUnused(of: key)
        if self.state.value.latestRuns.count > self.state.value.writers.count + Self.maxFinishedRuns
        {
            let files = self.state.value.writers
            self.state.value.gaps = self.state.value.gaps.filter { files[$0.key] != nil }
            self.state.value.latestRuns = self.state.value.latestRuns.filter {
                files[$0.key] != nil
            }
        }
    }

    /// Closes a key's log if it has no writing run and no readers.
    private func closeWriterIfUnused(of key: ByteEqualString) {
        guard self.state.value.readers[key] == nil,
            !self.state.value.pipes.keys.contains(where: { ByteEqualString($0.key) == key })
        else { return }
        self.state.value.writers[key] = nil
    }

    /// Writes a run's output to its log and wakes the log's readers.
    ///
    /// Must be called on the log loop.
    private func append(_ name: RunID, _ buffer: ByteBuffer) {
        let key = ByteEqualString(name.key)
        guard let file = self.state.value.writers[key] else { return }
        let before = file.lostBytes
        self.state.value.latestRuns[key]?.byteCount += buffer.readableBytes
        buffer.withUnsafeReadableBytes { file.append($0, of: name.token, at: WallClock.read()) }
        let lost = file.lostBytes - before
        if lost > 0, self.state.value.lostBytes == 0 {
            self.logger.error(
                "cannot write a job's log file; output is being lost",
                metadata: ["key": "\(name.key)", "errno": "\(errno)"])
        }
        self.state.value.lostBytes += lost
        if lost > 0 {
            var gap = self.state.value.gaps[key] ?? RunOutputSize(token: name.token)
            gap.byteCount += lost
            self.setGap(gap, of: key, in: file)
        }
        for (id, reader) in self.state.value.readers[key] ?? [:] {
            if lost > 0 { self.deliverUnwritten(buffer, lost, of: name.token, to: reader) }
            self.serve(key, id)
        }
    }

    /// Sends output that could not be written directly to a reader, if the reader has received all
    /// earlier output.
    private func deliverUnwritten(
        _ buffer: ByteBuffer, _ lost: Int, of run: Token, to reader: Reader
    ) {
        guard reader.log.filter.runs.contains(run) else { return }
        let isNext = !reader.isReading && reader.missedBytes == 0 && lost == buffer.readableBytes
        guard isNext, reader.windowBytes >= lost else { return reader.missedBytes += lost }
        reader.windowBytes -= lost
        reader.deliver(LogChunk(Array(buffer.readableBytesView), run: run))
    }

    /// Streams the end of a key's log and, if `follow` is true, all later output.
    ///
    /// - Parameters:
    ///   - key: The key of a job, which need not be running.
    ///   - start: The position at which to start.
    ///   - filter: The selection of output to send.
    ///   - follow: Whether to continue with new output.
    ///   - windowBytes: The initial flow-control window. The handle's `didConsume` extends it.
    ///   - deliver: Called on the log loop with chunks of up to about `chunkBytes`. An empty chunk
    ///     marks the end of the log.
    /// - Returns: A thread-safe handle that controls the read.
    package func read(
        _ key: Key, _ start: LogStartPosition, _ filter: JobLogReadOptions = JobLogReadOptions(),
        follow: Bool,
        windowBytes: Int,
        deliver: @escaping @Sendable (LogChunk) -> Void
    ) -> LogReadHandle {
        let id = self.lastReaderID.add(1, ordering: .relaxed).newValue
        let exact = ByteEqualString(key.text)
        self.loop.execute {
            let file = self.writer(of: key.text)
            self.markGap(of: RunID(key: key.text, token: 0), adding: 0)
            let (lines, bytes) =
                switch start {
                // A reader of the whole log need not count its lines first.
                case .lines(LogQuery.allLines): (Int.max, Int.max)
                case .lines(let lines): (lines, Int.max)
                case .currentRun: (Int.max, self.state.value.latestRuns[exact]?.byteCount ?? 0)
                case .after: (Int.max, 0)
                }
            let log = LogReader(
                file.files, filter, lines: lines, bytes: bytes, written: file.writtenBytes,
                follows: follow || filter.followsUntilExit)
            if case .after(let cursor) = start { log.resume(after: cursor) }
            let reader = Reader(log, windowBytes: windowBytes, deliver: deliver)
            // The disk may still have no room for the mark.
            if let gap = self.state.value.gaps[exact], gap.token <= filter.runs.upperBound {
                reader.missedBytes = gap.byteCount
            }
            self.state.value.readers[exact, default: [:]][id] = reader
            self.serve(exact, id)
        }
        return LogReadHandle(
            didConsume: { count in
                self.loop.execute {
                    self.state.value.readers[exact]?[id]?.windowBytes += count
                    self.serve(exact, id)
                }
            }, cancel: { self.loop.execute { self.removeReader(exact, id) } })
    }

    private func removeReader(_ key: ByteEqualString, _ id: UInt64) {
        guard self.state.value.readers[key]?.removeValue(forKey: id) != nil else { return }
        if self.state.value.readers[key]?.isEmpty ?? false { self.state.value.readers[key] = nil }
        self.closeWriterIfUnused(of: key)
    }

    /// Resumes a reader.
    ///
    /// It reads in bounded steps until its window is full or it has caught up.
    private func serve(_ key: ByteEqualString, _ id: UInt64) {
        guard let reader = self.state.value.readers[key]?[id], !reader.isReading else { return }
        self.readStep(key, id)
    }

    private func readStep(_ key: ByteEqualString, _ id: UInt64) {
        guard let reader = self.state.value.readers[key]?[id],
            let file = self.state.value.writers[key]
        else { return }
        reader.isReading = reader.windowBytes > 0
        guard reader.isReading else { return }
        defer { self.statistics.recordProgress() }
        let limit = min(reader.windowBytes, Self.chunkBytes)
        switch reader.log.next(limit, written: file.writtenBytes) {
        case .read(let chunk):
            reader.windowBytes -= chunk.bytes.count
            reader.deliver(chunk)
            // The window ends a series of full chunks, so they need no pause.
            if chunk.bytes.count >= limit { return self.loop.execute { self.readStep(key, id) } }
        case .inProgress: break
        case .caughtUp where reader.missedBytes > 0, .finished where reader.missedBytes > 0:
            let notice = reader.log.skipNotice(
                reader.missedBytes, "the log file could not be written")
            reader.missedBytes = 0
            reader.windowBytes -= notice.bytes.count
            reader.deliver(notice)
        case .caughtUp:
            reader.isReading = false
            let last = RunID(key: key.text, token: reader.log.filter.runs.upperBound)
            guard reader.log.filter.followsUntilExit, self.state.value.pipes[last] == nil else {
                return
            }
            fallthrough
        case .finished:
            reader.deliver(LogChunk([]))
            return self.removeReader(key, id)
        }
        self.loop.scheduleTask(in: TimeAmount(Duration.nextLoopIteration)) {
            self.readStep(key, id)
        }
    }

    /// The names of the log files that this agent or an earlier one has written.
    ///
    /// Only those have an index, so files of other programs in the same directory do not count.
    var fileNames: [String] {
        LogFileSet.indexedNames(in: self.directory).filter { $0.hasSuffix(".log") }
    }

    /// Deletes logs that belong to none of `jobs` and are not in use.
    ///
    /// Must be called on the log loop.
    ///
    /// - Parameters:
    ///   - jobs: The keys of all jobs that exist.
    ///   - count: The number of the newest such logs that are kept, of instances and of other jobs.
    ///   - ages: Younger logs are always kept, and older ones never.
    /// - Returns: Whether some logs were kept only because they are young.
    @discardableResult
    func deleteLogs(except jobs: [Key], keeping count: Int, ages: Range<Duration>) -> Bool {
        var kept = Set(jobs.map { Self.fileName(of: $0.text) })
        kept.formUnion(self.state.value.writers.keys.map { Self.fileName(of: $0.text) })
        let now = time(nil)
        let orphans = self.fileNames.filter { !kept.contains($0) }.map { name in
            let files = LogFileSet(directory: self.directory, name: name)
            let written = (files.identity(0) ?? files.identity(1))?.modificationTime[0] ?? 0
            return (
                files: files, age: Duration.seconds(now - written), isInstance: name.contains("@")
            )
        }
        // Callers can end any number of a template's keys, which must not displace the other logs.
        let groups = Dictionary(grouping: orphans, by: \.isInstance).values
        for logs in groups {
            for (rank, log) in logs.sorted(by: { $0.age < $1.age }).enumerated()
            where log.age >= (rank < count ? ages.upperBound : ages.lowerBound) {
                log.files.remove()
                self.statistics.recordProgress()
            }
        }
        return groups.contains { $0.count { $0.age < ages.lowerBound } > count }
    }

    /// Returns the log file name for a key.
    ///
    /// Bytes other than letters, digits, `.`, `-`, `_` and `@` are percent-encoded.
    private static func fileName(of key: String) -> String {
        var name = ""
        for byte in key.utf8 {
            switch byte {
            case 0x30...0x39, 0x41...0x5A, 0x61...0x7A, 0x2D, 0x5F, 0x40:
                name.unicodeScalars.append(Unicode.Scalar(byte))
            case 0x2E where !name.isEmpty:
                name += "."
            default:
                name += "%" + String(byte >> 4, radix: 16) + String(byte & 15, radix: 16)
            }
        }
        // A file name is limited to 255 bytes, including the rotation suffix.
        if name.utf8.count > 200 {
            name = String(name.prefix(180)) + "~" + String(StableHash.of(key), radix: 16)
        }
        return name + ".log"
    }
}

/// A handle for flow control and cancellation of a log read in progress.
package struct LogReadHandle {
    /// Reports that the reader has consumed this many bytes and can accept as many more.
    package let didConsume: (Int) -> Void
    /// Cancels the read.
    ///
    /// It has no effect if the read has already ended.
    package let cancel: () -> Void
}
