import HoldfastCore
import HoldfastEngine
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import MemoryStore

/// The calls to the simulated external store, its faults, and the records that it chooses.
extension Simulation {
    /// A call on its way to the store.
    struct StoreCallInFlight: Sendable {
        let request: StoreRequest
        let host: Int
        let incarnation: UInt64
        let generation: Int
        let sent: VirtualTime
        var responseDelay = Duration.zero
    }

    var hasExternalStore: Bool { self.settings.engine != .builtin }

    /// Returns whether a host's configuration names the engine.
    ///
    /// The fifth host of a cluster with fixed members only runs jobs.
    func reachesStore(_ host: Int) -> Bool {
        guard
            host != self.names.count - 1 || !self.settings.hasWorker && !self.store.isLastHostWorker
        else { return false }
        return self.hasExternalStore && (host != 4 || self.settings.initialMemberCount != nil)
    }

    // MARK: Calls

    mutating func callStore(_ request: StoreRequest, from host: Int) {
        var call = StoreCallInFlight(
            request: request, host: host, incarnation: self.hosts[host].agentIncarnation,
            generation: self.store.generation, sent: self.now)
        if request.reconnects || self.store.connections[host] != call.incarnation {
            guard self.now >= self.store.refusesConnectionsUntil else {
                return self.failStoreCall(call, isRefused: true)
            }
            self.store.connections[host] = call.incarnation
        }
        var delay = self.drawStoreDelay()
        let slowness = self.store.slowness
        if request.call.isWrite, self.now < slowness.until,
            self.random.chance(slowness.share)
        {
            if slowness.isVisible {
                call.responseDelay = slowness.commitTime
            } else {
                delay += slowness.commitTime
            }
        }
        if self.drawsStoreFault(self.plan.lateCommits) {
            self.statistics.lateCommits += 1
            delay = self.random.duration(upTo: self.settings.lease.leaseDuration * 3)
        }
        // A call that has timed out can still take effect.
        if delay >= request.timeout { self.failStoreCall(call) }
        self.queue.add(.storeCallArrives(call), at: self.now + delay)
    }

    mutating func performStoreCall(_ call: StoreCallInFlight) {
        self.continueStoreRestore()
        let deadline = call.sent + call.request.timeout
        let isAwaited = self.now < deadline
        var downUntil = self.store.downUntil
        if case .commit(let commit) = call.request.call {
            guard !self.interruptsChangeOfStandbys(commit, call) else {
                if isAwaited { self.failStoreCall(call) }
                return
            }
        }
        if call.request.call.isWrite { downUntil = max(downUntil, self.store.readOnlyUntil) }
        guard call.generation == self.store.generation,
            max(downUntil, self.store.cutUntil[call.host] ?? .zero) <= self.now
        else {
            if isAwaited { self.failStoreCall(call, isRefused: self.random.chance(0.5)) }
            return
        }
        guard let response = self.storeResponse(to: call), isAwaited else { return }
        let arrival = self.now + call.responseDelay + self.drawStoreDelay()
        guard arrival < deadline, !self.drawsStoreFault(self.plan.lostResponses) else {
            self.statistics.lostResponses += 1
            return self.failStoreCall(call)
        }
        self.respond(.success(response), to: call, at: arrival)
    }

    /// Sometimes starts an outage just before or after a commit that changes the standbys.
    private mutating func interruptsChangeOfStandbys(
        _ commit: StoreCommit, _ call: StoreCallInFlight
    )
        -> Bool
    {
        guard self.plan.standbyChanges > 0, self.now >= self.store.downUntil,
            commit.expected == self.store.current.head,
            (try? StoreHead(bytes: commit.head))?.standbys != self.store.head?.standbys,
            self.drawsStoreFault(0.4)
        else { return false }
        if self.random.chance(0.5) { _ = self.storeResponse(to: call) }
        self.stopStore(for: self.random.duration(upTo: self.plan.maximumOutageDuration))
        return true
    }

    private mutating func storeResponse(to call: StoreCallInFlight) -> StoreResponse? {
        guard case .commit(let commit) = call.request.call else {
            var state = self.store.current
            if !self.store.earlierStates.isEmpty, self.drawsStoreFault(self.plan.staleReads) {
                self.statistics.staleReads += 1
                state = self.random.pick(self.store.earlierStates)
            }
            return try? state.perform(call.request.call)
        }
        let (before, previous) = (self.store.current, self.store.head)
        guard let response = try? self.store.current.perform(.commit(commit)) else {
            self.checker.fail(.defect, "\(self.names[call.host]) exceeds the limits of a commit")
            return nil
        }
        guard before.head == commit.expected else { return response }
        self.store.recordEarlierState(before)
        self.store.lastCommit[call.host] = call.sent
        self.recordCommit(commit, after: previous, by: call.host)
        return response
    }

