import HoldfastCore
import HoldfastNode
import HoldfastPaxos

/// The simulated disks: when writes become durable, and how the node and the checker learn of it.
extension Simulation {
    /// Records writes before they are durable, because an accepted close applies to heartbeats
    /// immediately (S2 °).
    mutating func recordPendingWrites(_ writes: [DurableAcceptorWrite], _ host: Int) {
        for case .activeConfiguration(let active) in writes {
            self.hosts[host].sessionsBeforeTransfer = (
                active.version, self.hosts[host].acceptedSessions
            )
        }
        for write in writes {
            self.checkWrite(write, of: host)
            switch write {
            case .accepted(let register, let accepted):
                self.checker.recordProposal(register, accepted)
                if register.bucket == RegisterID.sessionBucket {
                    self.hosts[host].acceptedSessions[register] = accepted
                }
            case .dropped(let register): self.hosts[host].acceptedSessions[register] = nil
            case .cleared: self.hosts[host].acceptedSessions = [:]
            default: break
            }
        }
    }

    mutating func beginSync(_ host: Int) {
        guard self.hosts[host].disk.beginSync(), !self.passPowerCutPoint(host) else { return }
        let start = max(self.now, self.hosts[host].disk.stalledUntil)
        let minimum = self.plan.syncDelay / 10
        let delay = self.random.between(minimum, self.plan.syncDelay)
        self.queue.add(
            .diskSynced(host, incarnation: self.hosts[host].agentIncarnation), at: start + delay)
    }

    mutating func didSync(_ host: Int, _ incarnation: UInt64) {
        guard self.hosts[host].agentIncarnation == incarnation else { return }
        guard self.hosts[host].disk.stalledUntil <= self.now else {
            self.queue.add(
                .diskSynced(host, incarnation: incarnation), at: self.hosts[host].disk.stalledUntil)
            return
        }
        if self.injectSyncFailure(host) || self.passPowerCutPoint(host) { return }
        let batches = self.hosts[host].disk.endSync()
        guard let last = batches.last else { return }
        for batch in batches { self.recordDurable(batch, host) }
        if self.passPowerCutPoint(host) { return }
        self.deliverToAgent(host, .persisted(through: last.number))
        self.beginSync(host)
    }

    mutating func recordDurable(_ batch: SimulatedDisk.Batch, _ host: Int) {
        // A clone completes the writes that were in flight, but its disk does not belong to a
        // voter.
        guard !self.hosts[host].isClone else { return }
        self.checkReplica(batch.writes, of: host)
        guard let vote = self.checker.vote(of: host, with: batch.writes) else { return }
        self.handleCompletedRecovery()
        guard !self.hasExternalStore else { return }
        let writes =
            vote.coversAllRows
            ? self.hosts[host].disk.durable.registers.sorted { $0.key < $1.key }
                .filter { $0.key.bucket != RegisterID.sessionBucket }
                .map { DurableAcceptorWrite.accepted($0.key, $0.value) }
            : batch.writes
        for case .accepted(let register, let accepted) in writes {
            self.recordAcceptance(register, accepted, by: vote)
        }
    }

    mutating func recordAcceptance(
        _ register: RegisterID, _ accepted: Accepted, by vote: MembershipCheckerState.Vote
    ) {
        guard let record = self.checker.recordAcceptance(register, accepted, by: vote) else {
            return
        }
        self.log(nil, "chosen", "\(register.key) at \(accepted.ballot): \(Self.text(record))")
        if let key = register.jobKey { self.observeBusiness(key, record) }
    }

    /// Stalls a host's disk for `duration`.
    ///
    /// The agent detects the stall after one second.
    package mutating func stallDisk(_ host: Int, for duration: Duration) {
        self.log(host, "disk", "stalls for \(duration)")
        self.hosts[host].disk.stalledUntil = self.now + duration
        let incarnation = self.hosts[host].agentIncarnation
        guard duration > .seconds(1) else { return }
        self.queue.add(
            .agentReceives(host, incarnation: incarnation, .diskStalled(true)),
            at: self.now + .seconds(1))
        self.queue.add(
            .agentReceives(host, incarnation: incarnation, .diskStalled(false)),
            at: self.now + duration)
    }

    /// Stalls a host's log directory, which only its agent notices (D6).
    package mutating func stallDirectory(_ host: Int, for duration: Duration) {
        self.log(host, "disk", "its log directory stalls for \(duration)")
        let incarnation = self.hosts[host].agentIncarnation
        for (isStalled, time) in [(true, self.now), (false, self.now + duration)] {
            self.queue.add(
                .agentReceives(host, incarnation: incarnation, .directoryStalled(isStalled)),
                at: time)
        }
    }
}
