import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSequences

/// Creates and deletes agreed sequences.
extension IDSequenceService {
    /// Creates an agreed sequence, unless the name is in use.
    ///
    /// An existing sequence with the same bounds counts as a success.
    func create(
        _ name: IDSequenceName, start: UInt64, maximum: UInt64?,
        _ completion: @escaping ReplyHandler<IDSequenceDocument>
    ) {
        let summary = "cannot create sequence '\(name)'"
        guard start <= maximum ?? .max, let entry = EntryID(sequence: name) else {
            return completion(
                .failure(
                    .badRequest(
                        summary, why: "the maximum is below the first number",
                        next: "raise --max or lower --start")))
        }
        let exists = APIFailure(
            status: 409, summary: summary, why: "the sequence exists with other settings",
            next: "see 'holdfast seq list \(shell: name)', or choose another name", exit: .negative)
        self.checkKind(name, isAgreed: true) { refusal in
            guard refusal == nil else { return completion(.failure(exists)) }
            let put = EntryPut(
                value: AgreedSequenceRecord(start: start, maximum: maximum).value,
                condition: .absent, at: WallClock.read())
            self.context.node.request(.changeEntry(entry, .put(put), within: nil)) { response in
                guard case .entry(let record?, _) = response else {
                    return completion(.failure(self.failure(summary, response)))
                }
                guard let found = AgreedSequenceRecord(record), found.start ?? 1 == start,
                    found.maximum == maximum
                else { return completion(.failure(exists)) }
                completion(.success(IDSequenceDocument(name, found)))
            }
        }
    }

    /// Deletes an agreed sequence that no job uses, and replies with its last state.
    func delete(_ name: IDSequenceName, _ completion: @escaping ReplyHandler<IDSequenceDocument>) {
        let (node, summary) = (self.context.node, "cannot delete sequence '\(name)'")
        func refuse(_ why: String, _ next: String, status: Int = 409, _ exit: ExitStatusCode) {
            completion(
                .failure(
                    APIFailure(status: status, summary: summary, why: why, next: next, exit: exit)))
        }
        func refuseUnknown() {
            refuse(
                "no sequence has this name", "run 'holdfast seq list' to list the sequences",
                status: 404, .unknownKey)
        }
        guard let entry = EntryID(sequence: name) else { return refuseUnknown() }
        func handle(_ response: NodeResponse, tries: Int) {
            guard case .entry(let record, _) = response else {
                return completion(.failure(self.failure(summary, response)))
            }
            guard let record, record.hasValue else { return refuseUnknown() }
            guard let numbers = AgreedSequenceRecord(record) else {
                return refuse(
                    "only agreed sequences can be deleted, because an isolated host may still "
                        + "issue numbers of this one", "use another name for new numbers", .badData)
            }
            guard record.fence == 0 else {
                return refuse(
                    "the sequence is held after a recovery",
                    "first run 'holdfast seq resume \(shell: name) --above NUMBER'", .negative)
            }
            guard tries > 0 else {
                return refuse(
                    "the sequence keeps issuing numbers", "stop its clients, then try again",
                    .temporary)
            }
            let deletion = EntryDeletion(condition: .token(record.token), at: WallClock.read())
            node.request(.changeEntry(entry, .delete(deletion), within: nil)) {
                guard case .entry(_, nil) = $0 else { return handle($0, tries: tries - 1) }
                completion(.success(IDSequenceDocument(name, numbers)))
            }
        }
        self.context.requireCompleteCache(
            summary, reading: .allKeys, onFailure: { completion(.failure($0)) }
        ) {
            let user = node.cache.numberedKeys.sorted().first {
                node.cache.keys[$0]?.record.job?.spec.number?.sequence == name
            }
            if let user {
                return refuse(
                    "the job '\(user)' takes its number from the sequence",
                    "delete the job, or remove its 'number' field", .negative)
            }
            node.request(.readEntry(entry, within: nil)) { handle($0, tries: 5) }
        }
    }

    private func failure(_ summary: String, _ response: NodeResponse) -> APIFailure {
        self.context.failure(summary, response, checkWith: "holdfast seq list")
    }
}