    private mutating func failStoreCall(_ call: StoreCallInFlight, isRefused: Bool = false) {
        if self.store.episode?.takeovers ?? .max < .max, self.now < self.store.slowness.until,
            self.store.slowness.commitTime <= self.settings.lease.leaseDuration / 5
        {
            self.checker.fail(.storeIsHarmless, "a commit of at most T/5 timed out")
        }
        self.store.connections[call.host] = nil
        self.respond(
            .failure(StoreError("the store does not respond", advice: "wait")), to: call,
            at: isRefused ? self.now : call.sent + call.request.timeout)
    }

    private mutating func respond(
        _ result: Result<StoreResponse, StoreError>, to call: StoreCallInFlight,
        at time: VirtualTime
    ) {
        let event = NodeEvent.storeResponded(call.request.id, result)
        self.queue.add(.agentReceives(call.host, incarnation: call.incarnation, event), at: time)
    }

    private mutating func drawStoreDelay() -> Duration {
        let limit = self.haveFaultsEnded ? .milliseconds(2) : self.plan.storeDelay
        return self.random.between(limit / 10, limit)
    }

    private mutating func drawsStoreFault(_ probability: Double) -> Bool {
        !self.haveFaultsEnded && self.random.chance(probability)
    }

    // MARK: Chosen records

    /// Passes a successful commit to the checker.
    ///
    /// On this engine, nothing else chooses a record.
    private mutating func recordCommit(
        _ commit: StoreCommit, after previous: StoreHead?, by host: Int
    ) {
        guard let head = self.store.head else {
            return self.checker.fail(.defect, "\(self.names[host]) commits an unreadable head")
        }
        self.trace.mix(head.commitNumber)
        self.log(
            host, "store",
            "commit \(head.commitNumber): version \(head.version), \(head.state), "
                + "\(commit.puts.count) puts, \(commit.deletes.count) deletes")
        if head.state == .incomplete, commit.deletesAllRows { self.checkRepair(head, by: host) }
        if head.state.isMarked || head.checksum == nil, head.voter.host == self.names[host],
            self.store.episode != nil, !self.store.arrivingRows.contains(where: \.row.key.isEmpty),
            head.commitNumber != previous?.commitNumber, self.drawsStoreFault(0.1)
        {
            // The same host resumes an interrupted repair.
            self.store.episode = .init(
                until: self.now + self.settings.lease.leaseDuration * 2, freezes: .max)
            self.killAgent(host)
            self.restartAgent(
                host, after: self.random.duration(upTo: self.settings.lease.leaseDuration))
        }
        if commit.deletesAllRows { self.store.uploadedRows = [] }
        guard !head.state.isMarked else {
            self.store.uploadedRows += commit.puts
            let isRelease = head.nonce == 0 && self.isOnHold
            if self.store.generation == 0, previous?.checksum != nil, !isRelease {
                self.checker.fail(.defect, "an intact store is marked")
            }
            return
        }
        var puts = commit.puts
        if previous?.state == .incomplete, previous?.nonce == head.nonce {
            self.statistics.repairs += 1
            (self.store.damagedCluster, self.store.isRepaired) = (nil, true)
            // Rows of a restore may have arrived among them, and are not chosen again.
            puts = self.store.uploadedRows + puts
        }
        if head.cluster == self.store.damagedCluster, head.checksum != nil {
            self.checker.fail(.lossIsNoticed, "\(self.names[host]) commits after a loss of changes")
        }
        // V14: the commit that a voter repeats over a standby's swap can date from its own loading.
        let undoesSwap =
            previous?.state == .loading && head.version < previous?.version ?? 0
            && self.checker.membership.newest?.version == head.version
            && self.checker.membership.newest?.voters == [head.voter]
        if head.state == .loading, !undoesSwap, let previous, previous.nonce != head.nonce {
            self.statistics.takeovers += 1
            self.checker.recordTakeover(head)
            if head.voter != previous.voter, !previous.standbys.contains(head.voter.acceptor) {
                self.checker.fail(
                    .leaseIsCovered, "\(self.names[host]) takes over, but is no standby")
            }
        }
        if let previous, previous.state == .loading, head.version < previous.version,
            self.checker.membership.successors[previous.version]?.voters == [previous.voter]
        {
            self.checker.fail(.oneConfiguration, "\(self.names[host]) undoes a complete takeover")
        }
        if head.state != .loading { self.checker.completeTakeover(head.takeoverVersion, by: host) }
        self.store.standbys[host] = head.standbys
        self.store.committed.ceiling = max(self.store.committed.ceiling, head.ceiling)
        let vote = MembershipCheckerState.Vote(
            voterIndex: 0, version: head.version, majority: 1,
            coversAllRows: previous?.state == .uploading)
        for row in puts.compactMap({ try? RegisterRow($0) }) {
            let known = self.store.committed.registers[row.register]?.ballot
            // A repair or a repeated commit writes rows again.
            if previous?.state != .uploading, known == row.accepted.ballot { continue }
            if known.map({ $0 < row.accepted.ballot }) ?? true {
                self.store.committed.registers[row.register] = row.accepted
            }
            self.recordAcceptance(row.register, row.accepted, by: vote)
            self.checkExpiry(in: row)
        }
    }

