import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Replicates the rows of a sole voter to a second host (R10).
///
/// Replication is asynchronous: the voter never waits for the replica.
extension Node {
    /// How long the voter batches changes before it responds to a replica's poll.
    private static let batchDelay = Duration.milliseconds(10)
    /// The maximum number of journal entries in one replica update.
    ///
    /// The size is limited too, except that a single oversized row is sent alone.
    private static let updateCount = 1024
    private static let updateBytes = 256 * 1024
    /// The interval at which an idle replica persists its completeness mark.
    private static let markIntervalMilliseconds: Int64 = 60_000

    /// The cluster's sole voter, or `nil` if there are several voters.
    var soleVoter: HostName? {
        guard let voters = self.configuration?.voters, voters.count == 1 else { return nil }
        return voters[0].host
    }

    /// The host that has an up-to-date replica, according to the sole voter's last message.
    var replicaHost: HostName? {
        guard let voter = self.soleVoter else { return nil }
        guard voter == self.settings.host else { return self.announcedReplica }
        return self.replicaFeed.completeReplica(at: self.now.clocks, timeout: self.livenessTimeout)
    }

    mutating func receive(_ message: ReplicaMessage, from host: HostName) {
        switch message {
        case .appoint: self.becomeReplica(of: host)
        case .dismiss: if self.replica?.voter == host { self.replica = nil }
        case .poll(let poll): self.handleReplicaPoll(poll, from: host)
        case .update(let update): self.apply(update, from: host)
        case .survey(let report, let wantsResponse):
            self.recovery.record(report, of: host, at: self.now.clocks)
            guard wantsResponse else { return }
            self.outbox.send(.replica(.survey(self.survivorReport, wantsResponse: false)), to: host)
        case .rowsRequest(let attempt, let last): self.sendRows(attempt, after: last, to: host)
        case .rowsResponse(let attempt, let report, let page):
            self.handleSurvivorRows(page, report, for: attempt, from: host)
        }
    }

    /// Adapts both sides of the replication to a new configuration.
    mutating func reconfigureReplica() {
        if self.soleVoter != self.settings.host { self.replicaFeed = ReplicaFeed() }
        if self.replica?.voter != self.soleVoter || self.isVoter { self.replica = nil }
        self.announcedReplica = nil
        self.pollVoter()
    }

    // MARK: The voter

    /// Appoints a replica if this host is the sole voter and no replica is polling it.
    mutating func appointReplicaIfNeeded() {
        guard self.soleVoter == self.settings.host, self.mayVote else { return }
        let zone = self.settings.labels.first { $0.name == "zone" }?.value
        let before = self.configuration?.previousVoters ?? []
        func rank(_ host: VoterSelection.Candidate) -> Int {
            // A former voter already has nearly all rows on its disk.
            (host.isWitness ? 8 : 0) + (host.isDrained ? 4 : 0)
                + (zone != nil && host.zone == zone ? 2 : 0)
                + (before.contains(host.voter) ? 0 : 1)
        }
        let candidates = self.voterCandidates
            .filter { self.isReachable($0.voter.host) && !$0.isAmnesic }
            .sorted { (rank($0), $0.voter.host) < (rank($1), $1.voter.host) }
        self.replicaFeed.choose(
            among: candidates.map(\.voter.host), at: self.now.clocks, timeout: self.livenessTimeout)
        guard let host = self.replicaFeed.host, self.replicaFeed.poll == nil else { return }
        self.outbox.send(.replica(.appoint), to: host)
    }

    private mutating func handleReplicaPoll(_ poll: ReplicaPoll, from host: HostName) {
        // Updates wait for the disk, and would accumulate in memory while it is stalled.
        guard self.soleVoter == self.settings.host, self.rollbackDetector.mayVote,
            !self.session.isDiskStalled
        else { return }
        guard
            self.replicaFeed.accept(
                poll, from: host, at: self.now.clocks, timeout: self.livenessTimeout)
        else { return self.outbox.send(.replica(.dismiss), to: host) }
        let isIdle =
            !poll.isScanning && poll.incarnation == self.settings.incarnation
            && poll.position == self.recentWrites.end
        self.outbox.setTimer(
            .replicaUpdate, within: isIdle ? self.settings.lease.heartbeatInterval : Self.batchDelay
        )
    }

    /// Schedules the response to the replica's pending poll if the journal has new entries.
    mutating func wakeReplica() {
        guard let poll = self.replicaFeed.poll, poll.position != self.recentWrites.end else {
            return
        }
        self.outbox.setTimer(.replicaUpdate, within: Self.batchDelay)
    }

    mutating func updateReplica() {
        guard let host = self.replicaFeed.host, let poll = self.replicaFeed.poll,
            self.rollbackDetector.mayVote
        else { return }
        guard self.mayVote else {
            return self.outbox.setTimer(.replicaUpdate, after: Self.batchDelay * 5)
        }
        self.replicaFeed.poll = nil
        var update = ReplicaUpdate(
            attempt: poll.attempt, incarnation: self.settings.incarnation,
            position: self.recentWrites.end,
            mark: self.voterRowsMark, ceiling: self.acceptor.highestCounter)
        if poll.incarnation == update.incarnation,
            let registers = self.recentWrites.registers(
                from: poll.position, limit: Self.updateCount)
        {
            update.position = poll.position + UInt64(self.add(registers, to: &update))
        } else {
            update.hasGap = true
        }
        update.mark.isComplete = update.position == self.recentWrites.end
        // Two rows of the largest size would not fit into one frame.
        let hasCapacity = update.rows.first?.accepted.value.count ?? 0 <= Self.updateBytes
        if poll.isScanning, hasCapacity {
            update.scan = self.page(of: self.acceptor, after: poll.cursor)
        }
        // P4: a row that the sole voter has persisted is chosen.
        let newest = self.acceptor.newestWrite
        self.reply(
            .replica(.update(update)), to: host,
            afterWrite: newest > self.acceptor.durableWrite ? newest : 0)
    }

