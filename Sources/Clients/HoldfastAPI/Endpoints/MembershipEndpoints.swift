package import HoldfastAddresses
package import HoldfastCore

/// The endpoints for members, voters and job placement.
extension AnyEndpoint {
    static let membership: [AnyEndpoint] = [
        listHosts, removeHost, drainHost, undrainHost, createCluster, invite, revokeInvitations,
        join, rotateKey,
        leave, listVoters, setVoterCount, setVoterReplacement, previewBalance, balance,
    ]

    /// The extra time for a change and for the reconfiguration that it triggers.
    static let reconfigurationTime = Duration.seconds(30)
    /// The extra time for a change of voters, because new voters must first copy all data.
    private static let voterChangeTime = Duration.seconds(90)

    package static let listHosts = Endpoint(
        .get, "/v1/hosts", permission: .read, summary: "List the hosts of the cluster.",
        response: .json(HostList.self))

    package static let removeHost = Endpoint(
        .post, "/v1/hosts/{host}/remove", permission: .administer,
        summary: "Permanently remove a host that is down.", parameters: [.host],
        response: .json(MembershipDocument.self), extraTime: reconfigurationTime,
        clientTimeout: .seconds(60),
        checkWith: "holdfast hosts")

    package static let drainHost = Endpoint(
        .post, "/v1/hosts/{host}/drain", permission: .write,
        summary: "Drain a host: move its services away and start no jobs on it.",
        parameters: [.host, .drainDuration], response: .json(MembershipDocument.self),
        extraTime: reconfigurationTime, checkWith: "holdfast hosts")

    package static let undrainHost = Endpoint(
        .post, "/v1/hosts/{host}/undrain", permission: .write,
        summary: "Allow a drained host to run jobs again.", parameters: [.host],
        response: .json(MembershipDocument.self), extraTime: reconfigurationTime,
        checkWith: "holdfast hosts")

    package static let createCluster = Endpoint(
        .post, "/v1/cluster/init", permission: .administer,
        summary: "Create a cluster with this host as its first member.",
        parameters: [.newClusterName], response: .json(MembershipDocument.self),
        extraTime: reconfigurationTime, clientTimeout: .seconds(60), checkWith: "holdfast hosts")

    package static let invite = Endpoint(
        .post, "/v1/cluster/invite", permission: .administer,
        summary: "Create an invitation for a new host.",
        parameters: [.uses, .validity, .invitedHost, .replacedHost, .pregeneratedInvitation],
        response: .json(InvitationDocument.self), extraTime: reconfigurationTime,
        checkWith: "holdfast hosts")

    package static let revokeInvitations = Endpoint(
        .delete, "/v1/cluster/invite", permission: .administer,
        summary: "Revoke all open invitations.", response: .json(MembershipDocument.self),
        checkWith: "holdfast invite --revoke")

    package static let join = Endpoint(
        .post, "/v1/cluster/join", permission: .administer,
        summary: "Join a cluster, or reconnect to it at a new address.",
        parameters: [.invitation, .memberAddress, .replacedHost, .witness],
        response: .json(MembershipDocument.self), extraTime: reconfigurationTime,
        clientTimeout: .seconds(60),
        checkWith: "holdfast hosts")

    package static let rotateKey = Endpoint(
        .post, "/v1/cluster/rekey", permission: .administer, summary: "Rotate this host's key.",
        response: .json(MembershipDocument.self), extraTime: reconfigurationTime,
        clientTimeout: .seconds(60),
        checkWith: "holdfast hosts")

    package static let leave = Endpoint(
        .post, "/v1/cluster/leave", permission: .administer,
        summary: "Remove this host from its cluster. The agent then restarts.",
        parameters: [.destroy],
        response: .json(MembershipDocument.self), extraTime: reconfigurationTime,
        clientTimeout: .seconds(60),
        checkWith: "holdfast hosts")

    package static let listVoters = Endpoint(
        .get, "/v1/cluster/voters", permission: .read, summary: "List the voters.",
        response: .json(MembershipDocument.self), extraTime: voterChangeTime)

    package static let setVoterCount = Endpoint(
        .post, "/v1/cluster/voters", permission: .administer, summary: "Set the number of voters.",
        parameters: [.voterCount], response: .json(MembershipDocument.self),
        extraTime: voterChangeTime, clientTimeout: .seconds(120), checkWith: "holdfast hosts")

    package static let setVoterReplacement = Endpoint(
        .post, "/v1/cluster/voter-replacement", permission: .administer,
        summary: "Set when a non-voter replaces a voter that is down.",
        parameters: [.replacementDelay, .neverReplace], response: .json(MembershipDocument.self),
        extraTime: voterChangeTime, clientTimeout: .seconds(120), checkWith: "holdfast hosts")

