import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import HoldfastSessions
import HoldfastSpec
import SystemPackage

/// Builds the API documents for jobs and locks from their chosen records.
struct KeyDocumentBuilder {
    let cache: ClusterCache
    let host: HostName
    let now: EventTime
    let candidates: [PlacementOrder.Candidate]
    let mixedPools: Set<Key>

    private var status: NodeStatus { self.cache.health.status }
    private var time: WallTime { self.cache.clusterTime(at: self.now) }

    /// Creates a builder for the current state of the cache.
    ///
    /// - Parameters:
    ///   - cache: This host's cached records and health.
    ///   - hostInfo: Static information about this host.
    ///   - now: The time of the request.
    init(_ cache: ClusterCache, _ hostInfo: HostInfo, at now: EventTime) {
        self.cache = cache
        self.host = hostInfo.host
        self.now = now
        self.candidates = cache.candidates(at: now)
        self.mixedPools = cache.health.isCacheComplete ? Set(cache.mixedPools) : []
    }

    func describe(_ key: Key, _ record: KeyRecord?, basis: KeyDocument.Basis, withJob: Bool = true)
        -> KeyDocument
    {
        guard let record else {
            return KeyDocument(key: key.text, state: .unknown, basis: basis, desiredState: .absent)
        }
        let timer = ScheduleTickDocumentBuilder(key, record, self.cache, at: self.now)
        let nextTick = timer?.secondsUntilNextRun
        let (state, reason) = self.phaseAndReason(key, record, timer, nextTick)
        var document = KeyDocument(
            key: key.text, state: state, reason: reason, basis: basis,
            job: withJob ? record.job.map { JobDocument($0.spec) } : nil,
            desiredState: record.job.map { $0.isWanted ? .running : .stopped } ?? .absent,
            restarts: UInt64(record.restarts),
            last: record.lastOutcome.map { RunDocument($0, includesOutput: false) })
        document.waitCause = self.waitCause(key, record)
        if record.job?.isStoppedByUser == true {
            document.stoppedBy = record.isStoppedByWindow ? .window : .user
        }
        if record.isPaused(at: self.time) {
            document.pausedBy = record.ownPause?.lasts(beyond: self.time) == true ? .user : .window
        }
        if case .launchFailed(let step, let number)? = record.lastOutcome?.termination {
            document.last?.message = Self.reason(step, number, of: record)
        }
        if let addresses = record.job?.spec.placement.addresses, !addresses.isEmpty {
            document.address = addresses.map(\.description)
        }
        if let port = record.job?.spec.port {
            document.port = port.name
            let pairs = port.extraPorts.map { ($0.name, Int($0.listen)) }
            document.extraPorts = pairs.isEmpty ? nil : Dictionary(pairs) { $1 }
        }
        document.revision = record.job?.revision?.number
        document.set = record.job?.revision?.set
        if record.job?.spec.role == .operator { document.role = "operator" }
        if record.kind == .queue || (!record.isInUse && self.cache.tasks[key]?.isDone == false) {
            document.tasks = self.queue(key, record)
            document.last = nil
        }
        if record.isTemplate || (record.job == nil && self.cache.stoppingKeyCount(of: key) > 0) {
            document.instances = self.instances(of: key, record)
        }
        if record.isTemplateKey { document.template = key.template?.text }
        document.failure = self.failure(key, record).map {
            KeyDocument.Failure(self.cache.explain($0, of: key, record))
        }
        let obstacles = self.cache.restartObstacles(ofRunning: key, record)
        document.blockedBy = obstacles.isEmpty ? nil : obstacles.map(\.key.text)
        document.warning =
            record.serviceFailure ?? obstacles.first?.obstacleText ?? self.warning(record)
        document.move = self.move(key, record)
        document.work = self.cache.unfinishedWork(of: key, record, at: self.now).map {
            KeyDocument.Work(host: $0.host.text, id: $0.id, follows: $0.predecessors.map(\.text))
        }
        if let move = document.move, move.state == .failed, record.move?.drain != nil,
            state == .running,
            move.from == record.holder?.session.host.text
        {
            document.warning = "stays on drained host \(move.from), because \(move.reason ?? "")"
        }
        let failure = document.addsFailureToReason ? document.failure : nil
        if record.isTemplate {
            let parts = [reason, failure?.message, document.warning]
            document.reason = parts.compactMap(\.self).joined(separator: "; ")
        } else if let problem = failure?.message ?? document.warning {
            let namesBlock =
                failure?.kind == .overdue && record.scheduleBlockedUntil(at: self.time) != nil
            let namesWait =
                failure?.kind == .notStarted
                && [.dependency, .noMatchingHost].contains(document.waitCause)
            let isRedundant = namesBlock || namesWait
            document.reason = problem + (isRedundant ? "" : reason.map { "; " + $0 } ?? "")
        }
        if record.job?.spec.dependencies.isEmpty == false,
            state == .pending || self.cache.hasWaitingTick(key, record, at: self.now)
        {
            let dependencies = self.cache.unmetDependencies(of: key, record, at: self.time).map(
                \.key.text)
            document.waitingFor = dependencies.isEmpty ? nil : dependencies
        }
        self.describeProgress(key, record, in: &document)
        self.describeDeployment(key, record, in: &document)
        if state == .running, self.cache.condition(of: key, record, at: self.now) == .works {
            document.works = true
        }
        document.description = record.job?.spec.summary
        document.readyTimeoutSeconds = record.job?.spec.readinessLimit?.inSeconds
        document.timeZone = record.job?.spec.schedule?.zone
        if record.kind == .task { document.last = nil }
        if let lock = record.lock { self.describe(lock, in: &document) }
        if let holder = record.holder, !self.cache.isClosed(holder.session) {
            document.host = holder.session.host.text
            document.token = record.token
            document.session = "\(holder.session)"
            document.since = Timestamp.format(holder.since)
            if case .running(let processID) = holder.phase, !state.isWaiting {
                document.pid = processID
                document.ready = holder.isReady && !holder.isStopping
            }
            if holder.session.host == self.host,
                case .serving(_, let left) = self.status.session
            {
                document.leaseRemainingSeconds = left?.inSeconds
            }
        }
        if state.isWaiting, let left = self.remainingBackoff(key, record), left > .zero {
            document.nextAttemptSeconds = left.inSeconds
        }
        if state.isWaiting, record.isScheduled, !record.shouldRun {
            document.nextTickSeconds = nextTick
        }
        return document
    }

