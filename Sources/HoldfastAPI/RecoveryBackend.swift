package import HoldfastCore

/// Ways on after a loss, behind the API; called as `JobBackend` is.
package protocol RecoveryBackend: AnyObject {
    /// Says what is lost without these hosts, or why they need not be given up.
    ///
    /// Here and below, `above` is the highest token ever issued, if the operator names one.
    func describeLoss(of hosts: [HostName], above: Token?, _ answer: @escaping Answer<LossDocument>)
    /// Goes on without hosts that are lost for good; `cluster` is its name, as a confirmation.
    func recover(
        without hosts: [HostName], cluster: String, above: Token?,
        _ answer: @escaping Answer<MembershipDocument>)
    /// Sends the file of a backup.
    func backup(_ subscriber: @escaping Subscriber<[UInt8]>) -> Cancellation
    /// Takes the bytes of a backup that begin at `offset`; those at 0 begin anew.
    func restore(_ bytes: [UInt8], at offset: Int, _ answer: @escaping Answer<RestoredDocument>)
    /// Makes a cluster of this host alone, with all that the backup had.
    func foundRestored(
        _ name: String, above: Token?, _ answer: @escaping Answer<MembershipDocument>)
}
