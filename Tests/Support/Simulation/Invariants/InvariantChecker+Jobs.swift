import HoldfastCore
import HoldfastRecords

/// Checks of restart policies and paused schedules.
extension InvariantChecker {
    /// Checks that a job that exited is not restarted if its restart policy forbids it (C3).
    mutating func checkRestartPolicy(_ key: String, _ record: KeyRecord, after before: KeyRecord) {
        guard let ended = before.holder, record.holder?.nonce != ended.nonce,
            record.lastRequest == before.lastRequest,
            record.revisionNumber == before.revisionNumber,
            let last = record.lastOutcome, last.token == before.token, last.cause == .spontaneous,
            // The end of a scheduled run does not affect a service that has replaced the schedule.
            before.schedule?.run?.token != before.token, case .exited(let code) = last.termination,
            let job = record.job, job.spec.schedule == nil, record.idleReason == .none,
            !record.isTemplateKey,
            ended.generation == job.generation
        else { return }
        switch job.spec.restart.condition {
        case .always: return
        case .onFailure where code != 0: return
        case .onFailure, .never, .onHostLoss:
            self.fail(.restartPolicy, "\(key) ended with \(code), but will be restarted")
        }
    }

    /// Checks that a paused job decides no tick and starts no queued one (C7).
    mutating func checkPause(_ key: String, _ record: KeyRecord, after before: KeyRecord) {
        guard let old = before.schedule, let now = record.schedule,
            let pause = before.window?.pause.flatMap({ $0.until == nil ? $0 : nil }) ?? old.pause,
            record.lastRequest == before.lastRequest, now.since == old.since
        else { return }
        if pause.until == nil, record.token > before.token, now.run?.isManual == false {
            self.fail(.oneOutcomePerTick, "\(key) is paused, and was claimed as \(record.token)")
        }
        guard now.decidedThrough > old.decidedThrough,
            // A pause with an end time may have expired at this tick.
            pause.until == nil || now.pause == pause
        else { return }
        self.fail(
            .oneOutcomePerTick,
            "\(key) is paused, and went from \(old.decidedThrough) to \(now.decidedThrough)")
    }
}
