import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// Checks what users were told against what was chosen at the time (I4).
///
/// The ballots order all versions of a register; an answer is right if the record in it was the
/// newest chosen one at some moment between question and answer.
struct History: Sendable {
    private struct Question: Sendable {
        /// The register in question; `nil`: the user asked for a list of keys.
        var register: RegisterID?
        var asked: Checker.Process
        /// The newest chosen ballot when the user asked.
        var newest: Ballot?
        /// Keys that had a chosen record when the user asked.
        var chosen: [Key] = []
        /// A spec that no other question declares.
        var declares: JobSpec?
        /// Whether the answer waits until other hosts have copied everything, for up to a minute.
        var waitsForCopies = false
    }

    private var open: [RequestID: Question] = [:]
    private var lastRequest: RequestID = 0
    /// Specs that were answered with "it did not happen".
    private var denied: [JobSpec] = []

    mutating func asked(
        _ request: NodeRequest, of process: Checker.Process, _ checker: Checker
    ) -> RequestID {
        self.lastRequest += 1
        var register: RegisterID?
        var chosen: [Key] = []
        var spec: JobSpec?
        var waitsForCopies = false
        switch request {
        case .read(let asked): register = .key(asked)
        case .seats, .replacementDelay: waitsForCopies = true
        case .found, .enter, .admit, .remove, .drain, .rekey, .balance, .recover, .restore, .backup,
            .time:
            break
        case .listKeys: chosen = checker.chosenKeys
        case .learnAll: break
        case .readEntry(let asked, _), .changeEntry(let asked, _, _): register = asked.register
        case .change(let asked, let change):
            register = .key(asked)
            switch change {
            case .declare(let declared), .run(let declared): spec = declared
            case .remove, .start, .stop, .restart, .schedule: break
            }
        }
        self.open[self.lastRequest] = Question(
            register: register, asked: process,
            newest: register.flatMap { checker.registers[$0]?.newest?.ballot }, chosen: chosen,
            declares: spec, waitsForCopies: waitsForCopies)
        return self.lastRequest
    }

    mutating func answered(
        _ id: RequestID, _ response: NodeResponse, _ checker: inout Checker
    ) {
        guard let question = self.open.removeValue(forKey: id) else {
            checker.fail(.defect, "question \(id) was answered twice, or never asked")
            return
        }
        switch response {
        case .chosen(let record), .refused(_, let record):
            self.check(
                record.map { $0.bytes }, question, response, &checker)
        case .entry(let record, _):
            self.check(
                record.map { $0.bytes }, question, response, &checker)
        case .keys(let keys):
            for key in question.chosen where !keys.contains(key) {
                checker.fail(
                    .linearizable, "'\(key)' was chosen before keys were listed without it")
            }
        case .unknown, .known, .membership, .backup: break
        case .noQuorum:
            if let spec = question.declares { self.denied.append(spec) }
        }
    }

    private func check(
        _ value: [UInt8]?, _ question: Question, _ response: NodeResponse,
        _ checker: inout Checker
    ) {
        guard let register = question.register else { return }
        let history = checker.registers[register] ?? RegisterHistory()
        guard
            history.held(value, since: question.newest)
                || value == nil && history.wasForgotten(register, since: question.newest)
        else {
            checker.fail(
                .linearizable,
                "the answer about \(register) was never the newest since it was asked: "
                    + "\(response)")
            return
        }
    }

    /// Checks that a change that was denied never happens (P9).
    func check(_ record: KeyRecord, _ checker: inout Checker) {
        guard let spec = record.job?.spec, self.denied.contains(spec) else { return }
        checker.fail(.linearizable, "a change that was answered with \"no quorum\" is chosen")
    }

    /// Accepts any answer to the open questions: a lost cluster or its successor may give it.
    mutating func excuseOpenQuestions() {
        for id in self.open.keys {
            self.open[id]?.register = nil
            self.open[id]?.chosen = []
        }
    }

    /// The first question that was not answered, though this process lives.
    ///
    /// Questions to an agent that has died are never answered.
    func unanswered(by process: Checker.Process) -> RequestID? {
        self.open.filter { $0.value.asked == process && !$0.value.waitsForCopies }.keys.min()
    }
}
