import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastTransport
import HoldfastTrust
import NIOCore

/// Serves the API requests for membership and voters, and the join requests of other hosts.
///
/// Confined to the API loop.
final class MembershipService {
    let context: APIServiceContext
    let restart: AgentReexec
    let invitations: InvitationControllerClient
    var node: APILoopNodeClient { self.context.node }
    var hostInfo: HostInfo { self.context.hostInfo }
    var cache: ClusterCache { self.node.cache }

    /// Whether a member responded to a join request by saying that this host was removed.
    ///
    /// The host has no other way to learn that if all the peers it knew are gone.
    var wasReportedRemoved = false
    /// Whether `recordKey` is waiting for a response or for its next attempt.
    var isRecordingKey = false
    /// Whether a new key is being written.
    ///
    /// The confirmations that allow a rotation say nothing about a second one behind it.
    var isStoringKey = false
    /// The clients of each `leave` in progress, by the name of the cluster that it destroys.
    private var leaveReplies: [String?: [ReplyHandler<MembershipDocument>]] = [:]

    /// How long a response waits for an automatic follow-up, such as a new session or a voter
    /// change.
    private static let waitTimeout = Duration.seconds(10)
    /// How long a removal waits for the takeover that it causes on an external store.
    private static let takeoverTimeout = TimeAmount.seconds(20)

    init(_ context: APIServiceContext, restart: AgentReexec) {
        self.context = context
        self.restart = restart
        self.invitations = InvitationControllerClient(context: context)
    }

    var clusterName: String { self.cache.configuration?.name ?? "" }

    // MARK: Cluster creation

    func createCluster(
        _ name: String, _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        self.context.checkStore(for: name) { result in
            switch result {
            case .success(let warning):
                self.checkDiscoveredHosts({ completion(.failure($0)) }) {
                    self.createCluster(name, warning: warning ?? $0, completion)
                }
            case .failure(let failure): completion(.failure(failure))
            }
        }
    }

    private func createCluster(
        _ name: String, warning: String?, _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        let summary = "cannot create a cluster"
        self.request(.createCluster(name: name), summary) { result in
            switch result {
            case .success: break
            case .failure(let failure):
                guard self.cache.configuration?.name == name else {
                    return completion(.failure(failure))
                }
                guard !self.cache.health.isRemoved else {
                    return completion(
                        .failure(self.failure(.wasRemoved(self.hostInfo.host), summary)))
                }
                return self.waitUntil({ self.isServing }) {
                    let warnings = self.node.addresses?.warningsForJoining ?? []
                    let text =
                        "This host is already in cluster \(name)"
                        + warnings.map { ". Warning: \($0)" }.joined()
                    completion(.success(self.document(text, counts: true)))
                }
            }
            self.waitUntil({ self.isServing }) {
                let engine = EngineAdvice(self.cache.health.status)?.document.name
                let hosts = engine == nil ? "two hosts" : "a host that has the same 'engine'"
                let others =
                    self.node.addresses.map { addresses in
                        "It advertises \(addresses.advertised). "
                            + "To tolerate one failure, add \(hosts) with 'holdfast invite'"
                            + addresses.warningsForJoining.map { ". Warning: \($0)" }.joined()
                    } ?? "Other hosts cannot join until 'listen' is set in the host configuration"
                let place = engine.map { " on \($0)" } ?? ""
                var document = self.document(
                    "Cluster \(name) is running\(place): 1 host, 1 voter. \(others)")
                document.warning = warning
                completion(.success(document))
            }
        }
    }

    // MARK: Membership changes

    func remove(_ host: HostName, _ completion: @escaping ReplyHandler<MembershipDocument>) {
        let isReachable =
            self.cache.hosts.contains(host) && self.cache.isReachable(host, at: NodeDriver.now())
        self.removeAndRevoke(host, "cannot remove \(host)") { failure in
            if let failure { return completion(.failure(failure)) }
            // If the host was a voter, its vote moves to another host or the voter set shrinks.
            self.waitUntil({ self.cache.configuration?.voter(host) == nil }) {
                let warning =
                    isReachable
                    ? ", but is still up. Its jobs stop within "
                        + "\(DurationFormat.format(self.cache.health.status.lease.leaseDuration)). Run 'holdfast "
                        + "leave' on \(host)"
                    : ""
                completion(
                    .success(
                        self.document(
                            "\(host) was removed from \(self.clusterName)\(warning)", counts: true
                        ).notingRevocation))
            }
        }
    }

