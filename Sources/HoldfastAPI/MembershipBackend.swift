package import HoldfastCore

/// Who belongs to the cluster, who votes and who rests, behind the API; called as `JobBackend` is.
package protocol MembershipBackend: AnyObject {
    /// Makes a cluster of this host alone.
    func found(_ name: String, _ answer: @escaping Answer<MembershipDocument>)
    /// Makes what lets other hosts in.
    func invite(_ request: InvitationRequest, _ answer: @escaping Answer<InvitationDocument>)
    /// Has this host enter a cluster, perhaps in place of another one. A host that belongs to it finds
    /// the others again.
    func join(_ request: JoinRequest, _ answer: @escaping Answer<MembershipDocument>)
    /// Gives this host another key.
    func rekey(_ answer: @escaping Answer<MembershipDocument>)
    /// Takes this host out of its cluster; the last one only with the name of the cluster, which is
    /// gone then.
    func leave(destroying cluster: String?, _ answer: @escaping Answer<MembershipDocument>)
    func remove(_ host: HostName, _ answer: @escaping Answer<MembershipDocument>)
    /// Has so many hosts vote; without a number it only looks.
    func vote(_ seats: Int?, _ answer: @escaping Answer<MembershipDocument>)
    /// Sets how long a voter may be down before a spare host takes its vote; `nil`: indefinitely.
    func replaceVoters(after delay: Duration?, _ answer: @escaping Answer<MembershipDocument>)
    /// Has a host take no jobs for a while, or without a span until `undrain`.
    func drain(
        _ host: HostName, for span: Duration?, _ answer: @escaping Answer<MembershipDocument>)
    func undrain(_ host: HostName, _ answer: @escaping Answer<MembershipDocument>)
    /// Has services move until every host has its share; a trial only says which would.
    func balance(isTrial: Bool, _ answer: @escaping Answer<BalanceDocument>)
}
