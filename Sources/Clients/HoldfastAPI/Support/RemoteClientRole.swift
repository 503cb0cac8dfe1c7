/// The access level of a client that connects over TCP with a TLS certificate.
package enum RemoteClientRole: String, Hashable, Sendable, CaseIterable {
    /// Can see which jobs exist, whether they are running, on which host and since when.
    case view = "viewer"
    /// Can read everything, and can change jobs and values.
    case operate = "operator"
    /// Has all operator permissions, and can also change cluster membership.
    case administer = "admin"
}
