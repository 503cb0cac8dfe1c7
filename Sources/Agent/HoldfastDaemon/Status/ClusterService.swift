import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import HoldfastSpec
import HoldfastTrust

/// Serves the API requests for the host list, the cluster status and events.
///
/// Confined to the API loop.
final class ClusterService {
    let context: APIServiceContext
    private let startedAt = ContinuousClock.now
    var node: APILoopNodeClient { self.context.node }
    private var hostInfo: HostInfo { self.context.hostInfo }
    private var health: NodeHealth { self.node.cache.health }
    private var lease: LeaseSettings { self.health.status.lease }

    init(_ context: APIServiceContext) { self.context = context }

    func hosts(_ completion: @escaping ReplyHandler<HostList>) {
        // Every host knows the members, although not always their jobs.
        self.context.requireCompleteCacheIfQuorum(
            "cannot list the hosts", { completion(.failure($0)) }
        ) {
            completion(.success(self.hostList()))
        }
    }

    private func hostList() -> HostList {
        let cache = self.node.cache
        let now = NodeDriver.now()
        var running: [HostName: Int] = [:]
        for (key, cached) in cache.keys {
            guard let holder = cached.record.holder, !cache.isClosed(holder.session),
                cached.record.isListed(key) || cached.record.isTemplateKey
            else { continue }
            running[holder.session.host, default: 0] += 1
        }
        let standbys = Set(EngineAdvice(cache.health.status)?.standbys ?? [])
        let members = cache.hosts.map { host in
            var document = self.describe(host, cache, now, running: running[host] ?? 0)
            if standbys.contains(host) { document.isStandby = true }
            return document
        }
        let time = cache.clusterTime(at: now).milliseconds
        let removed = cache.hostRecords.filter { host, record in
            !record.isMember && !cache.hosts.contains(host)
                && time - record.since.milliseconds < Self.removedHostRetentionMilliseconds
        }
        let former = removed.map { host, record in
            HostDocument(
                host: host.text, state: .removed, address: record.address, isSelf: false,
                running: running[host] ?? 0, removedAt: Timestamp.format(record.since))
        }
        var list = HostList(hosts: (members + former).sorted { $0.host < $1.host })
        list.warning = self.node.faultToleranceWarning()
        if let register = cache.firstUnreadable(under: .allKeys) {
            let text =
                "the counts of jobs may be too low: " + APIFailure.unreadable("", register).why
            list.warning = list.warning.map { "\(text). Also, \($0)" } ?? text
        }
        return list
    }

    /// How long a removed host stays in the host list: 30 days.
    private static let removedHostRetentionMilliseconds: Int64 = 30 * 86_400_000

    private func describe(
        _ host: HostName, _ cache: ClusterCache, _ now: EventTime, running: Int
    ) -> HostDocument {
        let record = cache.sessions[host]?.record
        let silence = cache.silence(of: host, at: now)
        let peer = cache.health.status.peers.first { $0.host == host }
        var document = HostDocument(
            host: host.text, state: .neverSeen, epoch: record?.epoch,
            address: cache.members.first { $0.host == host }?.address ?? "",
            isSelf: host == self.hostInfo.host, lastSeenSeconds: peer?.sinceLastMessage?.inSeconds,
            running: running)
        document.key = cache.members.first { $0.host == host }.map { "\($0.key ?? $0.acceptor)" }
        document.isVoter = cache.configuration?.voter(host) != nil
        if cache.isWitness(host) { document.isWitness = true }
        if cache.health.status.replica == host { document.isReplica = true }
        document.timeZone = record?.timeZone
        document.version =
            host == self.hostInfo.host
            ? self.hostInfo.version : record.flatMap { $0.release.isEmpty ? nil : $0.release }
        if let drain = cache.hostRecords[host]?.drain,
            drain.until.map({ $0 > cache.clusterTime(at: now) }) ?? true
        {
            document.isDrained = true
            document.drainedUntil = drain.until.map(Timestamp.format)
        }
        guard let record else { return document }
        for label in record.details?.labels ?? [] { document.labels[label.name] = label.value }
        if !record.isOpen {
            document.state = .down
        } else if host != self.hostInfo.host, let silence,
            silence > self.lease.heartbeatInterval.scaled(by: 2.5)
        {
            document.state = .suspected
        } else {
            document.state = .up
            document.roundTripSeconds = peer?.roundTrip?.inSeconds
        }
        return document
    }