    private func instances(of template: Key, _ record: KeyRecord) -> KeyDocument.Instances {
        var counts = KeyDocument.Instances()
        guard let index = self.cache.templateKeys[template] else { return counts }
        counts.running = index.runningCount
        counts.starting = index.startingCount
        counts.failed = index.failed.count
        counts.stopped = index.stoppedCount
        counts.outdated = index.heldCount { record.keepsRunning($0) && !record.starts($0) }
        return counts
    }

    /// Returns the move of a template's key off a drained host, which is complete once the key is forgotten.
    func drainMove(ofTemplateKey record: KeyRecord) -> KeyDocument.Move? {
        guard let session = record.holder?.session, let spec = record.job?.spec,
            self.cache.hostRecords[session.host]?.isDrained(at: self.time) == true
        else { return nil }
        let mayLeave = self.candidates.contains { PlacementOrder.isEligible($0, spec.placement) }
        return KeyDocument.Move(
            state: mayLeave ? .moving : .blocked, from: session.host.text,
            reason: mayLeave ? nil : "no other available host matches")
    }

    private func move(_ key: Key, _ record: KeyRecord) -> KeyDocument.Move? {
        guard !record.isTemplateKey else { return self.drainMove(ofTemplateKey: record) }
        func drain(of host: HostName) -> UInt64? {
            self.cache.hostRecords[host].flatMap {
                $0.drain != nil && $0.isDrained(at: self.time) ? $0.drainCount : nil
            }
        }
        let host = record.holder?.session.host
        let mustLeave = host.flatMap(drain) != nil && record.isMovable
        let queued = mustLeave ? host.map { KeyDocument.Move(state: .waiting, from: $0.text) } : nil
        guard let move = record.move else { return queued }
        // A new drain, or the end of one, makes the earlier results obsolete.
        let isCurrent = move.drain == drain(of: move.origin)
        var result = KeyDocument.Move(state: .failed, from: move.origin.text, reason: move.reason)
        switch move.phase {
        case .done: return queued
        case .waiting: result.state = .waiting
        case .started where self.cache.condition(of: key, record, at: self.now) == .broken:
            result.reason = "it has not started in time, or no host can start it"
        case .started: result.state = .moving
        case .failed:
            if !isCurrent,
                [.pending, .works].contains(self.cache.condition(of: key, record, at: self.now))
            {
                result.state = .moving
            }
        case .blocked:
            guard isCurrent, host == move.origin else { return queued }
            result.state = .blocked
        case .refused, .recovered:
            guard isCurrent, host == move.origin || !mustLeave else { return queued }
        }
        return result
    }

