import CHoldfastLinux
import Glibc
import HoldfastAPI
import HoldfastServer
import HoldfastTransport

/// The owner, group and mode of a job's socket on this host.
///
/// The peer credentials of every connection are checked against them. The socket file gets the
/// same permissions where the agent's privileges and the file system allow it.
struct JobSocketPermissions: JobSocketAccessPolicy {
    /// The owner's user ID.
    ///
    /// Like `groupID`, it is `nil` if the name does not exist on this host.
    var userID: UInt32?
    var groupID: UInt32?
    var mode: UInt16

    private static let aclAttribute = "system.posix_acl_access"

    func admits(_ socket: CInt) -> Bool {
        guard var peer = APIClientIdentity.of(socket: socket) else { return false }
        if peer.isPrivileged, ClientConfinement.applies(to: peer) { peer.confine() }
        return self.admits(peer: peer)
    }

    /// Applies the rule of unix(7): connecting requires write permission.
    ///
    /// Root and the agent's user are admitted unless they are confined, because they control the socket.
    func admits(peer: APIClientIdentity) -> Bool {
        if peer.isPrivileged { return true }
        if peer.userID == self.userID { return self.mode & 0o200 != 0 }
        let isMember = self.groupID.map(([peer.groupID] + peer.supplementaryGroups).contains)
        return self.mode & (isMember == true ? 0o020 : 0o002) != 0
    }

    func apply(to path: String) {
        // A socket that is kept across a change may have the ACL of its earlier permissions.
        removexattr(path, Self.aclAttribute)
        chmod(path, 0o600)
        if let userID, let groupID, chown(path, userID, groupID) == 0 {
            chmod(path, mode_t(self.mode))
            return
        }
        // An unprivileged agent cannot change the file's owner, so an ACL grants access to the user
        // and the group.
        _ = chown(path, geteuid(), getegid())
        // Without ACL support, the file must be world-writable, and only `admits` protects the job.
        if !self.setACL(of: path, forAgent: 6) { chmod(path, 0o666) }
    }

    /// Sets the access ACL of a file that the agent owns, in the format of linux/posix_acl_xattr.h.
    func setACL(of path: String, forAgent agent: UInt16) -> Bool {
        let (user, group, other) = (self.mode >> 6 & 7, self.mode >> 3 & 7, self.mode & 7)
        var bytes: [UInt8] = [2, 0, 0, 0]
        func add(tag: UInt8, _ permissions: UInt16, id: UInt32? = .max) {
            guard let id else { return }
            bytes += [tag, 0, UInt8(permissions), 0]
            bytes += withUnsafeBytes(of: id.littleEndian) { Array($0) }
        }
        add(tag: 0x01, agent)  // ACL_USER_OBJ: the agent
        add(tag: 0x02, user, id: self.userID)  // ACL_USER
        add(tag: 0x04, other)  // ACL_GROUP_OBJ: the agent's group
        add(tag: 0x08, group, id: self.groupID)  // ACL_GROUP
        add(tag: 0x10, user | group | other)  // ACL_MASK
        add(tag: 0x20, other)  // ACL_OTHER
        return setxattr(path, Self.aclAttribute, bytes, bytes.count, 0) == 0
    }
}
