import Glibc
import Holdfast
import HoldfastAPI
import HoldfastJSON
import TestSupport
import Testing

@testable import ClusterHarness

/// Runs the rounds of a chaos test on one cluster.
///
/// Each round injects random faults and reverts them. It then checks that the cluster recovers and
/// that no workload saw a safety violation.
struct ChaosRunner {
    /// The lease duration T of the chaos test's cluster, in seconds.
    static let leaseSeconds = 3.0
    /// The expected maximum time in seconds from reverting the last fault until the cluster has
    /// recovered.
    private static let recoveryLimitSeconds = leaseSeconds + 2
    /// The time in seconds after which a cluster that has not recovered fails the round.
    private static let timeoutSeconds = 60.0

    private let cluster: Cluster
    private let settings: ChaosSettings
    private let jobs: ChaosJobWorkload
    private let workloads: [any ChaosWorkload]

    static func options(hostCount: Int, engine: ChaosFault.Requirement) -> Cluster.Options {
        Cluster.Options(
            size: hostCount, leaseSeconds: Self.leaseSeconds,
            isNetworked: hostCount > 1 && Privileges.canCreateNetworkNamespaces,
            hasStallingDisks: Privileges.canStallDisks,
            etcd: engine == .etcd ? .init(size: 3, flags: ["--quota-backend-bytes=24000000"]) : nil,
            postgresql: engine == .postgresql ? .init(hasStandby: true) : nil)
    }

    /// Starts all workloads on a cluster that is already serving requests.
    init(_ cluster: Cluster, _ settings: ChaosSettings) throws {
        self.cluster = cluster
        self.settings = settings
        self.jobs = try ChaosJobWorkload(cluster)
        self.workloads = [
            self.jobs, try ChaosExitStatusWorkload(cluster), try ChaosScheduleWorkload(cluster),
            try ChaosLockWorkload(cluster),
            ChaosKeyValueWorkload(cluster, seed: settings.seed),
        ]
    }

    /// Runs rounds, starting at round `number`, until the time `end` or until a host permanently
    /// stops voting.
    func run(
        from number: inout Int, until end: Double,
        _ report: inout ChaosReporter
    ) throws {
        defer {
            for workload in self.workloads { workload.stop() }
            report.log(self.workloads.map(\.summary).joined(separator: "; "))
        }
        _ = try self.waitForRecovery(mayLoseVoter: false)
        while MonotonicClock.now() < end || number <= self.settings.leading.count {
            let plan = self.settings.plan(number, leaseSeconds: Self.leaseSeconds)
            number += 1
            report.startRound(number - 1, plan)
            let hasLostVoter = try self.runRound(plan, &report)
            if hasLostVoter { return }
        }
    }

    /// Runs one round of faults.
    ///
    /// Returns whether a host has permanently stopped voting.
    private func runRound(_ plan: ChaosRoundPlan, _ report: inout ChaosReporter) throws -> Bool {
        var reverts: [ChaosFault.Revert] = []
        let losesData = plan.injections.contains { $0.fault.impact == .losesData }
        if losesData { for workload in self.workloads { workload.dataLossBegins() } }
        for injection in plan.injections {
            MonotonicClock.sleep(injection.delaySeconds)
            let context = FaultContext(
                cluster: self.cluster, host: self.cluster.hosts[injection.hostIndex],
                generator: injection.generator,
                durationSeconds: plan.durationSeconds)
            reverts.append(try injection.fault.inject(context))
        }
        MonotonicClock.sleep(plan.durationSeconds)
        let count = self.cluster.hosts.count
        let hasLostMajority =
            self.cluster.engine == nil && (count - plan.unavailableHostCount) * 2 <= count
        if hasLostMajority && plan.durationSeconds > Self.leaseSeconds
            || plan.injections.contains(where: { $0.fault.impact == .stopsStore })
        {
            try self.jobs.requireAllFenced()
        }
        // Revert in reverse order. Reverting an earlier fault could block on a disk that a later
        // fault has stalled.
        for undo in reverts.reversed() { try undo() }
        if losesData { for workload in self.workloads { workload.dataLossEnded() } }
        let timing = self.settings.checksTiming ? TimeLimit() : nil
        let recovery = try self.waitForRecovery(mayLoseVoter: plan.mayLoseVoter)
        let isUndisturbed = plan.isHarmless && self.settings.checksTiming
        for workload in self.workloads { try workload.verify(isUndisturbed: isUndisturbed) }
        report.finishRound(recovery, limit: Self.recoveryLimitSeconds)
        timing?.expect(
            recovery.seconds, below: Self.recoveryLimitSeconds,
            "recovery in \(report.currentRound) (HOLDFAST_SEED=\(self.settings.seed))")
        return recovery.hasLostVoter
    }

