import HoldfastCore
import HoldfastNode
import HoldfastPaxos

/// The disks: when a write is durable, and who learns of it.
extension World {
    /// Takes in writes before they are durable, as heartbeats obey a closing from then on (S2 °).
    mutating func takeIn(_ writes: [DurableWrite], _ host: Int) {
        for write in writes {
            self.checkWrite(write, of: host)
            switch write {
            case .accepted(let register, let accepted):
                self.checker.proposedValue(register, accepted)
                if register.bucket == RegisterID.sessionBucket {
                    self.hosts[host].sessionsTakenIn[register] = accepted
                }
            case .dropped(let register): self.hosts[host].sessionsTakenIn[register] = nil
            case .cleared: self.hosts[host].sessionsTakenIn = [:]
            default: break
            }
        }
    }

    mutating func beginSync(_ host: Int) {
        guard self.hosts[host].disk.beginSync(), !self.passDiskBoundary(host) else { return }
        let begin = max(self.now, self.hosts[host].disk.stalledUntil)
        let least = self.plan.syncDelay / 10
        let delay = self.random.between(least, self.plan.syncDelay)
        self.queue.add(
            .diskSynced(host, life: self.hosts[host].agentLife), at: begin + delay)
    }

    mutating func didSync(_ host: Int, _ life: UInt64) {
        guard self.hosts[host].agentLife == life else { return }
        guard self.hosts[host].disk.stalledUntil <= self.now else {
            self.queue.add(
                .diskSynced(host, life: life), at: self.hosts[host].disk.stalledUntil)
            return
        }
        if self.failsSync(host) || self.passDiskBoundary(host) { return }
        let batches = self.hosts[host].disk.endSync()
        guard let last = batches.last else { return }
        for batch in batches { self.persisted(batch, host) }
        if self.passDiskBoundary(host) { return }
        self.tell(host, .wrote(through: last.number))
        self.beginSync(host)
    }

    mutating func persisted(_ batch: SimulatedDisk.Batch, _ host: Int) {
        // A copied machine finishes the writes that were under way, but its disk is no voter's.
        guard !self.hosts[host].isClone else { return }
        self.checkReplica(batch.writes, of: host)
        guard let vote = self.checker.vote(of: host, with: batch.writes) else { return }
        self.noteRecovery()
        let writes =
            vote.isInheritance
            ? self.hosts[host].disk.durable.registers.sorted { $0.key < $1.key }
                .filter { $0.key.bucket != RegisterID.sessionBucket }
                .map { DurableWrite.accepted($0.key, $0.value) }
            : batch.writes
        for write in writes {
            guard case .accepted(let register, let accepted) = write,
                let record = self.checker.persisted(register, accepted, by: vote)
            else { continue }
            self.history.check(record, &self.checker)
            self.note(
                nil, "chosen", "\(register.key) at \(accepted.ballot): \(Self.text(record))")
        }
    }

    /// Has the disk not answer for a while, which the agent notices after a second.
    package mutating func stallDisk(_ host: Int, for span: Duration) {
        self.note(host, "disk", "stalls for \(span)")
        self.hosts[host].disk.stalledUntil = self.now + span
        let life = self.hosts[host].agentLife
        guard span > .seconds(1) else { return }
        self.queue.add(
            .agentHears(host, life: life, .diskStalled(true)), at: self.now + .seconds(1))
        self.queue.add(.agentHears(host, life: life, .diskStalled(false)), at: self.now + span)
    }
}
