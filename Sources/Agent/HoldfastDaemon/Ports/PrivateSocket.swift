import Glibc
import HoldfastCore
import HoldfastSystem
import HoldfastTrust
import SystemPackage

/// The socket of a run that has a `socket` without `path` (C39).
///
/// It is in a directory of its own, which only the job's user and the agent may enter.
struct PrivateSocket: Hashable {
    /// The variable that tells a run where to listen.
    static let variable = "HOLDFAST_LISTEN"
    private static let suffix = "/socket"

    let path: String
    private var directory: String { String(self.path.dropLast(Self.suffix.count)) }

    /// Returns the sockets that an agent has made in a directory.
    static func all(in parent: String) -> [PrivateSocket] {
        LogFileSet.names(in: try? .openFile(parent, .readOnly, .directory))
            .filter { !$0.hasPrefix(".") }.map {
                PrivateSocket(path: "\(parent)/\($0)\(Self.suffix)")
            }
    }

    /// Creates the socket's directory, which only the agent may enter at first.
    func create() throws(LaunchPreparationError) {
        guard self.path.utf8.count <= Limits.socketPathBytes else {
            throw LaunchPreparationError(
                reason:
                    "the path of the job's socket would be too long; choose a shorter 'socket' in the host configuration"
            )
        }
        let parent = FilePath(self.directory).removingLastComponent().string
        if mkdir(parent, 0o711) == 0 { chmod(parent, 0o711) }
        guard mkdir(self.directory, 0o700) == 0 || errno == EEXIST else {
            throw LaunchPreparationError(
                reason: "cannot create \(self.directory): \(Errno.last.fragment)")
        }
    }

    /// Lets the job's user create the socket.
    func admit(_ account: UserAccount) throws(LaunchPreparationError) {
        let isOwner = account.userID == 0 || account.userID == geteuid()
        guard !isOwner, geteuid() != 0 || chown(self.directory, account.userID, .max) != 0 else {
            return
        }
        let permissions = JobSocketPermissions(userID: account.userID, groupID: nil, mode: 0o700)
        guard !permissions.setACL(of: self.directory, forAgent: 7) else { return }
        throw LaunchPreparationError(
            reason:
                "cannot give user \(account.name) access to \(self.directory): \(Errno.last.fragment); "
                + "put the agent's 'socket' on a file system with ACLs, or give the job a 'port'")
    }

    /// Removes the socket, any files beside it, and their directory.
    func remove() {
        for name in LogFileSet.names(in: try? .openFile(self.directory, .readOnly, .directory))
            .prefix(64)
        {
            unlink("\(self.directory)/\(name)")
        }
        rmdir(self.directory)
    }
}

extension PrivateSocket {
    /// Names the socket of a run.
    ///
    /// The name is a hash, because users without a role choose the keys.
    init(of key: Key, _ token: Token, in parent: String) {
        let hash = Digest.sha256(of: Array("\(token) \(key)".utf8)).prefix(12)
        let name = hash.map { String(Int($0) + 256, radix: 16).dropFirst() }.joined()
        self.init(path: "\(parent)/\(name)\(Self.suffix)")
    }
}
