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

    /// Finds the owner of the data directory or of a last good copy, or else of the socket or its directory.
    ///
    /// It returns `nil` if none of them exists. `settings` is `nil` if the configuration is invalid.
    init?(of settings: HostConfiguration?, copies: [LastGoodConfiguration]) {
        func owner(_ path: String?) -> stat? {
            var status = stat()
            return path.flatMap { stat($0, &status) == 0 ? status : nil }
        }
        let owners = ([settings?.dataDirectory] + copies.map(\.path)).compactMap(owner)
        guard
            let status = owners.first(where: { $0.st_uid != 0 }) ?? owners.first
                ?? owner(settings?.socket)
                ?? owner(settings.map { ConfigurationFile.directory(of: $0.socket) })
        else { return nil }
        (self.id, self.groupID) = (status.st_uid, status.st_gid)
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
