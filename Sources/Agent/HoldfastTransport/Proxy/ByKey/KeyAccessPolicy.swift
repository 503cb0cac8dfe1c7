package import HoldfastCore

/// The host's rules for the clients that name a key, which the port loop applies.
package protocol KeyAccessPolicy: Sendable {
    /// Returns what the process at the other end of a Unix socket may do with a key.
    func rights(of socket: CInt, to key: Key) -> KeyRights

    /// Returns the ID of a client's user.
    func user(of socket: CInt) -> UInt32?

    func explain(_ obstacle: KeyObstacle) -> ClientRefusal
}

package enum KeyRights: Comparable, Sendable {
    case nothing
    /// The client may learn whether the key exists.
    case see
    /// The client has a role or a grant with which it may start the key and connect to it.
    case connect
}

/// The reasons for which the port loop refuses a client that has named a key.
package enum KeyObstacle: Sendable {
    case invalidKey
    /// An HTTP request has no field with the key, or several.
    case missingKeyField
    case noGrant(Key, userID: UInt32?)
    case deniedBySocket(Key)
    case timedOut(Key)
    /// The client's user already has this many connections.
    case tooManyConnections(Int)
}
