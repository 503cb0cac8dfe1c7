import HoldfastHistory

/// Histories of one key, written as lines: who, from when to when, what, what was answered.
struct Histories {
    typealias Model = RegisterModel<String>
    typealias Recorded = RecordedOperation<Model.Operation, Model.Answer>

    static func line(
        _ client: String, _ from: Int, _ to: Int, _ operation: Model.Operation,
        _ answer: Model.Answer
    ) -> Recorded {
        Recorded(
            client: client, operation: operation, invoked: .milliseconds(from),
            completion: .init(time: .milliseconds(to), answer: answer))
    }

    /// The client never heard what came of it.
    static func unknown(_ client: String, _ from: Int, _ operation: Model.Operation) -> Recorded {
        Recorded(
            client: client, operation: operation, invoked: .milliseconds(from), completion: nil)
    }

    static func verdict(_ history: [Recorded]) -> LinearizabilityCheck<Model>.Verdict {
        LinearizabilityCheck(Model()).judge(history)
    }

    static func isRefused(_ history: [Recorded]) -> Bool {
        guard case .refused = Self.verdict(history) else { return false }
        return true
    }
}
