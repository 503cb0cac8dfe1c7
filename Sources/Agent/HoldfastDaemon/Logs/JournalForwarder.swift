import CSystemd
import Glibc
import HoldfastAPI
package import HoldfastCore
package import HoldfastGuardCore
package import Logging
import NIOPosix
import Synchronization

/// Forwards job output to the systemd journal, one entry per line.
///
/// `sd_journal_sendv` blocks indefinitely while journald is stopped, so it runs on a dedicated
/// thread. Output that does not fit in that thread's queue is dropped, and a journal entry reports
/// how much.
package final class JournalForwarder: Sendable {
    /// A function that writes one journal entry from `NAME=value` fields and returns whether it
    /// succeeded.
    package typealias Writer = @Sendable (_ fields: [[UInt8]]) -> Bool

    /// The output stream of one run, which is split into lines for the journal.
    package struct Stream {
        fileprivate let journal: JournalForwarder
        fileprivate let fields: [[UInt8]]
        fileprivate var partialLine: [UInt8] = []

        package mutating func write(_ bytes: [UInt8]) {
            self.partialLine += bytes
            if let end = self.partialLine.lastIndex(of: 0x0A) {
                self.journal.enqueue(Array(self.partialLine[..<end]), self.fields)
                self.partialLine = Array(self.partialLine[(end + 1)...])
            }
            if self.partialLine.count >= JournalForwarder.maxLineBytes { self.flush() }
        }

        /// Writes the buffered partial line to the journal.
        package mutating func flush() {
            if !self.partialLine.isEmpty { self.journal.enqueue(self.partialLine, self.fields) }
            self.partialLine = []
        }
    }

    /// The length at which a line is split into another entry, like `LineMax=` in journald.conf(5).
    private static let maxLineBytes = 48 * 1024
    /// The estimated memory cost of a queued write, in addition to its payload.
    private static let overheadBytes = 256

    private let host: HostName
    private let write: Writer
    private let logger: Logger
    private let thread = NIOThreadPool(numberOfThreads: 1)
    private let budget = QueuedBytesLimit(bytes: 8 * 1024 * 1024)
    private let droppedBytes = Atomic(0)
    private let isFailing = Atomic(false)

    package init(host: HostName, logger: Logger, write: @escaping Writer = JournalForwarder.system)
    {
        self.host = host
        self.logger = logger
        self.write = write
    }

    package func stream(of run: RunID, tick: WallTime?) -> Stream {
        // Start the thread lazily, because most hosts never need it. A second start has no effect.
        self.thread.start()
        let fields =
            [
                "PRIORITY=6", "SYSLOG_IDENTIFIER=\(run.key)", "HOLDFAST_KEY=\(run.key)",
                "HOLDFAST_TOKEN=\(run.token)", "HOLDFAST_HOST=\(self.host)",
            ] + (tick.map { ["HOLDFAST_TICK=\(Timestamp.format($0))"] } ?? [])
        return Stream(journal: self, fields: fields.map { Array($0.utf8) })
    }

    private func enqueue(_ lines: [UInt8], _ fields: [[UInt8]]) {
        guard self.budget.reserve(lines.count + Self.overheadBytes) else {
            self.droppedBytes.add(lines.count + 1, ordering: .relaxed)
            return
        }
        self.thread.submit { _ in
            for line in lines.split(separator: 0x0A, omittingEmptySubsequences: false) {
                self.send(line, fields)
            }
            self.budget.release(lines.count + Self.overheadBytes)
            let count = self.droppedBytes.exchange(0, ordering: .relaxed)
            guard count > 0 else { return }
            let notice =
                "dropped \(count) bytes of job output because the journal was too slow; "
                + "see 'holdfast logs' for the full output"
            self.send(notice.utf8, [Array("PRIORITY=4".utf8)])
        }
    }

    private func send(_ message: some Sequence<UInt8>, _ fields: [[UInt8]]) {
        let isWritten = self.write([Array("MESSAGE=".utf8) + message] + fields)
        guard !self.isFailing.exchange(!isWritten, ordering: .relaxed), !isWritten else { return }
        self.logger.warning(
            "cannot send job output to the journal: journald is down or rejects entries",
            metadata: ["hint": "see 'holdfast doctor'; 'holdfast logs' has all output"])
    }
}

extension JournalForwarder {
    /// The writer for this machine's systemd journal.
    package static let system: Writer = { fields in
        // libsystemd reports success even if no journal is running.
        guard access("/run/systemd/journal/socket", W_OK) == 0 else { return false }
        var bytes = Array(fields.joined())
        return bytes.withUnsafeMutableBytes { bytes in
            var start = bytes.baseAddress
            let vectors = fields.map { field in
                defer { start? += field.count }
                return iovec(iov_base: start, iov_len: field.count)
            }
            return sd_journal_sendv(vectors, CInt(vectors.count)) >= 0
        }
    }
}
