import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastEngine
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import HoldfastSpec
import NIOCore

/// Serves the API requests for disaster recovery: recovery from quorum loss, backup and restore.
///
/// Confined to the API loop.
final class RecoveryService {
    let context: APIServiceContext
    var node: APILoopNodeClient { self.context.node }
    private var cache: ClusterCache { self.node.cache }
    /// The parser for the backup that is being uploaded to this host.
    private var reader: BackupReader?
    /// The processes that have recently begun an upload, of which only the last may continue.
    private var uploaders: [Int32] = []

    /// The time that a host needs, after the last old lease has expired, to notice that it may
    /// claim jobs.
    private static let claimDelay = Duration.seconds(1)

    init(_ context: APIServiceContext) { self.context = context }

    // MARK: Recovery from quorum loss

    private static let recoverFailureSummary = "cannot recover"

    func previewRecovery(
        without hosts: [HostName], above: Token?,
        _ completion: @escaping ReplyHandler<RecoveryPreviewDocument>
    ) {
        self.check(without: hosts, pause: nil, { completion(.failure($0)) }) { hold in
            let above = [above, hold?.above].compactMap(\.self).max()
            if let register = self.cache.health.recovery?.unreadableRegister {
                return completion(
                    .failure(
                        .unreadable(
                            Self.recoverFailureSummary, register, isNamed: register.jobKey != nil)))
            }
            let clock = self.cache.health.at.wall
            do throws(RecoveryCounterBase.ClockError) {
                _ = try self.cache.health.recovery?.base(clock: clock, above: above)
            } catch {
                return completion(
                    .failure(self.failure(.wrongClock(error), Self.recoverFailureSummary)))
            }
            let peers = self.cache.health.status.peers
            let time = self.cache.health.clusterTime
            let lost = hosts.map { host in
                let sinceLastMessage = peers.first { $0.host == host }?.sinceLastMessage
                return RecoveryPreviewDocument.Host(
                    host: host.text,
                    lastSeenAt: sinceLastMessage.map { Timestamp.format(time.subtracting($0)) },
                    isVoter: self.cache.configuration?.voter(host) != nil)
            }
            var document = RecoveryPreviewDocument(
                cluster: self.cache.configuration?.name ?? "", lost: lost,
                survivors: self.cache.hosts.filter { !hosts.contains($0) }.map(\.text),
                wait: self.startDelay(ending: hold).inSeconds, clock: Timestamp.format(clock),
                holds: self.holds)
            if hold != nil { document.isRelease = true }
            document.source = self.source
            completion(.success(document))
        }
    }

    /// The records that a recovery would put on hold, based on this host's rows at the latest
    /// `recovery` refresh.
    private var holds: [RecoveryHoldDocument] {
        self.cache.health.recovery.map { RecoveryHoldDocument.list($0.holds()) } ?? []
    }

    /// The host with the newest surviving data, or `nil` if that host is a voter.
    private var source: RecoveryPreviewDocument.Source? {
        guard let holder = self.cache.health.status.recoverySources.first, !holder.isVoter else {
            return nil
        }
        let watermark = holder.mark
        return RecoveryPreviewDocument.Source(
            host: holder.host.text,
            kind: watermark.isComplete ? .replica : watermark.version > 0 ? .snapshot : .partial,
            time: Timestamp.format(watermark.time), isSelf: holder.host == self.node.host)
    }

    /// How long after a recovery the first jobs start.
    private func startDelay(ending hold: RestoreHold?) -> Duration {
        max(self.cache.configuration?.longestLeaseDuration ?? .zero, hold?.longestLease ?? .zero)
            + Self.claimDelay
    }

    func recover(
        without hosts: [HostName], cluster: String, above: Token?,
        _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        if let name = self.cache.configuration?.name, name != cluster {
            return completion(
                .failure(
                    APIFailure(
                        status: 409, summary: Self.recoverFailureSummary,
                        why: "this host is in cluster \(name), not \(cluster)",
                        next: "check that this is the right host; nothing was changed",
                        exit: .configuration)))
        }
        self.check(without: hosts, pause: Self.restartTime, { completion(.failure($0)) }) { hold in
            let survivors = self.cache.hosts.filter { !hosts.contains($0) && $0 != self.node.host }
            let request = NodeRequest.recover(lost: hosts, above: above, ending: hold)
            self.request(request, Self.recoverFailureSummary) { failure in
                if let failure { return completion(.failure(failure)) }
                self.node.refresh(.recovery(hosts)) {
                    var document = self.context.membership("")
                    document.holds = self.holds
                    let staysOnHold = self.cache.health.recovery?.isOnHold == true
                    let base = self.cache.configuration?.origin?.base ?? .max
                    let delay = self.startDelay(ending: hold)
                    // Scripts use a released cluster at once.
                    let waits = hold != nil && delay < Self.maxQuorumWait / 2
                    self.wait(atMost: waits ? delay * 2 : .zero) {
                        $0.openSession?.epoch ?? 0 > base
                    } then: { isReady in
                        let wait = DurationFormat.format(
                            .seconds(Int(delay.inSeconds.rounded(.up))))
                        let next =
                            staysOnHold
                            ? "It stays on hold until you run 'holdfast recover' without --lost"
                            : "Jobs start \(isReady ? "now" : "in \(wait)")"
                        let without = hosts.isEmpty ? "" : " without \(Self.list(hosts))"
                        document.summary =
                            "\(hold == nil ? "Recovered" : "Released") \(cluster)\(without). \(next)"
                            + self.advice(afterRecoveryWith: hold == nil ? survivors : [])
                        completion(.success(document))
                    }
                }
            }
        }
    }