    /// Removes a host, and revokes all invitations, which that host may have seen or created.
    ///
    /// Removing a host again succeeds.
    private func removeAndRevoke(
        _ host: HostName, _ summary: String, _ completion: @escaping (APIFailure?) -> Void
    ) {
        let deadline = NIODeadline.now() + Self.takeoverTimeout
        func remove(_ done: @escaping (APIFailure?) -> Void) {
            self.request(.remove(host), summary) { result in
                guard case .failure(let failure) = result else { return done(nil) }
                self.node.refresh {
                    // The peers can reject this host before it learns that its removal is chosen.
                    let isRemoved =
                        self.cache.hostRecords[host]?.isMember == false
                        || host == self.hostInfo.host && self.cache.health.isRemoved
                    done(isRemoved ? nil : failure)
                }
            }
        }
        guard host != self.hostInfo.host else {
            // This host cannot write after its removal.
            return self.retryDuringTakeover(until: deadline) { done in
                self.invitations.revokeAll(summary) { done(self.cache.health.isRemoved ? nil : $0) }
            } then: { failure in
                if let failure { return completion(failure) }
                self.retryDuringTakeover(until: deadline, remove) {
                    let next =
                        "the invitations were revoked; run the command again once there is a quorum"
                    completion($0?.status == 503 ? $0?.afterChange(next: next) : $0)
                }
            }
        }
        remove { failure in
            if let failure { return completion(failure) }
            self.retryDuringTakeover(until: deadline) {
                self.invitations.revokeAll("removed \(host), but cannot revoke the invitations", $0)
            } then: {
                var failure = $0?.afterChange
                failure?.document.hint = "once there is a quorum, run 'holdfast invite --revoke'"
                completion(failure)
            }
        }
    }

    /// Repeats an idempotent step that got no answer from an external store's voter.
    ///
    /// A voter that leaves or is removed hands over at once (V9), and no host serves until its
    /// successor has loaded the rows. An attempt with an unknown outcome can still take effect, so
    /// its failure, `unknown`, is reported instead of any later one.
    private func retryDuringTakeover(
        until deadline: NIODeadline, after unknown: APIFailure? = nil,
        _ step: @escaping (_ done: @escaping (APIFailure?) -> Void) -> Void,
        then completion: @escaping (APIFailure?) -> Void
    ) {
        step { failure in
            guard let failure else { return completion(nil) }
            let unknown = failure.status == 504 ? failure : unknown
            guard failure.status == 503 || failure.status == 504,
                let engine = self.cache.configuration?.engine, engine != .builtin,
                NIODeadline.now() < deadline
            else { return completion(unknown ?? failure) }
            self.node.loop.assumeIsolated().scheduleTask(in: .milliseconds(100)) {
                self.retryDuringTakeover(until: deadline, after: unknown, step, then: completion)
            }
        }
    }

    func revokeInvitations(_ completion: @escaping ReplyHandler<MembershipDocument>) {
        self.invitations.revokeAll("cannot revoke the invitations") { failure in
            if let failure { return completion(.failure(failure)) }
            completion(.success(self.document(MembershipDocument.revocationNote)))
        }
    }

    func setVoterCount(
        _ voterCount: Int?, _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        func done() {
            self.node.refresh {
                guard self.cache.configuration != nil else {
                    return completion(
                        .failure(self.failure(.notInCluster, "cannot list the voters")))
                }
                let voters = self.cache.configuration?.voters.count ?? 0
                let hasNonVoter = voters > 1 && self.cache.hosts.count > voters
                completion(.success(self.votersDocument(mentionsDelay: hasNonVoter)))
            }
        }
        guard let voterCount else { return done() }
        self.request(.setVoters(voterCount, []), "cannot change the voters") { result in
            if case .failure(let failure) = result { return completion(.failure(failure)) }
            done()
        }
    }

    func replaceVoters(
        after delay: Duration?, _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        self.request(.setReplacementDelay(delay), "cannot change the replacement delay") { result in
            if case .failure(let failure) = result { return completion(.failure(failure)) }
            self.node.refresh { completion(.success(self.votersDocument(mentionsDelay: true))) }
        }
    }

