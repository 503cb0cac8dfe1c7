import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// The way on after a majority was lost for good (R1 to R3).
///
/// One host goes on alone with what is left, as a new cluster that names the old one. It waits until
/// every lease has ended that the lost voters may have given; then it grows as any cluster does.
extension Node {
    /// Gives up hosts without which no majority can be had.
    mutating func recover(without lost: [HostName], above: Token?, _ id: RequestID) {
        guard let configuration = self.configuration else { return }
        if let refusal = self.objection(toRecoveryWithout: lost, configuration) {
            return self.refuse(id, refusal)
        }
        guard !self.rescue.isCollecting else { return self.refuse(id, .busy) }
        let seats = self.membership.members.filter { lost.contains($0.host) }.map {
            ClusterConfiguration.Voter(host: $0.host, acceptor: $0.acceptor)
        }
        self.rescue.begin(
            without: seats, beside: self.survivors(without: lost, configuration), above: above, id,
            within: self.settings.requestTimeout, &self.outbox)
        self.goOnRecovering()
    }

    /// Goes on alone once the rows of all that are left are here.
    mutating func considerRecovery() {
        guard let recovery = self.rescue.recovery, let configuration = self.configuration else {
            return
        }
        // mutant r1RowsOfAll: HostName?.none
        let missing = recovery.requests.keys.min()
        if missing != nil {
            guard self.outbox.hasExpired(recovery.expires) else { return }
            return self.rescue.giveUp(.isSilent(recovery.requests.keys.sorted()), &self.outbox)
        }
        // One of the lost may have come back meanwhile.
        let lost = recovery.lost.map(\.host)
        if let refusal = self.objection(toRecoveryWithout: lost, configuration) {
            return self.rescue.giveUp(refusal, &self.outbox)
        }
        let base: Token
        do {
            var preview = self.recoveryPreview
            preview.storedCounter = max(preview.storedCounter, recovery.rows.ceiling)
            preview.knownTime = max(preview.knownTime, recovery.newestTime)
            base = try preview.base(clock: self.now.wall, above: recovery.above)
        } catch {
            return self.rescue.giveUp(.wrongClock(error), &self.outbox)
        }
        self.rescue.didCollect(&self.outbox)
        self.handover.endCopying()
        let next = configuration.recovered(
            by: self.ownSeat, without: recovery.lost,
            nonce: self.outbox.randomness.nextIdentifier(),
            base: base, time: self.clock.latestWall(among: self.hosts, at: self.now))
        self.beginRecovery(as: next, adopting: recovery.rows)
    }

    /// The highest counter that this host knows to have been used (R7).
    var storedCounter: Token {
        max(self.acceptor.highestCounter, self.configuration?.origin?.base ?? 0)
    }

    var recoveryPreview: RecoveryPreview {
        let times = self.dataHolders.map(\.mark.time) + [self.dataMark?.time].compactMap(\.self)
        return RecoveryPreview(
            acceptor: self.acceptor, storedCounter: self.storedCounter,
            knownTime: times.max() ?? WallTime(milliseconds: 0))
    }

    /// Writes the first configuration of the recovered cluster.
    ///
    /// Everything else follows from this write, also after a crash: see `endWait`.
    mutating func beginRecovery(as next: ClusterConfiguration, adopting rows: SurvivingRows) {
        // One transaction: what was copied is no vote of the old cluster.
        let copied = self.adopt(rows)
        let number = self.acceptor.nextWrite()
        self.outbox.forgetReplies()
        self.membership.adopt(next, onceWritten: number)
        self.write(copied + [.configuration(next.bytes)], number: number)
    }

    mutating func goOnRecovering() {
        guard self.rescue.isCollecting else { return self.endWait() }
        self.rescue.requestRows(&self.outbox)
        self.considerRecovery()
    }

    // MARK: Waiting (R2)

    /// Whether this voter begins a recovered cluster, and answers nothing for the longest lease.
    var isRecovering: Bool {
        guard let configuration = self.configuration else { return false }
        return configuration.isRecovered
            && self.acceptor.serving.version < configuration.version && self.hasVote
    }

    /// Ends the wait once every lease is over that a lost voter may have given.
    ///
    /// One transaction closes all sessions (R6), raises the counters (R7), applies the holds (R8)
    /// and lets this voter serve. Nothing can be decided before all of that is durable.
    mutating func endWait() {
        guard let configuration = self.configuration, let origin = configuration.origin,
            self.isRecovering, !self.handover.isGoingOn, self.diskMemory.mayVote,
            let began = self.rescue.wait(for: configuration.longest, &self.outbox)
        else { return }
        // mutant r1Leap: self.acceptor.highestCounter + 1
        let base = origin.base
        // The length of the wait is also the allowance for clocks that were ahead of this one.
        let waited = configuration.longest.wholeNanoseconds / 1_000_000
        let time = max(self.now.wall, WallTime(milliseconds: origin.time.milliseconds + waited))
        let changes = RecoveredRows(
            of: self.acceptor, hosts: self.hosts,
            ballot: Ballot(counter: base, incarnation: self.settings.incarnation), time: time)
        let (writes, number) = self.acceptor.goOn(
            to: configuration.version, taking: changes.rows, dropping: changes.dropped,
            ceiling: base)
        self.handover.goOn(
            with: Handover.GoingOn(
                write: number, sessions: nil, swept: [], began: began))
        self.write(writes, number: number)
    }

    /// Removes the hosts that were given up, so that none comes back with its disk.
    mutating func removeLostHosts() {
        for lost in self.configuration?.origin?.lost ?? [] {
            let host = lost.host
            // It may have joined again with a new directory.
            guard self.membership.record(of: host)?.isMember ?? true,
                self.membership.acceptor(of: host) == lost.acceptor
            else { continue }
            self.submit(
                .host(
                    .remove(
                        lost.acceptor, request: self.outbox.randomness.nextIdentifier(),
                        at: self.wall)),
                to: .host(host), for: .learn, within: .seconds(5))
        }
    }

    /// Tells the hosts that were given up, should they have come back with their disks.
    mutating func tellLostHosts() {
        guard let configuration = self.configuration else { return }
        for lost in configuration.origin?.lost ?? []
        where self.membership.record(of: lost.host)?.isMember != true {
            self.outbox.send(.configuration(configuration), to: lost.host)
        }
    }

    // MARK: Following (R3)

    /// Goes over to the cluster in which this one goes on.
    ///
    /// The others say it again and again; each time this host comes one step nearer.
    mutating func follow(_ next: ClusterConfiguration, _ origin: ClusterConfiguration.Origin) {
        guard !self.membership.isSealing, let configuration = self.configuration else { return }
        // Who was given up ends at once: its keys are given to others by now.
        let isLost = origin.lost.contains(self.ownSeat)
        // mutant r3LeaseIsOver: true
        guard isLost || self.session.isOver(for: configuration.longest, at: self.now.moment) else {
            return
        }
        // S10: nothing of the last session may be left.
        let facts = self.session.leave(&self.outbox)
        self.route(facts)
        // mutant r3NothingIsLeft: true
        guard isLost || self.session.isAtRest else { return }
        if isLost { self.wasRemoved(self.wall) }
        let number = self.acceptor.nextWrite()
        self.outbox.forgetReplies()
        self.membership.adopt(next, onceWritten: number)
        self.write([.configuration(next.bytes)], number: number)
    }
}