    private func advice(afterRecoveryWith survivors: [HostName]) -> String {
        var text = ""
        if !survivors.isEmpty {
            let verb = survivors.count == 1 ? "rejoins" : "rejoin"
            text += ". \(Self.list(survivors)) \(verb) automatically"
        }
        if self.cache.health.knowsOwnRemoval {
            text +=
                ". This host was removed earlier and runs no jobs. Add a host with 'holdfast invite'"
        }
        return text
    }

    /// Checks that the hosts which a recovery replaces are gone, and passes on the hold that it ends.
    private func check(
        without lost: [HostName], pause: Duration?, _ onFailure: @escaping (APIFailure) -> Void,
        _ body: @escaping (RestoreHold?) -> Void
    ) {
        self.findHold(without: lost) { hold in
            guard let hold else {
                return self.checkLostHosts(lost) {
                    guard let refusal = self.cache.health.refusal else { return body(nil) }
                    onFailure(self.failure(refusal, Self.recoverFailureSummary))
                }
            }
            self.checkOldHosts(hold, againAfter: pause) { failure in
                if let failure { return onFailure(failure) }
                self.node.refresh(.recovery([])) { body(hold) }
            }
        }
    }

    /// Refreshes the node's verdict on a recovery, and waits briefly while `lost` are being dialed.
    private func checkLostHosts(_ lost: [HostName], tries: Int = 15, _ body: @escaping () -> Void) {
        self.node.refresh(.recovery(lost)) {
            guard self.cache.health.refusal == .hasJustStarted, tries > 0 else { return body() }
            self.node.loop.assumeIsolated().scheduleTask(in: .milliseconds(100)) {
                self.checkLostHosts(lost, tries: tries - 1, body)
            }
        }
    }

    private static func list(_ hosts: [HostName]) -> String {
        hosts.map(\.text).joined(separator: ", ")
    }

    // MARK: Backups

    func backup(_ subscriber: @escaping Subscriber<[UInt8]>) -> Cancellation {
        let run = BackupOperation(self.context, subscriber)
        run.start()
        return { run.cancel() }
    }

    private static let restoreFailureSummary = "cannot restore the backup"

    /// Returns whether another upload has replaced the one of a client process.
    private func isDisplaced(_ client: Int32) -> Bool { self.uploaders.dropLast().contains(client) }

    func restore(
        _ bytes: [UInt8], at offset: Int, from client: Int32,
        _ completion: @escaping ReplyHandler<RestoreProgressDocument>
    ) {
        self.node.refresh {
            if let name = self.cache.configuration?.name {
                return completion(
                    .failure(self.failure(.alreadyMember(of: name), Self.restoreFailureSummary)))
            }
            guard offset == 0 else {
                return self.restoreChunk(bytes, at: offset, client, completion)
            }
            self.uploaders = self.uploaders.suffix(64).filter { $0 != client } + [client]
            self.reader = BackupReader()
            self.request(.restore([], nil), Self.restoreFailureSummary) { failure in
                if let failure { return completion(.failure(failure)) }
                self.restoreChunk(bytes, at: 0, client, completion)
            }
        }
    }

    private func restoreChunk(
        _ bytes: [UInt8], at offset: Int, _ client: Int32,
        _ completion: @escaping ReplyHandler<RestoreProgressDocument>
    ) {
        guard self.reader?.byteCount == offset, !self.isDisplaced(client) else {
            return completion(.failure(Self.outOfOrderError))
        }
        let rows: [RegisterRow]
        do throws(BackupReadError) {
            rows = try self.rows(of: self.reader?.append(bytes) ?? [])
        } catch {
            self.reader = nil
            return completion(
                .failure(
                    .badRequest(Self.restoreFailureSummary, why: error.reason, next: error.hint)))
        }
        func done() {
            guard let reader = self.reader, !self.isDisplaced(client) else {
                return completion(.failure(Self.outOfOrderError))
            }
            completion(
                .success(
                    RestoreProgressDocument(taken: reader.byteCount, isComplete: reader.isComplete))
            )
        }
        guard !rows.isEmpty else { return done() }
        self.request(.restore(rows, nil), Self.restoreFailureSummary) { failure in
            if let failure { completion(.failure(failure)) } else { done() }
        }
    }

