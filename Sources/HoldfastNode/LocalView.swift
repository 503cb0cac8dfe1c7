import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// What a host knows without asking others, for the parts that propose by it.
///
/// A view is made for one call. While one is kept, the next change of the learner copies all that
/// it knows.
struct LocalView {
    let configuration: ClusterConfiguration?
    /// All hosts of the cluster.
    let hosts: [HostName]
    let learner: Learner
    let acceptor: Acceptor
    let voter: SessionVoter
    let quorum: QuorumHistory
    let detector: FailureDetector

    /// The newest ballot at which a register is known to be chosen, or was accepted here.
    func newestBallot(of register: RegisterID) -> Ballot? {
        [self.acceptor.acceptedBallot(of: register), self.learner.ballot(of: register)]
            .compactMap(\.self).max()
    }

    /// C1: only what is chosen proves that a session is over.
    func isOver(_ session: SessionID, at now: Moment) -> Bool {
        self.learner.isOver(session, self.voter, at: now)
    }

    /// The voter that puts the changes of a contended key together; safety does not depend on it
    /// (P7).
    func primary(of register: RegisterID, where isAlive: (HostName) -> Bool) -> HostName? {
        self.configuration?.voters.map(\.host).filter(isAlive).max {
            (StableHash.of(register.key, $0.text), $0) < (StableHash.of(register.key, $1.text), $1)
        }
    }

    /// How much longer to wait for the voters that have not answered a request (P14).
    func wait(since began: Int64, at now: Moment, hasAnswered: (HostName) -> Bool) -> Duration {
        let missing = (self.configuration?.voters ?? []).map(\.host).filter { !hasAnswered($0) }
        return self.detector.wait(for: missing, since: began, at: now)
    }

    /// What is known of the newest request for a register (P9 °).
    func baseline(of register: RegisterID) -> Baseline? {
        if register.isOfEntries {
            return EntryID(register).flatMap { self.learner.entries[$0]?.record }.map {
                // The changes that nobody asked for share one nonce, which names no record.
                Baseline(
                    lastRequest: $0.recent.first { $0 != EntryRecordChange.nobody },
                    version: $0.version)
            }
        }
        return (try? Key(register.key)).flatMap { self.learner.keys[$0]?.record }.map {
            Baseline(lastRequest: $0.lastRequest)
        }
    }

    /// Who is told at once that a record is chosen: the voters, and whom it concerns.
    func audience(of register: RegisterID, _ accepted: Accepted) -> [HostName] {
        guard let configuration, register.concernsFew, self.hosts.count > configuration.voters.count
        else { return self.hosts }
        var hosts = Set(configuration.voters.map(\.host))
        if register.isOfEntries {
            let before = EntryID(register).flatMap { self.learner.entries[$0]?.record.bindings }
            let now = try? EntryRecord(bytes: accepted.value).bindings
            for bindings in [before, now].compactMap(\.self) {
                hosts.formUnion(bindings.sessions.map(\.host))
            }
        } else {
            let before = (try? Key(register.key)).flatMap { self.learner.keys[$0]?.record.hosts }
            hosts.formUnion(before ?? [])
            hosts.formUnion((try? KeyRecord(bytes: accepted.value).hosts) ?? [])
        }
        return hosts.sorted()
    }

    /// Whether another host has something to do once it learns this record.
    func concernsOthers(
        _ register: RegisterID, _ accepted: Accepted, than own: HostName
    ) -> Bool {
        if register.isOfEntries { return false }
        guard register.bucket == RegisterID.keyBucket,
            let record = try? KeyRecord(bytes: accepted.value), record.job == nil
        else { return true }
        let before = (try? Key(register.key)).flatMap { self.learner.keys[$0]?.record.lock }
        let places = [before, record.lock].compactMap(\.self).flatMap { lock in
            lock.waiters + lock.holders.map(\.place)
        }
        return places.contains { $0.session.host != own }
    }
}
