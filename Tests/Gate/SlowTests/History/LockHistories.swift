import HoldfastHistory

/// Histories of one lock, written as lines: who, from when to when, what, what was answered.
struct LockHistories {
    typealias Model = LockModel<String>
    typealias Recorded = RecordedOperation<Model.Operation, Model.Answer>

    static func line(
        _ place: String, _ from: Int, _ to: Int, _ operation: Model.Operation,
        _ answer: Model.Answer
    ) -> Recorded {
        Recorded(
            client: place, operation: operation, invoked: .milliseconds(from),
            completion: .init(time: .milliseconds(to), answer: answer))
    }

    static func joins(
        _ place: String, _ from: Int, _ to: Int, of permits: UInt32 = 1
    ) -> Recorded {
        Self.line(place, from, to, .join(place, permits: permits, waits: true), .joined(nil))
    }

    static func tries(
        _ place: String, _ from: Int, _ to: Int, of permits: UInt32 = 1, _ answer: Model.Answer
    ) -> Recorded {
        Self.line(place, from, to, .join(place, permits: permits, waits: false), answer)
    }

    static func holds(_ place: String, _ from: Int, _ to: Int, _ token: UInt64) -> Recorded {
        Self.line(place, from, to, .hold(place), .granted(token: token))
    }

    static func leaves(_ place: String, _ from: Int, _ to: Int) -> Recorded {
        Self.line(place, from, to, .leave(place), .left)
    }

    /// Nobody was told what came of it.
    static func unknown(_ place: String, _ from: Int, _ operation: Model.Operation) -> Recorded {
        Recorded(
            client: place, operation: operation, invoked: .milliseconds(from), completion: nil)
    }

    static func verdict(_ history: [Recorded]) -> LinearizabilityCheck<Model>.Verdict {
        LinearizabilityCheck(Model()).judge(history)
    }

    static func isRefused(_ history: [Recorded]) -> Bool {
        guard case .refused = Self.verdict(history) else { return false }
        return true
    }
}