    /// Checks that only the last voter repairs a loss, and only after every standby has responded (I31).
    private mutating func checkRepair(_ head: StoreHead, by host: Int) {
        guard head.cluster == self.store.damagedCluster,
            head.voter != self.store.repairer
                || head.standbys.contains(where: {
                    self.store.lastPromise[$0] ?? .zero < self.store.lostAt
                })
        else { return }
        self.checker.fail(.lossIsNoticed, "\(self.names[host]) repairs the store on its own")
    }

    /// Checks that a session expires only after the lease of its latest heartbeat (I34).
    private mutating func checkExpiry(in row: RegisterRow) {
        let lease = self.settings.lease
        guard row.register.bucket == RegisterID.sessionBucket,
            let host = try? HostName(row.register.key),
            let record = try? SessionRecord(bytes: row.accepted.value),
            record.phase == .closed(.expired),
            let renewal = self.store.lastRenewal[SessionID(host: host, epoch: record.epoch)],
            self.now - renewal < lease.hardDeadline + lease.wakeUpLatency + lease.killDuration
        else { return }
        self.checker.fail(.leaseIsCovered, "\(host) expires \(self.now - renewal) after a renewal")
    }

    /// Records the heartbeats that a host may acknowledge, because it has accepted no close (I7).
    mutating func recordHeartbeats(in event: NodeEvent, at host: Int) {
        guard self.hasExternalStore, case .received(let envelope, let sender) = event else {
            return
        }
        for case .heartbeat(let heartbeat) in envelope.messages {
            let accepted = self.hosts[host].acceptedSessions[.session(of: sender)]
            let record = accepted.flatMap { try? SessionRecord(bytes: $0.value) }
            let id = InvariantChecker.HeartbeatID(
                host: sender, agentNumber: heartbeat.agentNumber, sequence: heartbeat.sequence)
            guard record?.proves(closed: heartbeat.epoch) != true,
                self.hosts[host].heartbeatArrivals[id] == nil
            else { continue }
            self.hosts[host].heartbeatArrivals[id] = (self.now, heartbeat.epoch)
        }
    }

    /// Checks that a commit or all promises have followed an acknowledged heartbeat (I7, I34).
    mutating func checkRenewal(_ message: PeerMessage, by host: Int, to name: HostName) {
        if case .standbyPromise = message {
            self.store.lastPromise[self.hosts[host].disk.durable.acceptor] = self.now
        }
        guard case .heartbeatAcknowledged(let agentNumber, let sequence, _) = message else {
            return
        }
        let id = InvariantChecker.HeartbeatID(
            host: name, agentNumber: agentNumber, sequence: sequence)
        guard let (arrival, epoch) = self.hosts[host].heartbeatArrivals[id] else {
            return self.checker.fail(
                .noAcknowledgmentAfterClose,
                "\(self.names[host]) acknowledges \(name) after it accepted its close")
        }
        let session = SessionID(host: name, epoch: epoch)
        self.store.lastRenewal[session] = max(arrival, self.store.lastRenewal[session] ?? .zero)
        guard self.store.lastCommit[host] ?? .zero < arrival else { return }
        self.statistics.promisedRenewals += 1
        let standbys = self.store.standbys[host] ?? []
        guard standbys.contains(where: { self.store.lastPromise[$0] ?? .zero < arrival }) else {
            return
        }
        self.checker.fail(
            .leaseIsCovered,
            "\(self.names[host]) acknowledges \(name) without a commit or all promises")
    }

