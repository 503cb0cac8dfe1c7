import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastServer

extension ScheduleService {
    private static let maxNoteBytes = 500

    /// Registers the handlers for scheduled jobs.
    func register(with router: Router, policy: HostJobLaunchPolicy) {
        router.handle(.listTimers) { self.timers($0.reply) }
        router.handle(.auditSchedules) {
            $0.cancelOnDisconnect(self.audit(since: $0[.auditSince], $0.reply))
        }
        router.handle(.nextTicks) {
            self.next($0[.key], count: $0[.tickCount] ?? AnyParameter.defaultTickCount, $0.reply)
        }
        router.handle(.explainTick) { self.explainTick($0[.key], at: $0[.tickTime], $0.reply) }
        router.handle(.tickHistory) { self.history($0[.key], $0.reply) }
        self.registerManualRuns(with: router, policy: policy)
        router.handle(.pauseSchedule) { request in
            let duration = request[.pauseDuration]
            let note = try Self.pauseNote(request[.note], for: request[.key])
            let option = duration.map { " --for \(DurationFormat.format($0))" } ?? ""
            self.change(request, .pause(for: duration, note: note), auditedAs: "pause" + option)
        }
        router.handle(.resumeSchedule) { self.change($0, .resume, auditedAs: "resume") }
        router.handle(.acknowledgeTick) {
            self.change(
                $0, .acknowledge(again: $0[.again]),
                auditedAs: $0[.again] ? "acknowledge --again" : "acknowledge")
        }
    }

    /// Validates the note of a pause, and returns an empty one in place of `nil`.
    static func pauseNote(_ note: String?, for key: Key) throws(APIFailure) -> String {
        guard note?.utf8.count ?? 0 <= Self.maxNoteBytes else {
            throw APIFailure.badRequest(
                "cannot pause '\(key)'", why: "the note is longer than \(Self.maxNoteBytes) bytes",
                next: "shorten the note")
        }
        return note ?? ""
    }

    private func change(
        _ request: APIRequest<Void, ScheduledJobDocument>, _ change: RequestedScheduleChange,
        auditedAs action: String
    ) {
        self.change(request[.key], change, request.audited(action, key: request[.key]))
    }
}
