import HoldfastAPI
import HoldfastCalendar
import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Serves the API requests for schedules.
///
/// Lists use the cache, and requests about one key read from a quorum.
///
/// Confined to the API loop.
final class ScheduleService {
    let context: APIServiceContext
    /// The schedule audits that are waiting for a list of all keys.
    ///
    /// The listing in flight belongs to the first one.
    private var pendingAudits:
        [(reply: CancellableReply<ScheduleAuditDocument>, begin: (NodeResponse) -> Void)] =
            []
    var node: APILoopNodeClient { self.context.node }

    init(_ context: APIServiceContext) { self.context = context }

    func timers(_ completion: @escaping ReplyHandler<ScheduledJobList>) {
        self.context.requireCompleteCache(
            "cannot list the schedules", reading: .allKeys, onFailure: { completion(.failure($0)) }
        ) {
            let keys = self.node.sortedKeys()
            let cache = self.node.cache
            let now = NodeDriver.now()
            let timers = keys.compactMap { key in
                cache.keys[key].flatMap {
                    ScheduleTickDocumentBuilder(key, $0.record, cache, at: now)?.timer()
                }
            }
            completion(
                .success(
                    ScheduledJobList(
                        timers: timers.enumerated().sorted {
                            ($0.element.remainingSeconds ?? .infinity, $0.offset)
                                < ($1.element.remainingSeconds ?? .infinity, $1.offset)
                        }.map(\.element))))
        }
    }

    func next(_ key: Key, count: Int, _ completion: @escaping ReplyHandler<UpcomingTickList>) {
        self.describe(key, "list the next ticks of", completion) { builder, _ in
            guard let next = builder.next(count: count) else {
                return .failure(Self.missingCalendarError(key))
            }
            return .success(next)
        }
    }

    func explainTick(
        _ key: Key, at instant: String, _ completion: @escaping ReplyHandler<ScheduleTickDocument>
    ) {
        self.describe(key, "look up a tick of", completion) { builder, _ in
            Result { () throws(APIFailure) in builder.explain(try builder.time(of: instant)) }
        }
    }

    func history(_ key: Key, _ completion: @escaping ReplyHandler<TickHistory>) {
        self.describe(key, "read the history of", completion) { builder, _ in
            .success(builder.history())
        }
    }

    @discardableResult
    func audit(
        since: String?, _ completion: @escaping ReplyHandler<ScheduleAuditDocument>
    ) -> Cancellation {
        let completion = CancellableReply(completion)
        var start: WallTime?
        if let since {
            switch self.instant(since, zone: .utc) {
            case .success(let instant): start = instant
            case .failure(let syntaxError):
                completion(
                    .failure(Self.invalidTimeError(since, syntaxError, allowsDuration: true)))
                return completion.cancel
            }
        }
        let summary = "cannot audit the schedules"
        let next = "try again when the cluster has a quorum"
        self.listKeys(for: completion) { response in
            guard case .keys(let keys) = response else {
                return completion(.failure(self.context.failure(summary, response, next: next)))
            }
            let run = ScheduleAuditOperation(Array(keys), since: start, node: self.node) { result in
                switch result {
                case .success(let audit): completion(.success(audit.document))
                case .failure(let readFailure):
                    completion(
                        .failure(self.context.failure(summary, readFailure.response, next: next)))
                }
            }
            completion.onCancel = run.cancel
            run.start()
        }
        return completion.cancel
    }

    /// Requests a list of all keys from a quorum.
    ///
    /// Only one listing is in flight at a time.
    ///
    /// A listing puts load on all hosts, and runs to completion even if the client disconnects.
    private func listKeys(
        for completion: CancellableReply<ScheduleAuditDocument>,
        _ begin: @escaping (NodeResponse) -> Void
    ) {
        self.pendingAudits.append((completion, begin))
        if self.pendingAudits.count == 1 { self.listNext() }
    }

    private func listNext() {
        self.pendingAudits.removeAll { $0.reply.isCancelled }
        guard let (completion, begin) = self.pendingAudits.first else { return }
        self.node.request(.listKeys) { response in
            self.pendingAudits.removeFirst()
            self.listNext()
            if !completion.isCancelled { begin(response) }
        }
    }

    /// Parses an absolute time, or a duration that is interpreted as that long ago.
    private func instant(
        _ text: String, zone: TimeZoneRules
    ) -> Result<WallTime, ScheduleSyntaxError> {
        if let duration = try? DurationFormat.parse(text) {
            let now = self.node.cache.clusterTime(at: NodeDriver.now())
            let agoMilliseconds = duration.wholeNanoseconds / 1_000_000
            return .success(WallTime(milliseconds: now.milliseconds - agoMilliseconds))
        }
        do throws(ScheduleSyntaxError) {
            return .success(try TimestampFormat.parse(text, zone: zone, date: .start))
        } catch {
            return .failure(error)
        }
    }

