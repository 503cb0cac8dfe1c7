/// The user whose process holds a lock or waits for it (C13).
package struct LockOwner: Hashable, Sendable {
    /// The maximum length of `name` in UTF-8 bytes, so that a full lock fits into a record.
    package static let nameBytes = 64
    package static let root = LockOwner(userID: 0, name: "root", isPrivileged: true)

    /// The user ID on the host of the process, which has no meaning on other hosts.
    package let userID: UInt32
    /// The user name on the host of the process, or the decimal user ID.
    package let name: String
    /// Whether root or the agent's user made the request, so that no quota applies.
    package let isPrivileged: Bool

    /// Creates a lock owner.
    ///
    /// The user ID serves as the name if `name` is missing or too long.
    package init(userID: UInt32, name: String?, isPrivileged: Bool) {
        self.userID = userID
        self.name = name.flatMap { $0.utf8.count <= Self.nameBytes ? $0 : nil } ?? "\(userID)"
        self.isPrivileged = isPrivileged
    }
}
