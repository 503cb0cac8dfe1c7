package import HoldfastCore
package import HoldfastHistory
package import HoldfastNode
import HoldfastRecords

/// What users asked about keys and were told, for the search of `LinearizabilityCheck`.
///
/// It cross-checks `History`, which knows what was chosen and checks each answer by itself. This
/// knows no ballots and checks all answers together.
///
/// Hosts put the changes of several users into one ballot, and show all of them the record after
/// the last. So an answer counts as two operations between question and answer: the change, and a
/// read of the record that came with it.
package struct UserHistory: Sendable {
    package typealias Recorder = HistoryRecorder<Key, DeclarationModel>

    private struct Question: Sendable {
        var key: Key
        var client: String
        var asked: Duration
        /// The change; `nil` for a read.
        var change: Recorder.Ticket?
    }

    package private(set) var recorder = Recorder()
    private var open: [RequestID: Question] = [:]

    package init() {}

    package mutating func asked(_ id: RequestID, _ request: NodeRequest, at time: Duration) {
        let client = "question \(id)"
        switch request {
        case .read(let key):
            self.open[id] = Question(key: key, client: client, asked: time)
        case .change(let key, let change):
            let ticket = self.recorder.invoke(.change(change), on: key, by: client, at: time)
            self.open[id] = Question(key: key, client: client, asked: time, change: ticket)
        case .readEntry, .changeEntry, .listKeys, .learnAll, .found, .enter, .admit, .remove,
            .drain, .rekey, .seats, .replacementDelay,
            .balance, .recover, .restore, .backup, .time:
            break
        }
    }

    package mutating func answered(_ id: RequestID, _ response: NodeResponse, at time: Duration) {
        guard let question = self.open.removeValue(forKey: id) else { return }
        switch response {
        case .chosen(let record):
            if let change = question.change { self.recorder.complete(change, .done, at: time) }
            self.saw(record, question, at: time)
        case .refused(.unknownKey, let record):
            if let change = question.change {
                self.recorder.complete(change, .unknownKey, at: time)
            }
            self.saw(record, question, at: time)
        case .refused(_, let record):
            // The key is already as the change would make it. This change may have done that itself
            // (P9 °), so its outcome is unknown; but it takes no effect later.
            if let change = question.change { self.recorder.lapse(change, at: time) }
            self.saw(record, question, at: time)
        case .unknown, .entry, .keys, .known, .membership, .backup: break
        case .noQuorum:
            if let change = question.change { self.recorder.deny(change) }
        }
    }

    private mutating func saw(_ record: KeyRecord?, _ question: Question, at time: Duration) {
        let read = self.recorder.invoke(
            .read, on: question.key, by: question.client, at: question.asked)
        self.recorder.complete(read, .found(record ?? KeyRecord()), at: time)
    }
}