    func change(
        _ key: Key, _ change: RequestedScheduleChange,
        _ completion: @escaping ReplyHandler<ScheduledJobDocument>
    ) {
        self.node.request(
            .change(key, .schedule(change)), self.responder(to: change, of: key, completion))
    }

    /// Returns the function that answers a client's change with the node's response.
    func responder(
        to change: RequestedScheduleChange, of key: Key,
        _ completion: @escaping ReplyHandler<ScheduledJobDocument>
    ) -> (NodeResponse) -> Void {
        let verb =
            switch change {
            case .runNow: "run"
            case .pause: "pause"
            case .resume: "resume"
            case .acknowledge: "acknowledge"
            case .stopRun: "stop"
            }
        return { response in
            switch response {
            case .changed(let later):
                self.respond(key, later.current) { result in
                    var result = result.mapError(\.afterChange)
                    if case .runNow(let time?, _) = change, case .success(var timer) = result {
                        // The run can have ended before the record was chosen, and another begun.
                        timer.manualTick = Timestamp.format(time)
                        result = .success(timer)
                    }
                    completion(result)
                }
            case .refused(.already, let record)
            where record?.isScheduled == true && !change.needsHeldTick:
                self.respond(key, record, completion)
            case .refused(.conflict, _) where change == .resume:
                let failure = APIFailure(
                    status: 409, summary: "cannot resume '\(key)'",
                    why:
                        "the schedule is blocked, and no majority of the hosts' clocks agrees on the time",
                    next:
                        "start the hosts that are down, and correct the clocks that 'holdfast status' names",
                    exit: .temporary)
                completion(.failure(failure))
            case .refused(.running, _) where change == .resume:
                let failure = APIFailure(
                    status: 409, summary: "cannot resume '\(key)'",
                    why:
                        "the schedule is blocked, but one of its ticks is still running, queued or held",
                    next:
                        "wait for that tick, or acknowledge it if 'holdfast timers' shows it as held",
                    exit: .temporary)
                completion(.failure(failure))
            case .refused(_, let record) where record?.lock != nil:
                completion(.failure(.isLock("cannot \(verb) '\(key)'", key, record?.lock)))
            case .refused(_, let record) where record?.kind == .queue:
                let failure = APIFailure(
                    status: 409, summary: "cannot \(verb) '\(key)'",
                    why: "'\(key)' is a queue, not a scheduled job",
                    next: "see 'holdfast queue --help', or use the endpoints under /v1/queues",
                    exit: .badData)
                completion(.failure(failure))
            case .refused(.deploying, let record):
                completion(.failure(.deploying("cannot \(verb) '\(key)'", key, record?.fence ?? 0)))
            case .refused(let refusal, _):
                completion(.failure(self.failure(verb, key, refusal, response)))
            case .unknown, .noQuorum, .chosen, .entry, .keys, .synced, .membership, .backup,
                .unreadable:
                completion(.failure(self.context.failure("cannot \(verb) '\(key)'", response)))
            }
        }
    }

    private func respond(
        _ key: Key, _ record: KeyRecord?, _ completion: @escaping ReplyHandler<ScheduledJobDocument>
    ) {
        let builder = record.flatMap {
            ScheduleTickDocumentBuilder(key, $0, self.node.cache, at: NodeDriver.now())
        }
        guard let timer = builder?.timer() else {
            return completion(.failure(Self.notScheduled(key)))
        }
        completion(.success(timer))
    }

    func describe<Document>(
        _ key: Key, _ verb: String, _ completion: @escaping ReplyHandler<Document>,
        _ body: @escaping (ScheduleTickDocumentBuilder, KeyRecord) -> Result<Document, APIFailure>
    ) {
        self.context.read(key, "cannot \(verb) '\(key)'", { completion(.failure($0)) }) { record in
            if let lock = record?.lock {
                return completion(.failure(.isLock("cannot \(verb) '\(key)'", key, lock)))
            }
            guard let record, record.job != nil || record.schedule != nil else {
                return completion(.failure(self.context.unknownKey(key)))
            }
            self.node.earlierTicks(of: key, record) { failure, earlier in
                if let failure {
                    return completion(
                        .failure(self.context.readFailure("cannot \(verb) '\(key)'", failure)))
                }
                var record = record
                record.schedule?.outcomes.insert(contentsOf: earlier, at: 0)
                let builder = ScheduleTickDocumentBuilder(
                    key, record, self.node.cache, at: NodeDriver.now())
                completion(builder.map { body($0, record) } ?? .failure(Self.notScheduled(key)))
            }
        }
    }

    // MARK: Errors

