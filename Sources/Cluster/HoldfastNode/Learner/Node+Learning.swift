import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Learns chosen records, reacts to them, and spreads them by anti-entropy (P10).
extension Node {
    /// The maximum number of unlearned registers that one batch reads.
    private static let readBatchSize = 64
    private static let readBatchInterval = Duration.milliseconds(200)
    /// The delay between two batches of reads while more registers are due.
    private static let readBatchDelay = Duration.milliseconds(20)
    /// How long to wait for a locally accepted record to be announced as chosen before reading it
    /// from a quorum.
    static let announcementTimeout = Duration.milliseconds(300)
    /// The delay before a register is read again if its last read found no chosen record.
    static let rereadDelay = Duration.seconds(3)
    /// The maximum number of buckets whose inventories one anti-entropy exchange compares.
    private static let bucketsPerExchange = 8
    /// The maximum number of records that one anti-entropy exchange sends.
    private static let recordsPerExchange = 256
    private static let bytesPerExchange = 1024 * 1024

    /// Handles a record that a peer reports as chosen, unless this voter has garbage collected it.
    mutating func handleChosen(_ register: RegisterID, _ accepted: Accepted) {
        guard self.isCollected(register, accepted.ballot) else {
            return self.learn(register, accepted)
        }
        // X3 °: voters have different bases, so the record may have been written recently.
        if !self.tombstoneGC.isKnownAbsent(register) { self.scheduleRead(register) }
    }

    /// Adds a chosen record to the cache, and triggers the work that depends on it.
    ///
    /// - Parameters:
    ///   - register: The record's register.
    ///   - accepted: The record and its ballot.
    ///   - moment: The time at which another host first learned the record, or `nil` if it is new.
    mutating func learn(
        _ register: RegisterID, _ accepted: Accepted, since moment: ClockReading? = nil
    ) {
        self.visitCount += 1
        self.outbox.record(.learned(register, accepted.ballot))
        // The learner and the acceptor share one copy of the name and of the bytes.
        let row = self.acceptor.row(of: register)
        let local = row?.accepted
        let update = self.learner.learn(
            row?.register ?? register, local == accepted ? local ?? accepted : accepted,
            at: moment ?? self.now.clocks)
        let learned = update == nil ? self.learner.value(of: register) : accepted
        if update == nil, learned?.ballot == accepted.ballot, learned?.value != accepted.value {
            return self.haltForConflictingValues(register, accepted.ballot)
        }
        if let learned = learned?.ballot {
            self.antiEntropy.didResolve(register, at: learned)
            if local.map({ $0.ballot <= learned }) ?? true {
                self.antiEntropy.cancelRead(of: register)
            }
            if local.map({ $0.ballot < learned }) ?? true { self.scheduleRepair(register) }
        }
        guard let update else { return }
        if case .entry(let entry, nil, let now) = update,
            self.tombstoneGC.wasReported(now.record, of: register)
        {
            self.outbox.add(.learned(.entry(entry, before: now.record, now: now)))
        } else {
            self.outbox.add(.learned(update))
        }
        self.observerFeed.notifySubscribers(register, accepted, &self.outbox)
        // No events are emitted for old records that this host learns while it fills its cache.
        let isOld = self.antiEntropy.takeIsOld(register) || self.subscription.isCatchingUp
        switch update {
        case .key(let key, let before, let now):
            if before != nil
                || !isOld && self.cachesAllRecords && !self.isAuditingCache
                    && now.record.lastOutcome == nil
            {
                self.emitEvents(key, before, now.record)
            }
            self.updateSchedule(key, now.record)
            if before?.holder != now.record.holder || !now.record.shouldRun {
                self.claimShares.remove(key)
            }
            let offerRecipients = self.observerFeed.withdrawOffer(of: key)
            self.reconcile(key)
            if let offerRecipients { self.notifyOfferRecipients(key, previous: offerRecipients) }
            self.reconcileEntries(boundTo: key)
            // mutant c17DependentsAreWoken: ()
            self.wakeDependents(of: key)
        case .entry(let entry, let before, let now):
            if entry.bucket == .tasks { self.didLearnTask(entry, now.record) }
            if entry == RestoreHold.entry { self.readHoldIfNeeded() }
            guard now.record.hasBindings || before?.hasBindings == true else { return }
            self.untrackProcess(of: before)
            self.reconcile(entry)
        case .host(let host, let before, let now):
            self.didLearnHost(host, before, now.record, isOld: isOld)
        case .nextConfiguration(let next): self.seal(for: next)
        case .unreadable(let register): self.didLearnUnreadable(register)
        case .session(let host, let before, let now):
            self.updateMembers(host)
            self.placementVersion += 1
            // A voter reads the sessions before it starts to fill its cache.
            let isStarting = self.isVoter && self.hasJoined && !self.antiEntropy.hasFinishedScan
            if before != nil || !isOld && !isStarting {
                self.emitEvents(host, before, now.record)
            }
            self.didLearnSession(host, now.record)
            if host == self.settings.host, let before, before.labels != now.record.labels {
                self.startScan(of: .keys)
            }
            // The host's heartbeats will have started to arrive after this delay.
            if self.outbox.timers.isSet(.reconcileVoters) {
                self.outbox.setTimer(.reconcileVoters, within: .milliseconds(100))
            }
        }
    }

