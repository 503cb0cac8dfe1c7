import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer

/// Serves `run-now`, for the present time, for a past tick or with arguments.
extension ScheduleService {
    func registerManualRuns(with router: Router, policy: HostJobLaunchPolicy) {
        router.handle(.runNow) { self.run($0, arguments: []) }
        router.handle(.runWithArguments) { request in
            let key = request[.key]
            let rights = PrivilegeEscalationCheck(for: request, policy)
            var spec =
                request.role == .operator ? self.node.cache.keys[key]?.record.job?.spec : nil
            spec?.role = .operator
            let jobs = spec.map { [(key, $0)] } ?? []
            request.decode(inBackground: !jobs.isEmpty) { body in
                try Self.validate(body.arguments)
                if !body.arguments.isEmpty { try rights.check(jobs, action: "pass arguments to") }
                return body.arguments
            } then: {
                self.run(request, arguments: $0)
            }
        }
    }

    private static func validate(_ arguments: [String]) throws(APIFailure) {
        guard arguments.count <= ManualRun.argumentCount,
            arguments.reduce(0, { $0 + $1.utf8.count }) <= ManualRun.argumentBytes
        else {
            throw .invalidBody(
                "arguments",
                "a run has at most \(ManualRun.argumentCount) arguments with "
                    + "\(ManualRun.argumentBytes) bytes in total")
        }
        guard !arguments.contains(where: { $0.utf8.contains(0) }) else {
            throw .invalidBody("arguments", "an argument cannot contain a NUL character")
        }
    }

    private func run<Body>(_ request: APIRequest<Body, ScheduledJobDocument>, arguments: [String]) {
        let key = request[.key]
        let time = request[.pastTick]
        let action =
            "run-now" + (time.map { " --at \(TerminalSanitizer.shellQuote($0))" } ?? "")
            + (arguments.isEmpty ? "" : " with arguments")
        let reply = request.audited(action, key: key)
        func submit(_ run: ManualRun?) {
            let now = self.node.cache.clusterTime(at: NodeDriver.now())
            self.change(key, .runNow(at: now, run), reply)
        }
        guard time != nil || !arguments.isEmpty else { return submit(nil) }
        self.describe(
            key, "run",
            { (result: Result<ManualRun, APIFailure>) in
                switch result {
                case .success(let run): submit(run)
                case .failure(let failure): reply(.failure(failure))
                }
            }
        ) { builder, _ in
            Result { () throws(APIFailure) in
                try builder.manualRun(at: time, arguments: arguments, as: request.role)
            }
        }
    }
}

extension ScheduleTickDocumentBuilder {
    /// Returns the run that a client asks for.
    ///
    /// - Throws: `APIFailure` if the time is no decided tick, or the job would ignore an argument.
    fileprivate func manualRun(at time: String?, arguments: [String], as role: JobRole)
        throws(APIFailure) -> ManualRun
    {
        guard let spec = self.record.job?.spec, spec.kind == .scheduled else {
            throw ScheduleService.notScheduled(self.key)
        }
        guard time == nil || spec.readsTick else {
            throw self.pastTickFailure(
                "cannot run '\(self.key)' for a past tick",
                otherwise: "use 'holdfast run-now \(shell: self.key)'")
        }
        guard arguments.isEmpty || spec.adding(arguments) != nil else {
            let hasCommand = spec.container?.command.isEmpty != true
            throw APIFailure(
                status: 409, summary: "cannot pass arguments to '\(self.key)'",
                why: hasCommand
                    ? "its shell line would ignore them"
                    : "they would replace the default command of its image",
                next: hasCommand
                    ? "put \"$@\" into the line where they belong, outside of functions and before any "
                        + "'set --', 'shift' or here-document, and apply the job; nothing was run"
                    : "give the job a 'command', and apply it; nothing was run", exit: .badData)
        }
        guard self.state.held == nil else {
            throw APIFailure(
                status: 409, summary: "cannot run '\(self.key)'",
                why: "an earlier run was lost with its host, and is held",
                next: "check its work, and run 'holdfast acknowledge \(shell: self.key)'",
                exit: .negative)
        }
        let run = try self.request(at: time, arguments: arguments, as: role)
        guard run.isBackfill, self.record.holder == nil, self.record.isPaused(at: self.now),
            self.state.run?.lastResult != nil
        else { return run }
        throw APIFailure(
            status: 409, summary: "cannot run '\(self.key)'",
            why: "a tick has failed, and its retry waits for the end of the pause",
            next: "let it finish with 'holdfast resume \(shell: self.key)', or replace it with "
                + "'holdfast run-now \(shell: self.key) --wait'", exit: .negative)
    }

    /// Returns why the held tick must not run again, or `nil` if it may.
    var repetitionFailure: APIFailure? {
        guard let run = self.state.held?.run, self.record.job?.spec.readsTick == false else {
            return nil
        }
        guard let calendar = self.calendar else {
            return ScheduleService.missingCalendarError(self.key)
        }
        guard let next = calendar.next(after: run.tick), calendar.due(next) <= self.now else {
            return nil
        }
        return self.pastTickFailure(
            "cannot repeat the lost tick of '\(self.key)', because a later one is due",
            otherwise: "use 'holdfast acknowledge \(shell: self.key)', and then "
                + "'holdfast run-now \(shell: self.key)'")
    }

    private func pastTickFailure(_ summary: String, otherwise advice: String) -> APIFailure {
        APIFailure(
            status: 409, summary: summary,
            why:
                "nothing shows that the job reads HOLDFAST_TICK, so it would do today's work again",
            next: "if it does read it, apply the job with 'backfill: true' in its 'schedule'; to "
                + "do today's work, \(advice); nothing was run", exit: .badData)
    }

    private func request(at time: String?, arguments: [String], as role: JobRole)
        throws(APIFailure) -> ManualRun
    {
        guard let time else { return ManualRun(arguments: arguments, role: role) }
        guard let calendar = self.calendar else {
            throw ScheduleService.missingCalendarError(self.key)
        }
        let tick = try self.decidedTick(at: try self.time(of: time), calendar)
        let isSuperseded = calendar.next(after: tick).map { calendar.due($0) <= self.now } == true
        return ManualRun(tick: tick, arguments: arguments, role: role, isBackfill: isSuperseded)
    }

    private func decidedTick(at time: WallTime, _ calendar: TickCalendar) throws(APIFailure)
        -> WallTime
    {
        // The history also has the ticks of earlier schedules.
        let isTick =
            calendar.latestTick(through: time) == time
            || self.state.outcomes.contains {
                !$0.isManual && $0.count > 0 && ($0.first == time || $0.last == time)
            }
        let end = min(self.now, self.state.decidedThrough)
        guard !isTick || time > end else { return time }
        let before = calendar.latestTick(through: min(time, end))
        let other =
            calendar.next(after: time).flatMap { $0 <= end ? $0 : nil }
            ?? before.flatMap { calendar.schedule.previous(before: $0) }
        let nearest = [before, other].compactMap(\.self).sorted().map(self.text)
        let why =
            time > self.now
            ? "that time is in the future"
            : isTick
                ? "that tick has \(self.explain(time).text)"
                : "the schedule has no tick at that time"
        throw APIFailure(
            status: 409, summary: "cannot run '\(self.key)' for \(self.text(time))", why: why,
            next: nearest.isEmpty
                ? "omit --at, because the schedule has no past tick"
                : "the nearest past ticks are \(nearest.joined(separator: " and "))", exit: .badData
        )
    }
}