    /// Converts the rows of a backup to register rows.
    ///
    /// - Throws: `BackupReadError` if a record cannot be decoded, because it would otherwise be
    ///   lost silently.
    private func rows(of rows: [BackupFile.Row]) throws(BackupReadError) -> [RegisterRow] {
        var result: [RegisterRow] = []
        result.reserveCapacity(rows.count)
        for row in rows {
            guard row.register.isBackedUp, row.register.isReadable(row.value) else {
                throw BackupReadError(
                    .invalidRecord("\(row.register)"), at: self.reader?.byteCount ?? 0)
            }
            let ballot = Ballot(counter: row.counter, incarnation: row.incarnation)
            result.append(
                RegisterRow(
                    register: row.register,
                    accepted: Accepted(ballot: ballot, value: row.value)))
        }
        return result
    }

    private static let outOfOrderError = APIFailure(
        status: 409, summary: RecoveryService.restoreFailureSummary,
        why: "the upload arrived out of order, another one has replaced it, or the agent restarted",
        next: "restore the backup again. This command has created no cluster",
        exit: .temporary)

    func createClusterFromBackup(
        _ name: String, above: Token?, from client: Int32,
        _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        self.context.checkStore(for: name) { result in
            switch result {
            case .success where self.isDisplaced(client): completion(.failure(Self.outOfOrderError))
            case .success(let warning):
                self.createClusterFromBackup(name, above: above, warning: warning, completion)
            case .failure(let failure): completion(.failure(failure))
            }
        }
    }

    private func createClusterFromBackup(
        _ name: String, above: Token?, warning: String?,
        _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        guard let head = self.reader?.header, self.reader?.isComplete == true else {
            return completion(.failure(Self.outOfOrderError))
        }
        var options = RestoreOptions(
            longestLease: head.maxLeaseDuration, takenAt: head.createdAt, above: above)
        options.rowCount = self.reader.map { Int($0.rowCount) }
        options.addresses = head.addresses
        options.targetVoterCount = head.desiredVoterCount
        options.replacementDelay = head.replacementDelay
        let source =
            "the backup of \(head.name) taken at \(Timestamp.format(head.createdAt).prefix(19))Z"
        self.createCluster(name, options, from: source, warning: warning, completion)
    }

    /// Creates a cluster from the rows of a cluster whose hosts are all lost, or only checks them.
    func createClusterFromStore(
        _ name: String, above: Token?, isDryRun: Bool,
        _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        let summary = StoreRestoreOperation.failureSummary
        guard let store = self.context.hostInfo.store else {
            let failure = APIFailure(
                status: 409, summary: summary, why: "the host configuration has no 'engine'",
                next: "add the 'engine' of the lost hosts, and restart the agent",
                exit: .configuration)
            return completion(.failure(failure))
        }
        let operation = StoreRestoreOperation(
            store, name: name, host: self.context.hostInfo, on: self.node.loop
        ) { completion(.failure($0)) }
        func restore(_ rows: [RegisterRow], then next: @escaping () -> Void) {
            guard !isDryRun else { return next() }
            self.request(.restore(rows, nil), summary) { failure in
                if let failure { completion(.failure(failure)) } else { next() }
            }
        }
        func reply(_ result: Result<MembershipDocument, APIFailure>) {
            guard case .success(var document) = result else { return completion(result) }
            document.holds = RecoveryHoldDocument.list(operation.holds)
            completion(.success(document))
        }
        func finish(_ storeWarning: String?) {
            let options: RestoreOptions
            do {
                options = try operation.options(at: NodeDriver.now().wall, above: above)
            } catch {
                return completion(.failure(self.failure(.wrongClock(error), summary)))
            }
            let warning = operation.warning ?? storeWarning
            guard !isDryRun else {
                var document = self.context.membership(
                    "\(name) can be restored from \(store.engine)")
                document.warning = warning
                return reply(.success(document))
            }
            operation.markHead {
                self.createCluster(name, options, from: "its data there", warning: warning, reply)
            }
        }
        self.context.checkStore(for: name) { result in
            switch result {
            case .failure(let failure): completion(.failure(failure))
            case .success(let warning):
                // A request without rows discards those of an earlier attempt.
                restore([]) {
                    operation.read { rows, next in
                        rows.isEmpty ? next() : restore(rows, then: next)
                    } completion: {
                        finish(warning)
                    }
                }
            }
        }
    }