    /// Reports the status.
    ///
    /// With `showsSecrets`, it may quote the host configuration.
    /// With `checksJobs`, a non-voter first fetches all jobs, and reports on them like a voter.
    func status(
        showsSecrets: Bool = false, checksJobs: Bool = false,
        _ completion: @escaping ReplyHandler<StatusDocument>
    ) {
        // Any later refresh would drop the warnings.
        func reply() {
            self.node.refresh(.warnings) {
                completion(
                    .success(
                        self.statusDocument(showsSecrets: showsSecrets, needsAllJobs: checksJobs)))
            }
        }
        guard checksJobs, !self.node.isCacheComplete,
            self.health.status.quorum.isAvailable
        else { return reply() }
        self.context.refreshAll { _ in reply() }
    }

    /// Reports the status without reading any job.
    func hostStatus(showsSecrets: Bool, _ completion: @escaping ReplyHandler<StatusDocument>) {
        self.node.refresh(.warnings) {
            completion(
                .success(
                    self.statusDocument(
                        showsSecrets: showsSecrets, readsJobs: false, needsAllJobs: false)))
        }
    }

    /// Returns the status as of the last refresh, without valid job counts.
    ///
    /// Counting takes most of the time, and the dashboard derives the state of each job itself.
    func statusWithoutJobCounts() -> StatusDocument {
        self.statusDocument(countsJobs: false, needsAllJobs: true)
    }

    /// The diagnosis of this host as of the last refresh, without the problems of jobs.
    var hostDiagnosis: HostDiagnosis {
        var diagnosis = self.node.diagnosis
        diagnosis.crashes = self.hostInfo.crashHistory?.recentReasons(at: WallClock.read()) ?? []
        diagnosis.uptime = .now - self.startedAt
        diagnosis.wrongClock = self.health.wrongClock
        diagnosis.outdatedHost = self.node.cache.host(earlierThan: Version.oldestPeer)
        diagnosis.advice = self.hostInfo.advice
        diagnosis.sequenceFailure = self.hostInfo.sequences?.storageFailure.withLock { $0 }
        return diagnosis
    }