    // MARK: Faults

    mutating func drawStoreFaults(of host: Int) {
        if self.occurs(self.plan.storeCuts) {
            self.cutFromStore(
                host, for: self.random.duration(upTo: self.plan.maximumOutageDuration))
        }
        if host == 0, self.occurs(self.plan.storeOutages) {
            let duration = self.random.duration(upTo: self.plan.maximumOutageDuration)
            self.stopStore(for: duration)
            // The store may return for only one host at first.
            if self.random.chance(0.3) {
                let (first, delay) = (
                    self.random.below(self.names.count), self.settings.lease.leaseDuration * 2
                )
                for other in self.names.indices where other != first {
                    self.cutFromStore(other, for: self.store.downUntil - self.now + delay)
                }
            }
        }
        if host == self.names.count - 1, self.occurs(self.plan.standbyChanges) {
            self.store.isLastHostWorker.toggle()
            let change = self.store.isLastHostWorker ? "loses" : "gets"
            self.log(host, "agent", "\(change) 'engine'")
            self.killAgent(host)
            self.restartAgent(host, after: self.restartDelay())
        }
        if host == 0, self.occurs(self.plan.refusedConnections) {
            let duration = self.random.duration(upTo: self.plan.maximumOutageDuration * 2)
            self.log(nil, "store", "refuses new connections for \(duration)")
            self.store.refusesConnectionsUntil = self.now + duration
        }
        if host == 0 { self.stepStoreEpisode() }
    }

    /// Stops the store for all hosts.
    private mutating func stopStore(for duration: Duration) {
        self.statistics.storeOutages += 1
        self.log(nil, "store", "is down for \(duration)")
        self.store.downUntil = self.now + duration
    }

    /// Starts a fault of the store in a cluster without other faults, or checks the current one (I32).
    private mutating func stepStoreEpisode() {
        let lease = self.settings.lease.leaseDuration
        if let episode = self.store.episode { return self.check(episode) }
        if self.now > self.store.slowness.until + lease, self.occurs(self.plan.slowStores) {
            self.slowDownStore(for: self.random.between(lease, lease * 4))
        }
        guard self.plan.storeEpisodes > 0, self.isSettled, self.occurs(self.plan.storeEpisodes)
        else { return }
        let duration = self.random.between(lease / 3, lease * 4)
        self.store.episode = .init(until: self.now + duration, freezes: self.statistics.freezes)
        switch self.random.below(8) {
        case 0: self.stopStore(for: duration)
        case 1:
            self.log(nil, "store", "is read-only for \(duration)")
            self.store.readOnlyUntil = self.now + duration
        case 2, 3:
            self.slowDownStore(for: duration)
            self.store.episode?.takeovers = self.statistics.takeovers
        case 4:
            self.slowDownStore(for: duration)
            self.store.slowness.share = 0.6
        default: self.startStoreRestore(taking: duration / 2)
        }
    }

    private mutating func check(_ episode: SimulatedStore.Episode) {
        let lease = self.settings.lease.leaseDuration
        if self.statistics.freezes > episode.freezes {
            self.checker.fail(.storeIsHarmless, "a job froze")
        }
        if self.now < episode.until, self.statistics.takeovers > episode.takeovers {
            self.checker.fail(.storeIsHarmless, "a standby that is no faster replaced the voter")
        }
        guard self.now > episode.until + lease * 2 else { return }
        if self.store.head?.state == .serving,
            self.store.damagedCluster != self.store.head?.cluster,
            self.store.head?.checksum == self.store.current.allRows.checksum
        {
            self.store.episode = nil
        } else if self.now > episode.until + lease * 6 {
            self.checker.fail(.storeIsHarmless, "the store was not repaired")
        }
    }

    private mutating func slowDownStore(for duration: Duration) {
        let lease = self.settings.lease.leaseDuration
        let limit = self.random.pick([lease / 5, lease / 2, lease * 2])
        self.store.slowness = .init(
            commitTime: self.random.chance(0.3) ? lease / 5 : self.random.duration(upTo: limit),
            until: self.now + duration, isVisible: self.random.chance(0.5))
        let slowness = self.store.slowness
        self.log(nil, "store", "is slow: \(slowness)")
    }

