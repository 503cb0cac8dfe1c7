import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastSpec

/// Implements `holdfastd --print-policy`, which tells the guard which launches are allowed for one
/// user (G16).
///
/// It runs with the guard's privileges and reads no file that the agent can write.
///
/// The first line of the output is `allow UID`, `deny UID` or `untrusted`. The encoded
/// `LaunchPolicy` follows `allow`. There is no output if the configuration is invalid or a lookup
/// fails.
struct PrintPolicyCommand {
    /// The user to check, or `nil` for the default user of jobs.
    let userID: UInt32?
    let agentUserID: UInt32
    /// Whether the parent directories of the configuration file may belong to any user.
    ///
    /// The guard sets it if `--users` restricts the launches. The owner of such a directory can
    /// replace the file only with another file that root owns.
    let acceptsAnyDirectoryOwner: Bool

    private static let maxSymbolicLinks = 40

    /// Evaluates the host configuration at `path` and returns the output for the guard.
    ///
    /// - Throws: A `Refusal`, which carries its own output, or the error from reading the
    ///   configuration.
    func run(configuration path: String) throws -> [UInt8] {
        try self.checkOwnership(of: path)
        // The host name is irrelevant here, and the stored name is untrusted because the agent can
        // write it.
        let configuration = try HostConfiguration.parse(
            bytes: try ConfigurationFile.read(path, check: { try self.check($0, at: path) }),
            file: path, storedName: { _ in try? HostName("host") })
        let policy = HostJobLaunchPolicy(configuration, agentUserID: self.agentUserID)
        var userID = self.userID ?? self.agentUserID
        let account: UserAccount
        do throws(LaunchPreparationError) {
            if self.userID == nil, let name = policy.defaultUser {
                userID = try UserAccount.resolve(user: name, group: nil).userID
            }
            account = try UserAccount.resolve(userID: userID)
            try policy.check(account)
        } catch {
            let isDenied = error.reason.hasPrefix(HostJobLaunchPolicy.accountRefusalPrefix)
            let output = isDenied ? "deny \(userID)\n" : ""
            // A host needs no default user if all of its jobs specify a user.
            if isDenied, self.userID == nil { return Array(output.utf8) }
            let user = self.userID.map { "uid \($0)" } ?? "the default user"
            throw Refusal(
                output: output,
                summary: isDenied ? "jobs cannot run as \(user)" : "cannot check \(user)",
                why: error.reason,
                next: isDenied
                    ? "choose another user for the job, or change \(path)"
                    : "check the host's user database with 'getent passwd'")
        }
        let allowed = LaunchPolicy(
            groups: Set(account.groups + [account.groupID]),
            allowsOtherGroups: policy.allowsOtherGroups(for: account),
            programRules: policy.programRules, allowsRoot: policy.allowsRoot)
        return try Array("allow \(userID)\n".utf8) + allowed.encoded()
    }

    /// Checks the owner and permissions of every directory and symbolic link on the path to the
    /// configuration file.
    private func checkOwnership(of path: String) throws {
        func names(_ path: String) -> [String] {
            path.utf8.split(separator: UInt8(ascii: "/")).reversed()
                .map { String(decoding: $0, as: UTF8.self) }
        }
        var remaining =
            names(path) + (path.utf8.first == UInt8(ascii: "/") ? [] : names(Self.workingDirectory))
        remaining.append(".")
        var (current, linkCount) = ("", 0)
        while let name = remaining.popLast() {
            let next = "\(current)/\(name)"
            var status = stat()
            guard lstat(next, &status) == 0 else {
                throw ConfigurationFileFailure(path: path, errorNumber: errno)
            }
            try self.check(status, at: next)
            guard status.st_mode & S_IFMT == S_IFLNK else {
                if name != "." { current = next }
                continue
            }
            var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
            let count = readlink(next, &buffer, buffer.count)
            linkCount += 1
            guard count > 0, linkCount <= Self.maxSymbolicLinks else {
                throw ConfigurationFileFailure(path: path, errorNumber: ELOOP)
            }
            let target = buffer.prefix(count).map(UInt8.init(bitPattern:))
            if target.first == UInt8(ascii: "/") { current = "" }
            remaining += names(String(decoding: target, as: UTF8.self))
        }
    }

    private func check(_ status: stat, at path: String) throws(Refusal) {
        let kind = status.st_mode & S_IFMT
        let isOwned =
            status.st_uid == 0 || status.st_uid == geteuid()
            || kind == S_IFDIR && self.acceptsAnyDirectoryOwner
        // In a sticky directory, other users cannot replace an entry that root owns.
        let isProtected =
            status.st_mode & 0o022 == 0 || kind == S_IFLNK
            || kind == S_IFDIR && status.st_mode & S_ISVTX != 0
        guard isOwned, isProtected else {
            throw Refusal(
                output: "untrusted\n", summary: "the guard refuses to start any job",
                why: "\(path) can be changed by users other than root",
                next: "run: chown -h root \(path) && chmod go-w \(path)")
        }
    }

    private static var workingDirectory: String {
        guard let text = getcwd(nil, 0) else { return "/" }
        defer { free(text) }
        return String(cString: text)
    }

    struct Refusal: UserFacingError {
        /// The text to print on standard output for the guard.
        let output: String
        let summary: String
        let why: String
        let next: String
        var exitStatus: ExitStatusCode { .notPermitted }
    }
}
