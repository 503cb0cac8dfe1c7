import HoldfastAPI
import HoldfastCore
import HoldfastServer

extension IDSequenceService {
    /// Registers the handlers for number sequences.
    func register(with router: Router, _ admission: WriteAdmission) {
        router.handle(.listSequences) { self.sequences(nil, $0.reply) }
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
            self.admit(request, by: admission) {
                self.next(
                    name, count: request[.numberCount] ?? 1, isAgreed: request[.agreed],
                    request.audited("seq next \(name)", category: .value))
            }
        }
        router.handle(.hostNumber) { request in
            let name = request[.sequence]
            self.admit(request, by: admission) {
                self.mine(
                    name, isAgreed: request[.agreed],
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

    private func admit<Response>(
        _ request: APIRequest<Void, Response>, by admission: WriteAdmission,
        _ body: @escaping () -> Void
    ) {
        // Free numbers must not depend on other hosts. The number of their sequences is limited.
        guard request[.agreed] else { return body() }
        let name = request[.sequence]
        admission.admit(
            .numbers(isNew: self.kinds.kind(of: name) == nil), for: request,
            else: "cannot get a number from sequence '\(name)'", body)
    }
}
