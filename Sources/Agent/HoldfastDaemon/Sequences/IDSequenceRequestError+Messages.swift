import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastSequences

extension IDSequenceRequestError {
    /// The cause of the error, worded to follow a summary such as "cannot get a number from
    /// sequence 'workers'".
    var why: String {
        switch self {
        case .storageFailed(let why): "cannot use the sequence database on this host: \(why)"
        case .failure(.unknownSequence): "this host knows of no sequence with this name"
        case .failure(.unknownNumber): "that number was never issued to this host"
        case .failure(.badCount): "the count must be from 1 to \(Limits.numbersPerCall)"
        case .failure(.exhausted): "the sequence is exhausted"
        case .failure(.tooMany):
            "the cluster has reached its limit of \(IDSequenceStateMachine.sequenceLimit) sequences"
        case .failure(.notWritten): "the disk is full"
        case .failure(.noMembers):
            "the cluster has not formed yet, because some hosts have never connected"
        case .failure(.unavailable): "the set of reachable hosts is changing too quickly"
        }
    }

    fileprivate var next: String {
        switch self {
        case .storageFailed: "run 'holdfast status' on this host"
        case .failure(.unknownSequence): "run 'holdfast seq list' to list the sequences"
        case .failure(.unknownNumber): "run the command on the host that received the number"
        case .failure(.badCount): "split the request into several calls"
        case .failure(.exhausted): "use another sequence"
        case .failure(.tooMany): "use an existing sequence"
        case .failure(.notWritten): "free up disk space; no number was issued"
        case .failure(.noMembers): "start the missing hosts; no number was issued"
        case .failure(.unavailable): "try again; no number was issued"
        }
    }

    fileprivate var status: Int {
        switch self {
        case .failure(.unknownSequence), .failure(.unknownNumber): 404
        case .failure(.badCount): 400
        case .failure(.exhausted), .failure(.tooMany): 409
        case .storageFailed, .failure(.notWritten), .failure(.noMembers), .failure(.unavailable):
            503
        }
    }
}

extension IDSequenceService {
    /// Returns the API error for a sequence request that failed or got an unexpected response.
    ///
    /// - Parameters:
    ///   - verb: The operation, which completes "cannot … 'orders'".
    ///   - name: The sequence, or `nil` for a request about all sequences.
    ///   - result: The failure or unexpected response.
    /// - Returns: The error for the client.
    static func failure(
        _ verb: String, _ name: IDSequenceName?, _ result: SequenceResult
    ) -> APIFailure {
        let summary = "cannot \(verb) \(name.map { "'\($0)'" } ?? "sequences")"
        guard case .failure(let sequenceError) = result else {
            return APIFailure(
                status: 500, summary: summary, why: "internal error: unexpected response type",
                next: "report this as a bug", exit: .software)
        }
        return APIFailure(
            status: sequenceError.status, summary: summary, why: sequenceError.why,
            next: sequenceError.next,
            exit: sequenceError.status == 503 ? .unavailable : .badData)
    }
}

extension AgreedSequenceRecord.Conflict {
    private var why: String {
        "the sequence is agreed, but a host without a quorum also issued free numbers up "
            + "to \(self.through). Those numbers are void and may duplicate "
            + "agreed numbers"
    }

    private func advice(_ name: IDSequenceName) -> String {
        "replace each void number using 'holdfast seq next \(shell: name)'"
    }

    /// Returns the conflict warning for `holdfast status`, `events` and `seq list`.
    func text(_ name: IDSequenceName) -> String {
        "sequence '\(name)': \(self.why); \(self.advice(name))"
    }

    /// Returns the error for a request that concerns void numbers.
    ///
    /// `verb` completes "cannot … 'orders'".
    func failure(_ verb: String, _ name: IDSequenceName) -> APIFailure {
        APIFailure(
            status: 409, summary: "cannot \(verb) '\(name)'", why: self.why,
            next: self.advice(name),
            exit: .badData)
    }
}

extension IDSequenceDocument {
    init(_ name: IDSequenceName, _ agreed: AgreedSequenceRecord) {
        self.init(
            sequence: name.text, kind: .agreed,
            issued: agreed.owners.values.reduce(0) { $0 + $1.given }, last: agreed.last,
            owners: agreed.owners.sorted { $0.key < $1.key }.map {
                Owner(host: $0.key, issued: $0.value.given, renumbered: 0)
            })
        self.warning = agreed.conflict?.text(name)
        (self.start, self.max) = (agreed.start, agreed.maximum)
    }

    init(_ summary: IDSequenceSummary) {
        let latest = summary.owners.flatMap { owner in
            owner.recent.map { (owner.host, $0) }
        }.sorted {
            ($0.1.time.milliseconds, $0.0, $0.1.position)
                < ($1.1.time.milliseconds, $1.0, $1.1.position)
        }
        self.init(
            sequence: summary.name.text, kind: .free, issued: summary.allocatedCount,
            last: summary.last,
            owners: summary.owners.map {
                Owner(host: $0.host.text, issued: $0.numbers, renumbered: $0.renumbered)
            }, hosts: summary.view.map(\.text),
            latest: latest.map { RenumberingDocument($1, of: summary.name, on: $0) })
    }
}
