import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords

/// The checker's state for a stored template and its keys.
struct TemplateCheckerState: Sendable {
    static let name = "tenant@"

    /// The chosen record of the template.
    var template = KeyRecord()
    /// The chosen records of the template's keys.
    var keys: [String: KeyRecord] = [:]
    /// The job of each claimed run, and whether the template has offered that job since the claim.
    var claims: [RunID: (spec: JobSpec, wasCurrent: Bool)] = [:]
    /// The generations that a completed stop, restart or deletion of the template has ended.
    var endedGenerations: Set<UInt64> = []
    var seenGenerations: Set<UInt64> = []
    /// The time of each key's last failure, while the key has kept the failed job.
    var failures: [String: VirtualTime] = [:]
    /// The keys that the operator has asked to stop.
    var stopRequests: Set<String> = []
    /// The keys that the operator has asked to start, restart or delete.
    var startRequests: Set<String> = []
    /// The number of times that each key has moved on to another host since its last start.
    var relaunchCounts: [String: Int] = [:]
    /// Whether all hosts agree on the voter that counts the keys.
    var isLimitExact = false
}

/// The invariants of stored templates (I64 to I66, I97).
extension InvariantChecker {
    mutating func checkTemplate(_ key: String, _ record: KeyRecord, after before: KeyRecord) {
        guard key.hasPrefix(TemplateCheckerState.name) else { return }
        if key == TemplateCheckerState.name {
            self.templates.template = record
            if let job = record.job { self.templates.seenGenerations.insert(job.generation) }
        } else {
            self.templates.keys[key] = record
            self.checkTemplateKey(key, record, after: before)
        }
        let activeCount = self.templates.keys.values.count { $0.job?.isStoppedByUser == false }
        if self.templates.isLimitExact, activeCount > TemplateWorkload.limit {
            self.fail(.keysStayWithinLimit, "the template has \(activeCount) keys")
        }
        let template = self.templates.template
        for (name, claim) in self.templates.claims where template.starts(claim.spec) {
            self.templates.claims[name]?.wasCurrent = true
        }
        // A command returns at the earliest when no key of an older generation has a holder.
        let held = self.templates.keys.values.compactMap { $0.holder == nil ? nil : $0.job?.spec }
        if held.allSatisfy(template.keepsRunning) {
            self.templates.endedGenerations.formUnion(
                self.templates.seenGenerations.filter { $0 != template.job?.generation })
        }
    }

    private mutating func checkTemplateKey(
        _ key: String, _ record: KeyRecord, after before: KeyRecord
    ) {
        let isUntouched = !self.templates.startRequests.contains(key)
        if isUntouched, before.job?.isStoppedByUser == true, record.job?.isStoppedByUser != true {
            self.fail(
                .stoppedKeysStayDown, "\(key) is no longer stopped, although no user started it")
        }
        if record.job?.spec != before.job?.spec { self.templates.failures[key] = nil }
        if !before.shouldRun || record.lastRequest != before.lastRequest {
            self.templates.relaunchCounts[key] = nil
        }
        if let ended = before.holder, record.holder?.nonce != ended.nonce,
            let last = record.lastOutcome
        {
            self.templates.claims[RunID(key: key, token: before.token)] = nil
            let isRelaunched = record.shouldRun && last.failedBeforeCommand
            if record.shouldRun, record.lastRequest == before.lastRequest,
                last.termination != .neverStarted, !isRelaunched
            {
                self.fail(.startsNeedCallers, "\(key) will run again without a caller")
            }
            let relaunchCount =
                isRelaunched ? self.templates.relaunchCounts[key, default: 0] + 1 : 0
            if last.termination != .neverStarted {
                self.templates.relaunchCounts[key] = relaunchCount
            }
            // Each host but the last may fail twice.
            if relaunchCount > 2 * (JobFailuresByHost.requiredHostCount - 1) {
                self.fail(.startsNeedCallers, "\(key) is launched again and again without a caller")
            }
            let hasFailed = last.status == .failed && record.isFailedTemplateKey && !isRelaunched
            self.templates.failures[key] = hasFailed ? self.now : nil
        }
        guard let holder = record.holder, holder.nonce != before.holder?.nonce,
            let spec = record.job?.spec
        else { return }
        self.templates.claims[RunID(key: key, token: record.token)] = (spec, false)
        // Clocks drift, and another host may have sent its claim before the run that has failed.
        if let failure = self.templates.failures.removeValue(forKey: key), isUntouched,
            holder.session == record.lastOutcome?.session,
            self.now - failure < spec.restart.delay.scaled(by: 0.8)
        {
            self.fail(.startsNeedCallers, "\(key) is claimed \(self.now - failure) after it failed")
        }
    }

    mutating func checkTemplateLaunch(_ name: RunID) {
        guard let claim = self.templates.claims[name] else { return }
        if self.templates.endedGenerations.contains(claim.spec.templateGeneration ?? 0) {
            self.fail(.stoppedKeysStayDown, "\(name) starts after a completed stop of its template")
        } else if !claim.wasCurrent {
            self.fail(.launchIsCurrent, "\(name) starts with a definition that was outdated")
        }
    }
}