    private func votersDocument(mentionsDelay: Bool) -> MembershipDocument {
        var document = self.document("", counts: true)
        guard mentionsDelay else { return document }
        document.summary +=
            self.cache.configuration?.replacementDelay.map {
                ". A non-voter replaces any voter that is down for \(DurationFormat.format($0))"
                    + (document.voters.count < 3 ? ", once there are three voters" : "")
            } ?? ". Voters are not replaced automatically"
        return document
    }

    func drain(
        _ host: HostName, for duration: Duration?,
        _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        let until = duration.map {
            WallTime(
                milliseconds: self.cache.clusterTime(at: NodeDriver.now()).milliseconds
                    + $0.wholeNanoseconds / 1_000_000)
        }
        let drain = HostRecord.Drain(until: until)
        self.request(.drain(host, drain), "cannot drain \(host)") { result in
            if case .failure(let failure) = result { return completion(.failure(failure)) }
            self.node.refresh {
                let duration = duration.map { " for \(DurationFormat.format($0))" } ?? ""
                let isLast =
                    !self.cache.isWitness(host)
                    && self.cache.candidates(at: NodeDriver.now()).allSatisfy { $0.host == host }
                let text =
                    "\(host) is draining\(duration)\(self.drainWarning(without: host))"
                    + (isLast
                        ? ". No other host that is up accepts jobs, so its services cannot move"
                        : "")
                completion(.success(self.document(text)))
            }
        }
    }

    /// Returns a sentence about the fault tolerance that remains while `host` is down, or an empty
    /// string for a non-voter.
    private func drainWarning(without host: HostName) -> String {
        guard let configuration = self.cache.configuration, configuration.voter(host) != nil else {
            return ""
        }
        let total = configuration.voters.count
        let status = self.cache.health.status
        if EngineAdvice(status)?.standbys.isEmpty == false {
            return ". It is the voter, and a standby takes over when it shuts down"
        }
        let unreachable = status.peers.filter {
            $0.host != host && $0.host != self.hostInfo.host && configuration.voter($0.host) != nil
                && $0.isUnreachable(for: status.livenessTimeout)
        }.map(\.host.text)
        let margin = total - 1 - unreachable.count - configuration.majority
        guard margin >= 0 || unreachable.isEmpty else {
            return
                ". Do not shut it down while \(unreachable.joined(separator: ", ")) cannot "
                + "vote: the cluster would lose its quorum and all jobs would stop"
        }
        guard margin >= 0 else {
            return ". It is the only voter, so the cluster has no quorum while it is down"
        }
        let tolerance =
            margin == 0 ? "no further failure" : MembershipFormatter.count(margin, "more failure")
        return
            ". While it is down, \(total - 1 - unreachable.count) of \(total) voters remain, which "
            + "tolerates \(tolerance)"
    }

    func undrain(_ host: HostName, _ completion: @escaping ReplyHandler<MembershipDocument>) {
        self.request(.drain(host, nil), "cannot undrain \(host)") { result in
            if case .failure(let failure) = result { return completion(.failure(failure)) }
            self.node.refresh {
                let state = self.cache.isWitness(host) ? "is no longer draining" : "accepts jobs"
                completion(.success(self.document("\(host) \(state)")))
            }
        }
    }

    func balance(isDryRun: Bool, _ completion: @escaping ReplyHandler<RebalancePlanDocument>) {
        let summary = "cannot balance the hosts"
        self.context.requireCompleteCache(summary, { completion(.failure($0)) }) {
            self.requestRebalance(isTrial: isDryRun, summary, completion)
        }
    }

    private func requestRebalance(
        isTrial: Bool, _ summary: String,
        _ completion: @escaping ReplyHandler<RebalancePlanDocument>
    ) {
        self.request(.rebalance(isDryRun: isTrial), summary) { result in
            completion(
                result.map { outcome in
                    guard case .moves(let moves) = outcome else {
                        return RebalancePlanDocument(moves: [])
                    }
                    return RebalancePlanDocument(
                        moves: moves.map {
                            RebalancePlanDocument.Move(
                                key: $0.key.text, from: $0.from.text, to: $0.to.text)
                        })
                })
        }
    }

    // MARK: Leaving

