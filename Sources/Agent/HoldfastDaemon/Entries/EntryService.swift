import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastLinux
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import HoldfastSessions
import NIOCore

/// Serves the API requests for the key-value store.
///
/// Confined to the API loop.
final class EntryService {
    let context: APIServiceContext
    let log: EntryChangeLog
    let snapshots = EntrySnapshotCache()
    /// The watcher for bound processes.
    ///
    /// If it is `nil`, entries cannot be bound to a process.
    private let processes: BoundProcessWatcher?
    /// The watches that report their state.
    private var stateWatchers: [ObjectIdentifier: EntryWatcher] = [:]
    private var isStateReportScheduled = false
    /// Whether this host has lost its quorum, and has not caught up since.
    ///
    /// It is kept up to date only while a watch reports it.
    private(set) var isCutOff = false
    var node: APILoopNodeClient { self.context.node }
    private var hostInfo: HostInfo { self.context.hostInfo }
    var host: HostName { self.hostInfo.host }

    init(_ context: APIServiceContext, _ processes: BoundProcessWatcher?) {
        self.context = context
        self.processes = processes
        self.log = EntryChangeLog(startedAt: UInt64(max(0, WallClock.read().milliseconds)) * 1000)
    }

    // MARK: Reads

    func readEntry(
        _ entry: EntryID, stale: Bool, within timeout: Duration?,
        _ completion: @escaping ReplyHandler<EntryDocument>
    ) {
        if stale {
            if let failure = self.context.unreadableError("cannot read '\(entry)'", entry.register)
            {
                return completion(.failure(failure))
            }
            let cached = self.node.cache.entries[entry]?.record
            guard cached == nil, !self.node.isCacheComplete else {
                return completion(self.readResult(entry, cached, basis: .cached))
            }
            return self.node.request(.readEntry(entry, within: nil)) { response in
                guard case .entry = response else {
                    return completion(
                        .failure(self.context.failure("cannot read '\(entry)'", response)))
                }
                completion(
                    self.readResult(entry, self.node.cache.entries[entry]?.record, basis: .cached))
            }
        }
        self.node.request(.readEntry(entry, within: timeout)) { response in
            switch response {
            case .entry(let record, _):
                completion(self.readResult(entry, record, basis: .consistent))
            case .chosen, .changed, .refused, .keys, .synced, .membership, .backup, .unreadable,
                .unknown,
                .noQuorum:
                completion(
                    .failure(
                        self.context.failure(
                            "cannot read '\(entry)'", response,
                            next: "try again later, or use --stale to read this host's cached "
                                + "value")))
            }
        }
    }

    private func readResult(
        _ entry: EntryID, _ record: EntryRecord?, basis: EntryDocument.Basis
    ) -> Result<EntryDocument, APIFailure> {
        guard let record, record.hasValue else {
            return .failure(
                APIFailure(
                    status: 404, summary: "cannot find '\(entry.key)' in bucket '\(entry.bucket)'",
                    why: Self.absenceReason(record),
                    next: "run 'holdfast kv list' to list the keys",
                    exit: .unknownKey))
        }
        return .success(self.document(entry, record, basis: basis))
    }

    private static func absenceReason(_ record: EntryRecord?) -> String {
        switch record?.deletionCause {
        case nil: "the key does not exist"
        case .deleted: "the key was deleted"
        case .process: "the value was bound to a process that has exited"
        case .host: "the value was bound to a host whose lease has ended"
        case .key: "the value was bound to a job run or lock holder that has ended"
        case .until: "the value has expired"
        }
    }

    private func document(
        _ entry: EntryID, _ record: EntryRecord, basis: EntryDocument.Basis, withValue: Bool = true
    ) -> EntryDocument {
        let hasCachedTTL =
            record.bindings.timeToLive != nil
            && self.node.cache.entries[entry]?.record.token == record.token
        return EntryDocument(
            entry, record,
            remaining: hasCachedTTL
                ? self.node.cache.remainingTTL(of: entry, at: NodeDriver.now()) : nil,
            basis: basis, withValue: withValue)
    }

