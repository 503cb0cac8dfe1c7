package import HoldfastCore
import HoldfastNode

/// A batch of audit records that a host copies to the voters.
package struct AuditBatch: Hashable, Sendable {
    package struct Entry: Hashable, Sendable {
        package var key: Key?
        /// A description of the action, the user who requested it and its outcome.
        package var text: String
        /// Whether the record concerns a task, a key-value entry or a sequence number.
        package var isData: Bool

        /// Returns the event for this audit record, attributed to `host`.
        func event(from host: HostName) -> ClusterEventLogEntry {
            ClusterEventLogEntry(
                kind: self.isData ? .auditData : .audit, key: self.key, host: host, text: self.text)
        }
    }

    /// The maximum number of records in a batch, chosen so that the batch fits in a peer frame.
    static let maxEntries = 128

    package var entries: [Entry]

    init(entries: [Entry]) { self.entries = entries }

    func write(to out: inout ByteWriter) {
        out.write(list: self.entries) { out, entry in
            out.write(entry.key != nil)
            if let key = entry.key { out.write(key.text) }
            out.write(entry.text)
            out.write(entry.isData)
        }
    }

    init(reading input: inout ByteReader) throws(WireFormatError) {
        self.entries = try input.list(limit: Self.maxEntries) { (input) throws(WireFormatError) in
            Entry(
                key: try input.bool() ? try input.key() : nil,
                text: try input.text(limit: Limits.peerFrameBytes), isData: try input.bool())
        }
    }
}
