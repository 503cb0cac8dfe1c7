import Glibc
package import HoldfastCore
package import HoldfastGuardCore
import HoldfastNode
package import HoldfastRecords
import HoldfastRunCore
import HoldfastShell
import HoldfastSpec
package import NIOCore
package import NIOPosix

/// The error for a job launch that cannot be prepared on this host.
package struct LaunchPreparationError: Error, Hashable {
    /// The details of the failure.
    ///
    /// Every user can read them, so they never quote the job's command or environment.
    package var detail: String
    package var cause: LaunchFailureCause?
    /// Whether a later attempt may succeed without any change.
    package var isTransient = false

    init(reason: String, cause: LaunchFailureCause? = nil, isTransient: Bool = false) {
        self.detail = reason
        self.cause = cause
        self.isTransient = isTransient
    }

    /// The error message.
    package var reason: String {
        switch self.cause {
        case .accountLookup: "cannot look up users and groups: \(self.detail)"
        case .accountNotAllowed: "user or group not allowed: \(self.detail)"
        case .operatorNotAllowed: "not allowed for an operator: \(self.detail)"
        case .environmentNotAllowed: "environment not allowed: \(self.detail)"
        case .unknownAccount, .environmentFile, .directory, .program, nil: self.detail
        }
    }
}

/// Converts a job definition into a fully resolved launch spec, so that the guard performs no
/// lookups.
///
/// A user lookup may use the network, so it runs on a separate thread. It starts with the claim of
/// the key, so that the launch does not wait for it.
package final class LaunchSpecBuilder {
    /// An account that the host's policy allows, and the programs that it may execute.
    struct Permission: Sendable {
        var account: UserAccount
        var programRules: ExecRestrictions
        var isPowerlessDefault: Bool

        /// Looks up an account, which may block, and checks that the host allows it.
        init(user: String?, group: String?, _ policy: HostJobLaunchPolicy)
            throws(LaunchPreparationError)
        {
            self.account = try UserAccount.resolve(user: user, group: group)
            try policy.check(self.account)
            self.programRules = policy.programRules(home: self.account.home)
            self.isPowerlessDefault = policy.isPowerlessDefault(self.account, named: user)
        }
    }

    private struct AccountName: Hashable {
        var user: ByteEqualString?
        var group: ByteEqualString?
    }

    private typealias Lookup = EventLoopFuture<Result<Permission, LaunchPreparationError>>

    /// How long the claims of tasks and ticks share one lookup.
    private static let sharedLookupAge = TimeAmount.milliseconds(100)
    /// How long a lookup waits for the launch that follows its claim.
    private static let maximumLookupAge = TimeAmount.seconds(1)
    private static let lookupLimit = 256
    private static let shutdownError = LaunchPreparationError(reason: "the agent is shutting down")

    /// The most recent lookup of each account, with the time at which it started.
    private var lookups: [AccountName: (start: NIODeadline, result: Lookup)] = [:]
    private let host: HostName
    private let policy: HostJobLaunchPolicy
    private let logs: LogCollector?
    private let threads: NIOThreadPool
    private let loop: any EventLoop

    /// Creates a builder for the jobs of one host.
    ///
    /// - Parameters:
    ///   - host: The host name, which is exported to each job's environment.
    ///   - policy: The users and programs that jobs may use on this host.
    ///   - logs: The source of the output in alerts.
    ///   - threads: The thread pool for lookups that may block.
    ///   - loop: The event loop on which completions are called.
    package init(
        host: HostName, policy: HostJobLaunchPolicy, logs: LogCollector? = nil,
        threads: NIOThreadPool, loop: any EventLoop
    ) {
        self.logs = logs
        self.host = host
        self.policy = policy
        self.threads = threads
        self.loop = loop
    }

    /// Starts to look up the account of a job that is about to be launched.
    ///
    /// If `mayReuse` is set, a lookup from the last 100 ms is sufficient.
    package func prefetchAccount(user: String?, group: String?, mayReuse: Bool) {
        _ = self.lookUp(
            user ?? self.policy.defaultUser, group,
            maximumAge: mayReuse ? Self.sharedLookupAge : .zero)
    }

    private func lookUp(_ user: String?, _ group: String?, maximumAge: TimeAmount) -> Lookup {
        let name = AccountName(
            user: user.map { ByteEqualString($0) }, group: group.map { ByteEqualString($0) })
        let now = NIODeadline.now()
        let policy = self.policy
        if let known = self.lookups[name], now < known.start + maximumAge { return known.result }
        let resolve: @Sendable () -> Result<Permission, LaunchPreparationError> = {
            Result { () throws(LaunchPreparationError) in
                try Permission(user: user, group: group, policy)
            }
        }
        let lookup: Lookup =
            user == nil && group == nil && !policy.needsLookups && UserAccount.ownEntry != nil
            ? self.loop.makeSucceededFuture(resolve())
            : self.threads.runIfActive(eventLoop: self.loop, resolve)
        if self.lookups.count >= Self.lookupLimit { self.lookups.removeAll() }
        self.lookups[name] = (now, lookup)
        return lookup
    }

    /// Builds the launch spec for a run.
    ///
    /// `completion` is called on the event loop, possibly before this method returns.
    package func prepare(
        _ name: RunID, epoch: Epoch, _ spec: JobSpec, number: UInt64? = nil,
        _ completion: @escaping (Result<LaunchSpec, LaunchPreparationError>) -> Void
    ) {
        if let logs,
            let completed = DeferredAlertOutput.complete(spec, of: name, from: logs, on: self.loop)
        {
            return completed.assumeIsolated().whenSuccess {
                self.prepare(name, epoch: epoch, $0, number: number, completion)
            }
        }
        let host = self.host
        let policy = self.policy
        var resolved = spec
        resolved.user = spec.user ?? policy.defaultUser
        let spec = resolved
        // A custom PATH may point to a file system that hangs.
        let searchesCustomPath =
            !spec.command[0].contains("/") && spec.environment.contains { $0.name == "PATH" }
        let mayBlock = searchesCustomPath || spec.needsRunner || spec.role == .operator
        let threads = self.threads
        let loop = self.loop
        self.lookUp(spec.user, spec.group, maximumAge: Self.maximumLookupAge).flatMap { lookup in
            let build: @Sendable () -> Result<LaunchSpec, LaunchPreparationError> = {
                Self.launchSpec(name, epoch, spec, number, host, policy, lookup)
            }
            return mayBlock
                ? threads.runIfActive(eventLoop: loop, build) : loop.makeSucceededFuture(build())
        }.assumeIsolated().whenComplete {
            completion((try? $0.get()) ?? .failure(Self.shutdownError))
        }
    }

    /// Returns the launch of a run, or the reason why this host refuses it.
    static func launchSpec(
        _ name: RunID, _ epoch: Epoch, _ spec: JobSpec, _ number: UInt64?, _ host: HostName,
        _ policy: HostJobLaunchPolicy, _ lookup: Result<Permission, LaunchPreparationError>
    ) -> Result<LaunchSpec, LaunchPreparationError> {
        do throws(LaunchPreparationError) {
            let permission = try lookup.get()
            let account = permission.account
            if spec.role == .operator,
                let refusal = try policy.operatorRefusal(of: spec, as: account)
            {
                let action =
                    spec.kind == .task ? "apply the queue and add the task" : "apply the job"
                throw LaunchPreparationError(
                    reason: "\(refusal.why); "
                        + "\(refusal.remedy), or have an administrator \(action)",
                    cause: .operatorNotAllowed)
            }
            guard !spec.command.starts(with: QueuePolicy.placeholderCommand) else {
                throw LaunchPreparationError(
                    reason: "the task has only arguments, and its queue no longer has a 'command'")
            }
            let isContainer = spec.container != nil
            let spec = try spec.replacingContainer(account: account, policy: policy)
            let (environment, defaultCount) = Self.environment(
                name, spec, number, account, host, socket: isContainer ? nil : policy.customSocket)
            let executable = try Self.executable(spec)
            var order = LaunchSpec(
                name: name, epoch: epoch, executable: executable,
                arguments: ShellMainProcess(spec.command).command,
                environment: environment.map { "\($0.name)=\($0.value)" },
                directory: spec.directory ?? "/", userID: account.userID,
                groupID: account.groupID, supplementaryGroups: account.groups,
                stopSignal: spec.stop.signal, stopGrace: spec.stop.grace,
                onDeadline: Self.action(spec.onQuorumLoss), freezeLimit: spec.freezeLimit,
                waitsForOrphans: spec.leftovers == .wait)
            for (attribute, value) in spec.attributes {
                order.attributes[attribute.number] = value
            }
            order.programRules = permission.programRules
            order.addresses = spec.placement.addresses
            for address in order.addresses
            where !policy.addressRanges.contains(where: { $0.contains(address) }) {
                throw LaunchPreparationError(
                    reason: "'allow.addresses' does not include \(address.host)")
            }
            let usesRoot =
                spec.plan.capabilities?.isEmpty == false
                || spec.plan.preStart.contains(where: \.runsAsRoot)
            if spec.refusesOutsideWork, usesRoot || !permission.isPowerlessDefault {
                order.daemonAccess = isContainer ? .refusedIfFree : .refused
            }
            order.mustStayInForeground = spec.mustStayInForeground
            if spec.needsRunner {
                order.allowsRoot = spec.role == .administrator && policy.allowsRoot
                if !order.allowsRoot { try Self.checkNeedsNoRoot(spec.plan) }
                var plan = try RunnerPlan(spec, account)
                plan.defaultVariableCount = UInt8(defaultCount)
                plan.isContainer = isContainer
                plan.sharesAccount = plan.refusesUnclearVariables && policy.isShared(account)
                order.plan = plan.bytes
            }
            if spec.kind == .hook(.alert) {
                let index = environment.firstIndex { $0.name == AlertJobRules.textVariable }
                order.stdinEntryIndex = index.flatMap { UInt16(exactly: $0) }
            }
            guard order.environment.allSatisfy(order.programRules.permits) else {
                throw LaunchPreparationError(
                    reason:
                        "'allow' in the host configuration "
                        + "permits only the variables in 'allow.env', the account's own HOME, "
                        + "and a PATH in 'allow.directories'; 'holdfast check --cluster' names "
                        + "the variable", cause: .environmentNotAllowed)
            }
            try Self.check(order)
            return .success(order)
        } catch {
            return .failure(error)
        }
    }

    /// Rejects a launch spec that the guard could not decode, because each attempt would break the
    /// connection.
    ///
    /// A job within its limits can exceed them here, because Holdfast adds variables and the
    /// executable's path.
    private static func check(_ launch: LaunchSpec) throws(LaunchPreparationError) {
        do {
            _ = try GuardFrame.encode(.launch(launch))
        } catch {
            throw LaunchPreparationError(
                reason: "cannot pass the job's command to the guard: \(error.description)")
        }
    }

    /// Explains why the runner would refuse a plan on a host that does not allow root.
    private static func checkNeedsNoRoot(_ plan: RunPlan) throws(LaunchPreparationError) {
        let feature =
            plan.preStart.contains(where: \.runsAsRoot)
            ? "a 'pre_start' hook with 'user: root'"
            : plan.capabilities?.isEmpty == false ? "'capabilities'" : nil
        guard let feature else { return }
        throw LaunchPreparationError(
            reason: "\(feature) is allowed only where jobs may run as root; see 'users' and "
                + "'allow.root' in the host configuration")
    }

    private static func action(_ action: QuorumLossAction) -> LeaseDeadlinePolicy {
        switch action {
        case .freeze: .freeze
        case .stop: .stop
        case .kill: .kill
        }
    }

    /// Returns a job's environment: the standard variables, then the job's own, then those that
    /// Holdfast sets.
    ///
    /// No variable is inherited from the agent. `defaultCount` is the number of standard variables
    /// that the runner may replace.
    private static func environment(
        _ name: RunID, _ spec: JobSpec, _ number: UInt64?, _ account: UserAccount,
        _ host: HostName, socket: String?
    ) -> (variables: [EnvironmentVariable], defaultCount: Int) {
        var variables = [
            EnvironmentVariable(name: "PATH", value: ProgramPathResolver.defaultPath),
            EnvironmentVariable(name: "HOME", value: account.home),
            EnvironmentVariable(name: "USER", value: account.name),
            EnvironmentVariable(name: "LOGNAME", value: account.name),
            EnvironmentVariable(name: "SHELL", value: "/bin/sh"),
            EnvironmentVariable(name: "LANG", value: JobVariable.defaultLocale),
        ]
        if let socket {
            variables.append(EnvironmentVariable(name: "HOLDFAST_SOCKET", value: socket))
        }
        var holdfastVariables = [
            EnvironmentVariable(name: "HOLDFAST_KEY", value: name.key),
            EnvironmentVariable(name: "HOLDFAST_TOKEN", value: "\(name.token)"),
            EnvironmentVariable(name: "HOLDFAST_HOST", value: host.text),
        ]
        if let number {
            holdfastVariables.append(
                EnvironmentVariable(name: "HOLDFAST_NUMBER", value: "\(number)"))
        }
        if !spec.placement.addresses.isEmpty {
            let list = spec.placement.addresses.map(\.host).joined(separator: " ")
            holdfastVariables.append(EnvironmentVariable(name: "HOLDFAST_IPS", value: list))
        }
        // The runner needs all standard variables, because some processes do not get the job's.
        let defaults = spec.needsRunner ? exchange(&variables, with: []) : []
        for variable in spec.environment + holdfastVariables {
            variables.removeAll { ByteEqualString($0.name) == ByteEqualString(variable.name) }
            variables.append(variable)
        }
        return (defaults + variables, defaults.count)
    }

    private static func executable(_ spec: JobSpec) throws(LaunchPreparationError) -> String {
        // The runner looks the program up later, because a hook may provide it or a file set PATH.
        if !spec.plan.preStart.isEmpty || !spec.plan.environmentFiles.isEmpty
            || spec.plan.hasContainerVariables
        {
            return spec.command[0]
        }
        let lookup = ProgramPathResolver(spec)
        guard let executable = lookup.find(spec.command[0]) else {
            throw LaunchPreparationError(
                reason: "its program \(lookup.notFoundReason)", cause: .program)
        }
        return executable
    }
}
