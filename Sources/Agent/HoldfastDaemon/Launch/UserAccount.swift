import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastSpec
import SystemPackage

/// The user and groups that a job runs as.
struct UserAccount: Sendable {
    var name: String
    var home: String
    var userID: UInt32
    var groupID: UInt32
    /// The supplementary group IDs.
    ///
    /// The list may omit the user's primary group.
    var groups: [UInt32]
    /// Whether the job requests a group that the user does not belong to.
    private(set) var hasForeignGroup = false
    /// Whether the user database has an entry for the user.
    ///
    /// If not, the account is only a numeric ID.
    private(set) var hasPasswdEntry = true

    private init(
        name: String, home: String, userID: UInt32, groupID: UInt32, groups: [UInt32]
    ) {
        self.name = name
        self.home = home
        self.userID = userID
        self.groupID = groupID
        self.groups = groups
    }

    /// The entry of this process's user without its groups, or `nil` if the first lookup found none.
    ///
    /// The first access may block, so the agent makes it before it starts the lease loop.
    static let ownEntry = try? Self.lookUp { getpwuid_r(getuid(), $0, $1, $2, $3) }

    private static let bufferBytes = 1024 * 1024

    /// Looks up the account for a job's user and group.
    ///
    /// - Parameters:
    ///   - user: A user name or numeric ID. `nil` selects the user of this process.
    ///   - group: A group name or numeric ID. `nil` selects the user's primary group.
    /// - Returns: The account, including its supplementary groups.
    /// - Throws: `LaunchPreparationError` if the user or group does not exist on this host, or the
    ///   lookup fails.
    static func resolve(user: String?, group: String?) throws(LaunchPreparationError) -> UserAccount
    {
        var account = if let user { try Self.named(user) } else { Self.current() }
        if let group {
            let chosen = try Self.groupID(group)
            account.hasForeignGroup =
                chosen != account.groupID && !account.groups.contains(chosen)
            account.groupID = chosen
        }
        return account
    }

    /// Looks up an account by numeric user ID, without first trying the ID as a user name.
    static func resolve(userID: UInt32) throws(LaunchPreparationError) -> UserAccount {
        guard let found = try Self.lookUp({ getpwuid_r(userID, $0, $1, $2, $3) }) else {
            // A numeric user ID is valid without an entry in the user database.
            var account = UserAccount(
                name: "\(userID)", home: "/", userID: userID, groupID: userID, groups: [])
            account.hasPasswdEntry = false
            return account
        }
        return try found.withGroups()
    }

    private static func current() -> UserAccount {
        var groups = [gid_t](repeating: 0, count: Int(max(0, getgroups(0, nil))))
        let count = getgroups(Int32(groups.count), &groups)
        let found = Self.ownEntry ?? (try? Self.lookUp { getpwuid_r(getuid(), $0, $1, $2, $3) })
        return UserAccount(
            name: found?.name ?? "\(getuid())", home: found?.home ?? "/", userID: getuid(),
            groupID: getgid(), groups: Array(groups.prefix(Int(max(0, count)))))
    }

    /// Returns the name of a user, or `nil` if the user database has no entry.
    static func name(of userID: UInt32) -> String? {
        try? Self.lookUp { getpwuid_r(userID, $0, $1, $2, $3) }?.name
    }

    /// Returns whether a user name or numeric ID is usable on this host.
    static func userExists(_ text: String) -> Bool { (try? Self.named(text)) != nil }

    private static func named(_ text: String) throws(LaunchPreparationError) -> UserAccount {
        if let found = try Self.lookUp({ getpwnam_r(text, $0, $1, $2, $3) }) {
            return try found.withGroups()
        }
        guard let number = UInt32(digits: text) else {
            throw LaunchPreparationError(
                reason: "unknown user '\(text)' on this host", cause: .unknownAccount)
        }
        return try Self.resolve(userID: number)
    }

