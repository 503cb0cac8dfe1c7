import HoldfastAPI
import HoldfastCalendar
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer

/// Opens, closes and describes the maintenance window (C40).
extension ScheduleService {
    func registerWindow(with router: Router) {
        router.handle(.openWindow) { request in
            let now = self.node.cache.clusterTime(at: NodeDriver.now())
            let change: WindowChange =
                request[.stopsJobs] ? .stop : .pause(try request.pause(of: "*", at: now))
            let reply = request.auditedSteps(
                request[.stopsJobs] ? "open window (stop)" : "open window (pause)")
            self.node.controllers.submit(.changeWindow(change)) { result in
                guard result == .done else { return reply(.failure(self.failure("open", result))) }
                let isUpgraded = self.node.cache.host(earlierThan: Version.text) == nil
                reply(.success(OpenedWindowDocument(holdsNewJobs: isUpgraded)))
            }
        }
        router.handle(.closeWindow) { request in
            let reply = request.auditedSteps("close window")
            self.node.controllers.submit(.changeWindow(.resume)) { result in
                guard case .windowClosed(let closure) = result else {
                    return reply(.failure(self.failure("close", result)))
                }
                reply(.success(self.describe(closure)))
            }
        }
    }

    private func failure(_ verb: String, _ result: ControllerOperationResult) -> APIFailure {
        var response = NodeResponse.unknown
        if case .failed(let failed) = result { response = failed }
        var failure = self.context.failure("cannot \(verb) the maintenance window", response)
        if case .unreadable = response { return failure }
        failure.document.hint =
            "it may be half done; run the command again once 'holdfast status' shows a quorum"
        return failure
    }

    private func describe(_ closure: WindowClosure) -> ClosedWindowDocument {
        let cache = self.node.cache
        let now = cache.clusterTime(at: NodeDriver.now())
        var document = ClosedWindowDocument()
        document.jobs = closure.jobs.map(\.text)
        document.ticks = closure.jobs.flatMap { self.describeTicks(of: $0, in: closure) }
        let suspended = cache.keys.filter {
            $1.record.kind?.isCopy == false && $1.record.idleReason != .finished
                && ($1.record.job?.isStoppedByUser == true || $1.record.ownPause != nil)
        }
        for (key, cached) in suspended.sorted(by: { $0.key < $1.key }) {
            if cached.record.ownPause?.lasts(beyond: now) == true {
                document.paused.append(key.text)
            }
            if cached.record.job?.isStoppedByUser == true { document.stopped.append(key.text) }
        }
        return document
    }

    private func describeTicks(of key: Key, in closure: WindowClosure) -> [ClosedWindowDocument
        .Ticks]
    {
        guard let record = self.node.cache.keys[key]?.record, record.isScheduled else { return [] }
        let zone = self.node.cache.calendar(of: key, record)?.schedule.zone ?? .utc
        func time(_ tick: WallTime) -> String { TimestampFormat.format(tick, zone: zone) }
        func advice(_ span: TickSpan) -> String {
            let options =
                record.job?.spec.readsTick == true ? ["--at", time(span.last)] : ["--wait"]
            return "; to make up for \(span.count == 1 ? "it" : "the last one"), run "
                + "'holdfast run-now \(shell: [key.text] + options)'"
        }
        var rows: [(ticks: TickSpan, text: String)] = []
        if let tick = closure.cutShort[key] {
            let span = TickSpan(first: tick, last: tick, count: 1)
            let text = "the run of '\(key)' for \(span.text(time)) was stopped before its end"
            rows.append((span, text + advice(span)))
        }
        for outcome in closure.unrun[key] ?? [] {
            let span = TickSpan(first: outcome.first, last: outcome.last, count: outcome.count)
            // A later tick does the work of a job that does not read its tick.
            let isSuperseded =
                record.job?.spec.readsTick != true && closure.hasLaterTick.contains(key)
            rows.append(
                (
                    span,
                    "'\(key)' will not run \(span.text(time))" + (isSuperseded ? "" : advice(span))
                ))
        }
        if let blocked = closure.blocked[key] {
            let text =
                "'\(key)' will not run \(blocked.ticks.text(time)) unless '\(blocked.dependency)' "
                + "succeeds soon, and then starts by itself"
            rows.append((blocked.ticks, text))
        }
        return rows.map { ticks, text in
            .init(
                key: key.text, tick: time(ticks.first),
                through: ticks.count == 1 ? nil : time(ticks.last), count: ticks.count, text: text)
        }
    }
}

extension APIServiceContext {
    /// Returns an error if the open maintenance window would not hold a new job.
    func incompleteWindowFailure(_ summary: String, for key: Key) -> APIFailure? {
        let cache = self.node.cache
        guard cache.maintenanceWindow(at: cache.health.clusterTime)?.incomplete == true else {
            return nil
        }
        let opening =
            cache.host(earlierThan: Version.text).map { "upgrade \($0) and open" } ?? "open"
        return APIFailure(
            status: 409, summary: summary,
            why: "the maintenance window is incomplete, and would not hold '\(key)'",
            next:
                "close it with \"holdfast resume '*'\", or \(opening) it again; nothing was changed",
            exit: .badData)
    }
}

extension ClusterCache {
    /// Describes the maintenance window that is open at `time`, if there is one.
    func maintenanceWindow(at time: WallTime) -> StatusDocument.Window? {
        let entry = WindowEntry(in: self.entries[WindowEntry.id]?.record)
        var window = StatusDocument.Window()
        var longest = entry.pause.flatMap { $0.lasts(beyond: time) ? $0 : nil }
        for (_, cached) in self.keys where cached.record.window != nil {
            if cached.record.isStoppedByWindow { window.stopped += 1 }
            guard let pause = cached.record.window?.pause, pause.lasts(beyond: time) else {
                continue
            }
            window.paused += 1
            if longest.map(pause.outlasts) ?? true { longest = pause }
        }
        window.until = longest?.until.map(Timestamp.format)
        window.note = longest.flatMap { $0.note.isEmpty ? nil : $0.note }
        if (window.stopped > 0 && !entry.stops) || (window.paused > 0 && entry.pause == nil) {
            window.incomplete = true
        }
        return window.paused + window.stopped > 0 || entry.isOpen(at: time) ? window : nil
    }
}