    /// Restores a current or an older copy, table by table or row by row, and usually empties the store first.
    private mutating func startStoreRestore(taking duration: Duration) {
        let head = self.store.head
        let older = self.store.earlierStates.filter {
            $0.head.flatMap { try? StoreHead(bytes: $0) }?.state == .serving
        }
        let isCurrent = older.isEmpty || self.random.chance(0.5)
        let copy = isCurrent ? self.store.current : self.random.pick(older)
        let (isByRow, isEmptied) = (self.random.chance(0.5), self.random.chance(0.8))
        self.log(
            nil, "store", "gets \(isCurrent ? "a current" : "an older") copy within \(duration)")
        let start = self.now + self.settings.lease.heartbeatInterval
        let tableTime = start + self.random.duration(upTo: duration)
        let parts = (copy.allRows + [StoreRow(key: [], value: copy.head ?? [])]).map {
            (
                isByRow || $0.key.isEmpty
                    ? start + self.random.duration(upTo: duration) : tableTime, $0
            )
        }
        self.store.arrivingRows = parts.sorted { $0.0 < $1.0 }
        self.restoreStore(isEmptied ? MemoryStore() : self.store.current)
        guard isCurrent, isEmptied, self.random.chance(0.4),
            let voter = self.names.firstIndex(where: { $0 == head?.voter.host })
        else { return }
        // Some host loads the rows while they arrive.
        guard self.random.chance(0.5) else { return self.cutFromStore(voter, for: duration * 2) }
        self.store.episode?.freezes = .max
        self.killAgent(voter)
        self.restartAgent(voter, after: self.random.duration(upTo: duration))
    }

    private mutating func continueStoreRestore() {
        while let (time, row) = self.store.arrivingRows.first, time <= self.now {
            self.store.arrivingRows.removeFirst()
            if row.key.isEmpty {
                self.log(nil, "store", "gets the head of the copy")
                self.store.current.head = row.value
            } else {
                self.store.current[row.key] = row.value
            }
        }
    }

    /// Whether every host has had time to return since the last recovery, slow period or outage.
    private var isSettled: Bool {
        !self.recovery.isBusy && self.store.episode == nil
            && self.now - self.recovery.since > self.settings.lease.leaseDuration * 3
            && self.originalHosts.allSatisfy(self.isMember)
    }

    /// Promotes a replica that lacks the last few commits, and restarts or cuts off some hosts.
    ///
    /// - Returns: Whether the store has lost a change that a living host knows, and may need a recovery.
    mutating func promoteLaggingReplica() -> Bool {
        guard self.isSettled, let head = self.store.head,
            let voter = self.names.firstIndex(of: head.voter.host)
        else { return false }
        let witness = self.random.below(self.hosts.count)
        let replica = self.store.earlierStates.suffix(8).last {
            $0.head.flatMap { try? StoreHead(bytes: $0) }?.nonce == head.nonce
                && self.knowsChange(witness, missingFrom: $0)
        }
        guard let replica else { return false }
        let lease = self.settings.lease.leaseDuration
        self.log(witness, "store", "loses its last commits, which this host knows")
        self.restoreStore(replica)
        self.store.damagedCluster = head.cluster
        self.store.downUntil = self.now + self.random.duration(upTo: lease)
        // If nothing else fails, the voter repairs the store without the operator (I32).
        guard self.random.chance(0.7) else {
            self.store.episode = .init(
                until: self.store.downUntil, freezes: self.statistics.freezes)
            return false
        }
        let isVoterLost = witness != voter && self.random.chance(0.3)
        if self.random.chance(0.4) { self.cutFromStore(voter, for: lease * 3) }
        for host in self.hosts.indices {
            if isVoterLost, host == voter {
                self.killAgent(host)
                self.restartAgent(host, after: lease * 3)
            } else if !isVoterLost || host != witness, self.random.chance(0.7) {
                self.killAgent(host)
                self.restartAgent(host, after: self.random.duration(upTo: lease / 20))
            }
        }
        return true
    }

    /// Lets the store lose a change of the first key while the agent of one standby hangs.
    package mutating func loseChangeWhileStandbyHangs() {
        guard let head = self.store.head, let voter = self.names.firstIndex(of: head.voter.host)
        else { return self.fail("the store has no voter") }
        let replica = self.store.current
        self.request(.change(self.key(0), .restart), on: voter)
        self.run(for: .seconds(2))
        self.hangAgent((voter + 1) % self.names.count, for: .seconds(3))
        self.run(for: .milliseconds(100))
        self.restoreStore(replica)
        self.store.damagedCluster = head.cluster
        self.run(for: .seconds(10))
    }