    private func statusDocument(
        showsSecrets: Bool = false, readsJobs: Bool = true, countsJobs: Bool = true,
        needsAllJobs: Bool
    )
        -> StatusDocument
    {
        let cache = self.node.cache
        let now = NodeDriver.now()
        let status = cache.health.status
        var jobs = StatusDocument.JobCounts()
        let builder = self.context.documentBuilder
        var diagnosis = self.hostDiagnosis
        diagnosis.showsSecrets = showsSecrets
        let time = cache.clusterTime(at: now)
        let keys = readsJobs ? cache.keys : .init()
        diagnosis.blockedSchedules = keys.compactMap {
            $0.value.record.scheduleBlockedUntil(at: time) == nil ? nil : $0.key
        }
        diagnosis.repeatedlyLostJobs = keys.compactMap {
            Self.isRepeatedlyLost($0.value.record, at: time) ? $0.key : nil
        }
        // A host with an incomplete cache counts only its own jobs.
        let isLocalOnly = !(needsAllJobs ? cache.health.isCacheComplete : cache.isComplete)
        diagnosis.undeliveredAlerts = (isLocalOnly || !readsJobs ? [] : cache.undeliveredAlerts)
            .filter { $0.record.recentExitTimes.count > 1 || !$0.record.shouldRun }.map(\.key)
        let problems = diagnosis.problems
        var failures: [(Key, RunOutcome)] = []
        var overdue: [(Key, String)] = []
        var failedServices: [(Key, String)] = []
        for (key, cached) in keys
        where !isLocalOnly || cached.record.holder?.session.host == self.hostInfo.host {
            guard countsJobs || cached.record.lastOutcome.map(Self.hasNotableCause) == true,
                cached.record.isListed(key)
            else { continue }
            let phase = builder.phase(key, cached.record)
            let failure = builder.failure(key, cached.record)
            let hasFailure = failure != nil
            if let failure, failure.kind == .overdue, !diagnosis.blockedSchedules.contains(key) {
                overdue.append((key, failure.text))
            }
            // A frozen lock holder does not count as a paused job.
            let isHeld = cached.record.lock != nil && phase == .frozen
            if cached.record.isTemplate {
                jobs.running += cache.templateKeys[key]?.runningCount ?? 0
            }
            Self.count(isHeld ? .locked : .init(phase: phase, hasFailure: hasFailure), in: &jobs)
            if let reason = cached.record.serviceFailure { failedServices.append((key, reason)) }
            guard hasFailure || builder.warning(cached.record) != nil else { continue }
            if let last = cached.record.lastOutcome, Self.hasNotableCause(last) {
                failures.append((key, last))
            }
        }
        let quorum = StatusDocument.Quorum(
            have: status.quorum.reachable, need: status.quorum.required, of: status.quorum.total,
            ok: status.quorum.isAvailable, lostSeconds: status.quorumLostFor?.inSeconds)
        var document = StatusDocument(
            cluster: status.configuration?.name ?? "",
            clusterID: status.configuration?.cluster.description, host: self.hostInfo.host.text,
            version: self.hostInfo.version, quorum: quorum,
            missing: self.missingHosts(status, cache, now), voterState: self.voteState(status),
            session: Self.session(status),
            containment: status.containment?.description ?? "no guard", users: self.hostInfo.users,
            jobs: jobs,
            loop: StatusDocument.LeaseLoop(longestWaitSeconds: self.node.loopLag.longest.inSeconds),
            summary: StatusFormatter.summary(
                status, jobs, problems: problems, isLocalOnly: isLocalOnly))
        document.add(problems + self.warnings(status) + diagnosis.warnings)
        func warn(_ kind: FindingDocument.Kind, _ texts: [String]) {
            document.add(FindingDocument.warnings(kind, texts))
        }
        warn(.agent, self.loopLagWarnings(now))
        warn(.jobs, Self.warnings(about: failures) + Self.warnings(aboutOverdue: overdue))
        warn(.jobs, Self.warnings(aboutFailedServices: failedServices))
        if readsJobs { warn(.jobs, Self.dependencyWarnings(cache)) }
        warn(.members, Self.drainWarnings(cache, at: now))
        document.window = readsJobs ? cache.maintenanceWindow(at: time) : nil
        if readsJobs, cache.health.isCacheComplete {
            let pools = builder.mixedPools.sorted()
            document.deployments = cache.deployments.rows.filter(\.isOpen).map(
                { DeploymentDocument($0, self.node.cache) })
            document.mixedPools = pools.map(\.text)
            warn(.jobs, Self.kindWarnings(cache, at: time))
            let failed = cache.failedDeployments(at: time).filter { !$0.isOpen }
            warn(.jobs, failed.suffix(Self.maxFailureWarnings).map(\.summary))
            warn(
                .jobs,
                pools.prefix(Self.maxFailureWarnings).map(ClusterCache.warning(aboutMixedPool:)))
        }
        if cache.isWitness(self.hostInfo.host) { document.summary += "; this host is a witness" }
        if status.quorum.isAvailable, isLocalOnly,
            needsAllJobs || status.configuration?.voter(self.hostInfo.host) != nil
        {
            document.loading = true
            document.summary += "; still loading the cluster's state"
        }
        let portErrors = self.node.portErrors.sorted { $0.key < $1.key }.flatMap(\.value)
        document.portErrors = portErrors.isEmpty ? nil : portErrors
        document.configurationFile = self.hostInfo.configurationFile
        document.engine = EngineAdvice(status)?.document
        document.replica = status.replica?.text
        document.guardPrivileges = self.node.guardPrivileges
        document.address = self.node.addresses.map { "\($0.advertised)" }
        return document
    }

    /// The maximum number of failed jobs that `holdfast status` names.
    private static let maxFailureWarnings = 3

    /// Returns whether Holdfast or the kernel ended a run for a reason that its log does not show.
    private static func hasNotableCause(_ run: RunOutcome) -> Bool {
        run.cause.isSupervisionFailure || run.cause == .outOfMemory
            || (run.cause != .spontaneous && run.details.wasKilledAfterGrace)
    }

