import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer

extension ScheduleService {
    /// Registers the handlers for scheduled jobs.
    func register(with router: Router, policy: HostJobLaunchPolicy) {
        self.context.handleListing(.listTimers, "cannot list the schedules", on: router) {
            self.timers($0.reply)
        }
        router.handle(.auditSchedules) {
            $0.cancelOnDisconnect(self.audit(since: $0[.auditSince], $0.reply))
        }
        router.handle(.nextTicks) {
            self.next($0[.key], count: $0[.tickCount] ?? AnyParameter.defaultTickCount, $0.reply)
        }
        router.handle(.explainTick) { self.explainTick($0[.key], at: $0[.tickTime], $0.reply) }
        router.handle(.tickHistory) { self.history($0[.key], $0.reply) }
        self.registerManualRuns(with: router, policy: policy)
        self.registerWindow(with: router)
        router.handle(.pauseSchedule) { request in
            let key = request[.key]
            let now = self.node.cache.clusterTime(at: NodeDriver.now())
            let pause = try request.pause(of: key, at: now)
            let change = RequestedScheduleChange.pause(
                for: request[.pauseDuration], note: pause.note)
            self.context.request(
                pause, as: .schedule(change), of: key, for: request,
                self.responder(to: change, of: key, request.audited(request.pauseAction, key: key)))
        }
        router.handle(.resumeSchedule) { request in
            guard request[.inWindow] else {
                return self.change(request, .resume, auditedAs: "resume")
            }
            let key = request[.key]
            self.node.request(
                .change(key, .window(.resume)),
                self.responder(to: .resume, of: key, request.audited("resume '*'", key: key)))
        }
        router.handle(.acknowledgeTick) { request in
            guard request[.again] else {
                return self.change(request, .acknowledge(again: false), auditedAs: "acknowledge")
            }
            let key = request[.key]
            let reply = request.audited("acknowledge --again", key: key)
            self.describe(
                key, "acknowledge",
                { (result: Result<Void, APIFailure>) in
                    if case .failure(let failure) = result { return reply(.failure(failure)) }
                    self.change(key, .acknowledge(again: true), reply)
                }
            ) { builder, _ in builder.repetitionFailure.map { .failure($0) } ?? .success(()) }
        }
    }

    private func change(
        _ request: APIRequest<Void, ScheduledJobDocument>, _ change: RequestedScheduleChange,
        auditedAs action: String
    ) {
        self.change(request[.key], change, request.audited(action, key: request[.key]))
    }
}

extension APIRequest {
    /// Returns the pause of a schedule or a queue that the parameters describe.
    func pause(of key: some CustomStringConvertible, at now: WallTime) throws(APIFailure)
        -> SchedulePause
    {
        let note = self[.note] ?? ""
        guard note.utf8.count <= Limits.noteBytes else {
            throw APIFailure.badRequest(
                "cannot pause '\(key)'", why: "the note is longer than \(Limits.noteBytes) bytes",
                next: "shorten the note")
        }
        let until = self[.pauseDuration].map {
            WallTime(milliseconds: now.milliseconds + $0.wholeNanoseconds / 1_000_000)
        }
        return SchedulePause(since: now, until: until, note: note)
    }

    /// That pause as a command, for the audit log.
    var pauseAction: String {
        (self[.inWindow] ? "pause '*'" : "pause")
            + (self[.pauseDuration].map { " --for \(DurationFormat.format($0))" } ?? "")
    }
}
