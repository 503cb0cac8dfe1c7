import Glibc
import HoldfastCore
import HoldfastSpec
import HoldfastSystem
import SystemPackage

/// The user that owns the agent's files, and that root becomes before it uses them.
///
/// That user can plant links and markers, through which root would change any other file.
struct AgentUser {
    let id: uid_t
    private let groupID: gid_t

    /// Finds the owner of the data directory, or else of a last good copy, the socket or its directory.
    ///
    /// The packaged agent's user takes the place of root if it owns any part of these paths or of the log directory's.
    /// It returns `nil` if none of them exists. `settings` is `nil` if the configuration is invalid.
    init?(of settings: HostConfiguration?, copies: [LastGoodConfiguration]) {
        let sockets =
            settings.map { [$0.socket, ConfigurationFile.directory(of: $0.socket)] } ?? []
        let paths = (settings.map { [$0.dataDirectory] } ?? []) + copies.map(\.path) + sockets
        var status = stat()
        let exists = paths.contains { stat($0, &status) == 0 }
        if !exists || status.st_uid == 0,
            let account = try? UserAccount.resolve(user: "holdfast", group: nil),
            (paths + (settings.map { [$0.logsDirectory] } ?? []))
                .contains(where: { Self.owns(account.userID, partOf: $0) })
        {
            (self.id, self.groupID) = (account.userID, account.groupID)
        } else if exists {
            (self.id, self.groupID) = (status.st_uid, status.st_gid)
        } else {
            return nil
        }
    }

    private static func owns(_ user: uid_t, partOf path: String) -> Bool {
        var (prefix, status) = (path.hasPrefix("/") ? "" : ".", stat())
        return path.split(separator: "/").contains {
            prefix += "/" + $0
            return lstat(prefix, &status) == 0 && status.st_uid == user
        }
    }

    /// Reads the paths in a configuration file, without opening any of them.
    static func readPaths(in file: String) throws -> HostConfiguration {
        try HostConfiguration.parse(
            bytes: try ConfigurationFile.read(file), file: file, machineName: "unnamed")
    }

    /// Switches to this user permanently, if the process runs as root.
    func become() throws(DataDirectoryAdvice.Failure) {
        guard geteuid() == 0, self.id != 0 else { return }
        let account = try? UserAccount.resolve(userID: self.id)
        let groups = account?.groups ?? []
        guard setgroups(groups.count, groups) == 0, setgid(account?.groupID ?? self.groupID) == 0,
            setuid(self.id) == 0
        else {
            throw DataDirectoryAdvice.Failure(
                summary: "cannot switch to the agent's user, \(self.id)",
                why: Errno.last.description, hints: ["run the command as that user"],
                exitStatus: .system)
        }
    }
}