    /// Returns a reminder of the drained hosts, because a drain has no end by default.
    private static func drainWarnings(_ cache: ClusterCache, at now: EventTime) -> [String] {
        let time = cache.clusterTime(at: now)
        let drained = cache.hosts.filter { cache.hostRecords[$0]?.isDrained(at: time) == true }
        guard let first = drained.first else { return [] }
        let others = drained.count - 1
        let subject =
            others == 0
            ? "\(first) is" : "\(first) and \(MembershipFormatter.count(others, "more host")) are"
        return ["\(subject) drained; after the maintenance, run 'holdfast undrain \(shell: first)'"]
    }

    /// Returns warnings about the running jobs that could not start again.
    private static func dependencyWarnings(_ cache: ClusterCache) -> [String] {
        let blocked = cache.keys.compactMap { key, cached in
            cache.restartObstacles(ofRunning: key, cached.record).first.map { (key, $0) }
        }
        return Self.limited(blocked, "could not start again; run 'holdfast ps'") {
            "job '\($0)' \($1.obstacleText)"
        }
    }

    /// Returns warnings about the jobs that may be of another kind than their users have meant (C45).
    private static func kindWarnings(_ cache: ClusterCache, at time: WallTime) -> [String] {
        let open = cache.openKinds.map { ($0.key, $0) }
        let loops = cache.keys.compactMap { key, cached in
            cached.record.isLooping(at: time) ? (key, ()) : nil
        }
        return Self.limited(open, "may need a 'type'") { "\($1.problem); \($1.remedy)" }
            + Self.limited(loops, "may end at once and start again") { key, _ in
                "job '\(key)' ends at once and is started again; \(KeyRecord.loopRemedy)"
            }
    }

    private static func warnings(about failures: [(Key, RunOutcome)]) -> [String] {
        Self.limited(failures, "ended abnormally; run 'holdfast ps'") {
            "job '\($0)' ended on \($1.session.host): \($1.explanation ?? "")"
        }
    }

    private static func warnings(aboutFailedServices jobs: [(Key, String)]) -> [String] {
        Self.limited(jobs, "failed while running; run 'holdfast ps'") {
            "job '\($0)' keeps running, but has failed: \($1)"
        }
    }

    private static func warnings(aboutOverdue jobs: [(Key, String)]) -> [String] {
        Self.limited(jobs, "fell overdue; run 'holdfast ps'") {
            "job '\($0)': \($1); see 'holdfast why \(shell: $0)'"
        }
    }

    /// Describes the first few jobs, and counts the others in a sentence that ends with `rest`.
    private static func limited<Detail>(
        _ jobs: [(Key, Detail)], _ rest: String, _ text: (Key, Detail) -> String
    ) -> [String] {
        let hidden = jobs.count - Self.maxFailureWarnings
        return jobs.sorted { $0.0 < $1.0 }.prefix(Self.maxFailureWarnings).map(text)
            + (hidden > 0 ? ["\(MembershipFormatter.count(hidden, "more job")) \(rest)"] : [])
    }

    private static func count(
        _ state: KeyDocument.State, in jobs: inout StatusDocument.JobCounts
    ) {
        switch state {
        case .running, .stopping: jobs.running += 1
        case .frozen: jobs.frozen += 1
        case .pending: jobs.pending += 1
        case .starting: jobs.starting = (jobs.starting ?? 0) + 1
        case .scheduled: jobs.scheduled += 1
        case .backoff: jobs.backoff += 1
        case .stopped: jobs.stopped += 1
        case .finished: jobs.finished = (jobs.finished ?? 0) + 1
        case .failed: jobs.failed += 1
        case .locked: jobs.locked += 1
        case .unknown: break
        }
    }

    /// Returns whether the job's last three runs were lost early and no run has lasted a minute
    /// since (C12).
    private static func isRepeatedlyLost(_ record: KeyRecord, at time: WallTime) -> Bool {
        guard record.losses >= 3, record.shouldRun else { return false }
        return record.holder.map { time.milliseconds - $0.since.milliseconds < 60_000 } ?? true
    }

    private static func session(_ status: NodeStatus) -> StatusDocument.Session {
        switch status.session {
        case .noGuard: StatusDocument.Session(epoch: 0, state: "no guard")
        case .forming: StatusDocument.Session(epoch: 0, state: "none")
        case .opening: StatusDocument.Session(epoch: 0, state: "opening")
        case .serving(let epoch, let left):
            StatusDocument.Session(
                epoch: epoch,
                state: status.isFenced ? "frozen" : left == nil ? "expired" : "open",
                leaseRemainingSeconds: left?.inSeconds,
                leaseTermSeconds: status.lease.leaseDuration.inSeconds)
        case .ending: StatusDocument.Session(epoch: 0, state: "ending")
        }
    }

