import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastNode
import HoldfastRecords
import HoldfastServer

/// Serves the API requests for alerts and silences.
///
/// Confined to the API loop.
final class AlertService {
    private static let maxNoteBytes = 500

    private let jobs: JobService
    private var context: APIServiceContext { self.jobs.context }
    private var node: APILoopNodeClient { self.context.node }
    private var now: WallTime { self.node.cache.clusterTime(at: NodeDriver.now()) }

    init(_ jobs: JobService) { self.jobs = jobs }

    /// Registers the handlers for alerts and silences.
    func register(with router: Router) {
        self.context.handleListing(.listAlerts, "cannot list the alerts", on: router) { request in
            self.context.requireCompleteCache(
                "cannot list the alerts", reading: .allKeys, .all(in: .alerts), .all(in: .silences),
                .all(in: .hostProblems), onFailure: { request.fail($0) }
            ) {
                request.charged { request.reply(.success(self.list())) }
            }
        }
        router.handle(.getSilence) { self.readSilence(of: $0[.key], $0.reply) }
        router.handle(.silence) { request in
            let key = request[.key]
            let duration = request[.silenceDuration]
            self.silence(
                key, for: duration, note: request[.note] ?? "",
                request.audited("silence --for \(DurationFormat.format(duration))", key: key))
        }
        router.handle(.unsilence) { request in
            let key = request[.key]
            self.unsilence(
                key, request.audited("unsilence", key: key, isChange: { $0.until != nil }))
        }
        router.handle(.testAlert) { request in
            let completion = CancellableReply<KeyDocument> { result in
                request.withRedactionPolicy { redaction in
                    request.reply(result.map { redaction.redact($0) })
                }
            }
            request.cancelOnDisconnect(completion.cancel)
            self.test(
                request[.key], isRecovery: request[.testsRecovery], wait: request[.wait],
                request.auditor, completion)
        }
    }

    // MARK: Listing

    func list() -> AlertList {
        let cache = self.node.cache
        let now = NodeDriver.now()
        let time = self.now
        let candidates = cache.candidates(at: now)
        let settings = ControllerDriver.defaultSettings
        var list = AlertList()
        for (key, cached) in cache.keys where cached.record.job?.spec.alertHooks.isEmpty == false {
            list.alerts += cache.alertStatuses(
                of: key, cached.record, candidates, settings, at: now
            )
            .compactMap { Self.describe($0, at: time) }
        }
        list.alerts.sort { $0.key < $1.key }
        list.silences = cache.alerts.silences.sorted { $0.key < $1.key }
            .map { Self.describe($1, of: $0, at: time) }.filter { $0.until != nil }
        list.undelivered = cache.undeliveredAlerts.compactMap { key, record in
            guard let last = record.lastOutcome, let spec = record.job?.spec else { return nil }
            var run = RunDocument(last, includesOutput: false)
            if case .launchFailed(let step, let number) = last.termination {
                run.message = KeyDocumentBuilder.reason(step, number)
            }
            return AlertDeliveryDocument(
                key: key.text, subject: AlertHookJobBuilder.subject(ofJob: spec),
                retrying: record.shouldRun, last: run)
        }
        return list
    }

    private static func describe(_ job: AlertPolicy.JobStatus, at time: WallTime) -> AlertDocument?
    {
        let open = job.state.flatMap { $0.isOver ? nil : $0 }
        // The stored reason of a queue names a task, which not every user may see.
        let stored = open.map {
            job.spec.kind == .queue ? "a task has failed or is held" : $0.reason
        }
        // The time of a report must not appear beside a later reason that was never reported.
        let reported = job.spec.kind.hasOwnProcess ? stored : nil
        guard let reason = reported ?? job.alert?.text ?? stored else { return nil }
        var state: AlertDocument.State = open == nil ? .pending : .firing
        if job.isMuted(at: time) { state = job.isPaused ? .paused : .silenced }
        return AlertDocument(
            key: job.key.text, state: state, reason: reason,
            reported: open.map { Timestamp.format(WallTime(milliseconds: $0.at)) })
    }

    static func describe(_ silence: AlertSilence?, of key: Key, at time: WallTime)
        -> SilenceDocument
    {
        guard let silence, silence.end > time else { return SilenceDocument(key: key.text) }
        return SilenceDocument(
            key: key.text, until: Timestamp.format(silence.end),
            note: silence.note.isEmpty ? nil : silence.note)
    }

    // MARK: Silences

    private func readSilence(of key: Key, _ completion: @escaping ReplyHandler<SilenceDocument>) {
        self.node.request(.readEntry(EntryID(bucket: .silences, key: key), within: nil)) {
            guard case .entry(let record, _) = $0 else {
                let summary = "cannot read the silence of '\(key)'"
                return completion(.failure(self.context.readFailure(summary, $0)))
            }
            let silence = record?.decodeValue(AlertSilence.self)
            completion(.success(Self.describe(silence, of: key, at: self.now)))
        }
    }