    /// The cached entries of user buckets that currently have a value (P10).
    var liveEntries: [(EntryID, EntryRecord)] {
        self.node.cache.entries.compactMap { entry, cached in
            !entry.bucket.isInternal && cached.record.hasValue ? (entry, cached.record) : nil
        }
    }

    /// The entries of user buckets that a later release has written (P20).
    private var unreadableEntries: [EntryID] {
        self.node.cache.unreadable.all.compactMap { EntryID($0) }.filter { !$0.bucket.isInternal }
    }

    /// Returns an error if a watch would show an unreadable entry as absent.
    func failure(toWatch selection: EntryWatchFilter) -> APIFailure? {
        self.unreadableEntries.first(where: selection.contains).map {
            .unreadable("cannot watch for changes", $0.register)
        }
    }

    func buckets(_ completion: @escaping ReplyHandler<BucketList>) {
        self.context.requireCompleteCache("cannot list the buckets", { completion(.failure($0)) }) {
            var counts: [BucketName: Int] = [:]
            for entry in self.unreadableEntries { counts[entry.bucket, default: 0] += 1 }
            for (entry, _) in self.liveEntries { counts[entry.bucket, default: 0] += 1 }
            let buckets = counts.sorted { $0.key < $1.key }.map {
                BucketList.Bucket(bucket: $0.key.text, entries: $0.value)
            }
            completion(.success(BucketList(buckets: buckets)))
        }
    }

    func list(
        in bucket: BucketName, _ range: KeyPageBounds,
        _ completion: @escaping ReplyHandler<EntryList>
    ) {
        self.context.requireCompleteCache(
            "cannot list bucket '\(bucket)'", reading: .all(in: bucket, prefix: range.prefix),
            onFailure: { completion(.failure($0)) }
        ) {
            completion(self.list(in: bucket, range))
        }
    }

    private func list(in bucket: BucketName, _ range: KeyPageBounds) -> Result<
        EntryList, APIFailure
    > {
        let remaining = self.node.cache.entries.dropSortedPrefix {
            $0.bucket < bucket || $0.bucket == bucket && range.starts(after: $0.key)
        }
        var list = EntryList(entries: [])
        for (entry, cached) in remaining {
            guard entry.bucket == bucket, range.contains(entry.key) else { break }
            guard cached.record.hasValue else { continue }
            guard list.entries.count < range.limit else {
                list.next = list.entries.last?.key
                break
            }
            list.entries.append(
                self.document(entry, cached.record, basis: .cached, withValue: false))
        }
        guard list.entries.isEmpty, bucket != .defaultBucket, range.after == nil,
            !self.hasEntries(bucket)
        else {
            return .success(list)
        }
        return .failure(
            APIFailure(
                status: 404, summary: "cannot find bucket '\(bucket)'",
                why: "this host knows of no keys in the bucket, and empty buckets do not exist",
                next: "run 'holdfast kv list --buckets' to list the buckets",
                exit: .unknownKey))
    }

    private func hasEntries(_ bucket: BucketName) -> Bool {
        self.node.cache.entries.dropSortedPrefix { $0.bucket < bucket }
            .first { $0.key.bucket != bucket || $0.value.record.hasValue }?.key.bucket == bucket
    }

    // MARK: Writes

    /// Writes a value, after resolving the process, host and key that the client binds it to.
    func put(
        _ entry: EntryID, _ put: EntryPut, boundTo targets: BindingTargets,
        by client: APIClientIdentity, within timeout: Duration?,
        _ completion: @escaping ReplyHandler<EntryWriteOutcome>
    ) {
        self.resolveBindings(targets, entry, client) { result in
            var put = put
            switch result {
            case .failure(let failure): return completion(.failure(failure))
            case .success(let bindings): (put.bindings, put.at) = (bindings, WallClock.read())
            }
            self.node.request(.changeEntry(entry, .put(put), within: timeout)) {
                completion(self.outcome("put", entry, $0))
            }
        }
    }

