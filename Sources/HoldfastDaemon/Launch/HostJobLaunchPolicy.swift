import Glibc
import HoldfastCore
import HoldfastGuardCore
package import HoldfastSpec

/// The users, groups and programs that the host configuration allows for jobs (G16).
///
/// The agent checks the policy to explain a rejection. The guard enforces it through
/// `PrintPolicyCommand`. The methods look up users and read files, so they may block.
package struct HostJobLaunchPolicy: Sendable {
    private let users: HostConfiguration.AllowedUsers
    private let allow: HostConfiguration.JobRestrictions
    private let administratorGroup: String
    /// Whether jobs may run as the agent's user, who administers the cluster.
    private let allowsAgentUser: Bool
    private let agentUserID: UInt32
    /// The user for jobs that specify none, or `nil` for the agent's user.
    let defaultUser: String?

    /// The prefix of every error message about a rejected user or group.
    static let accountRefusalPrefix = "user or group not allowed"
    /// The prefix of the error message about a rejected environment.
    static let environmentRefusalPrefix = "environment not allowed"

    package init(_ configuration: HostConfiguration, agentUserID: UInt32) {
        self.users = configuration.users
        self.allow = configuration.allow
        self.administratorGroup =
            configuration.access.group ?? HostConfiguration.AccessControl.defaultGroup
        self.allowsAgentUser = configuration.user == nil && !configuration.hasOperators
        self.agentUserID = agentUserID
        self.defaultUser = configuration.user
    }

    /// Whether a policy check may block even for a job that specifies no user.
    var needsLookups: Bool {
        if case .only = self.users { return true }
        return self.allow != HostConfiguration.JobRestrictions()
    }

    /// Whether a job of this user may have groups that the user does not belong to.
    func allowsOtherGroups(for account: UserAccount) -> Bool {
        self.allow.root && (self.users == .any || account.userID == 0)
    }

    /// Whether this host would let a job run as root, which some fields of a plan require.
    var allowsRoot: Bool { (try? self.check(UserAccount.resolve(userID: 0))) != nil }

    /// Checks that jobs may run with this account's user and groups.
    ///
    /// - Throws: `LaunchPreparationError` if the policy forbids the account or a lookup fails.
    func check(_ account: UserAccount) throws(LaunchPreparationError) {
        let isListed =
            switch self.users {
            case .any: true
            case .agentUser: account.userID == self.agentUserID
            case .only(let names): try Self.contains(account, in: names)
            }
        guard isListed else {
            throw Self.refusal(
                "user '\(account.name)' is not allowed by 'users' in the host configuration")
        }
        try self.checkPrivileges(of: account)
    }

    /// Returns the reason why an operator may not declare a job with this user and group, or `nil`
    /// if it is allowed.
    ///
    /// The `users` setting is ignored, because the job may run on another host. An account that
    /// does not exist here is checked by that host.
    func operatorRefusal(user: String?, group: String?) -> String? {
        guard let account = try? UserAccount.resolve(user: user ?? self.defaultUser, group: group)
        else {
            return nil
        }
        do throws(LaunchPreparationError) {
            try self.checkPrivileges(of: account)
            return nil
        } catch {
            return error.reason
        }
    }

    /// Returns why an operator may not declare a job with this plan and what to change, or `nil`
    /// if it is allowed.
    func operatorRefusal(of plan: RunPlan) -> (why: String, remedy: String)? {
        guard !self.allow.root else { return nil }
        let rule = "this host has operators or 'allow: {root: false}', so"
        if plan.preStart.contains(where: \.runsAsRoot) {
            return ("\(rule) hooks cannot run as root", "remove 'user: root' from 'pre_start'")
        }
        if plan.capabilities?.isEmpty == false {
            return ("\(rule) jobs cannot have capabilities", "remove 'capabilities'")
        }
        for limit in plan.ulimits {
            let maximum = Self.unprivilegedMaximum(of: limit.resource)
            guard limit.hard > maximum else { continue }
            let name = "'ulimits.\(limit.resource.keyword)'"
            return ("\(rule) jobs cannot raise a hard limit", "lower \(name) to \(maximum) or less")
        }
        return nil
    }

    /// Returns the hard limit that jobs inherit from the guard's unit.
    private static func unprivilegedMaximum(of resource: RunPlan.Ulimit.Resource) -> UInt64 {
        var limit = rlimit()
        switch resource {
        // The agent's unit lowers these two limits, so its own values do not apply.
        case .nofile: return 1 << 20
        case .core: return .max
        case .memlock: getrlimit(__rlimit_resource_t(__RLIMIT_MEMLOCK.rawValue), &limit)
        case .nproc: getrlimit(__rlimit_resource_t(__RLIMIT_NPROC.rawValue), &limit)
        }
        return UInt64(limit.rlim_max)
    }

    private static func refusal(_ why: String) -> LaunchPreparationError {
        LaunchPreparationError(reason: "\(Self.accountRefusalPrefix): \(why)")
    }

    private func checkPrivileges(of account: UserAccount) throws(LaunchPreparationError) {
        let user = "user '\(account.name)'"
        let isAgent = account.userID == self.agentUserID
        guard self.allowsAgentUser || !isAgent else {
            throw Self.refusal(
                "\(user) runs holdfastd, so the job could control the whole cluster; set "
                    + "a different 'user' for the job")
        }
        guard !account.hasForeignGroup || self.allowsOtherGroups(for: account) else {
            throw Self.refusal("\(user) is not in group ID \(account.groupID)")
        }
        guard !self.allow.root else { return }
        let rule = "this host has operators or 'allow: {root: false}'"
        guard account.userID != 0 else { throw Self.refusal("\(rule), so jobs cannot run as root") }
        guard !isAgent else { return }
        let groups = account.groups + [account.groupID]
        let administrators = try UserAccount.findGroup(self.administratorGroup)
        guard !groups.contains(where: { $0 == 0 || $0 == administrators }) else {
            throw Self.refusal(
                "\(rule), and \(user) is in root's group or in group '\(self.administratorGroup)'")
        }
        if !account.hasPasswdEntry, try UserAccount.groupExists(account.userID) {
            throw Self.refusal(
                "\(user) has no account, so the job would get the existing group with the "
                    + "same ID")
        }
    }

    /// Returns whether one of `names` resolves to the account's user.
    ///
    /// Throws if a failed lookup leaves the result undetermined.
    private static func contains(
        _ account: UserAccount, in names: some Sequence<String>
    ) throws(LaunchPreparationError) -> Bool {
        var failure: LaunchPreparationError?
        for name in names {
            do throws(LaunchPreparationError) {
                if try UserAccount.resolve(user: name, group: nil).userID == account.userID {
                    return true
                }
            } catch {
                if error.reason.hasPrefix(UserAccount.lookupFailurePrefix) { failure = error }
            }
        }
        if let failure { throw failure }
        return false
    }

    /// The restrictions on the programs that jobs may execute.
    ///
    /// Computing them may read `/etc/shells`.
    var programRules: ExecRestrictions {
        ExecRestrictions(
            directories: self.allow.directories ?? [], shells: self.allow.shell ? [] : Self.shells)
    }

    /// The system's login shells, plus `/bin/sh`, which runs a job's `shell:` command.
    private static var shells: [String] {
        var shells: Set = ["/bin/sh"]
        setusershell()
        while let shell = getusershell() { shells.insert(String(cString: shell)) }
        endusershell()
        return shells.sorted()
    }
}
