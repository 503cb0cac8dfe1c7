import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastTransport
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
    /// The disposal of this host's data, which all clients of `leave` share.
    var disposal: EventLoopFuture<MembershipDocument>?

    /// How long a response waits for an automatic follow-up, such as a new session or a voter
    /// change.
    private static let waitTimeout = Duration.seconds(10)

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
            case .membership(.refused), .membership(.unknown), .membership(.noQuorum): break
            case .membership(let outcome): return completion(.success(outcome))
            default: break
            }
            completion(.failure(self.failure(response, summary, creating: request.newClusterName)))
        }
    }

    func failure(_ response: NodeResponse, _ summary: String, creating name: String? = nil)
        -> APIFailure
    {
        switch response {
        case .membership(.refused(let refusal)):
            return self.failure(refusal, summary, creating: name)
        case .membership(.noQuorum):
            let status = self.cache.health.status
            return .noQuorum(
                summary, reachable: status.quorum.reachable, of: status.quorum.total,
                next: QuorumLossAdvice.hint(status))
        case .membership:
            return .outcomeUnknown(
                summary,
                why: "no quorum confirmed the change in time, but it may still take effect",
                checkWith: "holdfast hosts")
        default: return self.context.failure(summary, response, checkWith: "holdfast hosts")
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