    func delete(
        _ entry: EntryID, _ deletion: EntryDeletion, within timeout: Duration?,
        _ completion: @escaping ReplyHandler<EntryWriteOutcome>
    ) {
        self.node.request(.changeEntry(entry, .delete(deletion), within: timeout)) {
            completion(self.outcome("delete", entry, $0))
        }
    }

    private func outcome(
        _ verb: String, _ entry: EntryID, _ response: NodeResponse
    ) -> Result<EntryWriteOutcome, APIFailure> {
        switch response {
        case .entry(let record, let refusal) where refusal != .tooLarge:
            if refusal == .bindingEnded { return .failure(Self.endedBindingError(entry)) }
            let exists = record?.hasValue == true
            let document = record.flatMap {
                exists ? self.document(entry, $0, basis: .consistent) : nil
            }
            return .success(
                EntryWriteOutcome(refusal: refusal.flatMap(Self.refusal), entry: document))
        case .entry, .chosen, .changed, .refused, .keys, .synced, .membership, .backup, .unreadable,
            .unknown,
            .noQuorum:
            return .failure(
                self.context.failure(
                    "cannot \(verb) '\(entry)'", response, checkWith: entry.inspectionCommand))
        }
    }

    private static func refusal(_ refusal: EntryRecordChange.Refusal) -> EntryWriteOutcome.Refusal?
    {
        switch refusal {
        case .exists: .exists
        case .absent: .absent
        case .otherToken: .tokenMismatch
        case .staleFence: .staleFence
        case .bindingEnded, .bindingNotEnded, .tooLarge: nil
        }
    }

    /// Returns how long the node may spend on a request, or `nil` for the default timeout.
    func requestTimeout(_ arguments: Arguments) -> Duration? {
        if let wait = arguments[.quorumWait] { return min(wait, arguments[.timeout] ?? wait) }
        guard let timeout = arguments[.timeout] else { return nil }
        // Fail quickly if this host has no quorum.
        let status = self.node.cache.health.status
        return status.quorum.isAvailable
            ? timeout : min(timeout, status.lease.heartbeatInterval * 2)
    }

    // MARK: Bindings (C5)

    /// The lifetimes that a client binds a value to, by name.
    struct BindingTargets: Sendable {
        var processID: Int32?
        var host: HostName?
        var key: Key?
        var ttl: Duration?
        /// If it is set, any `key` other than a job of this client counts as not running.
        var jobOwner: RedactionPolicy?
    }

    /// Resolves the process, host session and key that a write binds its value to.
    ///
    /// The write fails if one of them does not exist.
    private func resolveBindings(
        _ targets: BindingTargets, _ entry: EntryID, _ client: APIClientIdentity,
        _ completion: @escaping (Result<EntryLifetimeBindings, APIFailure>) -> Void
    ) {
        guard let processID = targets.processID else {
            return self.resolveBindings(targets, entry, nil, completion)
        }
        self.node.blocking.run(in: .requests(user: client.quotaID)) {
            let translated = ProcStat.translate(processID, from: client.processID)
            return (translated != nil, translated.flatMap(ProcStat.of))
        } then: { (found: (Bool, ProcStat?)?) in
            do throws(APIFailure) {
                self.resolveBindings(
                    targets, entry, try self.boundProcess(processID, found, entry, client),
                    completion
                )
            } catch {
                completion(.failure(error))
            }
        }
    }