    /// Leaves or destroys the cluster.
    ///
    /// A repeated request shares the result of the one in progress. Otherwise, one could undrain
    /// this host while the other removes it.
    func leave(
        destroying cluster: String?, _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        let isFirst = self.leaveReplies[cluster] == nil
        self.leaveReplies[cluster, default: []].append(completion)
        guard isFirst else { return }
        self.beginLeaving(destroying: cluster) { result in
            for reply in self.leaveReplies.removeValue(forKey: cluster) ?? [] { reply(result) }
        }
    }

    private func beginLeaving(
        destroying cluster: String?, _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        self.node.refresh {
            guard let configuration = self.cache.configuration else {
                let text = "This host is not in a cluster, so nothing was changed"
                return self.node.onDataLoop { [restart = self.restart] in
                    restart.noteOnOldData(newest: nil)
                } completion: {
                    completion(.success(self.document(text + ((try? $0.get()) ?? ""))))
                }
            }
            let isRemoved = self.isRemoved
            // The cluster continues without a removed host, which has only its own data to discard.
            if let cluster, !isRemoved || cluster != configuration.name {
                if let failure = self.refusal(toDestroying: cluster, configuration) {
                    return completion(.failure(failure))
                }
                let isLast = self.cache.hosts.allSatisfy { $0 == self.hostInfo.host }
                return self.node.releaseSession {
                    guard isLast else { return self.discardState(cluster, completion) }
                    self.context.eraseStore(of: configuration) {
                        self.discardState(cluster, isDestroyed: true, warning: $0, completion)
                    }
                }
            }
            guard !isRemoved else {
                return self.node.releaseSession {
                    self.finish(configuration.name, isCurrent: false, completion)
                }
            }
            if let problem = self.node.diagnosis.problems.first(where: { $0.kind == .noHosts }) {
                let failure = APIFailure(
                    status: 409, summary: "cannot leave", why: problem.text, next: problem.hint,
                    exit: .notPermitted)
                return completion(.failure(failure))
            }
            if let refusal = self.refusal(toLeaving: configuration) {
                return completion(.failure(self.failure(refusal, "cannot leave")))
            }
            self.withdraw(from: configuration.name, completion)
        }
    }

    /// Whether the cluster continues without this host, which may still vote until it is replaced (M12).
    private var isRemoved: Bool {
        self.cache.health.isRemoved || self.wasReportedRemoved
            || self.cache.hostRecords[self.hostInfo.host]?.isMember == false
                && !self.cache.hasLostAllServers
    }

    private func refusal(
        toDestroying cluster: String, _ configuration: ClusterConfiguration
    ) -> APIFailure? {
        let others = self.cache.hosts.filter { $0 != self.hostInfo.host }.map(\.text)
        let status = self.cache.health.status
        // Without a quorum, this is the only way out for a host that has no data to recover from.
        let isStranded =
            !status.quorum.isAvailable && self.cache.health.knowsPeerLiveness
            && !status.recoverySources.contains(where: \.canRecover)
            && QuorumLossAdvice.hint(status) != nil
        guard cluster != configuration.name || !others.isEmpty && !isStranded else { return nil }
        return APIFailure(
            status: 409, summary: "cannot destroy cluster \(cluster)",
            why: cluster != configuration.name
                ? "this host is in cluster \(configuration.name)"
                : "the cluster has other members: \(others.joined(separator: ", "))",
            next: QuorumLossAdvice.hint(status)
                ?? "run 'holdfast leave' on the other members first",
            exit: .configuration)
    }

    /// Predicts whether the node would refuse to remove this host, so that the error is reported
    /// before any job is stopped.
    private func refusal(toLeaving configuration: ClusterConfiguration) -> MembershipRefusal? {
        let (host, status) = (self.hostInfo.host, self.cache.health.status)
        guard self.cache.hosts.count > 1 else { return .lastHost(host) }
        guard self.cache.hosts.filter({ !self.cache.isWitness($0) }) != [host] else {
            return .lastServer(host)
        }
        guard configuration.voter(host) != nil else { return nil }
        if EngineAdvice(status)?.standbys.isEmpty == true {
            return .noStandby(host, configuration.engine)
        }
        let unreachable = status.peers.filter { $0.isUnreachable(for: status.livenessTimeout) }.map(
            \.host)
        let (total, up) = (configuration.voters.count, status.peers.count - unreachable.count)
        guard min(up, total) < configuration.majority else { return nil }
        return .losesMajority(host, down: unreachable, reachable: up, of: total)
    }

