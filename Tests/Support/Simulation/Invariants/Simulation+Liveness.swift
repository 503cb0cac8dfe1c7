package import HoldfastCore
import HoldfastNode
import HoldfastPaxos
package import HoldfastRecords
package import HoldfastSessions

/// The liveness checks that apply after the faults have ended (I12).
extension Simulation {
    /// Returns the newest chosen record of a key, even if no host knows that it is chosen.
    package func chosen(_ key: Key) -> KeyRecord? {
        self.checker.registers[.key(key)]?.newest.flatMap {
            try? KeyRecord(bytes: $0.value)
        }
    }

    /// Returns the reason that a key is not in its desired state (I11), or `nil` if it is.
    package func convergenceProblem(of key: Key) -> String? {
        let record = self.chosen(key)
        let executing = self.checker.executing[key.text] ?? []
        // A scheduled job has no steady state, so only its ticks are checked.
        if let record, record.isScheduled { return self.tickConvergenceProblem(key, record) }
        guard let record, record.shouldRun else {
            if let stray = executing.first { return "\(stray.name) executes, but should not run" }
            if record?.holder != nil { return "\(key) is held, but should not run" }
            return nil
        }
        guard let holder = record.holder else { return "\(key) should run, but has no holder" }
        guard let only = executing.first, executing.count == 1 else {
            return "\(key) is held by \(holder.session), and \(executing.count) processes execute"
        }
        guard only.name.token == record.token, self.names[only.host] == holder.session.host
        else { return "\(only.name) executes, and \(holder.session) has the key" }
        guard self.hosts[only.host].satisfies(record.job?.spec.placement) else {
            return "\(only.name) executes on \(holder.session.host), which its placement excludes"
        }
        guard holder.generation == record.job?.generation else {
            return "\(only.name) is of an old generation"
        }
        guard case .running = holder.phase else { return "\(only.name) is not known to run" }
        return nil
    }

    var hasConverged: Bool {
        self.requiredKeys.allSatisfy { self.convergenceProblem(of: $0) == nil }
            && self.requiredLocks.allSatisfy { self.convergenceProblem(ofLock: $0) == nil }
    }

    /// The keys that must converge.
    ///
    /// These are all keys that have an eligible host and can run (I27), unless the quorum is lost.
    private var requiredKeys: [Key] {
        self.hasQuorum
            ? self.readableKeys.filter(self.hasEligibleHost).filter(self.canConverge) : []
    }

    /// The locks that must become free.
    ///
    /// These are all locks, unless no quorum or no member is left (M12).
    private var requiredLocks: [Key] {
        self.hasQuorum && self.originalHosts.contains(where: self.isInCluster) ? Self.lockKeys : []
    }

    mutating func requireConvergence() {
        guard self.violation == nil else { return }
        self.statistics.worstConvergence = self.lastUnconvergedAt - self.faultsEndedAt
        for key in self.requiredKeys {
            guard let problem = self.convergenceProblem(of: key) else { continue }
            self.checker.fail(
                .liveness, "\(self.settings.convergencePhase) after the last fault: \(problem)")
        }
        for key in self.requiredLocks {
            guard let problem = self.convergenceProblem(ofLock: key) else { continue }
            self.checker.fail(
                .liveness, "\(self.settings.convergencePhase) after the last fault: \(problem)")
        }
        if self.hasQuorum { self.requireAmnesiaDetected() }
        for host in self.originalHosts
        where self.isInCluster(host) && (host.node == nil || host.guardProcess == nil) {
            self.checker.fail(.liveness, "\(host.name) did not come back")
        }
        if self.hasQuorum { self.requireReleasedVoters() }
    }

    /// Requires that no member keeps a removed voter whose successors are active (M11).
    ///
    /// That voter may be waiting for a rejection before it discards its data.
    private mutating func requireReleasedVoters() {
        for host in self.originalHosts where self.isInCluster(host) {
            guard let leaving = host.node?.value.members.filter({ $0.isLeaving }), !leaving.isEmpty,
                let health = host.node?.value.health(at: host.clock.read(at: self.now)),
                health.isMajorityActive,
                let configuration = health.status.configuration
            else { continue }
            let needed = (configuration.voters + (configuration.origin?.lost ?? [])).map(\.host)
            for member in leaving where !needed.contains(member.host) {
                self.fail("\(host.name) has not released the removed voter \(member.host)")
            }
        }
    }