    private func withGroups() throws(LaunchPreparationError) -> UserAccount {
        var account = self
        var groups = [gid_t](repeating: 0, count: Limits.groupCount)
        var count = Int32(groups.count)
        guard getgrouplist(account.name, account.groupID, &groups, &count) >= 0 else {
            throw LaunchPreparationError(
                reason: "user '\(account.name)' is in \(count) groups; the limit is \(groups.count)"
            )
        }
        account.groups = Array(groups.prefix(Int(count)))
        return account
    }

    /// Calls a lookup function such as getpwnam_r(3) and converts the entry that it finds.
    ///
    /// - Throws: `LaunchPreparationError` if the lookup fails. A failure must not count as "no such
    ///   entry", because a nonexistent user or group passes some checks.
    private static func lookUp<Entry, Value>(
        _ empty: Entry,
        _ find: (
            UnsafeMutablePointer<Entry>, UnsafeMutablePointer<CChar>, Int,
            UnsafeMutablePointer<UnsafeMutablePointer<Entry>?>
        ) -> Int32, convert: (Entry) -> Value
    ) throws(LaunchPreparationError) -> Value? {
        var entry = empty
        var result: UnsafeMutablePointer<Entry>?
        let buffer = UnsafeMutablePointer<CChar>.allocate(capacity: Self.bufferBytes)
        defer { buffer.deallocate() }
        let number = find(&entry, buffer, Self.bufferBytes, &result)
        guard [0, ENOENT, ESRCH].contains(number) else {
            throw LaunchPreparationError(
                reason: "\(Errno(rawValue: number))", cause: .accountLookup)
        }
        return result == nil ? nil : convert(entry)
    }

    private static func lookUp(
        _ find: (
            UnsafeMutablePointer<passwd>, UnsafeMutablePointer<CChar>, Int,
            UnsafeMutablePointer<UnsafeMutablePointer<passwd>?>
        ) -> Int32
    ) throws(LaunchPreparationError) -> UserAccount? {
        try Self.lookUp(passwd(), find) { entry in
            UserAccount(
                name: String(cString: entry.pw_name), home: String(cString: entry.pw_dir),
                userID: entry.pw_uid, groupID: entry.pw_gid, groups: [entry.pw_gid])
        }
    }

    /// Returns the ID for a group name or number, or `nil` if the group is unknown or the lookup
    /// fails.
    static func groupID(of text: String) -> UInt32? { try? Self.groupID(text) }

    /// Returns the ID for a group name or number.
    ///
    /// Unlike `groupID(of:)`, it throws if the lookup fails.
    static func findGroup(_ text: String) throws(LaunchPreparationError) -> UInt32? {
        try Self.lookUp(group(), { getgrnam_r(text, $0, $1, $2, $3) }, convert: \.gr_gid)
            ?? UInt32(digits: text)
    }

    /// Returns whether the group database has a group with this ID.
    static func groupExists(_ number: UInt32) throws(LaunchPreparationError) -> Bool {
        try Self.lookUp(group(), { getgrgid_r(number, $0, $1, $2, $3) }, convert: \.gr_gid) != nil
    }

    private static func groupID(_ text: String) throws(LaunchPreparationError) -> UInt32 {
        guard let found = try Self.findGroup(text) else {
            throw LaunchPreparationError(
                reason: "unknown group '\(text)' on this host", cause: .unknownAccount)
        }
        return found
    }
}

extension HostConfiguration.AccessControl.Grant {
    /// The ID of the grant's user or group, or `nil` if this host has no such account.
    ///
    /// The lookup may block.
    var accountID: UInt32? {
        self.isGroup
            ? UserAccount.groupID(of: self.account)
            : (try? UserAccount.resolve(user: self.account, group: nil))?.userID
    }

    /// The problem to report if ``accountID`` is `nil`.
    var missingAccountText: String {
        "\(self.isGroup ? "group" : "user") '\(self.account)' does not exist"
    }
}
