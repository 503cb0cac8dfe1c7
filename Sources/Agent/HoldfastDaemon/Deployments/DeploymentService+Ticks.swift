import HoldfastAPI
import HoldfastCalendar
import HoldfastControllers
import HoldfastCore
import HoldfastRecords

/// Describes the ticks that a deployment gives up, or would (C47).
extension DeploymentService {
    /// Returns the refusal to end the schedule of a job whose ticks wait.
    func failure(_ summary: String, waiting ticks: TickSpan, of key: Key, _ record: KeyRecord)
        -> APIFailure
    {
        let cache = self.node.cache
        let now = cache.clusterTime(at: NodeDriver.now())
        let zone = cache.calendar(of: key, record)?.schedule.zone ?? .utc
        let isInWindow =
            record.isStoppedByWindow || record.window?.pause?.lasts(beyond: now) == true
        let isHeld = record.isScheduleEnding && cache.deployments[record.fence]?.isCommitted == true
        let remedy =
            isInWindow
            ? "close the maintenance window with \"holdfast resume '*'\" and let it run"
            : isHeld ? "wait for the end of deployment \(record.fence)" : "let it run"
        var failure = APIFailure(
            status: 409, summary: summary,
            why:
                "'\(key)' has yet to run \(ticks.text { TimestampFormat.format($0, zone: zone) }); "
                + "no job was changed",
            next: "\(remedy), or add --skip-ticks", exit: .badData)
        failure.document.options = ["--skip-ticks"]
        return failure
    }

    /// Returns the warning of a plan for a job that would become `new`, if its ticks wait.
    func warning(aboutTicksOf key: Key, _ record: KeyRecord, becoming new: JobSpec?) -> String? {
        let now = self.node.cache.clusterTime(at: NodeDriver.now())
        let calendar = self.node.cache.calendar(of: key, record)
        return record.ticksGivenUp(becoming: new, through: now, calendar, at: now).map { ticks in
            let text = ticks.text {
                TimestampFormat.format($0, zone: calendar?.schedule.zone ?? .utc)
            }
            return "has yet to run \(text), so 'apply' would need --skip-ticks now"
        }
    }
}

extension ScheduleTickDocument {
    init(givenUp ticks: TickSpan) {
        self.init(
            tick: Timestamp.format(ticks.first), outcome: .skipped,
            text: "does not run \(ticks.text(Timestamp.format))", count: ticks.count)
        if ticks.first != ticks.last { self.through = Timestamp.format(ticks.last) }
    }
}