    /// Adds the fields that tell a waiting client whether the job is still expected to start.
    private func describeProgress(_ key: Key, _ record: KeyRecord, in document: inout KeyDocument) {
        let isStopping = document.phase == .stopping && !record.isTemplate
        let isStarting = document.phase == .starting && record.job?.spec.needsRunner == true
        let awaitsProgress =
            document.waitingFor != nil
            && self.cache.isDependencyInProgress(of: key, record, at: self.time)
        if isStopping || isStarting || awaitsProgress { document.inProgress = true }
        guard let spec = record.job?.spec, spec.restart.moveAfter != nil, record.shouldRun,
            record.lastOutcome?.status == .failed, document.phase != .running,
            record.hostFailures.triedCount < JobFailuresByHost.requiredHostCount
        else { return }
        let untried = self.candidates.filter {
            record.hostFailures[$0.host]?.wasTried != true
                && PlacementOrder.isEligible($0, spec.placement)
        }
        if !untried.isEmpty { document.untriedHosts = untried.map(\.host.text) }
    }

    /// The hosts that accept jobs, or `nil` on a non-voter, which does not know all of them.
    private var allCandidates: [PlacementOrder.Candidate]? {
        self.cache.configuration?.voter(self.host) == nil ? nil : self.candidates
    }

    /// Returns why a job or queue counts as failed, or `nil` if it does not.
    func failure(_ key: Key, _ record: KeyRecord) -> KeyAlert? {
        // `holdfast each` reports its own failures, and leaves its jobs behind if it is killed.
        guard !key.text.utf8.starts(with: ReservedKeyPrefixes.each.utf8) else { return nil }
        return self.cache.failure(of: key, record, self.allCandidates, at: self.now)
    }

    /// Describes a last run that had to be killed when it was stopped or moved.
    ///
    /// Such a run does not fail, but it may have lost data. It is reported while the job stays
    /// stopped, and otherwise for a limited time.
    func warning(_ record: KeyRecord) -> String? {
        guard let job = record.job, record.kind != .task, let last = record.lastOutcome,
            last.details.wasKilledAfterGrace, last.cause != .spontaneous, last.status != .failed
        else { return nil }
        let time = self.cache.clusterTime(at: self.now)
        let age = Duration.milliseconds(time.milliseconds - last.endedAt.milliseconds)
        guard !job.isWanted || age < HostDiagnosis.reportingPeriod else { return nil }
        return "the last run on \(last.session.host) was \(RunOutcome.graceText)"
    }

    /// Adds the texts that a job chose, for a client that may read the job's logs.
    ///
    /// Documents lack them by default, so that no endpoint reveals them by accident.
    func addingOutput(to document: KeyDocument, for redaction: RedactionPolicy) -> KeyDocument {
        guard let key = try? Key(document.key), let record = self.cache.keys[key]?.record else {
            return document
        }
        var document = document
        if let task = record.task, document.reason == nil, redaction.seesSecrets {
            document.reason = "task \(task.id)"
        }
        if redaction.seesSecrets, document.deployment?.pending == true,
            let spec = record.mark?.target?.spec, document.job != nil || record.awaitsCreation
        {
            document.deployment?.definition = JobsFile.serializeFields(of: spec.hidingEnvironment())
        }
        if document.token == record.token, redaction.mayReadLog(of: record.token, record.job) {
            document.statusText = record.statusText.map(TerminalSanitizer.sanitize)
        }
        if let last = record.lastOutcome, last.token == document.last?.token,
            redaction.mayReadLog(of: last.token, record.job)
        {
            document.last?.lastLine = last.details.lastLine.map(TerminalSanitizer.sanitize)
        }
        return document
    }

    /// Adds a lock's state to a document.
    ///
    /// The first holder also fills the fields that describe a job's process.
    private func describe(_ lock: LockState, in document: inout KeyDocument) {
        document.lock = LockStateDocument(lock)
        guard let first = lock.holders.first, !self.cache.isClosed(first.queueEntry.session) else {
            return
        }
        document.host = first.queueEntry.session.host.text
        document.pid = first.queueEntry.processID
        document.token = first.token
        document.session = "\(first.queueEntry.session)"
        document.since = Timestamp.format(first.since)
    }

