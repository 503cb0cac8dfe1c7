import HoldfastCore
import HoldfastJSON
import HoldfastNode
import HoldfastRecords

/// What the agents agree on for themselves, in buckets of their own.
extension HostPort {
    /// Writes a note, whatever was there; `done` is called once, also if it could not be kept.
    func note(
        _ value: [UInt8], in entry: EntryID, for span: Duration,
        _ done: @escaping () -> Void = {}
    ) {
        let put = EntryPut(
            value: value, bindings: Bindings(until: span), condition: .any, at: WallClock.read())
        self.ask(.changeEntry(entry, .put(put), within: nil)) { _ in done() }
    }

    /// Writes or deletes a note, unless another host has changed it since it was `known`.
    ///
    /// `done` is called once, whatever became of it: the view shows that.
    func replace(
        _ known: EntryRecord?, by value: [UInt8]?, in entry: EntryID, for span: Duration,
        _ done: @escaping () -> Void = {}
    ) {
        let condition: EntryCondition = known?.value == nil ? .absent : .token(known?.token ?? 0)
        let (bindings, now) = (Bindings(until: span), WallClock.read())
        let change: RequestedEntryChange =
            value.map {
                .put(EntryPut(value: $0, bindings: bindings, condition: condition, at: now))
            }
            ?? .delete(EntryDeletion(condition: condition, at: now))
        self.ask(.changeEntry(entry, change, within: nil)) { _ in done() }
    }
}

extension EntryRecord {
    /// The note that it holds; `nil` if there is none, or none of this form.
    func note<Note: Decodable>(_ type: Note.Type) -> Note? {
        self.value.flatMap { try? JSON.decode(type, from: $0) }
    }
}
