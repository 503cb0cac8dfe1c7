import HoldfastCore
package import HoldfastHistory
package import HoldfastNode
package import HoldfastRecords

/// What users asked of entries and were told, for `LinearizabilityCheck`.
///
/// An entry is a register with tokens. Its value ends only through users, or when something that it
/// is bound to ends. Only the proposals of such ends come from the checker.
package struct EntryHistory: Sendable {
    package typealias Model = RegisterModel<[UInt8]>
    package typealias Recorder = HistoryRecorder<EntryID, Model>

    package private(set) var recorder = Recorder()
    private var open: [RequestID: Recorder.Ticket] = [:]

    package init() {}

    package mutating func asked(
        _ id: RequestID, _ request: NodeRequest, at time: Duration
    ) {
        let (entry, operation): (EntryID, Model.Operation)
        switch request {
        case .read, .change, .listKeys, .learnAll, .found, .enter, .admit, .remove, .drain, .rekey,
            .seats, .replacementDelay,
            .balance, .recover, .restore, .backup, .time:
            return
        case .readEntry(let asked, _): (entry, operation) = (asked, .get)
        case .changeEntry(let asked, .put(let put), _):
            (entry, operation) = (asked, Self.operation(put))
        case .changeEntry(let asked, .delete, _): (entry, operation) = (asked, .delete)
        }
        self.open[id] = self.recorder.invoke(
            operation, on: entry, by: "question \(id)", at: time)
    }

    private static func operation(_ put: EntryPut) -> Model.Operation {
        switch put.condition {
        case .absent: .putIfAbsent(put.value)
        case .any, .present: .replace(put.value)
        case .token(let token): .compareAndSwap(token: token, put.value)
        }
    }

    package mutating func answered(_ id: RequestID, _ response: NodeResponse, at time: Duration) {
        guard let ticket = self.open.removeValue(forKey: id) else { return }
        switch response {
        case .entry(let record, let refusal):
            // A value that was bound to something that is over was never written.
            guard refusal != .voidBinding else { return self.recorder.deny(ticket) }
            let operation = self.recorder.operation(of: ticket)
            self.recorder.complete(
                ticket, Self.answer(operation, record, refusal), at: time)
        case .noQuorum: self.recorder.deny(ticket)
        case .unknown, .chosen, .keys, .known, .refused, .membership, .backup: break
        }
    }

    private static func answer(
        _ operation: Model.Operation?, _ record: EntryRecord?, _ refusal: EntryRecordChange.Refusal?
    ) -> Model.Answer {
        let found: Model.Answer =
            record?.value.map { .found($0, token: record?.token ?? 0) } ?? .absent
        switch operation {
        case .get, nil: return found
        case .delete: return refusal == nil ? .deleted : .absent
        case .putIfAbsent, .replace, .compareAndSwap:
            return refusal == nil ? .written(token: record?.token ?? 0) : found
        }
    }

    /// Notes that the end of a value because of its bindings was proposed, which may take effect.
    package mutating func ending(of entry: EntryID, at time: Duration) {
        _ = self.recorder.invoke(.delete, on: entry, by: "the end of a binding", at: time)
    }
}
