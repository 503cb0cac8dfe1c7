import Glibc
package import HoldfastAPI
import HoldfastCore
package import HoldfastRecords
package import NIOCore
import Synchronization

/// A host's on-disk event history, stored in the log directory as the rotated files `NAME`,
/// `NAME.1` and so on.
///
/// Each line has the time, index, kind, host, token, key and text, separated by tabs. All work runs
/// on a loop without urgent tasks. The methods are thread-safe.
package final class EventArchive: Sendable {
    /// The default rotation policy, which keeps about 150,000 events.
    ///
    /// A search reads one file at a time.
    package static let defaultPolicy = LogPolicy(fileBytes: 1024 * 1024, fileCount: 16)

    /// The index of the newest event that was in the archive when it was opened.
    package let lastIndex: UInt64
    private let files: LogFileSet
    private let policy: LogPolicy
    private let statistics: LogWriteStatistics?
    /// The number of batches that wait for the loop, of which a stalled directory keeps 10,000.
    private let queuedCount = Atomic(0)
    private let loop: any EventLoop
    private let file: NIOLoopBoundBox<RotatingLogWriter>
    /// The end of the latest search.
    private let lastSearch: NIOLoopBoundBox<EventLoopFuture<Void>?>

    package init(
        directory: String, name: String = "events", policy: LogPolicy = defaultPolicy,
        statistics: LogWriteStatistics? = nil, loop: any EventLoop
    ) {
        self.statistics = statistics
        let files = LogFileSet(directory: directory, name: name)
        let end = [1, 0].flatMap { Self.tail(of: files, $0, RotatingLogWriter.maxOverrunBytes) }
        self.lastIndex = Self.lines(end).lazy.reversed().compactMap(Self.decode).first?.index ?? 0
        (self.files, self.policy, self.loop) = (files, policy, loop)
        self.file = .makeBoxSendingValue(
            RotatingLogWriter(files, policy: policy, statistics: statistics), eventLoop: loop)
        self.lastSearch = .makeEmptyBox(eventLoop: loop)
        // Terminate a line that a crash truncated, so that it does not corrupt the next line.
        if let last = end.last, last != 0x0A { loop.execute { self.write([0x0A]) } }
    }

    /// Appends events to the archive.
    ///
    /// The closure that creates them runs on the archive's loop.
    package func append(_ events: @escaping @Sendable () -> [EventDocument]) {
        @Sendable func encode() -> [UInt8] {
            var bytes: [UInt8] = []
            for event in events() { Self.encode(event, to: &bytes) }
            return bytes
        }
        if self.queuedCount.load(ordering: .relaxed) >= 10_000, let statistics,
            statistics.isDropping.load(ordering: .relaxed)
        {
            return statistics.recordLoss(of: encode().count, cause: LogWriteStatistics.stalledCause)
        }
        self.queuedCount.add(1, ordering: .relaxed)
        self.loop.execute {
            self.queuedCount.subtract(1, ordering: .relaxed)
            self.write(encode())
        }
    }

    private func write(_ bytes: [UInt8]) { bytes.withUnsafeBytes { self.file.value.append($0) } }

    /// Returns the events below `index` that match `query`, oldest first.
    ///
    /// Searches run one at a time, so that their number does not delay the output of jobs.
    package func find(_ query: EventQuery, below index: UInt64) -> EventLoopFuture<[EventDocument]>
    {
        // Queue behind earlier appends, which a timer task could overtake.
        self.loop.flatSubmit {
            let search = (self.lastSearch.value ?? self.loop.makeSucceededVoidFuture()).flatMap {
                self.find(query, below: index, in: 0, newer: [])
            }
            self.lastSearch.value = search.map { _ in }
            return search
        }
    }

    private func find(
        _ query: EventQuery, below index: UInt64, in number: Int, newer: [EventDocument]
    ) -> EventLoopFuture<[EventDocument]> {
        self.loop.flatScheduleTask(in: TimeAmount(Duration.nextLoopIteration)) {
            var (found, index) = (newer, index)
            let size = Int(self.policy.fileBytes) + RotatingLogWriter.maxOverrunBytes
            let search = EventLineSearch(query, in: Self.tail(of: self.files, number, size))
            for line in search.matches.reversed() {
                guard found.count < query.count else { break }
                // The index check skips duplicates, because the files may have been rotated since
                // the last step.
                guard let event = Self.decode(line), event.index < index,
                    query.key != nil || !event.isAlertDelivery
                else { continue }
                found.append(event)
                index = event.index
            }
            self.statistics?.recordProgress()
            // The newest file can be too short to show that the clock was not set back for a while.
            guard found.count < query.count, number + 1 < self.policy.fileCount,
                number == 0 || !search.isAllTooOld
            else { return self.loop.makeSucceededFuture(found.reversed()) }
            return self.find(query, below: index, in: number + 1, newer: found)
        }.futureResult
    }

    /// Returns up to `count` bytes from the end of an archive file.
    private static func tail(of files: LogFileSet, _ number: Int, _ count: Int) -> [UInt8] {
        let file = files.open(number)
        guard let size = LogFileSet.Identity(file)?.byteCount else { return [] }
        defer { try? file?.close() }
        return LogFileSet.bytes(of: file, at: max(0, size - count), min(size, count))
    }

    private static func lines(_ bytes: [UInt8]) -> [ArraySlice<UInt8>] {
        bytes.split(separator: 0x0A)
    }

    private static func encode(_ event: EventDocument, to bytes: inout [UInt8]) {
        let fields = [
            event.at, "\(event.index)", event.kind, event.host ?? "",
            event.token.map(String.init) ?? "", event.key ?? "", event.text,
        ]
        for field in fields {
            let start = bytes.count
            bytes += field.utf8
            // A control character could be taken for the end of a field or a line.
            for index in start..<bytes.count where bytes[index] < 0x20 { bytes[index] = 0x20 }
            bytes.append(0x09)
        }
        bytes[bytes.count - 1] = 0x0A
    }

    private static func decode(_ line: ArraySlice<UInt8>) -> EventDocument? {
        let fields = line.split(separator: 0x09, maxSplits: 6, omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        guard fields.count == 7, let index = UInt64(fields[1]), index < Limits.counter
        else { return nil }
        return EventDocument(
            index: index, at: fields[0], kind: fields[2], key: fields[5].isEmpty ? nil : fields[5],
            host: fields[3].isEmpty ? nil : fields[3], token: UInt64(fields[4]), text: fields[6])
    }
}
