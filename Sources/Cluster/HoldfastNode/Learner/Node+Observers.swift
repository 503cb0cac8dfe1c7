import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Distributes chosen records to non-voters (P10).
///
/// Voters learn all records. A non-voter learns only host and session records, and the keys and
/// entries that involve it. The number of messages per change therefore does not grow with the
/// number of hosts. When a client of a non-voter requests a listing, the non-voter temporarily
/// subscribes to all records of one voter.
extension Node {
    /// The number of hosts that an unclaimed key is initially offered to.
    private static let initialOfferCount = 3
    private static let offerInterval = Duration.seconds(1)
    /// The maximum number of records in one sync response.
    private var syncPageLimit: Int { 4 * self.settings.stepLimit }
    private static let syncPageBytes = 256 * 1024

    /// Whether this host caches all records, because it is a voter or subscribes to one.
    var cachesAllRecords: Bool { self.isVoter || self.subscription.isSubscribed(at: self.now) }

    /// The other voters that were recently reachable, or all other voters if none was.
    private var reachableVoters: [HostName] {
        let voters = self.otherVoters
        let reachable = voters.filter { self.isReachable($0) && !self.isDown($0) }
        return reachable.isEmpty ? voters : reachable
    }

    // MARK: As a non-voter

    /// Subscribes to another voter if the current source is down.
    mutating func replaceSourceIfDown() {
        guard self.subscription.isSubscribed(at: self.now), let source = self.subscription.source,
            !self.reachableVoters.contains(source)
        else { return }
        self.resyncCache()
    }

    /// Resynchronizes the cache of chosen records, for example after startup or after this host
    /// stopped voting.
    mutating func resyncCache() {
        guard !self.isVoter else { return self.startBallotScan() }
        self.antiEntropy.invalidate(isVoter: false)
        self.subscription.start(self.reachableVoters, &self.outbox)
    }

    /// Responds to a request once the cache is complete, or fails it after the request timeout.
    mutating func syncAll(_ id: RequestID) {
        self.checkCacheCoverage()
        self.subscribeIfNeeded()
        guard !self.isCacheComplete else { return self.outbox.add(.respond(id, .synced)) }
        self.observerFeed.deferRequest(id, for: self.requestTimeout, &self.outbox)
    }

    mutating func respondToWaitingReaders() {
        guard self.observerFeed.hasWaitingRequests else { return }
        // This host may have lost its vote, or its source.
        self.subscribeIfNeeded()
        self.observerFeed.respondToWaiting(isCacheComplete: self.isCacheComplete, &self.outbox)
    }

    private mutating func subscribeIfNeeded() {
        guard !self.isVoter else { return self.subscription.extend(self.outbox) }
        self.subscription.subscribe(self.reachableVoters, &self.outbox)
    }

    mutating func retrySync() {
        self.subscription.retry(self.reachableVoters, &self.outbox)
    }

    mutating func handleSyncResponse(
        _ rows: [RegisterRow], next: LearnerCursor?, for attempt: UInt64, from host: HostName
    ) {
        guard let fetch = self.subscription.startPage(attempt, of: host) else { return }
        for row in rows { self.handleChosen(row.register, row.accepted) }
        if fetch.allRecords { self.verifyCache(against: rows, after: fetch.cursor, before: next) }
        self.subscription.finishPage(next: next, &self.outbox)
        // The voter may itself have missed records, so a majority must confirm its pages.
        if fetch.allRecords, next == nil { self.startBallotScan() }
        self.continueAudit()
    }

    /// Sends the ballots of the cached keys and entries to a voter, which responds with any newer
    /// records.
    mutating func sendInventory(to voter: HostName) {
        let buckets = Array(Learner.commonBuckets.upperBound..<Learner.bucketCount)
        // A long inventory is truncated, so it starts at a random bucket to cover all buckets over
        // time.
        let first = Int(self.outbox.randomness.next() % UInt64(buckets.count))
        let rotated = (buckets[first...] + buckets[..<first]).map { UInt8($0) }
        self.outbox.send(
            .inventory(buckets: rotated, self.inventory(of: rotated), isResponse: false), to: voter)
    }

    /// Returns whether this non-voter has no reason to keep a key in its cache.
    private func isEvictable(_ key: Key) -> Bool {
        guard let cached = self.learner.keys[key],
            self.now.clocks.holderElapsed(since: cached.learnedAt)
                > self.settings.lease.leaseDuration,
            !cached.record.hosts.contains(self.settings.host), self.runs[key] == nil,
            self.runs.claim(of: key) == nil, !self.locks.hasAttempts(for: key),
            !self.subscription.wasRecentlyRead(key, self.outbox)
        else { return false }
        guard
            cached.record.shouldRun || cached.record.isScheduled && !self.calendars.isDormant(key),
            let job = cached.record.job, job.isWanted, self.matchesLocalHost(job.spec.placement)
        else { return true }
        // A voter has offered the key to this host.
        return cached.record.holder.map { !self.isOver($0.session) } ?? false
    }