    private func lockState(_ lock: LockState) -> (KeyDocument.State, String?) {
        let waiting = lock.waiters.isEmpty ? nil : "\(lock.waiters.count) waiting"
        guard let first = lock.holders.first else { return (.pending, waiting) }
        guard !self.cache.isClosed(first.queueEntry.session) else {
            return (.pending, "the holder's host \(first.queueEntry.session.host) is down")
        }
        let holder = first.queueEntry
        if let quorumLoss = self.quorumLossState(
            holder.session, isProcessAlive: self.cache.health.heldLocks.contains(holder.nonce),
            terminatedReason:
                "holder terminated on quorum loss; the lock is released when quorum returns")
        {
            return quorumLoss
        }
        let others = lock.permits > 1 ? "\(lock.holders.count) of \(lock.permits) permits" : nil
        let notes = [others, waiting, self.outageNote].compactMap(\.self)
        return (.locked, notes.isEmpty ? nil : notes.joined(separator: ", "))
    }

    /// A caveat for a run or a holder, whose end cannot be recorded without the store.
    private var outageNote: String? {
        self.status.quorum.awaitsStore ? "as of the start of the outage" : nil
    }

    private func mayStart(_ record: KeyRecord) -> Bool {
        record.canStart(at: self.cache.clusterTime(at: self.now))
    }

    private func remainingBackoff(_ key: Key, _ record: KeyRecord) -> Duration? {
        guard record.delay > .zero, self.mayStart(record),
            let cached = self.cache.keys[key]
        else { return nil }
        return record.delay - self.now.clocks.holderElapsed(since: cached.learnedAt)
    }

    /// Returns a key's phase without the reason, which is too expensive to compute for thousands of
    /// keys.
    func phase(_ key: Key, _ record: KeyRecord) -> KeyDocument.State {
        let isUnheld = record.lock == nil && record.holder == nil
        guard isUnheld, !record.isTemplate, record.idleReason == .none, record.job?.isWanted == true
        else {
            return self.phaseAndReason(key, record, nil, nil).0
        }
        if record.kind?.hasOwnProcess == false { return .scheduled }
        if let left = self.remainingBackoff(key, record), left > .zero { return .backoff }
        return self.waitsForTick(record) ? .scheduled : .pending
    }

    private func waitsForTick(_ record: KeyRecord) -> Bool {
        record.isScheduled && (!record.shouldRun || !self.mayStart(record))
    }

    private func phaseAndReason(
        _ key: Key, _ record: KeyRecord, _ timer: ScheduleTickDocumentBuilder?, _ nextTick: Double?
    ) -> (KeyDocument.State, String?) {
        if let lock = record.lock { return self.lockState(lock) }
        guard let holder = record.holder else {
            return self.unheldState(key, record, timer, nextTick)
        }
        if self.cache.isClosed(holder.session) {
            if let hold = self.cache.holdReason { return (.pending, hold) }
            return (.pending, "host \(holder.session.host) is down; waiting for failover")
        }
        if let quorumLoss = self.quorumLossState(
            holder.session, isProcessAlive: !self.cache.health.endedRuns.contains(key),
            terminatedReason: "terminated on quorum loss; restarts when quorum returns")
        {
            return quorumLoss
        }
        let isOutdated = holder.generation != record.job?.generation
        if !record.shouldRun || isOutdated || holder.isStopping { return (.stopping, nil) }
        guard !holder.isReady else { return (.running, self.outageNote) }
        return (.starting, record.job?.spec.readinessText)
    }

    /// Returns `text` prefixed with the failure of the last run, if that run failed.
    private func prefixingFailure(_ key: Key, _ record: KeyRecord, _ text: String) -> String {
        guard let last = record.lastOutcome, last.status == .failed,
            let alert = self.cache.alert(
                of: key, record, at: self.cache.clusterTime(at: self.now)),
            [.restarting, .gaveUp].contains(alert.kind)
        else { return text }
        return "\(self.cache.explain(alert, of: key, record).text); \(text)"
    }

