import HoldfastCore
import HoldfastRecords

/// Checks that hosts do what a job says.
extension Checker {
    /// Checks that a job that has ended by itself rests if it says so, until a user wants it (C3).
    mutating func checkRest(_ key: String, _ record: KeyRecord, after before: KeyRecord) {
        guard let ended = before.holder, record.holder?.nonce != ended.nonce,
            record.lastRequest == before.lastRequest,
            let last = record.last, last.token == before.token, last.cause == .itself,
            // The end of a tick says nothing about a service that has replaced the schedule.
            before.schedule?.run?.token != before.token, case .exited(let code) = last.how,
            let job = record.job, job.spec.schedule == nil, record.rest == .none
        else { return }
        switch job.spec.restart.condition {
        case .always: return
        case .onFailure where code != 0: return
        case .onFailure, .never:
            self.fail(.restsWhenOver, "\(key) ended with \(code), and is to run again")
        }
    }

    /// Checks that no tick of a paused job is taken or passed over, and no queued one begins (C7).
    mutating func checkPause(_ key: String, _ record: KeyRecord, after before: KeyRecord) {
        guard let old = before.schedule, let now = record.schedule, let pause = old.pause,
            record.lastRequest == before.lastRequest, now.since == old.since
        else { return }
        if pause.until == nil, record.token > before.token, now.run?.isByHand == false {
            self.fail(.oneFate, "\(key) is paused, and was claimed as \(record.token)")
        }
        guard now.decided > old.decided,
            // A pause that was to end by itself may have ended with this very tick.
            pause.until == nil || now.pause == pause
        else { return }
        self.fail(.oneFate, "\(key) is paused, and went from \(old.decided) to \(now.decided)")
    }
}
