import HoldfastAPI
import HoldfastAddresses
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Submits invitations to `InvitationController`, and converts its results into API errors.
///
/// Confined to the API loop.
struct InvitationControllerClient {
    /// The result of looking up an invitation.
    enum LookupResult {
        case found(InvitationRecord, isRevoked: Bool)
        /// The invitation was never created, or it expired longer ago than the retention period.
        case notFound
        case failed(APIFailure)
    }

    /// The issuer of the invitations of a cluster that has no server left, which count only until it has one.
    ///
    /// The removed voters are then the only way back, but their earlier invitations stay revoked.
    private static let rescueIssuer = Identifier128(high: 0, low: 1)

    private let context: APIServiceContext
    private var node: APILoopNodeClient { self.context.node }

    private let sharedScan: SharedCatchUp

    init(context: APIServiceContext) {
        self.context = context
        self.sharedScan = SharedCatchUp(on: .all(in: .invitations), context.node)
    }

    /// Stores an invitation.
    ///
    /// It also succeeds if the same invitation is already stored.
    func add(
        _ invitation: Invitation, _ record: InvitationRecord, lasting duration: Duration,
        _ completion: @escaping (APIFailure?) -> Void
    ) {
        let summary = "cannot create an invitation"
        self.readRevocation(summary, onFailure: completion) { revocation in
            var record = record
            (record.revocation, record.issuer) = (revocation, self.context.hostInfo.acceptor)
            if self.node.cache.hasLostAllServers { record.issuer = Self.rescueIssuer }
            let work = ControllerOperation.createInvitation(
                invitation.number, record, validity: duration)
            self.node.controllers.submit(work) { result in
                switch result {
                case .done: completion(nil)
                case .failed(let response):
                    completion(self.context.failure(summary, response, checkWith: "holdfast hosts"))
                case .invitationRejected(let rejection):
                    completion(
                        APIFailure(
                            status: 403, summary: summary, why: Self.text(rejection),
                            next: "generate another with 'holdfast invite --new'",
                            exit: .notPermitted))
                default:
                    completion(
                        APIFailure(
                            status: 409, summary: summary,
                            why: "another invitation has the same ID",
                            next: "create a new invitation", exit: .temporary))
                }
            }
        }
    }

    func find(_ number: UInt64, _ completion: @escaping (LookupResult) -> Void) {
        guard let entry = EntryID(invitation: number) else { return completion(.notFound) }
        self.node.refresh {
            // Anyone can make up a number, and each read of an external store is a commit (V2).
            let (cache, host) = (self.node.cache, self.context.hostInfo.host)
            guard let configuration = cache.configuration, configuration.engine != .builtin,
                cache.entries[entry] == nil
            else { return self.read(entry, completion) }
            if configuration.voter(host) != nil, cache.isComplete,
                cache.health.status.quorum.isAvailable
            {
                return completion(.notFound)
            }
            self.sharedScan.run { hasQuorum in
                guard hasQuorum else {
                    return completion(.failed(self.context.failure("cannot join", .noQuorum)))
                }
                self.node.cache.entries[entry] == nil
                    ? completion(.notFound) : self.read(entry, completion)
            }
        }
    }

    private func read(_ entry: EntryID, _ completion: @escaping (LookupResult) -> Void) {
        self.node.request(.readEntry(entry, within: nil)) { response in
            guard case .entry(let found, _) = response else {
                return completion(.failed(self.context.failure("cannot join", response)))
            }
            guard let record = InvitationRecord(found) else { return completion(.notFound) }
            self.readRevocation("cannot join", onFailure: { completion(.failed($0)) }) {
                var members = self.node.cache.members.filter { !$0.isLeaving }.map(\.acceptor)
                if self.node.cache.hasLostAllServers { members.append(Self.rescueIssuer) }
                completion(.found(record, isRevoked: record.isRevoked(by: $0, members: members)))
            }
        }
    }

    /// Returns a value for `EntryID.revocation`, which a member that is about to be removed cannot predict.
    static func newRevocation() -> [UInt8] { (0..<16).map { _ in .random(in: 0...255) } }

    /// Revokes all invitations that exist now.
    func revokeAll(_ summary: String, _ completion: @escaping (APIFailure?) -> Void) {
        let put = EntryPut(value: Self.newRevocation(), condition: .any, at: WallClock.read())
        self.node.request(.changeEntry(.revocation, .put(put), within: nil)) { response in
            if case .entry(_, nil) = response { return completion(nil) }
            completion(
                self.context.failure(summary, response, checkWith: "holdfast invite --revoke"))
        }
    }

    private func readRevocation(
        _ summary: String, onFailure: @escaping (APIFailure) -> Void,
        _ body: @escaping ([UInt8]) -> Void
    ) {
        self.node.request(.readEntry(.revocation, within: nil)) { response in
            guard case .entry(let found, _) = response else {
                return onFailure(self.context.readFailure(summary, response))
            }
            body(found?.value ?? [])
        }
    }

    /// Records that a host joins with an invitation.
    ///
    /// The same host may repeat its join.
    ///
    /// - Parameters:
    ///   - guest: The joining host.
    ///   - number: The ID of the invitation.
    ///   - completion: Called with the reason for a rejection, if any.
    func admit(
        _ guest: InvitationRecord.AdmittedHost, by number: UInt64,
        _ completion: @escaping (Result<Void, APIFailure>) -> Void
    ) {
        self.node.controllers.submit(.useInvitation(number, guest)) { result in
            let failure: APIFailure
            switch result {
            case .done: return completion(.success(()))
            case .unknownInvitation:
                failure = Self.refusal("the cluster does not know this invitation")
            case .invitationRejected(let rejection): failure = Self.refusal(Self.text(rejection))
            case .failed(let response): failure = self.context.failure("cannot join", response)
            default: failure = self.context.failure("cannot join", .unknown)
            }
            completion(.failure(failure))
        }
    }

    static var revoked: APIFailure { Self.refusal(Self.text(.revoked)) }

    private static func refusal(_ why: String) -> APIFailure {
        APIFailure(
            status: 403, summary: "cannot join", why: why,
            next: "run 'holdfast invite' on a member to get a new invitation", exit: .notPermitted)
    }

    private static func text(_ refusal: InvitationRecord.Rejection) -> String {
        switch refusal {
        case .alreadyUsed(let host, let time):
            "the invitation was already used by \(host) at \(Timestamp.format(time))"
        case .expired(let time): "the invitation expired at \(Timestamp.format(time))"
        case .wrongHost(let host): "the invitation is for a host named \(host)"
        case .revoked:
            "the invitation was revoked, by 'holdfast invite --revoke' or when a host left"
        }
    }
}