    private func silence(
        _ key: Key, for duration: Duration, note: String,
        _ completion: @escaping ReplyHandler<SilenceDocument>
    ) {
        let summary = "cannot silence '\(key)'"
        guard note.utf8.count <= Self.maxNoteBytes else {
            let why = "the note is longer than \(Self.maxNoteBytes) bytes"
            return completion(.failure(.badRequest(summary, why: why, next: "shorten the note")))
        }
        self.readDefinition(of: key, summary, { completion(.failure($0)) }) { _ in
            self.write(key, for: duration, note: note, summary, completion)
        }
    }

    private func unsilence(_ key: Key, _ completion: @escaping ReplyHandler<SilenceDocument>) {
        self.readSilence(of: key) { found in
            guard case .success(let silence) = found, silence.until != nil else {
                return completion(found)
            }
            self.write(key, for: .zero, note: "", "cannot unsilence '\(key)'") { result in
                completion(result.map { _ in silence })
            }
        }
    }

    private func write(
        _ key: Key, for duration: Duration, note: String, _ summary: String,
        _ completion: @escaping ReplyHandler<SilenceDocument>
    ) {
        let now = self.now
        let end = WallTime(milliseconds: now.milliseconds + duration.wholeNanoseconds / 1_000_000)
        let silence = AlertSilence(until: end, note: note)
        let put = EntryPut(
            value: (try? JSON.encode(silence)) ?? [],
            bindings: EntryLifetimeBindings(timeToLive: duration + AlertSilence.retention),
            condition: .any, at: WallClock.read())
        let entry = EntryID(bucket: .silences, key: key)
        self.node.request(.changeEntry(entry, .put(put), within: nil)) { response in
            guard case .entry(_, nil) = response else {
                return completion(
                    .failure(
                        self.context.failure(summary, response, checkWith: "holdfast alert list")))
            }
            completion(.success(Self.describe(silence, of: key, at: now)))
        }
    }

    /// Reads the definition whose hooks report the alerts of `key`, which may be a cluster problem.
    private func readDefinition(
        of key: Key, _ summary: String, _ onFailure: @escaping (APIFailure) -> Void,
        _ body: @escaping (JobSpec) -> Void
    ) {
        let owner = ClusterAlerts.owns(key.text) ? ClusterAlerts.key : key
        func unknown(_ why: String, _ next: String) {
            onFailure(
                APIFailure(status: 404, summary: summary, why: why, next: next, exit: .unknownKey))
        }
        guard !ReservedKeyPrefixes.contains(key.text) else {
            return unknown(
                "an internal job has no alerts of its own",
                "name a job or queue; 'holdfast alert list' shows the current alerts")
        }
        let problems = ClusterAlerts.Problem.allCases
        guard
            key == owner
                || self.node.cache.hosts.contains(where: { host in
                    problems.contains { $0.key(of: host) == key }
                })
        else {
            let names = problems.map { $0.key(of: self.node.host).text }.joined(separator: ", ")
            return unknown("no cluster problem has this name", "use a name such as \(names)")
        }
        self.context.read(owner, summary, onFailure) { record in
            if let job = record?.job { return body(job.spec) }
            if let lock = record?.lock { return onFailure(.isLock(summary, owner, lock)) }
            guard owner == ClusterAlerts.key else { return onFailure(self.context.unknownKey(key)) }
            unknown("no cluster alerts are defined", "add 'cluster_alerts' to a jobs file")
        }
    }

    // MARK: Tests

    /// Runs a hook of `key` once, and replies with the status of the job that runs it.
    private func test(
        _ key: Key, isRecovery: Bool, wait: Duration?, _ auditor: Auditor,
        _ completion: CancellableReply<KeyDocument>
    ) {
        let summary = "cannot test the alert of '\(key)'"
        self.readDefinition(of: key, summary, { completion(.failure($0)) }) { spec in
            let message = AlertPolicy.Message.test(of: key, spec, isRecovery: isRecovery)
            let name =
                ReservedKeyPrefixes.alertTests + String(UInt64.random(in: 0..<1 << 48), radix: 16)
            guard !message.updates[0].command.isEmpty, let delivery = try? Key(name) else {
                let field = isRecovery ? "on_recovery" : "on_failure"
                let failure = APIFailure(
                    status: 409, summary: summary, why: "its definition has no '\(field)'",
                    next: "add '\(field)' to the jobs file and apply it", exit: .badData)
                return completion(.failure(failure))
            }
            let job = AlertHookJobBuilder.job(message, id: name, [:])
            self.node.request(.change(delivery, .run(job))) { response in
                auditor.record("alert test" + (isRecovery ? " --recovery" : ""), of: key, response)
                self.jobs.completeChange(
                    delivery, response, "run", wait: wait,
                    until: { $0.record?.lastOutcome != nil && $0.phase == .finished }, completion)
            }
        }
    }
}

extension ClusterCache {
    /// The jobs of real alerts whose command has failed and has not succeeded since, sorted by key.
    var undeliveredAlerts: [(key: Key, record: KeyRecord)] {
        self.keys.compactMap { key, cached in
            let record = cached.record
            guard record.job?.isWanted == true, record.lastOutcome?.status == .failed,
                key.text.hasPrefix(ReservedKeyPrefixes.alerts),
                !key.text.hasPrefix(ReservedKeyPrefixes.alertTests)
            else { return nil }
            return (key: key, record: record)
        }.sorted { $0.key < $1.key }
    }
}
