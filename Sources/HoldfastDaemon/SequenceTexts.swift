import HoldfastAPI
import HoldfastCore
import HoldfastSequences

extension SequenceTrouble {
    /// The cause, as it stands behind "no number of 'workers': ".
    var why: String {
        switch self {
        case .broken(let why): "the file of this host's sequences cannot be used: \(why)"
        case .failure(.unknownSequence): "nobody took a number of it yet, as far as is known here"
        case .failure(.unknownNumber): "this host was never given that number"
        case .failure(.badCount): "numbers are given from 1 to \(Limits.numbersPerCall) at once"
        case .failure(.exhausted): "it has no more numbers"
        case .failure(.tooMany): "there are as many sequences as there may be"
        case .failure(.notWritten): "the disk is full"
        case .failure(.noMembers):
            "the cluster is not formed yet: not all of its hosts have been seen"
        case .failure(.unavailable): "hosts come and go so fast that they agreed on nothing"
        }
    }

    fileprivate var next: String {
        switch self {
        case .broken: "see the log of holdfastd on this host"
        case .failure(.unknownSequence): "see 'holdfast seq info' for those there are"
        case .failure(.unknownNumber): "ask the host that it was given to"
        case .failure(.badCount): "ask more than once"
        case .failure(.exhausted), .failure(.tooMany): "choose another name"
        case .failure(.notWritten): "free some space; nothing was given"
        case .failure(.noMembers): "start the missing hosts; nothing was given"
        case .failure(.unavailable): "try again; nothing was given"
        }
    }

    fileprivate var status: Int {
        switch self {
        case .failure(.unknownSequence), .failure(.unknownNumber): 404
        case .failure(.badCount): 400
        case .failure(.exhausted), .failure(.tooMany): 409
        case .broken, .failure(.notWritten), .failure(.noMembers), .failure(.unavailable): 503
        }
    }
}

extension SequenceService {
    /// - Parameters:
    ///   - verb: Completes "cannot … 'orders'".
    ///   - name: The sequence; `nil`: all of them.
    ///   - result: Another one than was asked for.
    /// - Returns: What to say.
    static func failure(
        _ verb: String, _ name: SequenceName?, _ result: SequenceResult
    ) -> APIFailure {
        let what = "cannot \(verb) \(name.map { "'\($0)'" } ?? "sequences")"
        guard case .failure(let trouble) = result else {
            return APIFailure(
                status: 500, what: what, why: "the answer was one to another question",
                next: "report this as a defect", exit: .software)
        }
        return APIFailure(
            status: trouble.status, what: what, why: trouble.why, next: trouble.next,
            exit: trouble.status == 503 ? .unavailable : .badData)
    }
}

extension AgreedNumbers.Conflict {
    private var why: String {
        "it is agreed, but a host without a quorum also gave numbers up to \(self.through) without "
            + "--agreed. Those are void and may duplicate agreed numbers"
    }

    private func advice(_ name: SequenceName) -> String {
        "replace each of them with 'holdfast seq next \(name) --agreed'"
    }

    /// The warning for `status`, `events` and `seq info`.
    func text(_ name: SequenceName) -> String {
        "sequence '\(name)': \(self.why); \(self.advice(name))"
    }

    /// The error for a request about the void numbers; `verb` completes "cannot … 'orders'".
    func failure(_ verb: String, _ name: SequenceName) -> APIFailure {
        APIFailure(
            status: 409, what: "cannot \(verb) '\(name)'", why: self.why, next: self.advice(name),
            exit: .badData)
    }
}

extension SequenceDocument {
    init(_ name: SequenceName, _ agreed: AgreedNumbers) {
        self.init(
            sequence: name.text, kind: .agreed,
            given: agreed.owners.values.reduce(0) { $0 + $1.given }, last: agreed.last,
            owners: agreed.owners.sorted { $0.key < $1.key }.map {
                Owner(host: $0.key, given: $0.value.given, renumbered: 0)
            })
        self.warning = agreed.conflict?.text(name)
    }

    init(_ summary: SequenceSummary) {
        let latest = summary.owners.flatMap { owner in
            owner.recent.map { (owner.host, $0) }
        }.sorted {
            ($0.1.time.milliseconds, $0.0, $0.1.position)
                < ($1.1.time.milliseconds, $1.0, $1.1.position)
        }
        self.init(
            sequence: summary.name.text, kind: .free, given: summary.given, last: summary.last,
            owners: summary.owners.map {
                Owner(host: $0.host.text, given: $0.numbers, renumbered: $0.renumbered)
            }, hosts: summary.view.map(\.text),
            latest: latest.map { RenumberingDocument($1, of: summary.name, on: $0) })
    }
}