    /// Stops acting on a key or an entry, or stops this host if all work depends on the record (P20).
    private mutating func didLearnUnreadable(_ register: RegisterID) {
        guard register.isKeyOrEntry else {
            return self.outbox.add(.halt(.unreadableRecord(register)))
        }
        self.cancelWork(on: register)
        guard let key = register.jobKey else { return }
        // A waiter would never see its grant, so it asks again and is refused.
        for nonce in self.locks.attempts.nonces(for: key)
        where self.locks.attempts[nonce]?.isWaiting == true {
            self.outbox.setTimer(.lockAttempt(nonce), within: .zero)
        }
    }

    func isOver(_ session: SessionID) -> Bool {
        self.learner.isOver(session, self.sessionVoter, at: self.now.clocks)
    }

    private mutating func didLearnSession(_ host: HostName, _ record: SessionRecord) {
        if host == self.settings.host {
            self.didLearnLocalSession(record)
            return
        }
        self.outbox.timers.cancel(.closePreVote(host))
        // The session may already have expired, and no timer of the voter would report that again.
        self.checkExpiredSessions()
        // A close frees the keys of that host, and a new session may change the placement of other
        // keys.
        self.startScan(of: .keysOf(host), .entriesOf(host), .keys, .entries)
    }

    // MARK: Digests

    private var digestInterval: Duration { self.settings.lease.leaseDuration.scaled(by: 0.5) }

    mutating func exchangeDigest() {
        let jitter = self.outbox.randomness.duration(upTo: self.digestInterval.scaled(by: 0.5))
        self.outbox.setTimer(.digest, after: self.digestInterval + jitter)
        self.notifyLostHosts()
        if self.rollbackDetector.isAmnesic { self.sendToVoters(.amnesic) }
        let (local, broken) = (self.settings.host, self.outbox.brokenLinks)
        var others = self.gossipPeers.filter { $0 != local && broken[$0] == nil }
        let voters = others.filter { self.configuration?.voter($0) != nil }
        // Prefer voters, because non-voters cache fewer records and start their own exchanges with
        // voters.
        if !voters.isEmpty, voters.count < others.count, self.outbox.randomness.next() % 4 > 0 {
            others = voters
        }
        // mutant p10Digest: false
        guard !others.isEmpty else { return }
        let other = others[Int(self.outbox.randomness.next() % UInt64(others.count))]
        guard !self.isVoter else {
            return self.outbox.send(.digest(self.learner.digest), to: other)
        }
        if self.subscription.isSubscribed(at: self.now), let source = self.subscription.source {
            guard self.isReachable(source) else { return self.resyncCache() }
            // The digest also renews the subscription to all records.
            return self.outbox.send(.digest(self.learner.digest), to: source)
        }
        self.outbox.send(.digest(Array(self.learner.digest[Learner.commonBuckets])), to: other)
        self.sendInventory(to: other)
    }