    /// Leaves the cluster: drains this host, stops its jobs, releases its session, removes it and
    /// discards its data.
    private func withdraw(
        from cluster: String, _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        let (host, summary) = (self.hostInfo.host, "cannot leave")
        func undo(_ failure: APIFailure) {
            var failure = failure
            if failure.status == 503 || failure.document.code == ErrorCode.partlyDone.rawValue {
                failure = failure.afterChange
                failure.document.hint =
                    "the jobs on \(host) were stopped. Once there is a quorum, run "
                    + "'holdfast leave' again, or 'holdfast undrain \(shell: host)' to stay"
            } else if failure.status == 504 {
                failure.document.hint =
                    "the jobs on \(host) were stopped, and it may have been removed. Once there "
                    + "is a quorum, run 'holdfast leave' again. To stay, check that 'holdfast "
                    + "hosts' still lists it, and run 'holdfast undrain \(shell: host)'"
            }
            self.node.reopenSession()
            self.node.request(.drain(host, nil)) { _ in completion(.failure(failure)) }
        }
        self.request(.drain(host, HostRecord.Drain(until: nil)), summary) { result in
            if case .failure(let failure) = result {
                // An interrupted attempt has removed this host, which has only now learned that.
                return self.node.refresh {
                    self.isRemoved
                        ? self.beginLeaving(destroying: nil, completion)
                        : completion(.failure(failure))
                }
            }
            self.node.stop(self.localRuns)
            self.waitUntil({ self.localRuns.isEmpty }) {
                self.node.releaseSession {
                    self.removeAndRevoke(host, summary) { failure in
                        if let failure { return undo(failure) }
                        self.finish(cluster, isCurrent: true) {
                            completion($0.map(\.notingRevocation))
                        }
                    }
                }
            }
        }
    }

    /// Discards this host's data once no other host needs it.
    ///
    /// `isCurrent` is false for a host that was removed earlier, whose cache of the cluster is
    /// stale.
    private func finish(
        _ cluster: String, isCurrent: Bool, _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        self.waitUntil({ self.hasHandedOver }) {
            guard self.hasHandedOver else {
                let failure = self.stillNeededError
                return completion(
                    .failure(isCurrent ? failure.afterChange(next: failure.next) : failure))
            }
            let warning = isCurrent ? self.node.faultToleranceWarning(isLeaving: true) : nil
            self.discardState(cluster, keepsFiles: !isCurrent, warning: warning, completion)
        }
    }

    /// Whether other hosts have taken over this host's vote and its rows (M11).
    private var hasHandedOver: Bool {
        guard !self.cache.health.isRejectedByPeers, let configuration = self.cache.configuration
        else {
            return true
        }
        let (host, acceptor) = (self.hostInfo.host, self.hostInfo.acceptor)
        guard configuration.voter(host)?.acceptor != acceptor else { return false }
        return self.cache.health.isMajorityActive
            || !configuration.previousVoters.contains { $0.host == host && $0.acceptor == acceptor }
    }

    /// The job runs that this host's open session holds, according to the cache.
    private var localRuns: [RunID] {
        self.cache.keys.compactMap { key, cached in
            guard let holder = cached.record.holder, holder.session.host == self.hostInfo.host,
                !self.cache.isClosed(holder.session), cached.record.lock == nil
            else { return nil }
            return RunID(key: key.text, token: cached.record.token)
        }
    }

    private var stillNeededError: APIFailure {
        APIFailure(
            status: 503, summary: "\(self.hostInfo.host) has not finished leaving",
            why: "no other host has replaced it as a voter yet",
            next: "keep this host running, and repeat the command in a minute", exit: .temporary)
    }

    /// Re-executes the agent with an empty data directory, and responds to the client.
    ///
    /// The files may be the last copy, unless a quorum has just taken over from this host.
    private func discardState(
        _ cluster: String, isDestroyed: Bool = false, keepsFiles: Bool = true,
        warning: String? = nil,
        _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        let (host, restart) = (self.hostInfo.host, self.restart)
        self.node.onDataLoop {
            try restart.markToBeEmptied(keepsFiles: keepsFiles)
        } completion: { result in
            do {
                let note = try result.get()
                restart.restart()
                var document = MembershipDocument(
                    cluster: "", hosts: [], voters: [], desiredVoterCount: 0,
                    summary: isDestroyed
                        ? "Cluster \(cluster) was deleted" : "\(host) has left \(cluster)")
                document.summary += note
                document.warning = warning
                completion(.success(document))
            } catch {
                completion(
                    .failure(
                        APIFailure(
                            status: 500,
                            summary:
                                "\(host) has left \(cluster), but cannot empty its data directory",
                            why: "\(error)",
                            next:
                                "check the disk and its free space, then run the same command again",
                            exit: .inputOutput)))
            }
        }
    }