    /// Cuts the voter of two hosts off from the store, and then the standby instead, in the middle of its takeover.
    ///
    /// If the standby has stored its version by then, the voter does not hear of that. Otherwise the store fails next.
    package mutating func interruptTakeover(afterVersionIsStored: Bool) {
        guard let head = self.store.head, let voter = self.names.firstIndex(of: head.voter.host)
        else { return self.fail("the store has no voter") }
        let (standby, duration) = (1 - voter, self.settings.lease.leaseDuration * 2)
        let episode = SimulatedStore.Episode(
            until: self.now + duration * 2, freezes: self.statistics.freezes)
        self.provokeTakeover(from: voter, untilVersionIsStored: afterVersionIsStored)
        self.store.cutUntil = [standby: self.now + duration]
        if afterVersionIsStored { self.cut(standby, voter, for: duration) }
        self.run(for: self.settings.lease.heartbeatInterval * 3 / 2)
        self.stopStore(for: duration)
        self.run(for: duration)
        if !afterVersionIsStored { self.check(episode) }
    }

    /// Kills the last host, whose lease rests on promises, at the moment of a standby's swap.
    package mutating func killWorkerDuringTakeover() {
        guard let head = self.store.head, let voter = self.names.firstIndex(of: head.voter.host)
        else { return self.fail("the store has no voter") }
        self.provokeTakeover(from: voter, untilVersionIsStored: false)
        self.killAgent(self.names.count - 1)
        self.run(for: self.settings.lease.leaseDuration * 2)
    }

    private mutating func provokeTakeover(from voter: Int, untilVersionIsStored: Bool) {
        let version = self.store.head?.version
        self.cutFromStore(voter, for: self.settings.lease.leaseDuration * 2)
        for _ in 0..<50_000 {
            guard
                version
                    == (untilVersionIsStored
                        ? self.chosenConfiguration?.version : self.store.head?.version)
            else { return }
            self.run(for: .microseconds(200))
        }
    }

    private mutating func restoreStore(_ state: MemoryStore) {
        (self.store.repairer, self.store.lostAt) = (self.store.head?.voter, self.now)
        self.store.isRepaired = false
        self.store.restore(state)
    }

    private func knowsChange(_ host: Int, missingFrom state: MemoryStore) -> Bool {
        guard let cache = self.hosts[host].node?.value.cache else { return false }
        func ballot(of register: RegisterID, in store: MemoryStore) -> Ballot? {
            store[register.storeKey].flatMap {
                try? RegisterRow(StoreRow(key: register.storeKey, value: $0)).accepted.ballot
            }
        }
        let known =
            self.keys.map { (RegisterID.key($0), cache.keys[$0]?.ballot) }
            + self.entries.map { ($0.register, cache.entries[$0]?.ballot) }
        return known.contains { register, learned in
            learned != nil && learned == ballot(of: register, in: self.store.current)
                && learned != ballot(of: register, in: state)
        }
    }

    mutating func cutFromStore(_ host: Int, for duration: Duration) {
        self.log(host, "store", "is unreachable for \(duration)")
        self.store.cutUntil[host] = self.now + duration
    }

    /// Replaces the store with an earlier state, or with an empty one.
    ///
    /// Every remaining host has stored a later commit number. V7 promises no more than that.
    mutating func loseStore() {
        let cluster = self.chosenConfiguration?.cluster
        let seen = self.hosts.indices.filter { self.configuration(of: $0) != nil }.map {
            let watermark = self.hosts[$0].disk.durable.storeWatermark
            return watermark?.cluster == cluster ? watermark?.commitNumber ?? 0 : 0
        }
        let candidates = self.store.earlierStates.filter { state in
            guard let head = state.head.flatMap({ try? StoreHead(bytes: $0) }) else { return false }
            return head.cluster == cluster && head.commitNumber < seen.min() ?? 0
        }
        let isEmptied = candidates.isEmpty || self.random.chance(0.25)
        self.log(nil, "store", isEmptied ? "is empty" : "is restored")
        self.restoreStore(isEmptied ? MemoryStore() : self.random.pick(candidates))
    }

    /// Returns whether a member other than `lost` could be the voter.
    func hasStandby(besides lost: Int?) -> Bool {
        let listed = self.store.head.map { $0.standbys + [$0.voter.acceptor] }
        return self.originalHosts.contains {
            $0.index != lost && self.reachesStore($0.index) && $0.diskFaults.isUsable
                && listed?.contains($0.disk.durable.acceptor) != false
                && self.isMember($0)
        }
    }
}

extension StoreCall {
    fileprivate var isWrite: Bool { if case .commit = self { true } else { self == .trialWrite } }
}