    mutating func handleDigest(_ digest: [UInt64], from host: HostName) {
        let isFullDigest = digest.count == Learner.bucketCount
        guard isFullDigest || digest.count == Learner.commonBuckets.count else { return }
        if self.isVoter, isFullDigest, self.configuration?.voter(host) == nil {
            self.observerFeed.renewSubscription(host, self.outbox)
        }
        let differing = digest.indices.filter { digest[$0] != self.learner.digest[$0] }
        guard !differing.isEmpty, !self.isCongested(host) else { return }
        // A bucket that is too large for one message may differ for a long time. Starting at a
        // random bucket ensures that the other buckets are compared too.
        let first =
            differing.count > Self.bucketsPerExchange
            ? Int(self.outbox.randomness.next() % UInt64(differing.count)) : 0
        var capacity = Limits.inventoryCount
        var buckets: [UInt8] = []
        for bucket in (differing[first...] + differing[..<first]).prefix(Self.bucketsPerExchange) {
            let count = self.learner.count(of: bucket)
            // An inventory never covers the end of a bucket that exceeds the message size.
            if count > Limits.inventoryCount { self.startBallotScanIfDue() }
            guard count <= capacity || buckets.isEmpty else { continue }
            capacity -= count
            buckets.append(UInt8(bucket))
        }
        self.outbox.send(
            .inventory(buckets: buckets, self.inventory(of: buckets), isResponse: false), to: host)
    }

    /// Returns whether the records that a host lacks may still be queued on its link (P18).
    private func isCongested(_ host: HostName) -> Bool {
        self.failureDetector.roundTrip(to: host).map { $0.backlog > self.digestInterval / 3 }
            ?? false
    }

    mutating func inventory(of buckets: [UInt8]) -> [RegisterBallot] {
        var inventory: [RegisterBallot] = []
        var capacity = Limits.inventoryNameBytes
        for bucket in buckets {
            let remaining = Limits.inventoryCount - inventory.count
            for entry in self.learner.inventory(of: Int(bucket), limit: remaining) {
                self.visitCount += 1
                capacity -= entry.register.nameBytes
                guard capacity >= 0 else { return inventory }
                inventory.append(entry)
            }
        }
        return inventory
    }

    /// Sends the records that are newer on this host, and requests the records that are newer on
    /// the peer.
    ///
    /// Records that do not fit into one exchange are handled by a later exchange.
    mutating func handleInventory(
        _ buckets: [UInt8], _ known: [RegisterBallot], isResponse: Bool, from host: HostName
    ) {
        guard buckets.allSatisfy({ $0 < Learner.bucketCount }), !self.isCongested(host) else {
            return
        }
        var remote: [RegisterID: Ballot] = [:]
        var isBehind = false
        var collected: [RegisterID] = []
        for entry in known {
            remote[entry.register] = entry.ballot
            let local = self.learner.ballot(of: entry.register)
            guard local.map({ $0 < entry.ballot }) ?? true else { continue }
            guard self.isCollected(entry.register, entry.ballot) else {
                isBehind = true
                continue
            }
            if self.tombstoneGC.isKnownAbsent(entry.register) {
                collected.append(entry.register)
            } else {
                self.scheduleRead(entry.register)
            }
        }
        if !collected.isEmpty { self.outbox.send(.evict(collected), to: host) }
        let local = self.inventory(of: buckets, for: host, including: known, isResponse: isResponse)
        var (count, bytes) = (0, 0)
        for entry in local where remote[entry.register].map({ $0 < entry.ballot }) ?? true {
            guard let accepted = self.learner.value(of: entry.register) else { continue }
            count += 1
            bytes += accepted.value.count
            guard count <= Self.recordsPerExchange, bytes <= Self.bytesPerExchange else { break }
            // X4: a record that a voter lacks may have been garbage collected.
            if remote[entry.register] == nil, entry.register.isKeyOrEntry,
                !self.isVoter || self.isCachedRecordCollected(entry.register)
            {
                self.scheduleRead(entry.register)
            }
            self.outbox.send(.chosen(entry.register, accepted), to: host)
        }
        guard isBehind, !isResponse else { return }
        // The peer will send the records that are omitted from the inventory, which is harmless.
        var capacity = Limits.inventoryNameBytes
        let fitting = local.prefix(Limits.inventoryCount).prefix {
            capacity -= $0.register.nameBytes
            return capacity >= 0
        }
        self.outbox.send(.inventory(buckets: buckets, Array(fitting), isResponse: true), to: host)
    }

