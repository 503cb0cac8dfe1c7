/// A record that another release may have written.
package protocol StoredRecord {
    init(bytes: [UInt8]) throws(WireFormatError)
}

/// The result of reading a record (P20).
///
/// It has no conversion to an optional, so that every reader decides what an unreadable record means.
package enum Stored<Record: StoredRecord> {
    case present(Record)
    case absent
    /// The record exists, but has something that only a later release knows.
    case unreadable

    /// Decodes a record, which is absent if `bytes` is `nil`.
    package init(_ bytes: [UInt8]?) {
        guard let bytes else {
            self = .absent
            return
        }
        do { self = .present(try Record(bytes: bytes)) } catch { self = .unreadable }
    }

    package var isUnreadable: Bool { if case .unreadable = self { true } else { false } }
}