    // MARK: Responses

    func document(_ summary: String, counts: Bool = false) -> MembershipDocument {
        let (hosts, voters) = (self.cache.hosts, self.cache.configuration?.voters.map(\.host) ?? [])
        var summary = summary
        if counts {
            let now = NodeDriver.now()
            let limit = self.cache.health.status.lease.heartbeatInterval.scaled(by: 2.5)
            let unreachable = voters.filter { host in
                host != self.hostInfo.host
                    && (self.cache.silence(of: host, at: now).map { $0 > limit } ?? false
                        || self.cache.health.amnesicHosts.contains(host))
            }
            summary +=
                (summary.isEmpty ? "" : ". ")
                + MembershipFormatter.summary(
                    hosts: hosts.count, voters: voters, unavailable: unreachable)
            if let count = EngineAdvice(self.cache.health.status)?.standbys.count, count > 0 {
                summary += "; " + MembershipFormatter.count(count, "standby")
            }
        }
        var document = MembershipDocument(
            cluster: self.clusterName, hosts: hosts.map(\.text), voters: voters.map(\.text),
            desiredVoterCount: self.cache.configuration?.desiredVoterCount ?? 0, summary: summary)
        if counts {
            let problem = EngineAdvice(self.cache.health.status)?.unavailableStore
            document.warning =
                problem.map { "\($0.text); \($0.hint)" } ?? self.node.faultToleranceWarning()
        }
        document.replaceAfter = self.cache.configuration?.replacementDelay?.inSeconds
        return document
    }

    func failure(_ refusal: MembershipRefusal, _ summary: String, creating name: String? = nil)
        -> APIFailure
    {
        var failure = self.context.failure(refusal, summary, creating: name)
        // Without a quorum, no host can join or be replaced.
        if case .losesMajority = refusal, let hint = QuorumLossAdvice.hint(self.cache.health.status)
        {
            failure.document.hint = hint
        }
        return failure
    }

    /// Sends a membership request to the node, and converts a refusal to an API error.
    func request(
        _ request: NodeRequest, _ summary: String,
        _ completion: @escaping (Result<MembershipOutcome, APIFailure>) -> Void
    ) {
        self.node.request(request) { response in
            switch response {
            case .membership(.refused(let refusal)):
                completion(
                    .failure(self.failure(refusal, summary, creating: request.newClusterName)))
            case .membership(.noQuorum):
                let quorum = self.cache.health.status.quorum
                let hint = QuorumLossAdvice.hint(self.cache.health.status)
                completion(
                    .failure(
                        .noQuorum(
                            summary, reachable: quorum.reachable, of: quorum.total, next: hint)))
            case .membership(.unknown):
                completion(
                    .failure(
                        .outcomeUnknown(
                            summary,
                            why: "no quorum confirmed the change in time, but it may still "
                                + "take effect",
                            checkWith: "holdfast hosts")))
            case .membership(let outcome): completion(.success(outcome))
            case .chosen, .changed, .refused, .entry, .keys, .synced, .backup, .unreadable,
                .unknown,
                .noQuorum:
                completion(.failure(self.context.failure(summary, response)))
            }
        }
    }

    /// Polls until `condition` is true or `waitTimeout` has elapsed, and then calls `body`.
    func waitUntil(
        _ condition: @escaping () -> Bool, since start: NIODeadline = .now(),
        then body: @escaping () -> Void
    ) {
        self.node.refresh {
            guard !condition(), NIODeadline.now() - start < TimeAmount(Self.waitTimeout) else {
                return body()
            }
            self.node.loop.assumeIsolated().scheduleTask(in: .milliseconds(20)) {
                self.waitUntil(condition, since: start, then: body)
            }
        }
    }
}

extension MembershipDocument {
    fileprivate static let revocationNote = "All open invitations were revoked"

    var notingRevocation: Self {
        var document = self
        document.summary += ". " + Self.revocationNote
        return document
    }
}
