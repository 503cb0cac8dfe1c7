import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastServer
import NIOCore

/// Writes audit records to this host's event log and copies them to the voters.
///
/// Each copy is sent once, so a voter that is unreachable at that time misses it.
///
/// Confined to the API loop.
final class AuditTrail {
    /// How long audit records are collected before the batch is sent.
    private static let batchDelay = TimeAmount.milliseconds(10)

    private let node: APILoopNodeClient
    private var unsent: [AuditBatch.Entry] = []

    init(node: APILoopNodeClient) { self.node = node }

    /// Records an action that a client of this host performed.
    func append(_ record: AuditRecord, by user: String) {
        let entry = AuditBatch.Entry(
            key: record.key,
            text: TerminalSanitizer.sanitize(
                "\(record.action) by \(user): \(record.outcome.rawValue)"),
            isData: record.category != .change)
        self.node.recordEvent(entry.event(from: self.node.host), at: WallClock.read())
        self.unsent.append(entry)
        if self.unsent.count == AuditBatch.maxEntries {
            self.send()
        } else if self.unsent.count == 1 {
            self.node.loop.assumeIsolated().scheduleTask(in: Self.batchDelay) { self.send() }
        }
    }

    /// Records a batch of audit records that another host sent.
    func receive(_ batch: AuditBatch, from host: HostName) {
        for entry in batch.entries {
            self.node.recordEvent(entry.event(from: host), at: WallClock.read())
        }
    }

    private func send() {
        guard !self.unsent.isEmpty else { return }
        let batch = AuditBatch(entries: exchange(&self.unsent, with: []))
        for voter in self.node.cache.configuration?.voters ?? [] where voter.host != self.node.host
        {
            self.node.send(.audit(batch), to: voter.host)
        }
    }
}

extension Auditor {
    /// Records a proposed change, unless the response shows that it had no effect.
    func record(
        _ action: String, of key: Key, _ response: NodeResponse,
        category: AuditRecord.Category = .change
    ) {
        switch response {
        case .changed, .entry(_, nil):
            self.record(AuditRecord(action, key: key, .done, category: category))
        case .unknown:
            self.record(AuditRecord(action, key: key, .unknown, category: category))
        case .chosen, .refused, .entry, .noQuorum, .keys, .synced, .membership, .backup,
            .unreadable:
            break
        }
    }
}