    /// Sends a read of every key, and a request to learn all records, to every member.
    mutating func sendFinalReads() {
        self.responses = [:]
        self.membershipOperator.isFinished = true
        for host in self.originalHosts.map(\.index) where self.isInCluster(self.hosts[host]) {
            for key in self.readableKeys { self.request(.read(key), on: host) }
            self.request(.syncAll, on: host)
            self.finalReadCount += self.readableKeys.count
        }
    }

    /// Requires that the final reads and all earlier client requests have a response.
    ///
    /// The contents of each response were checked when it arrived (I4).
    mutating func requireResponses() {
        guard self.violation == nil, self.hasQuorum else { return }
        for host in self.originalHosts.map(\.index) where self.isInCluster(self.hosts[host]) {
            let process = InvariantChecker.AgentProcess(
                host: host, incarnation: self.hosts[host].agentIncarnation)
            guard let request = self.responseChecker.firstPendingRequest(to: process) else {
                continue
            }
            self.checker.fail(
                .liveness, "\(self.names[host]) never responded to request \(request)")
            return
        }
        let chosen = self.responses.values.filter {
            switch $0 {
            case .chosen: true
            case .changed, .refused, .entry, .keys, .synced, .membership, .backup, .unknown,
                .noQuorum,
                .unreadable:
                false
            }
        }
        guard chosen.count == self.finalReadCount else {
            self.checker.fail(
                .liveness,
                "\(chosen.count) of \(self.finalReadCount) reads succeeded without faults")
            return
        }
        for host in self.originalHosts.map(\.index) where self.isInCluster(self.hosts[host]) {
            if let key = self.readableKeys.first(where: { !self.hasLearned($0, host) }) {
                self.checker.fail(
                    .liveness, "\(self.names[host]) asked for all records, and lacks that of \(key)"
                )
                return
            }
        }
    }

    /// Returns whether a host has the current record of `key`, after it requested all records.
    private func hasLearned(_ key: Key, _ host: Int) -> Bool {
        guard let newest = self.checker.registers[.key(key)]?.newest,
            let record = try? KeyRecord(bytes: newest.value), !record.isEmpty
        else { return true }
        let cached = self.hosts[host].node?.value.cache.keys[key]
        // The record of a job that is scheduled or fails everywhere changes constantly, so the
        // newest one may still be in flight.
        return record.isScheduled || !self.canConverge(key)
            ? cached?.record.job == record.job : cached?.ballot == newest.ballot
    }
}

/// Helpers with which scenarios wait for and query the global state.
extension Simulation {
    /// Runs the simulation until `condition` holds.
    ///
    /// - Returns: Whether the condition held within `limit`, without a violation.
    package mutating func run(
        within limit: Duration, until condition: (Simulation) -> Bool
    ) -> Bool {
        let end = self.now + limit
        while self.violation == nil {
            if condition(self) { return true }
            guard let next = self.queue.nextTime, next <= end else { return false }
            self.step()
        }
        return false
    }

    /// Returns the index of the host that executes `key`, or `nil` unless there is exactly one.
    package func holder(of key: Key) -> Int? {
        let executing = self.hosts(executing: key)
        return executing.count == 1 ? executing[0] : nil
    }

    /// Returns the number of keys in a host's cache.
    package func knownKeyCount(of host: Int) -> Int {
        self.hosts[host].node?.value.cache.keys.count ?? 0
    }

    /// Returns the number of records that a host's node has visited since it started.
    package func visitCount(of host: Int) -> Int { self.hosts[host].node?.value.visitCount ?? 0 }

    /// Returns the newest chosen record of a host's session.
    package func chosenSession(of host: Int) -> SessionRecord? {
        self.checker.registers[.session(of: self.names[host])]?.newest.flatMap {
            try? SessionRecord(bytes: $0.value)
        }
    }
}