    // MARK: - Recovery

    /// The result of waiting for the cluster to recover after a round of faults.
    struct RecoveryResult {
        var seconds: Double
        /// The condition that was still unmet when the recovery time limit passed, or `nil` if the
        /// cluster recovered in time.
        var lateCondition: String?
        /// Whether a host has permanently stopped voting because it detected a disk rollback.
        var hasLostVoter: Bool
    }

    private func waitForRecovery(mayLoseVoter: Bool) throws -> RecoveryResult {
        let start = MonotonicClock.now()
        for workload in self.workloads { workload.resetProgress() }
        var lateCondition: String?
        while true {
            try self.cluster.restartExitedProcesses()
            var allHostsVote = true
            let condition = try self.unmetCondition(mayLoseVoter: mayLoseVoter, &allHostsVote)
            let seconds = MonotonicClock.now() - start
            guard let condition else {
                return RecoveryResult(
                    seconds: seconds, lateCondition: lateCondition, hasLostVoter: !allHostsVote)
            }
            if seconds > Self.recoveryLimitSeconds, lateCondition == nil {
                lateCondition = condition
            }
            guard seconds < Self.timeoutSeconds else {
                throw HarnessError(
                    "after \(Self.timeoutSeconds) s: \(condition)\n"
                        + self.cluster.hosts.map(self.diagnostics).joined(separator: "\n"))
            }
            MonotonicClock.sleep(0.05)
        }
    }

    private func unmetCondition(mayLoseVoter: Bool, _ allHostsVote: inout Bool) throws -> String? {
        for host in self.cluster.hosts {
            guard let status = try? self.status(of: host) else {
                return "\(host.name) does not respond"
            }
            let isRolledBack = mayLoseVoter && status.voterState == "rolled-back"
            if isRolledBack { allHostsVote = false }
            guard status.voterState == "voting" || isRolledBack || status.engine?.ok == true else {
                return "\(host.name) does not vote: \(status.voterState)"
            }
            guard status.session.state == "open", status.quorum.ok else {
                return "\(host.name) does not serve: \(status.summary)"
            }
            guard mayLoseVoter || status.missing.isEmpty else {
                return "\(host.name) reports missing hosts: \(status.missing.map(\.text))"
            }
        }
        for workload in self.workloads {
            if let absence = try workload.unmetCondition() { return absence }
        }
        return nil
    }

    private func status(of host: TestHost) throws -> StatusDocument {
        try host.api.send(EndpointRequest(.status), timeout: .seconds(2))
    }

    private func diagnostics(for host: TestHost) -> String {
        do {
            let status = try self.status(of: host)
            let session = "session \(status.session.epoch) \(status.session.state)"
            return "\(host.name): \(status.summary); \(status.voterState); \(session); "
                + "\(status.warnings + status.missing.map(\.text))"
        } catch {
            let exits = [host.agent, host.guardProcess].map {
                $0?.termination.map { "\($0)" } ?? "alive"
            }
            return "\(host.name): \(error); agent \(exits[0]), guard \(exits[1])"
        }
    }
}
