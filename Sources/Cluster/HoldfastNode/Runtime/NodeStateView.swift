import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// A read-only view of the node's local state, for the components that make proposals.
///
/// Create a view for a single call. While a view is retained, the next mutation of the learner
/// copies the whole cache.
struct NodeStateView {
    let configuration: ClusterConfiguration?
    /// All cluster members.
    let hosts: [HostName]
    let learner: Learner
    let acceptor: Acceptor
    let sessionVoter: VoterLeaseTracker
    let quorum: QuorumStatusTracker
    let failureDetector: VoterFailureDetector
    /// The time for which each reply may wait for an external store (V11).
    let replyDelay: Duration

    /// Returns the highest ballot of a register that is known to be chosen or was accepted locally.
    func newestBallot(of register: RegisterID) -> Ballot? {
        let learned = self.learner.ballot(of: register)
        return self.acceptor.acceptedBallot(of: register).map { max($0, learned ?? $0) } ?? learned
    }

    /// Returns whether a session has ended.
    ///
    /// Only a chosen close proves this (C1).
    func isOver(_ session: SessionID, at now: ClockReading) -> Bool {
        self.learner.isOver(session, self.sessionVoter, at: now)
    }

    /// Returns the live voter that batches the changes of a contended key.
    ///
    /// Safety does not depend on this choice (P7).
    ///
    /// The choice uses rendezvous hashing (Thaler and Ravishankar, 1998) among the voters that are
    /// not much farther from a majority than the best one.
    func primary(of register: RegisterID, where isAlive: (HostName) -> Bool) -> HostName? {
        let voters = self.configuration?.voters.map(\.host).filter(isAlive) ?? []
        let distances = voters.map(self.failureDetector.quorumDistance)
        let limit = (distances.min() ?? .zero) * 2 + .milliseconds(20)
        return zip(voters, distances).filter { $1 <= limit }.map(\.0).max {
            (StableHash.of(register.key, $0.text), $0) < (StableHash.of(register.key, $1.text), $1)
        }
    }

    /// Returns how much longer to wait for the voters that have not responded to a request (P14).
    func remainingWait(since start: Int64, at now: ClockReading, hasResponded: (HostName) -> Bool)
        -> Duration
    {
        let missing = (self.configuration?.voters ?? []).map(\.host).filter { !hasResponded($0) }
        return self.failureDetector.remainingWait(for: missing, since: start, at: now)
    }

    /// Returns how much longer links or a store may delay a request that needs `rounds` replies (P14, V11).
    ///
    /// The result is `nil` if that time or `deadline` has passed. All times are monotonic.
    func remainingDelay(
        rounds: Int, since start: Int64, until deadline: Int64, at now: ClockReading
    )
        -> Duration?
    {
        let round = self.replyDelay * 5 / 4 + self.failureDetector.quorumRoundTrip.longest * 2
        let end = min(start + (round * rounds).wholeNanoseconds, deadline)
        return end > now.monotonicNanoseconds ? .nanoseconds(end - now.monotonicNanoseconds) : nil
    }

    /// Returns the last request that the cached record of a register contains (P9 °).
    func lastRequestMarker(of register: RegisterID) -> LastRequestMarker? {
        if register.isEntry {
            return (self.learner.entries[register]?.record).map {
                // Changes without a client request share one nonce, which therefore identifies no
                // record.
                LastRequestMarker(
                    lastRequest: $0.recentRequests.first { $0 != EntryRecordChange.internalNonce },
                    version: $0.version)
            }
        }
        return (try? Key(register.key)).flatMap { self.learner.keys[$0]?.record }.map {
            LastRequestMarker(lastRequest: $0.lastRequest)
        }
    }

    /// Returns the hosts to notify of a chosen record: the voters, and the hosts that the record
    /// involves.
    ///
    /// Other records concern all hosts. A non-voter leaves it to a voter to forward those.
    func recipients(of register: RegisterID, _ accepted: Accepted, from host: HostName)
        -> [HostName]
    {
        guard let configuration, self.hosts.count > configuration.voters.count else {
            return self.hosts
        }
        var hosts = Set(configuration.voters.map(\.host))
        guard register.isKeyOrEntry else {
            return configuration.voter(host) == nil ? hosts.sorted() : self.hosts
        }
        switch RegisterContent(register, accepted.value, self.learner.keyDecoder) {
        case .entry(let record):
            for record in [self.learner.entries[register]?.record, record].compactMap(\.self) {
                hosts.formUnion(record.bindings.sessions.map(\.host))
            }
        case .key(let record):
            hosts.formUnion(register.jobKey.flatMap { self.learner.keys[$0]?.record.hosts } ?? [])
            hosts.formUnion(record?.hosts ?? [])
        case .session, .host, .nextConfiguration, .unreadable: return self.hosts
        }
        return hosts.sorted()
    }

    /// Returns whether a host other than `localHost` must act when it learns this record.
    func affectsOtherHosts(
        _ register: RegisterID, _ accepted: Accepted, excluding localHost: HostName
    ) -> Bool {
        if register.isEntry {
            // C22: a host takes a task for an idle slot as soon as it learns the assignment.
            guard register.bucket == BucketName.tasks.text,
                case .present(let record) = Stored<EntryRecord>(accepted.value),
                let task = record.task, !task.isStaged
            else { return false }
            return task.assignedHost ?? localHost != localHost
        }
        guard register.bucket == RegisterID.keyBucket,
            case .present(let record) = self.learner.keyRecord(accepted)
        else { return true }
        if record.job != nil {
            // C20: only this host acts on its claim, and its launch should not compete with others.
            return record.holder?.session.host != localHost || record.holder?.phase != .starting
        }
        let before = (try? Key(register.key)).flatMap { self.learner.keys[$0]?.record.lock }
        let requests = [before, record.lock].compactMap(\.self).flatMap { lock in
            lock.waiters + lock.holders.map(\.queueEntry)
        }
        return requests.contains { $0.session.host != localHost }
    }
}