    /// Returns what an enabled job without a run is waiting for.
    private func waitCause(_ key: Key, _ record: KeyRecord) -> KeyDocument.WaitCause? {
        guard let job = record.job, record.lock == nil else { return nil }
        if let holder = record.holder {
            return self.cache.isClosed(holder.session) ? .placement : nil
        }
        switch record.idleReason {
        case .finished: return nil
        case .held: return .held
        case .gaveUp: return .restartLimit
        case .none: guard job.isWanted else { return nil }
        }
        let isPaused = record.isPaused(at: self.cache.clusterTime(at: self.now))
        guard job.kind.hasOwnProcess else { return isPaused ? .paused : nil }
        if let left = self.remainingBackoff(key, record), left > .zero { return .backoff }
        let hasDependency = self.cache.unmetDependency(of: key, record, at: self.time) != nil
        guard self.waitsForTick(record) else {
            guard !hasDependency else { return .dependency }
            let fits = self.cache.hasHost(for: job.spec.placement, among: self.candidates)
            return fits ? .placement : .noMatchingHost
        }
        if hasDependency, self.cache.hasWaitingTick(key, record, at: self.now) {
            return .dependency
        }
        if record.schedule?.held != nil { return .held }
        if isPaused { return .paused }
        return self.cache.fitsNowhere(job.spec, self.allCandidates) ? .noMatchingHost : .nextTick
    }

    private func unheldState(
        _ key: Key, _ record: KeyRecord, _ timer: ScheduleTickDocumentBuilder?, _ nextTick: Double?
    ) -> (KeyDocument.State, String?) {
        guard !record.awaitsCreation else { return (.pending, "not created yet") }
        guard let job = record.job else { return (.unknown, nil) }
        if record.isTemplate {
            let counts = self.instances(of: key, record).text
            guard self.cache.stoppingKeyCount(of: key) == 0 else { return (.stopping, counts) }
            return (job.isWanted ? .scheduled : .stopped, counts)
        }
        if record.isFailedTemplateKey, job.canStartOnDemand {
            return (.failed, "starts again for its next caller")
        }
        let cause = self.waitCause(key, record)
        let waiting: KeyDocument.State = self.waitsForTick(record) ? .scheduled : .pending
        switch cause {
        case .held where record.idleReason == .held: return (.failed, JobIdleReason.heldText)
        case .restartLimit:
            let reason =
                record.hasFailedAsLoop ? KeyDocument.loopReason : KeyDocument.restartLimitReason
            return (.failed, self.prefixingFailure(key, record, reason))
        case .backoff:
            return (.backoff, self.prefixingFailure(key, record, KeyDocument.backoffReason))
        case .dependency:
            return (waiting, self.cache.unmetDependency(of: key, record, at: self.time)?.text)
        case .placement:
            return (.pending, self.cache.holdReason ?? "waiting for a host to start the job")
        case .nextTick, .noMatchingHost:
            let next = nextTick.map {
                "next tick in \(DurationFormat.format(.seconds(Int64(max(0, $0).rounded(.up)))))"
            }
            let parts =
                (waiting == .scheduled ? [timer?.statusNote, next] : [])
                + [cause == .noMatchingHost ? self.cache.noHostReason(job.spec.placement) : nil]
            let text = parts.compactMap(\.self).joined(separator: "; ")
            return (waiting, text.isEmpty ? "the schedule has no more ticks" : text)
        case .held where job.kind.hasOwnProcess, .paused where job.kind.hasOwnProcess:
            return (.scheduled, timer?.statusNote)
        case .held, .paused, .unknown, nil: break
        }
        guard record.idleReason != .finished else { return (.finished, nil) }
        guard job.isWanted else {
            return (.stopped, job.canStartOnDemand ? "starts on demand" : nil)
        }
        if job.kind == .clusterAlerts { return (.scheduled, "reports cluster problems") }
        let tasks = self.queue(key, record)
        // A non-voter does not know all tasks.
        guard self.cache.configuration?.voter(self.host) != nil else {
            return (.scheduled, tasks.paused == true ? tasks.note : "queue")
        }
        let counts = "queue: \(tasks.running) running, \(tasks.pending) pending"
        return (.scheduled, tasks.note ?? counts + (tasks.rateLimitText.map { ", \($0)" } ?? ""))
    }