    private func isEvictable(_ entry: EntryID) -> Bool {
        guard let cached = self.learner.entries[entry] else { return false }
        return self.now.clocks.holderElapsed(since: cached.learnedAt)
            > self.settings.lease.leaseDuration
            && !cached.record.bindings.sessions.contains { $0.host == self.settings.host }
    }

    /// Evicts the given keys and entries from the cache of a non-voter if they do not involve this
    /// host.
    mutating func evictUnneeded(_ keys: [Key], _ entries: [EntryID]) {
        self.checkCacheCoverage()
        guard !self.cachesAllRecords else { return }
        self.evict(
            keys.filter { self.isEvictable($0) }.map(RegisterID.key)
                + entries.filter { self.isEvictable($0) }.map(\.register))
    }

    /// Evicts keys and entries from the cache unconditionally, and cancels their timers and pending
    /// reads.
    mutating func evict(_ registers: [RegisterID]) {
        self.rememberDeletions(of: registers)
        let dropped = registers.filter { self.learner.evict($0) }
        guard !dropped.isEmpty else { return }
        for register in dropped {
            self.cancelRead(of: register)
            self.cancelWork(on: register)
        }
        self.outbox.add(.evicted(dropped))
    }

    /// Cancels the timers of a key or an entry whose record is no longer at hand.
    mutating func cancelWork(on register: RegisterID) {
        if let entry = EntryID(register) {
            self.outbox.timers.cancel(.entryExpiry(entry))
        } else if let key = register.jobKey {
            self.activeKeys.remove(key)
            self.claimShares.remove(key)
            self.outbox.timers.cancel(.claim(key))
            self.outbox.timers.cancel(.advanceLock(key))
            self.calendars.setSchedule(key, of: nil, &self.outbox)
        }
    }

    // MARK: As a voter

    /// Learns a chosen record, and forwards a non-voter's news about hosts to the other non-voters.
    mutating func handleAnnouncement(
        _ register: RegisterID, _ accepted: Accepted, from host: HostName
    ) {
        let isNews =
            !register.isKeyOrEntry && self.configuration?.voter(host) == nil
            && self.learner.ballot(of: register).map { $0 < accepted.ballot } ?? true
        self.handleChosen(register, accepted)
        guard isNews, self.isResponsibleVoter(for: register.key) else { return }
        for other in self.hosts where other != host && self.configuration?.voter(other) == nil {
            self.outbox.send(.chosen(register, accepted), to: other)
        }
    }

    /// Sends a page of the cached records to a non-voter.
    mutating func handleSyncRequest(
        _ attempt: UInt64, allRecords: Bool, after cursor: LearnerCursor?, from host: HostName
    ) {
        guard self.mayVote, self.isCacheComplete else { return }
        if allRecords { self.observerFeed.renewSubscription(host, self.outbox) }
        let page = self.learner.page(
            after: cursor, for: allRecords ? nil : host, count: self.syncPageLimit,
            bytes: Self.syncPageBytes)
        self.outbox.send(.syncResponse(attempt: attempt, page.rows, next: page.next), to: host)
    }

    /// Whether the cache has all records, so that the absence of one means something (P10).
    ///
    /// It then has every record that was chosen before this host last started, became a voter, regained
    /// its quorum or subscribed to a voter.
    var isCacheComplete: Bool {
        guard self.configuration != nil else { return true }
        let receivesAll =
            self.isVoter
            ? self.antiEntropy.isForVoter : self.subscription.hasFetchedAll(at: self.now)
        return receivesAll && self.antiEntropy.isComplete && !self.isAuditingCache
    }

    /// Whether the cache may still contain deleted records, and a quorum can tell (X4).
    var isAuditingCache: Bool { self.cacheAudit.isRunning && self.quorum.isAvailable }

