import HoldfastHistory

/// What users see of a key whatever its hosts do: which version is declared, whether it is wanted,
/// and the token of whoever has it.
///
/// No version is declared twice, so that an answer that shows one can stand only where that one was
/// declared. Hosts claim and vacate as they like; of that it is asked that tokens never fall.
struct WantedModel: SequentialModel {
    enum Job: Hashable, Sendable {
        case absent
        case declared(version: String, isWanted: Bool)
    }

    struct State: Hashable, Sendable {
        var job: Job
        /// The highest that somebody was shown.
        var token: UInt64
    }

    enum Operation: Hashable, Sendable {
        case read
        case declare(version: String)
        case start, stop, delete
    }

    enum Answer: Hashable, Sendable {
        /// Of a read; without a token while nobody has the key.
        case found(Job, token: UInt64?)
        /// Of a change: the key was made so, or was found so, at some moment before the answer.
        case done
    }

    var initial: State { State(job: .absent, token: 0) }

    func step(_ state: State, _ operation: Operation, _ answer: Answer?) -> State? {
        switch (operation, answer) {
        case (.read, .found(let job, let token)):
            guard job == state.job, token ?? state.token >= state.token else { return nil }
            return State(job: job, token: token ?? state.token)
        case (.read, nil): return state
        case (.read, .done), (.declare, .found), (.start, .found), (.stop, .found),
            (.delete, .found):
            return nil
        case (.declare, _), (.start, _), (.stop, _), (.delete, _):
            guard let job = Self.job(after: operation, state.job) else {
                return answer == nil ? state : nil
            }
            return State(job: job, token: state.token)
        }
    }

    func isRead(_ operation: Operation, _ answer: Answer) -> Bool { operation == .read }

    /// - Returns: `nil` if there is nothing to change: the key isn't declared.
    private static func job(after change: Operation, _ job: Job) -> Job? {
        switch (change, job) {
        case (.read, _): job
        case (.declare(let version), .absent): .declared(version: version, isWanted: true)
        case (.declare(let version), .declared(_, let isWanted)):
            .declared(version: version, isWanted: isWanted)
        case (.start, .absent), (.stop, .absent), (.delete, .absent): nil
        case (.start, .declared(let version, _)): .declared(version: version, isWanted: true)
        case (.stop, .declared(let version, _)): .declared(version: version, isWanted: false)
        case (.delete, .declared): .absent
        }
    }
}