    /// Returns the state of a holder whose host has lost, or may have lost, its quorum.
    ///
    /// - Parameters:
    ///   - session: The holder's session.
    ///   - isProcessAlive: Whether the holding process still exists. It applies only to this host's
    ///     session.
    ///   - terminatedReason: The reason to report if the process no longer exists.
    /// - Returns: `nil` if the holder's host is known to have a quorum.
    private func quorumLossState(
        _ session: SessionID, isProcessAlive: Bool, terminatedReason: String
    ) -> (KeyDocument.State, String)? {
        let owner = session.host
        if owner == self.host {
            guard self.cache.health.openSession == session else {
                return (.unknown, "this host has not resumed its previous lease")
            }
            guard self.status.isFenced else { return nil }
            return isProcessAlive
                ? (.frozen, "this host has no quorum") : (.pending, terminatedReason)
        }
        if let configuration = self.cache.configuration, configuration.voter(self.host) == nil {
            // A non-voter is connected only to the voters, and learns from them which hosts are
            // down.
            return self.status.quorum.renewsLeases
                ? nil : (.unknown, "this host cannot reach a majority of the voters")
        }
        guard let silence = self.cache.silence(of: owner, at: self.now) else { return nil }
        let reason =
            "\(owner) has not answered for \(Int(silence.inSeconds))s; another host takes over "
            + "if its lease expires"
        if self.cache.isReachable(owner, at: self.now),
            silence >= self.status.lease.heartbeatInterval.scaled(by: 2)
        {
            // The host may have restarted and lost its runs.
            return (.unknown, reason)
        }
        guard silence >= min(self.status.livenessTimeout, self.status.lease.hardDeadline) else {
            return nil
        }
        // If no other host heard the holder, its session would be closed by now (S2, S3).
        let isHeardByOthers =
            self.status.quorum.isAvailable
            && silence >= self.status.lease.leaseDuration.scaled(by: 2)
        return isHeardByOthers ? nil : (.unknown, reason)
    }

    /// Returns the message for a failed launch step.
    ///
    /// If `record` is given, a directory error names the job's directory and user.
    static func reason(_ step: UInt8, _ errorNumber: Int32, of record: KeyRecord? = nil) -> String {
        let step = LaunchStep(rawValue: step)
        let stepDescription = step?.description ?? "complete an unknown launch step"
        let error = Errno(rawValue: errorNumber).description
        guard step == .directory, let record, let spec = record.job?.spec else {
            return "cannot \(stepDescription): \(error)"
        }
        let user = (spec.user ?? record.lastOutcome?.details.message).map { " as user \($0)" }
        let location = TerminalSanitizer.sanitize((spec.directory ?? "/") + (user ?? ""))
        // A new job definition resets both fields, in which case the failure may belong to an older
        // definition.
        return record.restarts > 0 || record.idleReason != .none
            ? "cannot \(stepDescription) \(location): \(error)"
            : "cannot \(stepDescription): \(error) (the current job definition uses \(location))"
    }
}

extension KeyDocument.Failure {
    fileprivate init(_ alert: KeyAlert) {
        let kind: Kind =
            switch alert.kind {
            case .gaveUp: .restartLimit
            case .failed: .runFailed
            case .restarting: .restarting
            case .lost: .lost
            case .held: .held
            case .overdue: .overdue
            case .waiting: .notStarted
            }
        self.init(kind: kind, message: alert.text)
    }
}

extension KeyRecord {
    /// Returns whether lists and counts include this record as a job, queue or lock.
    func isListed(_ key: Key) -> Bool {
        (self.isInUse || self.awaitsCreation) && !self.isIdleSlot && !self.isTemplateKey
            && self.kind != .clusterAlerts
            && (self.lock != nil || !ReservedKeyPrefixes.isAlertDelivery(key.text))
    }
}

extension RedactionPolicy {
    /// Returns whether the client may read the output of one run of a job.
    func mayReadLog(of token: Token, _ job: JobDefinition?) -> Bool {
        self.seesSecrets
            || (self.owns(jobOf: job?.spec.user) && token > job?.visibleRunFloor ?? .max)
    }
}

extension KeyRecord {
    /// The status of the current run, in which the advice about leftovers fits the kind of job.
    fileprivate var statusText: String? {
        let advice = OrphanProcessPolicy.waitingAdvice
        guard let text = self.holder?.statusText, text.hasSuffix(advice), let job = self.job else {
            return self.holder?.statusText
        }
        switch job.kind {
        case .hook(.alert):
            return text.dropLast(advice.count)
                + "they are stopped after \(DurationFormat.format(AlertJobRules.timeout))"
        case .task, .queue: return text + ", in the queue's definition"
        case .service, .oneTime, .untilSuccess, .scheduled, .template, .templateKey, .attached,
            .hook(.renumbering), .clusterAlerts:
            return job.isTransient ? text + ", or pass '--leftovers stop'" : text
        }
    }
}