    /// Returns the ballots of the cached records in `buckets` that are relevant to `host`.
    mutating func inventory(
        of buckets: [UInt8], for host: HostName, including known: [RegisterBallot], isResponse: Bool
    ) -> [RegisterBallot] {
        // A subscriber starts an exchange with a digest, and sends inventories only as responses.
        if !isResponse { self.observerFeed.removeSubscriber(host) }
        let receivesAll =
            !self.isVoter || self.configuration?.voter(host) != nil
            || self.observerFeed.isSubscriber(host)
            || buckets.allSatisfy { Learner.commonBuckets.contains(Int($0)) }
        guard !receivesAll else { return self.inventory(of: buckets) }
        // One page fits into one inventory message. The next exchange continues after it.
        let limit = Limits.inventoryCount / 2
        let page = self.learner.registers(
            concerning: host, after: self.observerFeed.inventoryCursors[host], limit: limit)
        if !isResponse {
            self.observerFeed.inventoryCursors[host] = page.count == limit ? page.last : nil
        }
        let local = page.filter { buckets.contains(UInt8(Learner.bucket(of: $0))) }
        let included = Set(local)
        let registers = local + known.map(\.register).filter { !included.contains($0) }
        self.visitCount += registers.count
        return registers.compactMap { register in
            self.learner.ballot(of: register).map { RegisterBallot(register: register, ballot: $0) }
        }
    }

    /// Records a host's agent number, and offers keys to the host again if its agent has restarted.
    mutating func recordAgent(_ number: UInt64, of host: HostName) {
        let isVoter = self.configuration?.voter(host) != nil
        if self.observerFeed.recordAgent(number, of: host, isVoter: isVoter) {
            self.startScan(of: .keys)
        }
    }

    // MARK: Unclaimed keys (C6)

    /// Offers an unclaimed key to the highest-ranked non-voters, which would not learn of it
    /// otherwise.
    ///
    /// - Parameters:
    ///   - key: The unclaimed key.
    ///   - order: The hosts that should try to claim the key, best first.
    ///   - duration: How long the key has been claimable. The number of offers doubles with each
    ///     second.
    ///   - waited: How long this host has known the key's record (C3).
    mutating func offer(
        _ key: Key, to order: ClaimOrder, claimableFor duration: Duration, waited: Duration
    ) {
        guard let accepted = self.learner.value(of: .key(key)) else { return }
        let seconds = max(0, min(10, duration.wholeNanoseconds / 1_000_000_000))
        let hosts = order.hosts.prefix(Self.initialOfferCount << Int(seconds)).filter {
            self.configuration?.voter($0) == nil
        }
        self.observerFeed.offer(
            key, accepted, to: hosts, shares: order.shares ?? [:], waited: waited, &self.outbox)
    }

    /// Schedules another reconciliation of an unclaimed key, which repeats the offer.
    mutating func offerAgain(_ key: Key, to order: ClaimOrder, after delay: Duration) {
        // The hosts that were offered the key may have their share by then.
        let isYielded =
            order.shares != nil && delay > .zero - Self.shareDelay - self.longestRoundTrip * 4
        let interval =
            isYielded
            ? min(Self.shareInterval(among: order.unclaimed) * 2, Self.offerInterval)
            : Self.offerInterval
        self.outbox.setTimer(.reconcile(key), within: max(.zero, delay) + interval)
    }

    /// Returns whether this host is the voter that offers `key`.
    func mayOffer(_ key: Key) -> Bool { self.isResponsibleVoter(for: key.text) }

    /// Returns whether this host is the voter that tells the non-voters about `name`.
    ///
    /// The voter is chosen among the live voters by rendezvous hashing.
    private func isResponsibleVoter(for name: String) -> Bool {
        guard let voters = self.configuration?.voters, self.isVoter,
            self.hosts.count > voters.count
        else { return false }
        let first = voters.map(\.host).filter { self.isUp($0) && !self.isUnresponsive($0) }.max {
            (StableHash.of(name, $0.text), $0) < (StableHash.of(name, $1.text), $1)
        }
        return first == self.settings.host
    }

    /// Returns whether this voter offers a key in place of the responsible voter, which may have
    /// just failed (P14).
    ///
    /// If it is too early for that, a reconciliation of the key is scheduled. The substitutes stop
    /// after one offer interval, because they have detected any failure by then.
    mutating func takesOverOffer(_ key: Key, claimableFor duration: Duration) -> Bool {
        guard self.isVoter, self.hosts.count > self.voterCount else { return false }
        let early = self.failureDetector.responseTimeout * 4 - duration
        guard early > .zero else { return duration < Self.offerInterval }
        self.outbox.setTimer(.reconcile(key), within: early)
        return false
    }

    /// Sends a key's new record to the hosts that the key was offered to.
    mutating func notifyOfferRecipients(_ key: Key, previous recipients: [HostName]) {
        guard let accepted = self.learner.value(of: .key(key)) else { return }
        self.observerFeed.notify(recipients, of: key, accepted, &self.outbox)
    }
}