    private func resolveBindings(
        _ targets: BindingTargets, _ entry: EntryID, _ process: EntryBoundProcess?,
        _ completion: @escaping (Result<EntryLifetimeBindings, APIFailure>) -> Void
    ) {
        var bindings = EntryLifetimeBindings(timeToLive: targets.ttl)
        bindings.process = process
        do throws(APIFailure) {
            if let host = targets.host { bindings.host = try self.session(of: host, entry) }
        } catch {
            return completion(.failure(error))
        }
        guard let key = targets.key else {
            return completion(.success(bindings))
        }
        self.context.read(key, "cannot bind '\(entry)' to '\(key)'", { completion(.failure($0)) }) {
            record in
            let isHidden = targets.jobOwner?.owns(jobOf: record?.job?.spec.user) == false
            let holdings = isHidden ? [] : record?.holderTokens ?? []
            guard let token = holdings.first else {
                return completion(
                    .failure(
                        Self.bindingError(
                            entry, "'\(key)' is not a running job or a held lock", status: 409,
                            next: "start the job or acquire the lock first; nothing was written",
                            exit: .badData)))
            }
            guard holdings.count == 1 else {
                return completion(
                    .failure(
                        Self.bindingError(
                            entry, "lock '\(key)' has \(holdings.count) holders", status: 409,
                            next: "bind to a job, or to a lock with one holder; nothing was "
                                + "written",
                            exit: .badData)))
            }
            bindings.key = EntryBoundKeyHolding(key: key, token: token)
            completion(.success(bindings))
        }
    }

    private func boundProcess(
        _ processID: Int32, _ found: (isTranslated: Bool, procStat: ProcStat?)?,
        _ entry: EntryID, _ client: APIClientIdentity
    ) throws(APIFailure) -> EntryBoundProcess {
        guard let found else {
            throw Self.bindingError(
                entry, "reading /proc/\(processID) timed out", status: 503,
                next: "check whether the process hangs in a file system; nothing was written",
                exit: .temporary)
        }
        guard found.isTranslated else {
            throw Self.bindingError(
                entry,
                client.unknownProcessReason,
                status: 409,
                next: "bind to the client itself, or run it on the host; nothing was written",
                exit: .badData)
        }
        guard let status = found.procStat else {
            throw Self.bindingError(
                entry, "process \(processID) does not exist on \(self.hostInfo.host)", status: 409,
                next: "specify a process that runs on this host; nothing was written",
                exit: .badData)
        }
        guard client.isRoot || client.userID == status.userID else {
            throw Self.bindingError(
                entry, "process \(processID) belongs to another user (uid \(status.userID))",
                status: 403,
                next: "specify one of your own processes, or run the command as root; nothing "
                    + "was written",
                exit: .notPermitted)
        }
        guard let session = self.node.cache.health.openSession else {
            throw Self.bindingError(
                entry, "\(self.hostInfo.host) has no active lease",
                status: 503, next: "check 'holdfast status'; nothing was written",
                exit: .unavailable)
        }
        guard let identity = self.processes?.identity(of: status) else {
            throw Self.bindingError(
                entry, "this host cannot watch processes", status: 500,
                next: "check the holdfastd log; nothing was written", exit: .system)
        }
        return EntryBoundProcess(session: session, identity: identity)
    }

    private func session(
        of host: HostName, _ entry: EntryID
    ) throws(APIFailure) -> SessionID {
        guard self.node.cache.hosts.contains(host) else {
            throw Self.bindingError(
                entry, "host '\(host)' is not a member of this cluster", status: 404,
                next: "run 'holdfast hosts' to list the members; nothing was written",
                exit: .badData)
        }
        let record =
            host == self.hostInfo.host
            ? nil : self.node.cache.sessions[host]?.record
        let localSession = host == self.hostInfo.host ? self.node.cache.health.openSession : nil
        if let localSession { return localSession }
        guard let record, record.isOpen else {
            throw Self.bindingError(
                entry, "\(host) has no active lease (it is down or still starting)", status: 409,
                next: "check 'holdfast hosts'; nothing was written", exit: .badData)
        }
        return SessionID(host: host, epoch: record.epoch)
    }

