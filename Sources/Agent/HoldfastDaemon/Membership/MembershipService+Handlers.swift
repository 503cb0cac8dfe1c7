import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastServer

extension MembershipService {
    private static let defaultInvitationValidity = Duration.seconds(3600)

    /// Registers the handlers for members, voters and job placement.
    ///
    /// An audit record never contains an invitation.
    func register(with router: Router) {
        router.handle(.createCluster) { request in
            let (name, isNew) = (request[.newClusterName], self.cache.configuration == nil)
            self.createCluster(name, isNew ? request.auditedSteps("init \(name)") : request.reply)
        }
        router.handle(.invite) { request in
            let uses = request[.uses] ?? 1
            let validity = request[.validity] ?? Self.defaultInvitationValidity
            let (host, replaces) = (request[.invitedHost], request[.replacedHost])
            let pregenerated = request[.pregeneratedInvitation]
            let action = [
                "invite --uses \(uses) --for \(DurationFormat.format(validity))",
                Self.option("host", host?.text), Self.option("in-place-of", replaces?.text),
                pregenerated == nil ? "" : " --accept",
            ]
            self.invite(
                uses: uses, validity: validity, host: host, replaces: replaces,
                pregenerated: pregenerated, request.auditedSteps(action.joined()))
        }
        router.handle(.revokeInvitations) { self.revokeInvitations($0.audited("invite --revoke")) }
        router.handle(.join) { request in
            let join = JoinParameters(
                address: request[.memberAddress], invitation: request[.invitation],
                replaces: request[.replacedHost], isWitness: request[.witness])
            guard join.address != nil || join.invitation != nil else {
                throw APIFailure.badRequest(
                    "cannot join", why: "the request has neither an invitation nor an address",
                    next: "run 'holdfast invite' on a host of the cluster")
            }
            let action = join.isWitness ? "join --witness" : "join"
            self.join(
                join, request.auditedSteps(action + Self.option("in-place-of", join.replaces?.text))
            )
        }
        router.handle(.rotateKey) { self.rekey($0.auditedSteps("rekey")) }
        router.handle(.leave) {
            self.depart(
                $0[.destroy].map(Departure.destroy) ?? .leave,
                $0.auditedSteps($0[.destroy] == nil ? "leave" : "leave --destroy"))
        }
        router.handle(.removeHost) {
            self.depart(.remove($0[.host]), $0.auditedSteps("remove \($0[.host])"))
        }
        router.handle(.listVoters) { self.setVoterCount(nil, $0.reply) }
        router.handle(.setVoterCount) {
            self.setVoterCount($0[.voterCount], $0.auditedSteps("voters \($0[.voterCount])"))
        }
        router.handle(.setVoterReplacement) { request in
            let delay = request[.replacementDelay]
            guard request[.neverReplace] == (delay == nil) else {
                throw APIFailure.invalidQuery(
                    "exactly one of 'after' and 'off' is required", next: "for example, after=300")
            }
            let text = delay.map { DurationFormat.format($0) } ?? "off"
            self.replaceVoters(after: delay, request.auditedSteps("voters --replace-after \(text)"))
        }
        router.handle(.drainHost) { request in
            let (host, duration) = (request[.host], request[.drainDuration])
            let option = Self.option("for", duration.map { DurationFormat.format($0) })
            self.drain(host, for: duration, request.auditedSteps("drain \(host)" + option))
        }
        router.handle(.undrainHost) {
            self.undrain($0[.host], $0.auditedSteps("undrain \($0[.host])"))
        }
        router.handle(.previewBalance) { self.balance(isDryRun: true, $0.reply) }
        router.handle(.balance) { self.balance(isDryRun: false, $0.auditedSteps("balance")) }
    }

    private static func option(_ name: String, _ value: String?) -> String {
        value.map { " --\(name) \($0)" } ?? ""
    }
}

extension APIRequest where Response: Encodable {
    /// Returns a reply handler that audits an action whose first steps may outlast a failure.
    func auditedSteps(_ action: String) -> ReplyHandler<Response> {
        self.audited(action, isAtomic: false)
    }
}
