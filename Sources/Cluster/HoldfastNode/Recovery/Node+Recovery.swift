import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Recovers the cluster after the permanent loss of a majority (R1 to R3).
///
/// One host forms a new cluster from the surviving data, with a reference to the old cluster. It
/// waits until every lease that the lost voters may have granted has expired. The new cluster then
/// grows like any other.
extension Node {
    /// The time that a host may take to copy all rows and become the only voter (R13).
    private static let releaseTimeout = Duration.seconds(20)

    /// Starts a recovery that permanently excludes the hosts in `lost`, or ends a hold.
    mutating func recover(
        without lost: [HostName], above: Token?, ending hold: RestoreHold?, _ id: RequestID
    ) {
        guard let configuration = self.configuration else { return }
        let above = [above, hold?.above].compactMap(\.self).max()
        let refusal =
            hold == nil
            ? self.refusal(toRecoverWithout: lost, configuration)
            : self.refusal(toEndHoldAbove: above)
        if let refusal { return self.refuse(id, refusal) }
        guard !self.recovery.isCollecting else { return self.refuse(id, .busy) }
        let lostVoters = self.membership.members.filter { lost.contains($0.host) }.map {
            ClusterConfiguration.Voter(host: $0.host, acceptor: $0.acceptor)
        }
        var collection = QuorumLossRecovery.RowCollection(
            lost: lostVoters, above: above, hold: hold, request: id,
            deadlineNanoseconds: self.outbox.deadline(
                after: hold == nil ? self.settings.requestTimeout : Self.releaseTimeout))
        collection.awaitsStore =
            hold == nil ? self.canSalvageStore : !self.externalStore.areDisksAuthoritative
        // The last voter of a cluster on hold, or its store, has every row.
        self.recovery.start(
            collection, survivors: hold == nil ? self.survivors(without: lost, configuration) : [],
            &self.outbox)
        if collection.awaitsStore { self.externalStore.startSalvage(self.outbox) }
        self.continueRecovery()
    }

    /// Forms the recovered cluster once the rows of all survivors have arrived, or aborts the
    /// recovery.
    mutating func commitRecoveryIfReady() {
        guard let recovery = self.recovery.collection, let configuration = self.configuration else {
            return
        }
        // mutant r1MergesAllSurvivors: HostName?.none
        let missing = recovery.requests.keys.min()
        let awaitsVotes = recovery.hold != nil && !self.takeAllVotes(configuration)
        if missing != nil || recovery.awaitsStore || awaitsVotes {
            guard self.outbox.hasExpired(recovery.deadlineNanoseconds) else { return }
            return self.recovery.abort(
                missing == nil
                    ? .notCaughtUp([self.settings.host])
                    : .unreachableMembers(recovery.requests.keys.sorted()), &self.outbox)
        }
        // A host that was declared lost may have returned in the meantime.
        let lost = recovery.lost.map(\.host)
        if recovery.hold == nil, let refusal = self.refusal(toRecoverWithout: lost, configuration) {
            return self.recovery.abort(refusal, &self.outbox)
        }
        // P20: work that cannot be put on hold would run again after an upgrade.
        if let register = self.acceptor.unreadableRegister
            ?? recovery.rows.merged.first(where: { !$0.key.isReadable($0.value.value) })?.key
        {
            return self.recovery.abort(.unreadableRecord(register), &self.outbox)
        }
        let base: Token
        do {
            var preview = self.recoveryPreview
            preview.storedCounter = max(preview.storedCounter, recovery.rows.ceiling)
            preview.knownTime = max(preview.knownTime, recovery.newestTime)
            base = try preview.base(clock: self.now.wall, above: recovery.above)
        } catch {
            return self.recovery.abort(.wrongClock(error), &self.outbox)
        }
        self.recovery.didCollect(&self.outbox)
        self.reconfiguration.endTransfer()
        var next = configuration.recovered(
            by: self.localVoter, without: recovery.lost,
            nonce: self.outbox.randomness.nextIdentifier(),
            base: base, time: self.clock.latestWall(among: self.hosts, at: self.now))
        var rows = recovery.rows
        if let hold = recovery.hold {
            rows.dropped = RestoreHold.entry.register
            // mutant r13OldLeasesExpire: Duration.zero
            let oldLease = hold.longestLease ?? .zero
            next.longestLeaseDuration = max(next.longestLeaseDuration, oldLease)
        }
        self.commitRecovery(as: next, adopting: rows)
    }

    /// The highest ballot counter that this host knows to have been used (R7).
    var storedCounter: Token {
        max(self.acceptor.highestCounter, self.configuration?.origin?.base ?? 0)
    }

    var recoveryPreview: RecoveryPreviewSnapshot {
        let times =
            self.recoverySources.map(\.mark.time) + [self.completenessMark?.time].compactMap(\.self)
        return RecoveryPreviewSnapshot(
            acceptor: self.acceptor, storedCounter: self.storedCounter,
            knownTime: times.max() ?? WallTime(milliseconds: 0))
    }

    /// Persists the first configuration of the recovered cluster.
    ///
    /// All remaining steps follow from this write, even after a crash. See
    /// `activateAfterLeaseWait`.
    mutating func commitRecovery(as next: ClusterConfiguration, adopting rows: SurvivorRowMerger) {
        invariant(
            next.cluster != self.configuration?.cluster && next.voters == [self.localVoter],
            "R1, R9: a recovery forms a new cluster with this host as its voter")
        let highest = min(max(self.storedCounter, rows.ceiling), Limits.counter - 1)
        invariant(next.origin?.base ?? 0 > highest, "R7: the base is above every stored counter")
        // This must be one transaction, because the copied rows are not votes of the old cluster.
        let copied = self.adopt(rows)
        // M19: the lost hosts may have switched to any duration that a host had asked for.
        var next = next
        next.longestLeaseDuration = Self.sessions(of: self.acceptor).values
            // For a key path with an optional chain, the runtime of Swift 6.3 reserves one byte too few.
            .compactMap { $0.details?.leaseDuration }
            .reduce(
                max(next.longestLeaseDuration, self.settings.configuredLease.leaseDuration), max)
        let number = self.acceptor.nextWrite()
        self.discardReplies()
        self.membership.adopt(next, onceWritten: number)
        self.write(copied + [.configuration(next.bytes)], number: number)
    }