    private func failure(
        _ verb: String, _ key: Key, _ refusal: KeyRecordChange.Refusal, _ response: NodeResponse
    ) -> APIFailure {
        let summary = "cannot \(verb) '\(key)'"
        return switch refusal {
        case .unknownKey: self.context.unknownKey(key)
        case .notScheduled where verb == "pause" && key != ClusterAlerts.key:
            APIFailure(
                status: 409, summary: "'\(key)' is not a scheduled job",
                why: "the job has no schedule",
                next: "to keep it from running, use 'holdfast stop \(shell: key)'", exit: .badData)
        case .notScheduled: Self.notScheduled(key)
        case .running:
            APIFailure(
                status: 409, summary: summary, why: "a run of the job is in progress or held",
                next:
                    "wait for the run to finish; if 'holdfast history \(shell: key)' shows it "
                    + "as held, run 'holdfast acknowledge \(shell: key)'",
                exit: .temporary)
        case .notWanted:
            APIFailure(
                status: 409, summary: summary, why: "the job is stopped",
                next: "start it with 'holdfast start \(shell: key)'", exit: .negative)
        case .already where verb != "acknowledge": Self.notScheduled(key)
        case .already:
            APIFailure(
                status: 409, summary: summary, why: "the job has no held tick",
                next: "see 'holdfast history \(shell: key)'", exit: .negative)
        case .held, .declared, .locked, .otherPermits, .queueFull, .tooLarge, .conflict, .deploying,
            .migrating:
            self.context.failure(summary, response)
        }
    }

    static func notScheduled(_ key: Key) -> APIFailure {
        let summary = "'\(key)' is not a scheduled job"
        guard key != ClusterAlerts.key else {
            return APIFailure(
                status: 409, summary: summary, why: "it is the 'cluster_alerts' section",
                next: "to suppress its alerts, run 'holdfast alert silence \(shell: key) --for 1h'",
                exit: .badData)
        }
        return APIFailure(
            status: 409, summary: summary, why: "the job has no schedule",
            next: "repeat a one-time job with 'holdfast restart \(shell: key)', or run "
                + "'holdfast timers' to list the scheduled jobs", exit: .badData)
    }

    static func missingCalendarError(_ key: Key) -> APIFailure {
        APIFailure(
            status: 503, summary: "cannot compute the ticks of '\(key)'",
            why: "this host cannot load the job's time zone",
            next: "install tzdata on this host, or use another host; 'holdfast status' has details",
            exit: .unavailable)
    }

    fileprivate static func invalidTimeError(
        _ text: String, _ syntaxError: ScheduleSyntaxError, allowsDuration: Bool = false
    ) -> APIFailure {
        .badRequest(
            "invalid time '\(text)'",
            why: text.first?.isNumber == true ? syntaxError.reason : "the format is not recognized",
            next: allowsDuration
                ? "use a time such as '2026-07-01 02:30', or a duration such as 2h"
                : "use 02:30, 'yesterday 02:30' or '2026-07-01 02:30', in the job's time zone")
    }
}

extension RequestedScheduleChange {
    fileprivate var needsHeldTick: Bool { if case .acknowledge = self { true } else { false } }
}

extension ScheduleTickDocumentBuilder {
    /// Parses a user's time in the job's time zone.
    func time(of text: String) throws(APIFailure) -> WallTime {
        let zone = self.calendar?.schedule.zone ?? .utc
        if let time = RelativeTimeFormatter(zone: zone, now: self.now).parse(text) { return time }
        do {
            return try TimestampFormat.parse(text, zone: zone, date: .start)
        } catch {
            throw ScheduleService.invalidTimeError(text, error)
        }
    }
}

extension APILoopNodeClient {
    /// Reads the outcomes that were trimmed from a job's record, or passes the response of a failed read.
    func earlierTicks(
        of key: Key, _ record: KeyRecord?,
        _ completion: @escaping (_ failure: NodeResponse?, [TickOutcome]) -> Void
    ) {
        guard let state = record?.schedule,
            state.trimmedThrough != nil
                || state.outcomes.count(where: \.isBackfill) == ScheduleState.keptBackfillCount
        else {
            return completion(nil, [])
        }
        self.controllers.history(of: key, stale: false) { response, history in
            guard case .entry = response else { return completion(response, []) }
            completion(nil, history.ticks(before: state))
        }
    }
}

extension TickAudit {
    fileprivate var document: ScheduleAuditDocument {
        ScheduleAuditDocument(
            schedules: self.schedules, ticks: self.ticks, runs: self.runs,
            skipped: self.skipped, missed: self.missed, uncomputed: self.uncomputed,
            findings: self.findings.map {
                ScheduleAuditDocument.Finding(key: $0.key.text, text: $0.text)
            })
    }
}
