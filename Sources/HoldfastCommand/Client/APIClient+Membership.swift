internal import Holdfast
package import HoldfastAPI
internal import HoldfastCore

/// Hosts and votes from a command's side.
extension APIClient {
    private static let lookingCommand = "holdfast hosts"
    /// For what follows by itself, such as votes, and for another host that has to answer.
    private static let timeout = Duration.seconds(60)

    package func found(_ name: String) throws(APIFailure) -> MembershipDocument {
        try self.change(Request("POST", "cluster", "init", limit: Self.timeout).with("name", name))
    }

    /// Makes what lets other hosts in.
    package func invite(
        uses: Int? = nil, for span: Duration? = nil, host: String? = nil,
        replacing replaced: String? = nil, accepting invitation: String? = nil
    ) throws(APIFailure) -> InvitationDocument {
        try self.ask(
            Request("POST", "cluster", "invite").with("uses", uses).with("for", span?.inSeconds)
                .with("host", host).with("replace", replaced).with("accept", invitation),
            lookWith: "holdfast hosts")
    }

    /// Has this host enter a cluster, or, without an invitation, find its own cluster again.
    package func join(
        _ invitation: String? = nil, at address: String? = nil, replacing replaced: String? = nil
    ) throws(APIFailure) -> MembershipDocument {
        try self.change(
            Request("POST", "cluster", "join", limit: Self.timeout)
                .with("invitation", invitation).with("address", address)
                .with("replace", replaced))
    }

    /// Gives this host another key.
    package func rekey() throws(APIFailure) -> MembershipDocument {
        try self.change(Request("POST", "cluster", "rekey", limit: Self.timeout))
    }

    package func leave(destroying cluster: String? = nil) throws(APIFailure) -> MembershipDocument {
        try self.change(
            Request("POST", "cluster", "leave", limit: Self.timeout).with("destroy", cluster))
    }

    package func remove(_ host: String) throws(APIFailure) -> MembershipDocument {
        try self.change(Request("POST", "hosts", host, "remove", limit: Self.timeout))
    }

    package func voters() throws(APIFailure) -> MembershipDocument {
        try self.ask(Request("GET", "cluster", "voters"))
    }

    /// Sets how long a voter may be down before a spare host takes its vote; `nil`: indefinitely.
    package func replaceVoters(after delay: Duration?) throws(APIFailure) -> MembershipDocument {
        try self.change(
            Request("POST", "cluster", "voter-replacement", limit: .seconds(120))
                .with("after", delay?.inSeconds).with("off", delay == nil ? "true" : nil))
    }

    /// Has so many hosts vote.
    package func vote(_ seats: Int) throws(APIFailure) -> MembershipDocument {
        // The next voters copy everything first.
        try self.change(
            Request("POST", "cluster", "voters", limit: .seconds(120)).with("count", seats))
    }

    package func drain(
        _ host: String, for span: Duration?
    ) throws(APIFailure) -> MembershipDocument {
        try self.change(Request("POST", "hosts", host, "drain").with("for", span?.inSeconds))
    }

    package func undrain(_ host: String) throws(APIFailure) -> MembershipDocument {
        try self.change(Request("POST", "hosts", host, "undrain"))
    }

    /// Has jobs move until every host has its share; a trial only says which would.
    package func balance(isTrial: Bool) throws(APIFailure) -> BalanceDocument {
        try self.ask(
            Request(isTrial ? "GET" : "POST", "cluster", "balance", limit: Self.timeout),
            lookWith: Self.lookingCommand)
    }

    private func change(_ request: Request) throws(APIFailure) -> MembershipDocument {
        try self.ask(request, lookWith: Self.lookingCommand)
    }
}
