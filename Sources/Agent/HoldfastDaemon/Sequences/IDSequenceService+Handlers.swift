import HoldfastAPI
import HoldfastCore
import HoldfastSequences
import HoldfastServer

extension IDSequenceService {
    /// Registers the handlers for number sequences.
    func register(with router: Router, _ admission: WriteAdmission) {
        self.context.handleListing(.listSequences, "cannot list the sequences", on: router) {
            self.sequences(nil, $0.reply)
        }
        router.handle(.getSequence) { self.sequences($0[.sequence], $0.reply) }
        router.handle(.createSequence) { request in
            let name = request[.sequence]
            self.create(
                name, start: UInt64(request[.firstNumber] ?? 1),
                maximum: request[.maximumNumber].map { UInt64($0) },
                request.audited("seq create \(name)"))
        }
        router.handle(.deleteSequence) { request in
            let name = request[.sequence]
            self.delete(name, request.audited("seq delete \(name)"))
        }
        router.handle(.nextNumbers) { request in
            let name = request[.sequence]
            self.admit(request, by: admission) { isAgreed in
                self.next(
                    name, count: request[.numberCount] ?? 1, isAgreed: isAgreed,
                    request.audited("seq next \(name)", category: .value))
            }
        }
        router.handle(.hostNumber) { request in
            let name = request[.sequence]
            self.admit(request, by: admission) { isAgreed in
                self.mine(
                    name, isAgreed: isAgreed,
                    request.audited("seq mine \(name)", category: .value))
            }
        }
        router.handle(.resumeSequence) { request in
            let (name, number) = (request[.sequence], UInt64(request[.highestInUse]))
            self.resume(name, after: number, request.audited("seq resume \(name) \(number)"))
        }
        router.handle(.mapNumber) { self.map($0[.sequence], $0[.issuedNumber], $0.reply) }
        router.handle(.watchRenumberings) { request in
            request.streamEvents {
                self.renumberings(request[.sequence], reader: request[.reader] ?? "", $0)
            }
        }
        router.handle(.acknowledgeRenumberings) { request in
            let name = request[.sequence]
            self.acknowledge(
                name, reader: request[.reader] ?? "", through: request[.throughIndex],
                request.audited("seq acknowledge \(name)", category: .value))
        }
    }

    /// Admits a request for numbers, and passes on whether they are to be agreed.
    private func admit<Response>(
        _ request: APIRequest<Void, Response>, by admission: WriteAdmission,
        _ body: @escaping (_ isAgreed: Bool) -> Void
    ) {
        func admit(isAgreed: Bool) {
            self.admit(request, isAgreed: isAgreed, by: admission) { body(isAgreed) }
        }
        if let isAgreed = request[.agreed] { return admit(isAgreed: isAgreed) }
        self.isFree(request[.sequence]) { admit(isAgreed: !$0) }
    }

    private func admit<Response>(
        _ request: APIRequest<Void, Response>, isAgreed: Bool, by admission: WriteAdmission,
        _ body: @escaping () -> Void
    ) {
        let name = request[.sequence]
        let (summary, isNew) = (
            "cannot get a number from sequence '\(name)'", self.kinds.kind(of: name) == nil
        )
        guard !isAgreed else {
            return admission.admit(.numbers(isNew: isNew), for: request, else: summary, body)
        }
        guard isNew else { return body() }
        self.request(.info(name)) { result in
            if case .success = result { return body() }
            // A new name is recorded permanently, so it is checked against the limits first.
            self.request(.info(nil)) { result in
                guard case .success(.summaries(let all)) = result else {
                    return request.fail(Self.failure("get a number from sequence", name, result))
                }
                guard all.count < IDSequenceStateMachine.sequenceLimit else {
                    return request.fail(
                        Self.failure(
                            "get a number from sequence", name, .failure(.failure(.tooMany))))
                }
                let (access, peer) = (request.access, request.peer)
                guard
                    access.mayWrite(peer)
                        || all.count(where: { access.isGranted(.sequence, $0.name.text, to: peer) })
                            < Self.freeSequenceQuota
                else {
                    return request.fail(
                        APIFailure(
                            status: 409, summary: summary,
                            why:
                                "the grants of \(peer.displayName) already cover \(Self.freeSequenceQuota) free sequences",
                            next: "use an existing sequence, or omit --free", exit: .badData))
                }
                admission.admit(.freeSequence, for: request, else: summary, body)
            }
        }
    }

    /// The number of free sequences under a user's grants at which that user can start no more.
    private static let freeSequenceQuota = 256
}
