import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import HoldfastRecords
import HoldfastRunCore
import HoldfastSpec
import HoldfastSystem
import SystemPackage

/// Takes launches through the agent's own steps, and then has a runner rehearse them (G34).
///
/// It reports only what is certain to fail a launch. Its methods may block.
struct PrerequisiteInspector: Sendable {
    typealias Problem = PrerequisiteQuery.Problem

    let host: HostName
    let policy: HostJobLaunchPolicy
    /// The guard's PID and containment, if they are known.
    var guardProcessID: Int32?
    var containment: Containment?
    /// Whether the runner has the calling user, which then stands in for the job's.
    var runsAsCaller = false
    /// Has a runner rehearse launches of one user, or returns `nil` if there is none.
    let rehearse: @Sendable ([LaunchSpec]) -> Rehearsal.Report?

    /// Returns the problems of each launch, or `nil` for one that could not be rehearsed.
    func problems(with launches: [RehearsedLaunch]) -> [[Problem]?] {
        var attempts = launches.enumerated().map { self.prepare($1, token: Token($0 + 1)) }
        let orders = attempts.compactMap { $0?.order }
        for group in Dictionary(grouping: orders, by: \.userID).values {
            for report in self.reports(on: group) {
                for token in report.refused where attempts.indices.contains(Int(token) - 1) {
                    attempts[Int(token) - 1]?.noteRefusalByGuard()
                }
                for verdict in RehearsalVerdict.all(in: report.output)
                where attempts.indices.contains(Int(verdict.token) - 1) {
                    attempts[Int(verdict.token) - 1]?.note(verdict.findings)
                }
            }
        }
        return attempts.map { attempt in
            guard let attempt, attempt.order == nil else { return nil }
            return attempt.problems.filter { !self.runsAsCaller || !$0.obstacle.dependsOnRights }
        }
    }

    /// Rehearses launches of one user in as many parts as the guard's limits require.
    private func reports(on orders: [LaunchSpec]) -> [Rehearsal.Report] {
        let fits =
            (try? GuardFrame.encode(.rehearse(Rehearsal(number: 0, launches: orders)))) != nil
        guard !fits, orders.count > 1 else { return self.rehearse(orders).map { [$0] } ?? [] }
        let half = orders.count / 2
        return self.reports(on: Array(orders[..<half])) + self.reports(on: Array(orders[half...]))
    }

    /// Performs the agent's steps, or returns `nil` if their outcome is unknown.
    private func prepare(_ launch: RehearsedLaunch, token: Token) -> RehearsalAttempt? {
        guard var spec = launch.spec else { return nil }
        spec.user = spec.user ?? self.policy.defaultUser
        var attempt = RehearsalAttempt(spec, programs: launch.programs)
        attempt.problems = self.missingControllers(of: spec.plan.limits)
        do throws(LaunchPreparationError) {
            if let problem = try Self.missingAccount(of: spec) {
                attempt.problems.append(problem)
                guard self.runsAsCaller else { return attempt }
            }
            if self.runsAsCaller { attempt.dropPrivileges() }
            let permission = try LaunchSpecBuilder.Permission(
                user: attempt.spec.user, group: attempt.spec.group, self.policy)
            try attempt.prepare(as: permission, asCaller: self.runsAsCaller) { spec in
                LaunchSpecBuilder.launchSpec(
                    RunID(key: "rehearsal", token: token), 1, spec, nil, self.host, self.policy,
                    .success(permission))
            }
        } catch {
            guard error.cause != .accountLookup else { return nil }
            attempt.note(error)
        }
        return attempt
    }

    private static func missingAccount(of spec: JobSpec) throws(LaunchPreparationError) -> Problem?
    {
        if let group = spec.group, try UserAccount.findGroup(group) == nil {
            return Problem(.group, .missing, "group '\(group)' does not exist")
        }
        guard let user = spec.user else { return nil }
        do throws(LaunchPreparationError) {
            _ = try UserAccount.resolve(user: user, group: nil)
            return nil
        } catch {
            guard error.cause == .unknownAccount else { throw error }
            return Problem(.user, .missing, "user '\(user)' does not exist")
        }
    }

    private func missingControllers(of limits: RunPlan.ResourceLimits) -> [Problem] {
        let needs = [
            (name: "memory", isNeeded: limits.memoryBytes != nil),
            (name: "cpu", isNeeded: limits.milliCPUs != nil),
            (name: "pids", isNeeded: limits.restrictsPIDs),
        ]
        return needs.filter { $0.isNeeded && self.controllers?.contains($0.name) == false }.map {
            Problem(.limits, .invalid, "the cgroup v2 controller '\($0.name)' is not available")
        }
    }

    /// The controllers that the guard can give to its runs, or `nil` if they are unknown.
    private var controllers: [String]? {
        guard self.containment == .cgroup else { return self.containment == nil ? nil : [] }
        guard let id = self.guardProcessID, let path = CgroupPath.directory(processID: id),
            path.hasSuffix("/guard"),
            let bytes = try? FileDescriptor.withFile(
                path.dropLast("guard".count) + "cgroup.controllers", .readOnly, [],
                { try $0.read(upTo: 4096) })
        else { return nil }
        return bytes.split { $0 <= 0x20 }.map { String(decoding: $0, as: UTF8.self) }
    }
}