    // MARK: Unlearned records

    /// Starts quorum reads for the registers that are due, such as accepted records whose proposer
    /// failed before announcing them.
    mutating func readUnlearned() {
        // An idle host sleeps until the next read is scheduled.
        guard self.antiEntropy.continuePolling() else { return }
        self.outbox.setTimer(.readUnlearned, after: Self.readBatchInterval)
        // mutant c2RecordsAreScanned: return
        // A record that no majority has accepted is never learned, so its reads must be spaced out.
        let due = self.outbox.deadline(after: Self.rereadDelay)
        for _ in 0..<Self.readBatchSize {
            guard
                let register = self.antiEntropy.nextRead(
                    at: self.now.clocks, retryAtNanoseconds: due)
            else {
                return
            }
            self.read(register, for: .background, within: .seconds(2))
        }
        // More registers are due. They are read after this batch has had time to complete.
        self.outbox.setTimer(
            .readUnlearned, after: Self.readBatchDelay + self.outbox.roundTrip.backlog * 2)
    }

    /// Queues a quorum read of a register to learn its chosen record.
    mutating func scheduleRead(_ register: RegisterID, after delay: Duration = .zero) {
        self.antiEntropy.scheduleRead(
            of: register, dueNanoseconds: self.outbox.deadline(after: delay))
        if self.antiEntropy.resumePolling() || self.outbox.timers.isSet(.readUnlearned) {
            self.outbox.setTimer(.readUnlearned, after: .zero)
        }
    }

    /// Schedules a quorum read of a locally accepted record, in case it is never announced as chosen.
    mutating func awaitAnnouncement(of register: RegisterID, from host: HostName) {
        let roundTrip = self.failureDetector.roundTrip(to: host) ?? self.outbox.roundTrip
        let timeout = Self.announcementTimeout + (roundTrip.longest + self.outbox.roundTrip.longest)
        self.antiEntropy.scheduleRead(
            of: register, dueNanoseconds: self.outbox.deadline(after: timeout))
        if self.antiEntropy.resumePolling() {
            self.outbox.setTimer(.readUnlearned, after: Self.announcementTimeout)
        }
    }

    /// Reconciles all keys and entries periodically, because a notification may have been lost (C2,
    /// C4).
    mutating func reconcileAll() {
        self.outbox.setTimer(.reconcileAll, after: self.settings.lease.leaseDuration)
        self.updateDrains()
        for nonce in self.locks.attempts.unorderedNonces {
            if let key = self.locks.attempts[nonce]?.request.key { self.activeKeys.insert(key) }
        }
        // No known event needs this scan. It limits the harm of a key that was wrongly settled.
        if self.outbox.hasExpired(self.fullScanNanoseconds) {
            self.fullScanNanoseconds = self.outbox.deadline(after: .seconds(600))
            self.startScan(of: .allKeys)
        }
        // A scan that is still running from the previous period is not restarted.
        if !self.scans.contains(.keys) { self.startScan(of: .keys) }
        if !self.scans.contains(.entries) { self.startScan(of: .entries) }
    }
}