    mutating func continueRecovery() {
        guard self.recovery.isCollecting else { return self.activateAfterLeaseWait() }
        self.recovery.requestRows(&self.outbox)
        self.commitRecoveryIfReady()
    }

    // MARK: Waiting for old leases (R2)

    /// Whether this host is the voter of a recovered cluster and is still waiting for the old
    /// leases to expire.
    var isRecovering: Bool {
        guard let configuration = self.configuration else { return false }
        return configuration.isRecovered
            && self.acceptor.activeConfiguration.version < configuration.version && self.isVoter
    }

    /// Activates the recovered cluster once every lease that a lost voter may have granted has
    /// expired.
    ///
    /// One transaction closes all sessions (R6), raises the counters (R7), applies the holds (R8)
    /// and lets this voter serve. Nothing can be decided before that transaction is durable.
    mutating func activateAfterLeaseWait() {
        guard let configuration = self.configuration, let origin = configuration.origin,
            self.isRecovering, !self.reconfiguration.isActivating, self.rollbackDetector.mayVote,
            self.mayWaitOutLeases,
            let start = self.recovery.wait(for: configuration.longestLeaseDuration, &self.outbox)
        else { return }
        invariant(
            self.now.clocks.voterElapsed(since: start) >= configuration.longestLeaseDuration,
            "R2, R4: a recovered voter has waited out the longest lease")
        // A later release may have begun this recovery.
        if let register = self.acceptor.unreadableRegister {
            return self.outbox.add(.halt(.unreadableRecord(register)))
        }
        // mutant r1CountersStartAtBase: self.acceptor.highestCounter + 1
        let base = origin.base
        // The duration of the wait also serves as the margin for clocks that were ahead of the
        // local clock.
        let waited = configuration.longestLeaseDuration.wholeNanoseconds / 1_000_000
        let time = max(self.now.wall, WallTime(milliseconds: origin.time.milliseconds + waited))
        let changes = RecoveryRowChanges(
            of: self.acceptor, hosts: self.hosts,
            ballot: Ballot(counter: base, incarnation: self.settings.incarnation), time: time)
        let (writes, number) = self.acceptor.activate(
            version: configuration.version, adopting: changes.rows, dropping: changes.dropped,
            ceiling: base)
        let sessions = Self.sessions(of: self.acceptor)
        invariant(
            self.hosts.allSatisfy { sessions[$0]?.proves(closed: base) == true },
            "R6: a recovery closes every session")
        self.reconfiguration.endTransfer()
        self.reconfiguration.activate(
            with: Reconfiguration.Activation(
                write: number, sessions: nil, collectedTombstones: [], quarantineStart: start))
        self.write(writes, number: number)
    }

    /// Removes the hosts that were declared lost, so that none of them can return with its old
    /// disk.
    mutating func removeLostHosts() {
        for lost in self.configuration?.origin?.lost ?? [] {
            let host = lost.host
            // The host may have joined again with a new data directory.
            guard self.membership.record(of: host)?.isMember ?? true,
                self.membership.acceptor(of: host) == lost.acceptor
            else { continue }
            self.submit(
                .host(
                    .remove(
                        lost.acceptor, request: self.outbox.randomness.nextIdentifier(),
                        at: self.wall)),
                to: .host(host), for: .background, within: .seconds(5))
        }
    }

    /// Sends the configuration to the hosts that were declared lost, in case they have returned.
    mutating func notifyLostHosts() {
        guard let configuration = self.configuration else { return }
        for lost in configuration.origin?.lost ?? []
        where self.membership.record(of: lost.host)?.isMember != true {
            self.outbox.send(.configuration(configuration), to: lost.host)
        }
    }

    // MARK: Joining a recovered cluster (R3)

    /// Joins the successor cluster that a recovery created (R3).
    ///
    /// Peers repeat the new configuration, and each call makes as much progress as is currently
    /// safe.
    mutating func joinRecoveredCluster(
        _ next: ClusterConfiguration, _ origin: ClusterConfiguration.RecoveryOrigin
    ) {
        guard !self.membership.isSealing, let configuration = self.configuration else { return }
        // M5: a host never votes under a version that it has left behind.
        guard next.version > configuration.version || !next.voters.contains(self.localVoter)
        else { return }
        // A host that was declared lost stops immediately, because its keys have been reassigned.
        let isLost = origin.lost.contains(self.localVoter)
        // mutant r3LeaseIsOver: true
        let hasLeaseEnded = self.session.hasHadNoLease(
            for: configuration.longestLeaseDuration, at: self.now.clocks)
        guard isLost || hasLeaseEnded else { return }
        // S10: no process of the last session may be left.
        let outputs = self.session.abandon(&self.outbox)
        self.route(outputs)
        // mutant r3EpochIsRetired: true
        guard isLost || self.session.isQuiescent else { return }
        if isLost { self.handleRemoval(since: self.wall) }
        invariant(self.localSessionID == nil, "R3: a host takes no lease into a recovered cluster")
        let number = self.acceptor.nextWrite()
        self.discardReplies()
        self.membership.adopt(next, onceWritten: number)
        self.write([.configuration(next.bytes)], number: number)
    }
}