    private func createCluster(
        _ name: String, _ options: RestoreOptions, from source: String, warning: String?,
        _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        let summary = "cannot create a cluster"
        // No request may come between these two, because it would discard the options.
        var refusal: APIFailure?
        self.request(.restore([], options), summary) { refusal = $0 }
        self.request(.createCluster(name: name), summary) { failure in
            // After a refusal, the node has discarded the rows.
            self.reader = nil
            if let failure = refusal ?? failure { return completion(.failure(failure)) }
            // The new voter first waits for all leases of the old cluster to expire.
            self.wait(atMost: options.longestLease + .seconds(10), until: \.isOnHold) { _ in
                let status = self.cache.health.status
                if !status.quorum.isAvailable,
                    let problem = EngineAdvice(status)?.unavailableStore
                {
                    let failure = APIFailure(
                        status: 504, code: .partlyDone,
                        summary: "\(name) was created, but does not run yet",
                        why: problem.text, next: "run 'holdfast status'", exit: .temporary)
                    return completion(.failure(failure))
                }
                let engine = EngineAdvice(status)?.document.name
                var document = self.context.membership(
                    "Cluster \(name) is on hold\(engine.map { " on \($0)" } ?? ""), restored from "
                        + "\(source): 1 host, 1 voter. It starts nothing until you run 'holdfast recover'"
                )
                document.warning = warning
                completion(.success(document))
            }
        }
    }

    /// Calls `body` with whether a condition on this host's health has become true in time.
    private func wait(
        atMost limit: Duration, until condition: @escaping (NodeHealth) -> Bool,
        then body: @escaping (Bool) -> Void
    ) {
        let end = NIODeadline.now() + TimeAmount(min(limit, Self.maxQuorumWait))
        func poll() {
            self.node.refresh {
                let isMet = condition(self.cache.health)
                guard !isMet, NIODeadline.now() < end else { return body(isMet) }
                self.node.loop.assumeIsolated().scheduleTask(in: .milliseconds(50)) { poll() }
            }
        }
        poll()
    }

    private static let maxQuorumWait = Duration.seconds(80)

    // MARK: Responses

    /// Sends a request to the node, and calls `body` with the error, or with `nil` on success.
    private func request(
        _ request: NodeRequest, _ summary: String, _ body: @escaping (APIFailure?) -> Void
    ) {
        self.node.request(request) { response in
            switch response {
            case .membership(.done), .membership(.restored): body(nil)
            case .membership(.refused(let refusal)):
                body(self.failure(refusal, summary, creating: request.newClusterName))
            case .chosen, .changed, .refused, .entry, .keys, .synced, .backup, .unreadable,
                .membership,
                .unknown,
                .noQuorum:
                body(self.context.failure(summary, response, checkWith: "holdfast status"))
            }
        }
    }

    private func failure(
        _ refusal: MembershipRefusal, _ summary: String, creating name: String? = nil
    ) -> APIFailure {
        if case .hostIsAlive(let host) = refusal {
            let address = self.cache.members.first { $0.host == host }?.address ?? ""
            let next =
                if self.cache.health.isRejectedByPeers {
                    "this host was removed from the cluster; run 'holdfast leave' here"
                } else if self.cache.health.foreignHosts.contains(host) {
                    "\(host) runs a separate cluster; keep that one, or stop \(host) permanently"
                } else {
                    "remove \(host) from --lost"
                }
            return APIFailure(
                status: 409, summary: summary,
                why: "\(host) is not lost: it responds\(address.isEmpty ? "" : " at \(address)")",
                next: next + ". Nothing was changed", exit: .temporary)
        }
        if case .hasMajority = refusal, !self.cache.health.status.quorum.isAvailable {
            return APIFailure(
                status: 409, summary: summary,
                why: "a majority of the voters is left, although too few of them vote",
                next:
                    "run 'holdfast status' on each of them, and follow its advice there. Nothing was changed",
                exit: .temporary)
        }
        return self.context.failure(refusal, summary, creating: name)
    }
}

extension APIServiceContext {
    func inNoCluster(_ summary: String) -> APIFailure {
        APIFailure(
            status: 503, summary: summary, why: "this host is not in a cluster",
            next: MembershipFormatter.createOrJoinHint, exit: .unavailable)
    }

    /// Returns a document with the members and voters in this host's cache.
    func membership(_ summary: String) -> MembershipDocument {
        let (cache, configuration) = (self.node.cache, self.node.cache.configuration)
        return MembershipDocument(
            cluster: configuration?.name ?? "", hosts: cache.hosts.map(\.text),
            voters: configuration?.voters.map(\.host.text) ?? [],
            desiredVoterCount: configuration?.desiredVoterCount ?? 0, summary: summary)
    }
}
