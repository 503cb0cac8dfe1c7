import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
package import HoldfastSpec

/// The users, groups and programs that the host configuration allows for jobs (G16).
///
/// The agent checks the policy to explain a rejection. The guard enforces it through
/// `PrintPolicyCommand`. The methods look up users and read files, so they may block.
package struct HostJobLaunchPolicy: Sendable {
    private let users: HostConfiguration.AllowedUsers
    private let allow: HostConfiguration.JobRestrictions
    private let administratorGroup: String
    private let operatorUsers: [String]
    /// Whether an administrator's jobs may run as the agent's user, who administers the cluster.
    private let allowsAgentUser: Bool
    private let agentUserID: UInt32
    /// The user for jobs that specify none, or `nil` for the agent's user.
    let defaultUser: String?
    /// The path of the agent's socket, or `nil` if it is the one that clients use by default.
    let customSocket: String?
    let addressRanges: [IPPrefix]

    package init(_ configuration: HostConfiguration, agentUserID: UInt32) {
        self.users = configuration.users
        self.allow = configuration.allow
        self.addressRanges = configuration.addressRanges
        self.administratorGroup =
            configuration.access.group ?? HostConfiguration.AccessControl.defaultGroup
        self.operatorUsers = configuration.operatorUsers
        self.allowsAgentUser = configuration.user == nil
        self.agentUserID = agentUserID
        self.defaultUser = configuration.user
        self.customSocket =
            configuration.socket == "/run/holdfast/holdfast.sock" ? nil : configuration.socket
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

    /// Returns whether an account is the default one, and no daemon on this host obeys it (G32).
    func isPowerlessDefault(_ account: UserAccount, named user: String?) -> Bool {
        guard user != nil, user == self.defaultUser, account.userID != 0, !account.hasForeignGroup,
            account.groups.allSatisfy({ $0 == account.groupID })
        else { return false }
        // A user who lingers or is logged in has a service manager. The agent's sandbox hides /run/user.
        let sessions = ["/run/systemd/users", "/run/user"].map { "\($0)/\(account.userID)" }
        return !sessions.contains { access($0, F_OK) == 0 }
            && !DaemonSocket.containerPaths(of: account.userID).contains { path in
                var status = stat()
                return stat(path, &status) == 0
                    && (status.st_mode & S_IWOTH != 0 || status.st_uid == account.userID
                        || status.st_gid == account.groupID)
            }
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
        guard self.allowsAgentUser || account.userID != self.agentUserID else {
            throw Self.refusal(Self.agentUserText(account) + "; set a different 'user' for the job")
        }
        guard !account.hasForeignGroup || self.allowsOtherGroups(for: account) else {
            throw Self.refusal("user '\(account.name)' is not in group ID \(account.groupID)")
        }
        guard !self.allow.root, account.userID == 0 || account.userID != self.agentUserID,
            let privilege = try self.privilege(of: account)
        else { return }
        throw Self.refusal("this host has 'allow: {root: false}', and \(privilege)")
    }

    /// A field that gives a job more rights than an operator has.
    struct OperatorRefusal {
        /// The field and the rights that it gives.
        var why: String
        /// The change after which an operator may declare the job.
        var remedy: String
    }

    /// Returns why an operator's job may not run with this account and plan, or `nil` if it may
    /// (G24).
    ///
    /// The result depends on this host's accounts and `operator_users`, but not on its `users` or `allow`.
    /// Without an account, only the plan is checked.
    ///
    /// - Throws: `LaunchPreparationError` if a lookup fails.
    func operatorRefusal(of spec: JobSpec, as account: UserAccount?)
        throws(LaunchPreparationError) -> OperatorRefusal?
    {
        let plan = spec.plan
        if let account {
            let privilege =
                account.userID == self.agentUserID && account.userID != 0
                ? Self.agentUserText(account) : try self.privilege(of: account)
            if let privilege {
                let remedy = spec.kind == .task ? "queue" : "'user' or 'group'"
                return OperatorRefusal(why: privilege, remedy: "choose another \(remedy)")
            }
            if account.hasForeignGroup {
                return OperatorRefusal(
                    why: "user '\(account.name)' is not in group ID \(account.groupID)",
                    remedy: "choose another 'group'")
            }
            if spec.needsListedAccount, try !Self.contains(account, in: self.operatorUsers) {
                return OperatorRefusal(unlisted: account.name)
            }
        }
        if plan.preStart.contains(where: \.runsAsRoot) {
            return OperatorRefusal(
                why: "a 'pre_start' hook runs as root", remedy: "remove 'user: root' from the hook")
        }
        if plan.capabilities?.isEmpty == false {
            return OperatorRefusal(
                why: "'capabilities' gives rights of root", remedy: "remove 'capabilities'")
        }
        if spec.attributes[ProcessAttribute.nice] ?? 0 < 0 {
            return OperatorRefusal(why: "'nice' raises the priority", remedy: "set it to 0 or more")
        }
        for limit in plan.ulimits {
            let maximum = Self.unprivilegedMaximum(of: limit.resource)
            guard limit.hard > maximum else { continue }
            return OperatorRefusal(
                why: "'ulimits.\(limit.resource.keyword)' raises a hard limit",
                remedy: "lower it to \(maximum) or less")
        }
        return nil
    }

    /// Returns whether jobs that name no user share this account.
    func isShared(_ account: UserAccount) -> Bool {
        self.defaultUser.map { $0 == account.name || UInt32($0) == account.userID } ?? false
    }

    /// Returns the hard limit that jobs inherit from the guard's unit.
    private static func unprivilegedMaximum(of resource: RunPlan.Ulimit.Resource) -> UInt64 {
        var limit = rlimit()
        switch resource {
        // The agent's unit sets these limits, so its own values do not apply.
        case .nofile: return 1 << 20
        case .core: return .max
        case .memlock: return 8 << 20
        case .nproc: getrlimit(__rlimit_resource_t(__RLIMIT_NPROC.rawValue), &limit)
        }
        return UInt64(limit.rlim_max)
    }

    private static func refusal(_ why: String) -> LaunchPreparationError {
        LaunchPreparationError(reason: why, cause: .accountNotAllowed)
    }

    private static func agentUserText(_ account: UserAccount) -> String {
        "user '\(account.name)' runs holdfastd, so the job could control the whole cluster"
    }

    /// Returns what makes an account an administrator of this host, or `nil` if nothing does.
    private func privilege(of account: UserAccount) throws(LaunchPreparationError) -> String? {
        guard account.userID != 0 else { return "the job would run as root" }
        let user = "user '\(account.name)'"
        let administrators = try UserAccount.findGroup(self.administratorGroup)
        if (account.groups + [account.groupID]).contains(where: { $0 == 0 || $0 == administrators })
        {
            return "\(user) is in root's group or in group '\(self.administratorGroup)'"
        }
        guard !account.hasPasswdEntry, try UserAccount.groupExists(account.userID) else {
            return nil
        }
        return "\(user) has no account, so the job would get the existing group with the same ID"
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
                if error.cause == .accountLookup { failure = error }
            }
        }
        if let failure { throw failure }
        return false
    }

    /// Whether the host restricts the programs that jobs may execute.
    var restrictsPrograms: Bool { self.allow.directories != nil || !self.allow.shell }

    /// Returns the restrictions on the programs and variables of a user with this home directory.
    ///
    /// Computing them may read `/etc/shells`.
    func programRules(home: String) -> ExecRestrictions {
        let names = self.allow.variables ?? (self.restrictsPrograms ? [] : nil)
        let standard =
            [
                "HOME=" + home, "SHELL=/bin/sh", "USER", "LOGNAME",
                "LANG=" + JobVariable.defaultLocale,
            ]
            + (self.customSocket.map { ["HOLDFAST_SOCKET=" + $0] } ?? [])
        return ExecRestrictions(
            directories: self.allow.directories ?? [], shells: self.allow.shell ? [] : Self.shells,
            variables: names.map { standard + $0 } ?? []
        )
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

extension HostJobLaunchPolicy.OperatorRefusal {
    init(unlisted user: String) {
        self.why = "user '\(user)' is not in 'access.operator_users' of the host configuration"
        self.remedy = "remove 'user', or have that account listed on every host"
    }
}
