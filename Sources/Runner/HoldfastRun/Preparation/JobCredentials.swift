import CCap
import CHoldfastLinux
import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastRunCore

/// The user, groups and capabilities of a job, and the runner's switch to them.
struct JobCredentials {
    let userID: UInt32
    let groupID: UInt32
    /// The name of the user, for messages.
    let userName: String
    /// Whether the runner started as root.
    let isRunnerRoot = geteuid() == 0
    /// Whether the host and the job's role would let the job run as root.
    let allowsRoot: Bool
    private let groups: [UInt32]
    /// The job's only capabilities, or `nil` for the usual ones of its user.
    private var capabilities: [cap_value_t]?
    private let forbidsNewPrivileges: Bool
    private var isAssumed = false

    init(_ spec: LaunchSpec, _ plan: RunnerPlan) throws(RunStepFailure) {
        self.userID = spec.userID
        self.groupID = spec.groupID
        self.userName = plan.userName
        self.groups = spec.supplementaryGroups
        self.allowsRoot = spec.allowsRoot
        self.forbidsNewPrivileges = plan.job.protections.contains { $0 == .privileges }
        guard let names = plan.job.capabilities else { return }
        if names.isEmpty {
            try self.requireRootGuard(for: "'capabilities'")
        } else {
            try self.requireRoot(for: "'capabilities'")
        }
        var values: [cap_value_t] = []
        for name in names {
            var value: cap_value_t = 0
            guard cap_from_name("cap_" + name, &value) == 0, cap_get_bound(value) == 1 else {
                throw RunStepFailure(
                    "the guard does not have the capability '\(name)', so it cannot give it to "
                        + "the job; check the guard's bounding set and the kernel's version")
            }
            values.append(value)
        }
        self.capabilities = values
    }

    /// Throws unless the guard runs as root.
    func requireRootGuard(for feature: String) throws(RunStepFailure) {
        guard !self.isRunnerRoot else { return }
        throw RunStepFailure(
            "\(feature) needs a guard that runs as root, and this host's does not; remove it, or "
                + "use the system service", obstacle: .forbidden)
    }

    /// Throws unless the guard runs as root and the host would let the job do so.
    func requireRoot(for feature: String) throws(RunStepFailure) {
        try self.requireRootGuard(for: feature)
        guard !self.allowsRoot else { return }
        throw RunStepFailure(
            "\(feature) is allowed only where an administrator's job may run as root; see "
                + "'users' and 'allow.root' in the host configuration", obstacle: .forbidden)
    }

    /// Makes the kernel kill this process when its parent dies (G10), or exits if it has.
    ///
    /// Every change of user clears that setting.
    static func tie(to parent: Int32) {
        if holdfast_set_parent_death_signal(SIGKILL) < 0 || getppid() != parent { _exit(127) }
    }

    /// Switches to the job's user permanently, unless this process has done so.
    ///
    /// The process keeps `CAP_KILL`, because the job may change its user and must still get its
    /// signals. An exec drops that capability.
    mutating func assume(parent: Int32) throws(RunStepFailure) {
        guard !self.isAssumed else { return }
        if let kept = self.capabilities {
            for value in 0..<cap_max_bits() where !kept.contains(value) {
                try System.checkErrno(cap_drop_bound(value), "drop its capabilities")
            }
        }
        let isSameIdentity = geteuid() == self.userID && getegid() == self.groupID
        if setgroups(self.groups.count, self.groups) < 0, !isSameIdentity || errno != EPERM {
            try System.checkErrno(-1, "set its groups")
        }
        try System.check(
            holdfast_run_set_user(self.userID, self.groupID), "switch to user \(self.userName)")
        if self.userID != 0 || self.capabilities != nil { try self.limitCapabilities() }
        if self.forbidsNewPrivileges {
            try System.check(holdfast_forbid_new_privileges(), "forbid new privileges")
        }
        try System.check(holdfast_run_forbid_tracing(), "protect holdfast-run from the job")
        Self.tie(to: parent)
        self.isAssumed = true
    }

    private func limitCapabilities() throws(RunStepFailure) {
        let action = "set its capabilities"
        guard let sets = cap_get_proc() else { throw RunStepFailure("cannot \(action)") }
        defer { cap_free(UnsafeMutableRawPointer(sets)) }
        var canKill = CAP_CLEAR
        cap_get_flag(sets, CAP_KILL, CAP_PERMITTED, &canKill)
        let granted = self.capabilities ?? []
        let held = granted + (canKill == CAP_SET ? [CAP_KILL] : [])
        cap_clear(sets)
        for value in held {
            cap_set_flag(sets, CAP_PERMITTED, 1, [value], CAP_SET)
            cap_set_flag(sets, CAP_EFFECTIVE, 1, [value], CAP_SET)
        }
        for value in granted { cap_set_flag(sets, CAP_INHERITABLE, 1, [value], CAP_SET) }
        try System.checkErrno(cap_set_proc(sets), action)
        for value in granted { try System.checkErrno(cap_set_ambient(value, CAP_SET), action) }
    }

    /// Calls `body` with the file permissions of the job's user, and then returns to root's.
    ///
    /// The real and saved user stay root, so the job's user cannot signal or trace the runner.
    func withFileAccess(_ body: () throws(RunStepFailure) -> Void) throws(RunStepFailure) {
        guard self.isRunnerRoot, self.userID != 0, !self.isAssumed else { return try body() }
        let (parent, group) = (getppid(), getegid())
        defer {
            if seteuid(0) < 0 || setegid(group) < 0 || setgroups(0, nil) < 0 { _exit(127) }
            _ = holdfast_run_forbid_tracing()
            Self.tie(to: parent)
        }
        let action = "switch to user \(self.userName)"
        try System.checkErrno(setgroups(self.groups.count, self.groups), action)
        try System.checkErrno(setegid(self.groupID), action)
        try System.checkErrno(seteuid(self.userID), action)
        Self.tie(to: parent)
        try body()
    }
}
