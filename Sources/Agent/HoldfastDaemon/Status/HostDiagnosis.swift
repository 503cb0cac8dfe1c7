package import HoldfastAPI
import HoldfastControllers
package import HoldfastCore
import HoldfastLinux
package import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastStorage

/// Derives the problems and warnings of `holdfast status` from the state of one host.
package struct HostDiagnosis {
    /// The free and total space of the file system that holds the data directory.
    package struct DiskSpace: Hashable, Sendable {
        package var directory: String
        package var freeBytes: UInt64
        package var totalBytes: UInt64
        package var hasFreeInodes: Bool

        package init(directory: String, freeBytes: UInt64, totalBytes: UInt64, hasFreeInodes: Bool)
        {
            self.directory = directory
            self.freeBytes = freeBytes
            self.totalBytes = totalBytes
            self.hasFreeInodes = hasFreeInodes
        }
    }

    /// The most recent disk commit that was slow enough to count as a stall (S11).
    package struct SlowCommit: Hashable, Sendable {
        package var duration: Duration
        package var age: Duration
        /// Whether no faster commit has completed since this one.
        package var isLatest: Bool

        package init(duration: Duration, age: Duration, isLatest: Bool) {
            self.duration = duration
            self.age = age
            self.isLatest = isLatest
        }
    }

    /// A configuration file that the agent could not use.
    struct RejectedConfiguration: Hashable, Sendable {
        var file: String
        /// The path of the last good copy.
        var copy: String
        var reason: String
    }

    /// How long `holdfast status` reports a slow commit or a crash after it occurred.
    package static let reportingPeriod = Duration.seconds(600)
    /// How long either remains a problem if nothing further happens, and then becomes a warning.
    private static let slowDiskPeriod = Duration.seconds(15)
    private static let crashLoopPeriod = Duration.seconds(60)
    /// The minimum time for which the cluster alerts count a disk as slow after a slow commit.
    private static let slowDiskAlertPeriod = Duration.seconds(60)
    /// The number of crashes within `reportingPeriod` that counts as a crash loop.
    private static let crashLoopCount = 3
    /// The free space below which the disk counts as full.
    ///
    /// SQLite's write-ahead log alone grows to about this size.
    private static let fullDiskBytes: UInt64 = 4 << 20
    private static let lowDiskBytes: UInt64 = 256 << 20

    private let host: HostName
    private let status: NodeStatus
    package var isRemoved = false
    var hasLostAllServers = false
    var unreadableRecords = SortedKeySet<RegisterID>()
    /// Other hosts whose data directory has lost writes (D4).
    package var rolledBackHosts: Set<HostName> = []
    /// Former members that now run another cluster.
    package var foreignHosts: [HostName] = []
    /// Hosts that say that they run another cluster of this name (M21).
    package var separateHosts: [HostName] = []
    /// The members that have refused this host's name, and have not accepted it since (M20).
    package var refusingHosts: [HostName] = []
    /// Those of them that have proof of a copy.
    package var hostsSeeingClone: [HostName] = []
    /// Other hosts of which two copies run.
    package var clonedHosts: [HostName] = []
    package var wasDeclaredLost = false
    package var isOnHold = false
    /// Hosts that a recovery declared lost but that have reconnected with their old data.
    package var returnedHosts: [HostName] = []
    /// Jobs whose recent runs were all lost with their hosts shortly after the start (C12).
    package var repeatedlyLostJobs: [Key] = []
    /// The members that reject this host's key (M17).
    package var hostsRefusingKey: [HostName] = []
    var advice: DataDirectoryAdvice?
    var sequenceFailure: FatalStoreError?
    /// Jobs and locks whose processes on this host were killed but have not exited (G11).
    package var stuckKeys: [Key] = []
    var rejectedConfiguration: RejectedConfiguration?
    /// Whether the texts may include the reason for a crash, and the error in the host configuration.
    package var showsSecrets = false
    package var diskSpace: DiskSpace?
    package var slowCommit: SlowCommit?
    /// A directory other than the data directory that does not respond (D6).
    var stalledDirectory: String?
    var lostOutputWarning: String?
    /// The reasons for the agent's crashes within `reportingPeriod`, oldest first.
    package var crashes: [String] = []
    /// The time since the agent started.
    package var uptime = Duration.zero
    /// Scheduled jobs that are blocked until a future time because the clock was set back.
    package var blockedSchedules: [Key] = []
    /// The warning that this host's clock differs from the cluster time.
    package var wrongClock: String?
    /// The jobs of the alerts whose commands keep failing.
    package var undeliveredAlerts: [Key] = []
    /// A member whose release precedes `Version.oldestPeer`.
    package var outdatedHost: HostName?

    package init(host: HostName, status: NodeStatus) {
        self.host = host
        self.status = status
    }

    /// The conditions that require operator action, most urgent first.
    package var problems: [FindingDocument] {
        FindingDocument.Kind.problems.compactMap { kind in
            self.describe(kind).map { FindingDocument(kind, .failure, $0.text, hint: $0.hint) }
        }
    }

    /// Warnings about conditions that have cleared or do not affect jobs yet.
    package var warnings: [FindingDocument] {
        let slowWrite = self.slowCommit.flatMap {
            self.slowDisk == nil && $0.age < Self.reportingPeriod
                ? "a disk write took \(Self.text($0.duration)), \(Self.text($0.age)) ago" : nil
        }
        let crash = (self.crashLoop == nil ? self.lastCrash : nil).map {
            "the agent exited unexpectedly in the last 10 minutes: \($0)"
        }
        return FindingDocument.warnings(
            .disk, [self.lostOutputWarning, self.lowDiskWarning, slowWrite])
            + FindingDocument.warnings(.agent, [crash])
    }

    /// The problems of this host that the cluster alerts report.
    ///
    /// Low disk space counts as a full disk, so that the alert arrives before the first write
    /// fails. A slow write counts for a while, so that fast writes in between do not hide it. It also
    /// counts until the next write, because an idle host writes too rarely to stay slow otherwise.
    var alertProblems: [HostProblem] {
        func text(_ problem: Description?) -> String? {
            problem.map { "\($0.text); \($0.hint)" }
        }
        let slowWrite = self.slowCommit.flatMap {
            $0.isLatest || $0.age < Self.slowDiskAlertPeriod
                ? "the disk of \(self.dataDirectory) is too slow: a write took "
                    + Self.text($0.duration) : nil
        }
        let texts: [(String?, ClusterAlerts.Problem)] = [
            (text(self.splitBrain ?? self.clonedHost ?? self.returnedHost), .splitBrain),
            (text(self.fullDisk) ?? self.lowDiskWarning, .diskFull),
            (text(self.stalledDisk) ?? slowWrite, .diskSlow),
            (text(self.invalidConfiguration), .invalidConfiguration),
            (self.wrongClock, .wrongClock),
        ]
        return texts.compactMap { text, kind in text.map { HostProblem(kind, $0) } }
    }

    /// The voters that are unreachable or can no longer vote.
    package var unavailableVoters: [HostName] {
        self.voters.filter { self.isRolledBack($0) || self.isUnreachable($0) }
    }

    private typealias Description = (text: String, hint: String)

    private func describe(_ kind: FindingDocument.Kind) -> Description? {
        switch kind {
        case .splitBrain: self.splitBrain
        case .hostCloned: self.clonedHost
        case .removed: self.removal
        case .noHosts: self.missingHosts
        case .lostHostRunning: self.returnedHost
        case .keyRefused: self.refusedKey
        case .noGuard: self.missingGuard
        case .diskFull: self.fullDisk
        case .diskStalled: self.stalledDisk
        case .diskSlow: self.slowDisk
        case .storeLost: self.isRemoved ? nil : EngineAdvice(self.status)?.lostStore
        case .storeUnavailable: EngineAdvice(self.status)?.unavailableStore
        case .noQuorum: self.lostQuorum
        case .onHold: self.restoreHold
        case .voterRolledBack: self.rolledBackVoter
        case .sequencesDamaged: self.damagedSequences
        case .agentCrashing: self.crashLoop
        case .configInvalid: self.invalidConfiguration
        case .recordUnreadable: self.unreadableRecord
        case .jobStuck: self.stuckJob
        case .jobKeepsLosingHost: self.repeatedlyLostJob
        case .scheduleBlocked: self.blockedSchedule
        case .alertUndelivered: self.undeliveredAlert
        case .hostOutdated: self.outdatedMember
        default: nil
        }
    }

    private var unreadableRecord: Description? {
        guard !self.unreadableRecords.isEmpty else { return nil }
        // Not everyone who may see the status may see the keys of values.
        var names = self.unreadableRecords.keys(after: nil, limit: 5)
            .filter { self.showsSecrets || $0.jobKey != nil }.map(\.recordName)
        let rest = self.unreadableRecords.count - names.count
        if rest > 0 {
            names.append(MembershipFormatter.count(rest, names.isEmpty ? "record" : "more record"))
        }
        return (
            "this host cannot read or act on what a newer version of Holdfast has written: "
                + names.joined(separator: ", "),
            APIFailure.unreadableHint + "."
        )
    }

    private var invalidConfiguration: Description? {
        guard let rejected = self.rejectedConfiguration else { return nil }
        let reason = self.showsSecrets ? rejected.reason : "\(rejected.file) cannot be used"
        return (
            "this host runs with its last good configuration: \(reason). No later change "
                + "is in effect, so access that the file revokes is still granted",
            "fix the file until 'holdfast check \(shell: rejected.file)' passes, then restart the agent "
                + "(with systemd: 'systemctl restart holdfast-agent'). The last good copy is "
                + "\(rejected.copy)."
        )
    }

    // MARK: Membership

    private var clusterName: String { self.status.configuration?.name ?? "" }
    private var voters: [HostName] { self.status.configuration?.voters.map(\.host) ?? [] }

    private func isRolledBack(_ host: HostName) -> Bool {
        guard host == self.host else { return self.rolledBackHosts.contains(host) }
        if case .amnesic = self.status.votingState { return true }
        return false
    }

    private func isUnreachable(_ host: HostName) -> Bool {
        guard host != self.host else { return false }
        return self.status.peers.first { $0.host == host }?.isUnreachable(
            for: self.status.livenessTimeout)
            ?? true
    }

    private var splitBrain: Description? {
        let hosts = Set(self.foreignHosts + self.separateHosts).sorted()
        guard !hosts.isEmpty else { return nil }
        return (
            "split brain: a separate cluster runs on \(Self.list(hosts)), so every job "
                + "may be running twice",
            "compare 'holdfast hosts' and 'holdfast events' on both sides, and choose the cluster to keep. "
                + "In the other cluster, 'holdfast remove' the hosts that are down. Then run 'holdfast leave' on each host, "
                + "and 'holdfast leave --destroy \(shell: self.clusterName)' on the last one, which sets its data aside. "
                + Self.rejoinHint
        )
    }

    private var restoreHold: Description? {
        guard self.isOnHold, !self.isRemoved else { return nil }
        return (
            "\(self.clusterName) was restored and is on hold, so it starts no job, tick, task or alert",
            "once every host of the old cluster has stopped permanently, run 'holdfast recover'."
                // On an external store, the restore may have taken over the only copy of the data.
                + (self.status.configuration?.engine == .builtin
                    ? " If this is a rehearsal, inspect the data, and end it with 'holdfast leave --destroy "
                        + "\(shell: self.clusterName)'." : "")
        )
    }

    private var clonedHost: Description? {
        let hint =
            "stop Holdfast on the machine that is the copy, and run holdfastd with --reset-data there. "
            + "The original then continues by itself."
        guard self.hostsSeeingClone.isEmpty else {
            return (
                "this host neither votes nor runs jobs, because \(Self.list(self.hostsSeeingClone)) saw "
                    + "another machine run as \(self.host), with a copy of its data directory",
                hint + " " + self.wayOutOfRefusal
            )
        }
        guard !self.clonedHosts.isEmpty else { return nil }
        return (
            "two machines run as \(Self.list(self.clonedHosts)), with copies of one data directory",
            hint
        )
    }

    /// The advice for a host whose refusers are down (M20).
    private var wayOutOfRefusal: String {
        let refusers = self.refusingHosts
        let names = Self.list(self.refusingHosts)
        let others = self.status.peers.map(\.host).filter {
            $0 != self.host && !refusers.contains($0)
        }
        let othersHaveQuorum =
            self.status.store == nil
            ? self.voters.count(where: others.contains) > self.voters.count / 2 : !others.isEmpty
        let removals = refusers.map { "'holdfast remove \(shell: $0)'" }.joined(separator: " and ")
        let step =
            othersHaveQuorum
            ? "\(removals) on another host"
            : "\(QuorumLossAdvice.command(without: refusers, self.status)) here"
        return
            "This host stays stopped until it is accepted by \(names), which must be up. Only if "
            + "that will never happen, and no other machine runs as \(self.host), run \(step)."
    }

    private static let rejoinHint =
        "To add a host again, run 'holdfast invite' on a member and 'holdfast join' on that host."

    private var removal: Description? {
        // Both sides of a split brain have removed each other.
        guard self.isRemoved, self.foreignHosts.isEmpty else { return nil }
        let leave = "run 'holdfast leave' here, which sets its data aside. " + Self.rejoinHint
        guard self.wasDeclaredLost else {
            return ("this host was removed from \(self.clusterName) and runs no jobs", leave)
        }
        return (
            "this host was removed from \(self.clusterName) and runs no jobs",
            "a recovery declared this host lost, so it may hold writes that the cluster lacks. If the "
                + "recovery ran on the wrong side, stop all hosts and continue with this copy instead: see "
                + "--adopt-data in holdfastd(8). Otherwise, " + leave
        )
    }

    /// The result of two hosts that remove each other at once, whose voters continue to vote (M12).
    private var missingHosts: Description? {
        guard self.hasLostAllServers, !self.isRemoved, self.status.configuration != nil else {
            return nil
        }
        return (
            "every host of \(self.clusterName) that could run jobs was removed, so no job runs",
            "keep \(Self.list(self.voters)) running, which still has the data. Run 'holdfast invite' here, "
                + "and 'holdfast join' on a host that is in no cluster. To use a removed host that "
                + "is not listed here, first run 'holdfast leave' there."
        )
    }

    private var returnedHost: Description? {
        guard !self.returnedHosts.isEmpty, self.foreignHosts.isEmpty, !self.isRemoved else {
            return nil
        }
        let hosts = Self.list(self.returnedHosts)
        return (
            "Holdfast is running on \(hosts), which 'holdfast recover' declared lost. "
                + "If it also ran during the recovery, jobs ran twice and this cluster lacks "
                + "its writes",
            "check 'holdfast events' on \(hosts) for work after the recovery, then run "
                + "'holdfast leave' there. " + Self.rejoinHint
        )
    }

    private var refusedKey: Description? {
        guard !self.hostsRefusingKey.isEmpty, !self.isRemoved, self.foreignHosts.isEmpty else {
            return nil
        }
        // The other hosts may have no copy of the data.
        let steps =
            self.status.quorum.isAvailable
                && self.status.configuration?.voters.map(\.host) == [self.host]
            ? [
                "run 'holdfast remove HOST' here for each of them", "then run 'holdfast rekey'",
                "then run holdfastd with --reset-data on those hosts, and join them again",
            ] : self.advice?.rejoinSteps(self.host.text) ?? []
        return (
            "this host's key is rejected by \(Self.list(self.hostsRefusingKey)): the "
                + "key file was lost, or is older than the last 'holdfast rekey'",
            "if you have the newest key file, put it into \(self.dataDirectory) and restart the "
                + "agent. Otherwise, " + steps.joined(separator: "; ") + "."
        )
    }

    private var missingGuard: Description? {
        guard self.status.session == .noGuard else { return nil }
        if let missing = MissingKernelFeature.find() {
            return ("this host cannot run jobs, because \(missing.why)", missing.next + ".")
        }
        return (
            "the guard is not running, so this host cannot run jobs",
            "start holdfast-guard. With systemd, run 'systemctl start holdfast'. If it exits, its log has the cause."
        )
    }

    private var lostQuorum: Description? {
        // A long stall of the disk ends the heartbeats, which show which voters respond.
        guard let configuration = self.status.configuration, !self.status.quorum.renewsLeases,
            !self.isRemoved, !self.status.isDiskStalled, self.refusedKey == nil,
            self.hostsSeeingClone.isEmpty
        else { return nil }
        guard self.refusingHosts.isEmpty else {
            return (
                "no quorum: this host was refused by \(Self.list(self.refusingHosts)), because an "
                    + "earlier connection had its name",
                "after a reset, wait a few seconds. " + self.wayOutOfRefusal
            )
        }
        if configuration.origin != nil, configuration.previousVoters.isEmpty,
            self.voters == [self.host], self.status.store?.problem == nil
        {
            return (
                "no quorum yet: the recovery is waiting for the old leases to expire",
                "wait \(DurationFormat.format(configuration.longestLeaseDuration)). Jobs then start automatically."
            )
        }
        if let advice = EngineAdvice(self.status) {
            guard advice.lostStore ?? advice.unavailableStore != nil else {
                return advice.lostQuorum
            }
            guard self.status.store?.problem != .notStandby else { return nil }
            return (advice.lostQuorum.text, "fix the problem with \(configuration.engine) above.")
        }
        let rolledBack = self.voters.filter(self.isRolledBack)
        let unavailable = self.unavailableVoters
        let recover = QuorumLossAdvice.command(without: unavailable, self.status)
        guard self.voters.count - rolledBack.count >= configuration.majority else {
            let survivor =
                self.voters.first { !unavailable.contains($0) }
                ?? self.status.recoverySources.first(where: \.canRecover)?.host
            return (
                "the quorum cannot return: the data on \(Self.list(rolledBack)) was rolled back",
                survivor.map {
                    "if a copy of a disk was started beside its original, only stop that copy. Otherwise "
                        + "stop holdfastd on \(Self.list(rolledBack)), then run \(recover) on \($0). "
                        + "Start the stopped hosts again and run 'holdfast leave' on each. "
                        + "That sets their data aside, with any changes that they have accepted since the rollback. "
                        + "To continue with that data instead, see --adopt-data in holdfastd(8). "
                        + Self.rejoinHint
                }
                    ?? "start every host whose data is intact, then run 'holdfast status' again. If there is none, "
                    + QuorumLossAdvice.steps(without: unavailable, self.status, self.advice) + "."
            )
        }
        // A voter that sends messages but does not respond is not lost, and `recover` would reject
        // it.
        let unreachableVoters = unavailable.filter { voter in
            let sinceLastMessage = self.status.peers.first { $0.host == voter }?.sinceLastMessage
            return !rolledBack.contains(voter)
                && sinceLastMessage.map { $0 >= self.status.livenessTimeout } ?? true
        }
        guard !unreachableVoters.isEmpty else {
            if let hint = QuorumLossAdvice.hint(self.status) {
                return ("no quorum: the new voters cannot copy the data", hint + ".")
            }
            return (
                "no quorum: the voters are reachable, but too few of them respond",
                "run 'holdfast status' on \(Self.list(self.voters)) to see why."
            )
        }
        // An unreachable member may have become a voter without this host's knowledge.
        let unreachable =
            unreachableVoters + self.status.unreachableMembers.filter { !self.voters.contains($0) }
        let stop = rolledBack.isEmpty ? "" : "stop holdfastd on \(Self.list(rolledBack)) and "
        let holders = self.status.recoverySources
        // New voters cannot start if the hosts that they copy from were lost during the change.
        let isChangeStuck = !holders.isEmpty && !holders.contains(where: \.isVoter)
        let lost = unreachableVoters + rolledBack
        let canRecover = self.voters.count - lost.count < configuration.majority || isChangeStuck
        let steps = QuorumLossAdvice.steps(without: lost, self.status, self.advice)
        return (
            "no quorum: this host cannot reach \(Self.list(unreachable))",
            "start or reconnect \(Self.list(unreachable)). Jobs then resume automatically."
                + (canRecover ? " Only if the loss is permanent, \(stop)\(steps)." : "")
        )
    }

    private var rolledBackVoter: Description? {
        // `leave` needs a quorum. Without one, `lostQuorum` has the steps.
        guard self.status.quorum.isAvailable, !self.isRemoved else { return nil }
        let hosts = Set(self.voters + [self.host]).filter(self.isRolledBack).sorted()
        guard !hosts.isEmpty else { return nil }
        return (
            "\(Self.list(hosts)) can no longer vote: the data directory was rolled back",
            "run 'holdfast leave' on \(Self.list(hosts)). " + Self.rejoinHint
        )
    }

    // MARK: Disk and agent

    private var dataDirectory: String { self.diskSpace?.directory ?? "the data directory" }

    private var fullDisk: Description? {
        guard let space = self.diskSpace,
            space.freeBytes < Self.fullDiskBytes || !space.hasFreeInodes
        else { return nil }
        return (
            "the disk is full" + (space.hasFreeInodes ? "" : " (no free inodes)")
                + ", and this host stops working when a write fails",
            "free space on the file system of \(space.directory). Do not delete files in that "
                + "directory."
        )
    }

    private var lowDiskWarning: String? {
        guard let space = self.diskSpace, self.fullDisk == nil,
            space.freeBytes < min(Self.lowDiskBytes, space.totalBytes / 4)
        else { return nil }
        return "low disk space: \(space.freeBytes >> 20) MiB free for \(space.directory)"
    }

    private var stalledDisk: Description? {
        guard let directory = self.status.isDiskStalled ? self.dataDirectory : self.stalledDirectory
        else { return nil }
        return (
            "disk writes are stalled in \(directory). After about 10 s, this host gives up the jobs "
                + "that another host can run, and drops output that it cannot write",
            "check that disk and the kernel log. The host resumes when the disk responds."
        )
    }

    private var slowDisk: Description? {
        guard let commit = self.slowCommit, commit.isLatest, commit.age < Self.slowDiskPeriod,
            !self.status.isDiskStalled
        else { return nil }
        return (
            "the disk is too slow: the last write took \(Self.text(commit.duration)), so changes "
                + "may time out",
            "reduce the load on the disk of \(self.dataDirectory), or use a faster disk. The next "
                + "fast write clears this problem."
        )
    }

    private var damagedSequences: Description? {
        guard let failure = self.sequenceFailure, let advice = self.advice else { return nil }
        return (
            "this host cannot use its sequence database: \(failure.why)",
            advice.hintForSequences(failure, hasOtherHosts: !self.status.peers.isEmpty)
        )
    }

    /// The reason for the last crash, which can name the key of a value.
    private var lastCrash: String? {
        self.crashes.last.map { self.showsSecrets ? $0 : "see the agent's log" }
    }

    private var crashLoop: Description? {
        guard let reason = self.lastCrash, self.crashes.count >= Self.crashLoopCount,
            self.uptime < Self.crashLoopPeriod
        else {
            return nil
        }
        return (
            "the agent exited unexpectedly \(self.crashes.count) times in the last 10 minutes. "
                + "Last reason: \(reason)",
            "find the cause in the log of holdfastd. With systemd, run "
                + "'journalctl -u holdfast-agent'. A minute without an exit clears this problem."
        )
    }

    // MARK: Jobs and schedules

    private var stuckJob: Description? {
        // The list is out of date once the guard that reported it is gone.
        guard !self.stuckKeys.isEmpty, self.status.session != .noGuard else { return nil }
        return (
            "processes of \(Self.list(self.stuckKeys.sorted())) were killed but have "
                + "not exited. Until they do, their job or lock stays in use and this host "
                + "cannot replace an expired lease",
            "run 'ps -eo stat,pid,wchan:32,comm' and find the processes in state D. Repair the "
                + "disk or file system that they are blocked on, or reboot this host."
        )
    }

    private var repeatedlyLostJob: Description? {
        let keys = self.repeatedlyLostJobs.sorted()
        guard let first = keys.first else { return nil }
        return (
            "hosts or guards keep failing right after they start \(Self.list(keys))",
            "a job may be the cause, for example by exhausting memory. Check its logs, and stop it "
                + "with 'holdfast stop \(shell: first)'."
        )
    }

    private var blockedSchedule: Description? {
        guard let key = self.blockedSchedules.min() else { return nil }
        let others = self.blockedSchedules.count - 1
        return (
            "the schedule of \(key)\(others > 0 ? " and \(others) more" : "") is blocked, because "
                + "the clock was set back",
            "if the clock is correct now, run 'holdfast resume \(shell: key)'. "
                + "Ticks that ran early then run again. 'holdfast ps --failed' lists all affected jobs."
        )
    }

    private var outdatedMember: Description? {
        guard let host = self.outdatedHost else { return nil }
        return (
            "\(host) has a version before \(Version.oldestPeer), so deployments are refused",
            "upgrade that host, or run 'holdfast remove \(shell: host)'."
        )
    }

    private var undeliveredAlert: Description? {
        guard !self.undeliveredAlerts.isEmpty else { return nil }
        return (
            "an alert command keeps failing: \(Self.list(self.undeliveredAlerts))",
            "run 'holdfast alert list' to see the undelivered alerts and the errors."
        )
    }

    private static func list(_ hosts: [HostName]) -> String {
        hosts.map(\.text).joined(separator: ", ")
    }

    private static func list(_ keys: [Key]) -> String {
        let more = keys.count > 5 ? ["\(keys.count - 5) more"] : []
        return (keys.prefix(5).map(\.text) + more).joined(separator: ", ")
    }

    private static func text(_ duration: Duration) -> String {
        DurationFormat.format(.milliseconds(duration.wholeNanoseconds / 100_000_000 * 100))
    }
}