    private func voteState(_ status: NodeStatus) -> String {
        guard status.configuration?.voter(self.hostInfo.host) != nil else { return "none" }
        return switch status.votingState {
        case .forming: "none"
        case .verifying: "verifying"
        case .voting: "voting"
        case .amnesic: "rolled-back"
        }
    }

    /// A warning if the cluster does not expect this host's key, or a key rotation is incomplete
    /// (M17).
    private var keyWarning: String? {
        let cache = self.node.cache
        guard let key = self.hostInfo.security?.key,
            let localMember = cache.members.first(where: { $0.host == self.hostInfo.host })
        else { return nil }
        let recorded = localMember.key ?? localMember.acceptor
        if key.replaces(recorded) {
            return "the old key of this host still works; the agent revokes it as soon as there is "
                + "a quorum"
        }
        guard recorded == key.fingerprint else {
            // Other hosts, if any, reject the key, and `HostDiagnosis` reports the repair steps.
            return "the key of this host is not the one that the cluster has recorded"
                + (cache.hosts.count == 1 ? "; run 'holdfast rekey'" : "")
        }
        let behind = cache.health.keysKnownToPeers.filter { $0.value != recorded }.keys.sorted()
        guard !behind.isEmpty else { return nil }
        return "these hosts may accept this host's old key until they reconnect: "
            + behind.map(\.text).joined(separator: ", ")
    }

    private var zoneWarning: String? {
        let cache = self.node.cache
        guard let configuration = cache.configuration else { return nil }
        var zones: [HostName: String] = [:]
        for host in cache.hosts {
            zones[host] =
                cache.sessions[host]?.record.details?.labels.first { $0.name == "zone" }?.value
        }
        return FaultToleranceCheck.zoneWarning(
            voters: configuration.voters.map(\.host), zones: zones,
            areVotersNamed: configuration.areVotersNamed)
    }

    private func warnings(_ status: NodeStatus) -> [FindingDocument] {
        var warnings =
            FindingDocument.warnings(.configuration, self.hostInfo.warnings)
            + FindingDocument.warnings(.time, self.health.warnings)
            + self.node.warnings.values.joined().sorted { $0.text < $1.text }
        func warn(_ kind: FindingDocument.Kind, _ text: String?) {
            warnings += FindingDocument.warnings(kind, [text])
        }
        let cutOff = status.peers.filter {
            $0.reachedBy != nil && $0.isUnreachable(for: status.livenessTimeout)
        }
        if let peer = cutOff.first, let voter = peer.reachedBy {
            let others =
                cutOff.count > 1
                ? " The same applies to \(MembershipFormatter.count(cutOff.count - 1, "more host"))."
                : ""
            warn(
                .address,
                "the link between \(self.hostInfo.host) and \(peer.host) is broken. \(peer.host) is up and "
                    + "reaches \(voter), so its jobs continue, but their ports and logs are unavailable here. "
                    + "Check the network and the firewalls between the two hosts.\(others)")
        }
        warn(.members, self.node.faultToleranceWarning())
        let cache = self.node.cache
        let stalled = cache.hosts.filter { host in
            guard host != self.hostInfo.host, let record = cache.sessions[host]?.record else {
                return false
            }
            return record.isOpen && record.candidate(host).hasFailedDisk
        }
        if !stalled.isEmpty {
            let names = stalled.map(\.text).joined(separator: ", ")
            warn(.disk, "disk writes are stalled on \(names); run 'holdfast status' there")
        }
        let sequences = cache.entries.dropSortedPrefix { $0.bucket < .sequences }.prefix {
            $0.key.bucket == .sequences
        }
        if let name = sequences.first(where: { $0.value.record.fence > 0 })?.key.key {
            warn(
                .sequences,
                "sequence '\(name)' is held after a recovery, and issues no numbers; see 'holdfast seq list \(shell: name)'"
            )
        }
        warn(.members, self.zoneWarning)
        if let engine = self.hostInfo.store?.engine, status.configuration?.engine == .builtin {
            warn(
                .configuration,
                "'engine' has no effect, because the cluster was created without \(engine). To "
                    + "move it there, use 'holdfast backup' and 'holdfast init --from'")
        }
        warn(.engine, EngineAdvice(status)?.outageToleranceWarning)
        warn(.engine, status.store?.warning)
        warn(.members, self.keyWarning)
        if case .verifying(let responses, let need) = status.votingState, responses < need,
            status.store == nil
        {
            warn(
                .members,
                "this host cannot vote until other voters confirm that its data "
                    + "directory is up to date (\(need - responses) more needed)")
        }
        if !status.quorum.isAvailable, !status.peers.isEmpty,
            status.peers.allSatisfy({ $0.sinceLastMessage == nil })
        {
            warn(
                .address,
                "no other host has been reachable since this agent started. If their "
                    + "addresses changed, run 'holdfast reach ADDRESS'. If all were replaced, "
                    + "run 'holdfast invite' on a new host and 'holdfast join' here"
            )
        }
        if let containment = status.containment, containment != .cgroup {
            warn(
                .processTrees,
                "containment is '\(containment)', so a process that detaches from its parent may "
                    + "outlive its job. Cgroups are not used because "
                    + (status.cgroupFailure ?? "the guard cannot use them; see its log"))
        }
        let host = self.hostInfo.host
        if self.node.cache.sessions[host]?.record.candidate(host).lacksCgroups == true {
            warn(
                .jobs,
                "this host starts no jobs without cgroups, unless its configuration "
                    + "has 'allow: {without_cgroups: [jobs]}'")
        }
        return warnings
    }