    private static func bindingError(
        _ entry: EntryID, _ why: String, status: Int, next: String, exit: ExitStatusCode
    ) -> APIFailure {
        APIFailure(
            status: status, summary: "cannot bind '\(entry)'", why: why, next: next, exit: exit)
    }

    private static func endedBindingError(_ entry: EntryID) -> APIFailure {
        Self.bindingError(
            entry, "the process, host lease, job run or lock to bind to has already ended",
            status: 409,
            next: "check 'holdfast hosts' and 'holdfast ps'; nothing was written",
            exit: .badData)
    }

    // MARK: Watches

    /// Streams the changes after `since`, followed by new changes.
    ///
    /// If `since` is `nil`, only new changes are sent, unless the watch reports its state.
    func watchEntries(
        _ selection: EntryWatchFilter, since: String?, reportsState: Bool = false,
        _ subscriber: @escaping Subscriber<EntryEventDocument>
    ) -> Cancellation {
        var (isCancelled, stopWatch, stopSubscription) = (
            false, Cancellation?.none, Cancellation?.none
        )
        self.context.requireCompleteCache("cannot watch for changes", { subscriber(.ended($0)) }) {
            guard !isCancelled else { return }
            if let failure = self.failure(toWatch: selection) { return subscriber(.ended(failure)) }
            stopSubscription = self.node.subscribeToAll()
            stopWatch = self.watchCache(
                selection, since: since, reportsState: reportsState, subscriber)
        }
        return {
            isCancelled = true
            stopWatch?()
            stopSubscription?()
        }
    }

    private func watchCache(
        _ selection: EntryWatchFilter, since: String?, reportsState: Bool,
        _ subscriber: @escaping Subscriber<EntryEventDocument>
    ) -> Cancellation {
        let cursor = since.flatMap(WatchCursor.init)
        if let since, cursor == nil {
            subscriber(
                .ended(
                    .badRequest(
                        "cannot watch from '\(since)'",
                        why: "an index must have the form HOST:NUMBER",
                        next: "use an index from an earlier watch, or omit it")))
            return {}
        }
        subscriber(.opened)
        let watch = EntryWatcher(self, selection, reportsState: reportsState, subscriber)
        if reportsState {
            self.stateWatchers[ObjectIdentifier(watch)] = watch
            self.updateState()
        }
        if cursor != nil || reportsState {
            watch.catchUp(EntryWatchReplay(self, selection, since: cursor))
        } else {
            watch.follow()
        }
        return {
            self.stateWatchers[ObjectIdentifier(watch)] = nil
            watch.cancel()
        }
    }

    /// Updates `isCutOff` after a refresh, and schedules the next report to the watches.
    ///
    /// An unchanged state is reported too, so that a client notices an agent that hangs.
    private func updateState() {
        let health = self.node.cache.health
        self.isCutOff =
            !health.status.quorum.isAvailable || self.isCutOff && !health.isCacheComplete
        guard !self.stateWatchers.isEmpty, !exchange(&self.isStateReportScheduled, with: true)
        else { return }
        self.node.loop.assumeIsolated().scheduleTask(in: .seconds(1)) {
            self.node.refresh {
                self.isStateReportScheduled = false
                self.updateState()
                for watch in self.stateWatchers.values { watch.reportState() }
            }
        }
    }

    func index(_ number: UInt64) -> String { "\(self.hostInfo.host):\(number)" }

    func event(_ change: EntryChangeLog.Change) -> EntryEventDocument {
        let isDeleted = change.record.deletionCause ?? .deleted == .deleted
        let kind: EntryEventDocument.Kind =
            switch (change.record.hasValue, change.predatesAgent) {
            case (true, true): .present
            case (true, false): .put
            case (false, _): isDeleted ? .deleted : .ended
            }
        return EntryEventDocument(
            index: self.index(change.number), kind: kind, change.entry, change.record,
            missed: change.missedCount)
    }
}