    /// Adds the current rows of `registers` to an update, and returns how many registers fit.
    private func add(_ registers: [RegisterID], to update: inout ReplicaUpdate) -> Int {
        var added: Set<RegisterID> = []
        var bytes = 0
        for (index, register) in registers.enumerated() where added.insert(register).inserted {
            let accepted = self.acceptor.read(register).accepted
            bytes += register.bucket.utf8.count + register.key.utf8.count
            bytes += accepted?.value.count ?? 0
            guard bytes <= Self.updateBytes || index == 0 else { return index }
            if let accepted {
                update.rows.append(RegisterRow(register: register, accepted: accepted))
            } else {
                update.collected.append(register)
            }
        }
        return registers.count
    }

    // MARK: The replica

    private mutating func becomeReplica(of host: HostName) {
        guard self.replica == nil, self.soleVoter == host, !self.membership.isSealing,
            self.rollbackDetector.mayVote, !self.recovery.isCollecting,
            !self.reconfiguration.isPrefetching(self.outbox)
        else { return }
        // M5: the prefetched rows are about to be overwritten.
        self.reconfiguration.endTransfer()
        self.replica = Replica(of: host, attempt: self.outbox.nextID())
        self.pollVoter()
    }

    /// Sends the replica's current poll to the voter, and schedules a retry.
    mutating func pollVoter() {
        guard let replica = self.replica, replica.pendingWrite == nil,
            self.rollbackDetector.mayVote,
            // D6: this host stores no update now, so the voter must choose another replica.
            !self.membership.hasSwitchedEarly
        else { return }
        self.outbox.send(.replica(.poll(replica.poll)), to: replica.voter)
        self.outbox.setTimer(
            .replicaPoll, after: self.settings.lease.heartbeatInterval.scaled(by: 1.5))
    }

    mutating func replicaDidWrite(through number: UInt64) {
        guard let pending = self.replica?.pendingWrite, pending <= number else { return }
        self.replica?.pendingWrite = nil
        self.pollVoter()
    }

    private mutating func apply(_ update: ReplicaUpdate, from host: HostName) {
        guard var replica = self.replica, replica.voter == host,
            replica.poll.attempt == update.attempt, !self.membership.isSealing,
            self.rollbackDetector.mayVote
        else { return }
        var dropped = update.collected.filter { self.acceptor.acceptedBallot(of: $0) != nil }
        var update = update
        if var scan = update.scan {
            let limit = 2 * self.rowsPerStep
            let held = self.acceptor.registers(
                after: replica.poll.cursor, through: scan.last, limit: limit)
            if held.count == limit, let last = held.last {
                // This host can have arbitrarily many rows that the voter has garbage collected.
                // The rest of the page is requested again.
                scan.rows.removeAll { $0.register > last }
                scan.last = last
                update.scan = scan
            }
            let present = Set(scan.rows.map(\.register))
            // mutant r10ScanDropsRows: [RegisterID]()
            let absent = held.filter { !present.contains($0) }
            dropped += absent
        }
        let rows = (update.rows + (update.scan?.rows ?? [])).filter {
            self.acceptor.acceptedBallot(of: $0.register) != $0.accepted.ballot
        }
        replica.advance(past: update, attempt: self.outbox.nextID())
        var writes = self.markFormerVoterRows()
        let isChanged =
            !rows.isEmpty || !dropped.isEmpty || self.acceptor.activeConfiguration.version > 0
        if replica.poll.isComplete, update.mark.isComplete {
            let old = self.completenessMark
            self.completenessMark = update.mark
            if isChanged || old?.version != update.mark.version || old?.isComplete != true
                || old.map(Self.period(of:)) != Self.period(of: update.mark)
            {
                writes.append(.completenessMark(update.mark))
            }
        }
        if isChanged || !writes.isEmpty {
            invariant(!self.isVoter, "P11, R10: only a non-voter mirrors rows")
            writes += self.acceptor.mirror(rows, dropping: dropped, ceiling: update.ceiling)
            replica.pendingWrite = self.acceptor.newestWrite
            self.write(writes, number: self.acceptor.newestWrite)
        }
        self.replica = replica
        self.pollVoter()
    }

    private static func period(of mark: ReplicaFreshnessMark) -> Int64 {
        mark.time.milliseconds / Self.markIntervalMilliseconds
    }

    // MARK: Completeness marks

    /// The completeness mark of the rows that this host stores as a current or former voter.
    var voterRowsMark: ReplicaFreshnessMark {
        ReplicaFreshnessMark(
            version: self.acceptor.activeConfiguration.version,
            floor: self.acceptor.activeConfiguration.base,
            time: self.wall)
    }

    /// Whether the local rows are those that this host last voted with.
    var hasVoterRows: Bool {
        self.acceptor.activeConfiguration.version > 0 && self.acceptor.count > 0
    }

    /// Whether the stored completeness mark describes the rows that this host last voted with.
    var areVoterRowsMarked: Bool {
        self.completenessMark?.version == self.acceptor.activeConfiguration.version
    }

    /// Returns the write that records how recent the rows are when this host stops voting with
    /// them.
    mutating func markFormerVoterRows() -> [DurableAcceptorWrite] {
        guard self.hasVoterRows, !self.areVoterRowsMarked else { return [] }
        self.completenessMark = self.voterRowsMark
        return [.completenessMark(self.voterRowsMark)]
    }
}