    /// Returns a warning if the lease loop was delayed in the last ten minutes.
    private func loopLagWarnings(_ now: EventTime) -> [String] {
        guard let delay = self.node.loopLag.last else { return [] }
        let ago = Duration.milliseconds(now.wall.milliseconds - delay.at.milliseconds)
        guard ago < Self.lagWarningPeriod else { return [] }
        let late = Double(delay.duration.wholeNanoseconds / 10_000_000) / 100
        return [
            "lease renewal was delayed by \(late) s (\(delay.cause)) "
                + "\(DurationFormat.format(.seconds(ago.components.seconds))) ago. Jobs on this "
                + "host are frozen after \(self.lease.hardDeadline.inSeconds) s without a renewal"
        ]
    }

    private static let lagWarningPeriod = Duration.seconds(600)

    /// Returns the peers that are unreachable or whose session has ended.
    private func missingHosts(
        _ status: NodeStatus, _ cache: ClusterCache, _ now: EventTime
    ) -> [StatusDocument.MissingHost] {
        status.peers.filter { cache.hosts.contains($0.host) }.compactMap { peer in
            let session = cache.sessions[peer.host]
            let isGone = session.map { !$0.record.isOpen } ?? false
            guard isGone || peer.isUnreachable(for: status.livenessTimeout),
                status.session != .forming
            else { return nil }
            let goneFor =
                isGone ? session.map { now.clocks.holderElapsed(since: $0.learnedAt) } : nil
            let takenOver =
                session.map { Self.failoverCount(from: $0.record, peer.host, cache) } ?? 0
            return StatusDocument.MissingHost(
                host: peer.host.text, lastSeenSeconds: peer.sinceLastMessage?.inSeconds,
                lastResponseSeconds: peer.sinceLastResponse?.inSeconds,
                downSeconds: goneFor?.inSeconds,
                takenOver: takenOver,
                text: StatusFormatter.missing(
                    peer, goneFor: goneFor, isLeaving: session?.record.phase == .closed(.byHolder),
                    takenOver: takenOver, silence: status.livenessTimeout))
        }
    }

    /// Returns the number of keys that were last held by a host's ended session and now have a new
    /// holder.
    private static func failoverCount(
        from session: SessionRecord, _ host: HostName, _ cache: ClusterCache
    ) -> Int {
        guard !session.isOpen else { return 0 }
        let ended = SessionID(host: host, epoch: session.epoch)
        return cache.keys.count { key, cached in
            cached.record.lastOutcome?.session == ended && cached.record.holder != nil
                && cached.record.isListed(key)
        }
    }

}
