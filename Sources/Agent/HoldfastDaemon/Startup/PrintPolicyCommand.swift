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
/// `LaunchPolicy` follows `allow`. There is no output if a lookup fails, or if the configuration is
/// invalid and has no last good copy.
struct PrintPolicyCommand {
    /// The user to check, or `nil` for the default user of jobs.
    let userID: UInt32?
    let agentUserID: UInt32
    /// Whether the parent directories of the configuration file may belong to any user.
    ///
    /// The guard sets it if `--users` restricts the launches. The owner of such a directory can
    /// replace the file only with another file that root owns.
    let acceptsAnyDirectoryOwner: Bool
    /// The guard's own copy of the last valid file, which is as protected as the file must be.
    let lastGood: LastGoodConfiguration?

    private static let maxSymbolicLinks = 40

    /// Evaluates the host configuration at `path` and returns the output for the guard.
    ///
    /// - Throws: A `Refusal`, which carries its own output, or the error from reading the
    ///   configuration.
    func run(configuration path: String) throws -> [UInt8] {
        let policy = HostJobLaunchPolicy(try self.load(path), agentUserID: self.agentUserID)
        var userID = self.userID ?? self.agentUserID
        let account: UserAccount
        do throws(LaunchPreparationError) {
            if self.userID == nil, let name = policy.defaultUser {
                userID = try UserAccount.resolve(user: name, group: nil).userID
            }
            account = try UserAccount.resolve(userID: userID)
            try policy.check(account)
        } catch {
            let isDenied = error.cause == .accountNotAllowed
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
            programRules: policy.programRules(home: account.home), allowsRoot: policy.allowsRoot,
            addressRanges: policy.addressRanges)
        return try Array("allow \(userID)\n".utf8) + allowed.encoded()
    }

    /// Reads the configuration file and saves a copy, or reads the copy if the file is missing or
    /// invalid.
    ///
    /// A file that other users can change is refused. The copy does not replace it.
    private func load(_ path: String) throws -> HostConfiguration {
        func check(_ status: stat) throws { try Self.check(status, at: path, false) }
        func parse(_ bytes: [UInt8]) throws -> HostConfiguration {
            // The host name is irrelevant here, and the stored name is untrusted because the agent
            // can write it.
            try HostConfiguration.parse(
                bytes: bytes, file: path, storedName: { _ in try? HostName("host") })
        }
        func checkPath(_ path: String) throws {
            try Self.checkOwnership(
                of: path, acceptsAnyDirectoryOwner: self.acceptsAnyDirectoryOwner)
        }
        let bytes: [UInt8]
        let configuration: HostConfiguration
        do {
            try checkPath(path)
            bytes = try ConfigurationFile.read(path, check: check)
            configuration = try parse(bytes)
        } catch {
            guard !(error is Refusal), let copy = self.lastGood, (try? checkPath(copy.path)) != nil,
                let saved = copy.read(check: check), let configuration = try? parse(saved.bytes)
            else { throw error }
            AgentProcess.printError(
                "holdfastd: the guard enforces the last good configuration, \(copy.path): "
                    + ConfigurationFile.describe(error))
            return configuration
        }
        guard let copy = self.lastGood else { return configuration }
        do {
            try checkPath(ConfigurationFile.directory(of: copy.path))
            try copy.save(.init(bytes: bytes), check: check)
        } catch {
            // A copy that was not updated must not be used after its directory is repaired.
            unlink(copy.path)
            AgentProcess.printError(
                "holdfastd: the guard cannot save the last good configuration as \(copy.path): "
                    + ((error as? any UserFacingError)?.why ?? "\(error)"))
        }
        return configuration
    }

    /// Checks the owner and permissions of a file, and of every directory and symbolic link on its
    /// path.
    ///
    /// - Throws: `Refusal` if another user can change the file, or `ConfigurationFileFailure`.
    static func checkOwnership(of path: String, acceptsAnyDirectoryOwner: Bool) throws {
        func names(_ path: String) -> [String] {
            path.utf8.split(separator: UInt8(ascii: "/")).reversed()
                .map { String(decoding: $0, as: UTF8.self) }
        }
        var remaining = names(ConfigurationFile.absolutePath(path))
        remaining.append(".")
        var (current, linkCount) = ("", 0)
        while let name = remaining.popLast() {
            let next = "\(current)/\(name)"
            var status = stat()
            guard lstat(next, &status) == 0 else {
                throw ConfigurationFileFailure(path: path, errorNumber: errno)
            }
            try Self.check(status, at: next, acceptsAnyDirectoryOwner)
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

    private static func check(
        _ status: stat, at path: String, _ acceptsAnyDirectoryOwner: Bool
    ) throws(Refusal) {
        let kind = status.st_mode & S_IFMT
        let isOwned =
            status.st_uid == 0 || status.st_uid == geteuid()
            || kind == S_IFDIR && acceptsAnyDirectoryOwner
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

    struct Refusal: UserFacingError {
        /// The text to print on standard output for the guard.
        let output: String
        let summary: String
        let why: String
        let next: String
        var exitStatus: ExitStatusCode { .notPermitted }
    }
}