    package static let previewBalance = Endpoint(
        .get, "/v1/cluster/balance", permission: .read,
        summary: "Preview which services a rebalance would move.",
        response: .json(RebalancePlanDocument.self), extraTime: reconfigurationTime,
        clientTimeout: .seconds(60))

    package static let balance = Endpoint(
        .post, "/v1/cluster/balance", permission: .write,
        summary: "Rebalance services across the hosts.",
        response: .json(RebalancePlanDocument.self),
        extraTime: reconfigurationTime, clientTimeout: .seconds(60), checkWith: "holdfast hosts")
}

extension AnyParameter {
    package static let host = Parameter<HostName>(
        "host", .path, "The name of the host.", isRequired: true,
        parse: { segment throws(APIFailure) in
            try AnyParameter.hostName(PercentEncoding.decode((segment ?? "")[...]) ?? segment ?? "")
        }, format: { $0.text })
    package static let drainDuration = duration(
        "for", upTo: .seconds(366 * 86_400), "Duration of the drain. Default: until `undrain`.")
    package static let newClusterName = optional("name", .text, "Name of the new cluster.") {
        name throws(APIFailure) -> String in try AnyParameter.hostName(name, noun: "cluster").text
    }.required()
    package static let uses = number(
        "uses", in: 1...Invitation.useLimit, "How many hosts can use the invitation. Default: 1.")
    package static let validity = duration(
        "for", upTo: .seconds(30 * 86_400), "Validity period. Default: one hour.")
    package static let invitedHost: Parameter<HostName?> = member(
        "host", "Restrict the invitation to this host.")
    package static let replacedHost: Parameter<HostName?> = member(
        "replace", "The host that the new host replaces.")
    package static let pregeneratedInvitation: Parameter<Invitation?> = invitationText(
        "accept", "Register an invitation that was created in advance.")
    package static let invitation: Parameter<Invitation?> = invitationText(
        "invitation", "An invitation from a member.")
    package static let memberAddress = optional("address", .text, "The address of a member.") {
        text throws(APIFailure) -> PeerAddress in
        do throws(InvalidName) {
            return try PeerAddress(text)
        } catch {
            throw .badRequest(
                "invalid address '\(text)'", why: error.reason,
                next: "use the HOST:PORT address of a member, which 'holdfast hosts' shows "
                    + "on that host")
        }
    }
    package static let destroy = text("destroy", "Name of the cluster. Required on the last host.")
    package static let voterCount = Parameter<Int>(
        "count", .number(1...7), "1, 3, 5 or 7.", isRequired: true,
        parse: { text throws(APIFailure) in
            guard let count = text.flatMap({ Int($0) }), [1, 3, 5, 7].contains(count) else {
                throw .invalidQuery(
                    "'count' must be 1, 3, 5 or 7",
                    next: "choose an odd number; an even number of voters adds no fault tolerance")
            }
            return count
        }, format: { String($0) })
    package static let replacementDelay = duration(
        "after", upTo: .seconds(366 * 86_400), "How long a voter can be down before it is replaced."
    )
    package static let witness = flag("witness", "Join as a host that votes and never runs a job.")
    package static let neverReplace = flag("off", "Never replace a voter automatically.")

    /// Parses a host name or a cluster name, which follow the same rules.
    static func hostName(_ text: String, noun: String = "host") throws(APIFailure) -> HostName {
        do {
            return try HostName(text)
        } catch {
            throw .badRequest(
                "invalid \(noun) name '\(text)'",
                why: (noun == "host" ? "" : "the rules for hosts apply, and ") + error.reason,
                next: "choose another name")
        }
    }

    private static func member(_ name: String, _ summary: String) -> Parameter<HostName?> {
        Self.optional(name, .text, summary) { text throws(APIFailure) in
            try AnyParameter.hostName(text)
        }
    }

    private static func invitationText(
        _ name: String, _ summary: String
    ) -> Parameter<Invitation?> {
        Self.optional(name, .text, summary, format: { $0.text }) {
            text throws(APIFailure) -> Invitation in
            do throws(Invitation.ParseError) {
                return try Invitation(text)
            } catch {
                throw APIFailure(
                    status: 400, summary: "invalid invitation", why: error.reason,
                    next: "copy the whole invitation, or create a new one with 'holdfast invite' "
                        + "on a host of the cluster",
                    exit: .notPermitted)
            }
        }
    }
}
