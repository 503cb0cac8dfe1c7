import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// What is known to be chosen: how it spreads, and what follows from it (P10).
extension Node {
    /// How many registers one go reads again.
    private static let rescanBatch = 64
    private static let rescanInterval = Duration.milliseconds(200)
    /// The pause between two goes while more registers are due.
    private static let rescanPause = Duration.milliseconds(20)
    /// A record accepted here is given this long to be reported as chosen.
    static let rescanDelay = Duration.milliseconds(300)
    /// A record whose reading brought nothing is read again after this.
    private static let rereadDelay = Duration.seconds(3)
    /// How many buckets one exchange compares in full.
    private static let bucketsPerExchange = 8
    /// How many records one exchange hands over, and of how many bytes together.
    private static let recordsPerExchange = 256
    private static let bytesPerExchange = 1024 * 1024

    /// Takes in a record that another host calls chosen.
    mutating func hear(_ register: RegisterID, _ accepted: Accepted) {
        guard self.isForgotten(register, accepted.ballot) else {
            return self.learn(register, accepted)
        }
        // X3 °: the voters' bases differ, so it may be one that was written just now.
        if !self.sweeping.isGone(register) { self.readSoon(register) }
    }

    /// Takes in a record that is chosen.
    ///
    /// - Parameters:
    ///   - register: Its register.
    ///   - accepted: The record, and its ballot.
    ///   - moment: Since when others have known it; `nil`: it is new.
    mutating func learn(
        _ register: RegisterID, _ accepted: Accepted, since moment: Moment? = nil
    ) {
        self.lookCount += 1
        if let known = self.learner.value(of: register), known.ballot == accepted.ballot,
            known.value != accepted.value
        {
            self.stopForTwoValues(register, accepted.ballot)
            return
        }
        // The learner and the acceptor share one copy of the bytes.
        let own = self.acceptor.read(register).accepted
        let news = self.learner.learn(
            register, own == accepted ? own ?? accepted : accepted, at: moment ?? self.now.moment)
        if let known = self.learner.ballot(of: register) {
            if own.map({ $0.ballot <= known }) ?? true { self.stock.cancelRead(of: register) }
            if own.map({ $0.ballot < known }) ?? true { self.noteMissing(register) }
        }
        guard let news else { return }
        self.outbox.add(.learned(news))
        self.hearing.tellListeners(register, accepted, &self.outbox)
        switch news {
        case .key(let key, let before, let now):
            // What others have known for long is no news, nor what this host knew before its start.
            if before != nil
                || self.keepsAll && !self.subscription.isCatchingUp && self.knowsMost
                    && now.record.last == nil
            {
                self.narrate(key, before, now.record)
            }
            self.noteSchedule(key, now.record)
            let told = self.hearing.withdrawOffer(of: key)
            self.reconcile(key)
            if let told { self.tellOffered(key, before: told) }
            self.reconcileEntries(boundTo: key)
        case .entry(let entry, let before, _):
            self.forgetProcess(of: before)
            self.reconcile(entry)
        case .host(let host, let before, let now):
            self.hostLearned(host, before, now.record)
        case .successor(let next): self.seal(for: next)
        case .session(let host, let before, let now):
            if before?.details?.address != now.record.details?.address { self.listMembers() }
            self.sessionNews += 1
            self.narrate(host, before, now.record)
            self.sessionLearned(host, now.record)
            // By then its heartbeats come.
            if self.outbox.timers.isSet(.votes) {
                self.outbox.setTimer(.votes, within: .milliseconds(100))
            }
        }
    }

    func isOver(_ session: SessionID) -> Bool {
        self.learner.isOver(session, self.voter, at: self.now.moment)
    }

    private mutating func sessionLearned(_ host: HostName, _ record: SessionRecord) {
        if host == self.settings.host {
            self.ownSessionLearned(record)
            return
        }
        self.outbox.timers.cancel(.closing(host))
        // The session may have expired already, which no timer of the voter would tell again.
        self.checkVoters()
        // A closing frees the keys of that host, and a new host may take others.
        self.look(at: .keysOf(host), .entriesOf(host), .keys, .entries)
    }

    // MARK: Digests

    private var digestInterval: Duration { self.settings.lease.term.scaled(by: 0.5) }

    mutating func exchangeDigest() {
        let jitter = self.outbox.randomness.upTo(self.digestInterval.scaled(by: 0.5))
        self.outbox.setTimer(.digest, after: self.digestInterval + jitter)
        self.tellLostHosts()
        if self.diskMemory.hasForgotten { self.sendToVoters(.forgetful) }
        var others = self.audience.filter { $0 != self.settings.host }
        let voters = others.filter { self.configuration?.voter($0) != nil }
        // Any other host compares itself with a voter, and knows less.
        if !voters.isEmpty, voters.count < others.count, self.outbox.randomness.next() % 4 > 0 {
            others = voters
        }
        // mutant p10Digest: false
        guard !others.isEmpty else { return }
        let other = others[Int(self.outbox.randomness.next() % UInt64(others.count))]
        guard !self.hasVote else {
            return self.outbox.send(.digest(self.learner.digest), to: other)
        }
        if self.subscription.listens(at: self.now), let source = self.subscription.source {
            guard self.isHeard(source) else { return self.learnAnew() }
            // This also has the voter go on to tell everything.
            return self.outbox.send(.digest(self.learner.digest), to: source)
        }
        self.outbox.send(.digest(Array(self.learner.digest[Learner.commonBuckets])), to: other)
        self.nameKeys(to: other)
    }

    mutating func compare(_ digest: [UInt64], from host: HostName) {
        let isWhole = digest.count == Learner.bucketCount
        guard isWhole || digest.count == Learner.commonBuckets.count else { return }
        if self.hasVote, isWhole, self.configuration?.voter(host) == nil {
            self.hearing.noteListener(host, self.outbox)
        }
        let differing = digest.indices.filter { digest[$0] != self.learner.digest[$0] }
        guard !differing.isEmpty else { return }
        // A bucket that is too large for a message may differ for long. The first one is chosen at
        // random, so that others get their turn.
        let first =
            differing.count > Self.bucketsPerExchange
            ? Int(self.outbox.randomness.next() % UInt64(differing.count)) : 0
        var room = Limits.inventoryCount
        var buckets: [UInt8] = []
        for bucket in (differing[first...] + differing[..<first]).prefix(Self.bucketsPerExchange) {
            let count = self.learner.count(of: bucket)
            // The end of a bucket that fits into no message is never compared.
            if count > Limits.inventoryCount { self.takeStockOfMany() }
            guard count <= room || buckets.isEmpty else { continue }
            room -= count
            buckets.append(UInt8(bucket))
        }
        self.outbox.send(
            .inventory(buckets: buckets, self.known(in: buckets), isAnswer: false), to: host)
    }

    mutating func known(in buckets: [UInt8]) -> [KnownBallot] {
        var named: [KnownBallot] = []
        var room = Limits.inventoryNameBytes
        for bucket in buckets {
            let left = Limits.inventoryCount - named.count
            for entry in self.learner.inventory(of: Int(bucket), limit: left) {
                self.lookCount += 1
                room -= entry.register.nameBytes
                guard room >= 0 else { return named }
                named.append(entry)
            }
        }
        return named
    }

    /// Sends what is newer here; asks, once, for what is newer there.
    ///
    /// What is too much for one exchange still differs when the next one begins.
    mutating func exchange(
        _ buckets: [UInt8], _ known: [KnownBallot], isAnswer: Bool, with host: HostName
    ) {
        guard buckets.allSatisfy({ $0 < Learner.bucketCount }) else { return }
        var theirs: [RegisterID: Ballot] = [:]
        var isBehind = false
        var forgotten: [RegisterID] = []
        for entry in known {
            theirs[entry.register] = entry.ballot
            let own = self.learner.ballot(of: entry.register)
            guard own.map({ $0 < entry.ballot }) ?? true else { continue }
            guard self.isForgotten(entry.register, entry.ballot) else {
                isBehind = true
                continue
            }
            if self.sweeping.isGone(entry.register) {
                forgotten.append(entry.register)
            } else {
                self.readSoon(entry.register)
            }
        }
        if !forgotten.isEmpty { self.outbox.send(.forget(forgotten), to: host) }
        let own = self.known(in: buckets, to: host, naming: known, isAnswer: isAnswer)
        var (count, bytes) = (0, 0)
        for entry in own where theirs[entry.register].map({ $0 < entry.ballot }) ?? true {
            guard let accepted = self.learner.value(of: entry.register) else { continue }
            count += 1
            bytes += accepted.value.count
            guard count <= Self.recordsPerExchange, bytes <= Self.bytesPerExchange else { break }
            // X4: a record that a voter lacks may have been swept.
            if theirs[entry.register] == nil, entry.register.concernsFew,
                !self.hasVote || self.isSwept(entry.register)
            {
                self.readSoon(entry.register)
            }
            self.outbox.send(.chosen(entry.register, accepted), to: host)
        }
        guard isBehind, !isAnswer else { return }
        // The other host sends the records that are left out, which is harmless.
        var room = Limits.inventoryNameBytes
        let fitting = own.prefix(Limits.inventoryCount).prefix {
            room -= $0.register.nameBytes
            return room >= 0
        }
        self.outbox.send(.inventory(buckets: buckets, Array(fitting), isAnswer: true), to: host)
    }

    // MARK: Rescan

    /// Reads what was accepted here and never reported as chosen, because its proposer died between
    /// the two.
    mutating func rescan() {
        self.outbox.setTimer(.rescan, after: Self.rescanInterval)
        // mutant c2RecordsAreScanned: return
        // A record that no majority has stays without an answer, so that it must not be read all
        // the time.
        let due = self.outbox.deadline(after: Self.rereadDelay)
        for _ in 0..<Self.rescanBatch {
            guard let register = self.stock.nextRead(at: self.now.moment, again: due) else {
                return
            }
            self.read(register, for: .learn, within: .seconds(2))
        }
        // More registers are due: they are read once these may have been answered.
        self.outbox.setTimer(.rescan, after: Self.rescanPause)
    }

    /// Reads a register for what is chosen there, when it is its turn.
    mutating func readSoon(_ register: RegisterID) {
        self.stock.read(register, due: self.now.moment.monotonic)
        if self.outbox.timers.isSet(.rescan) { self.outbox.setTimer(.rescan, after: .zero) }
    }

    /// Looks at every key again: a hint may have been missed (C2, C4).
    mutating func reconcileAll() {
        self.outbox.setTimer(.reconcileAll, after: self.settings.lease.term)
        self.noteDrains()
        // Where a round takes longer than that, the next one begins when it is over.
        if !self.tours.isUnderWay(.keys) { self.look(at: .keys) }
        if !self.tours.isUnderWay(.entries) { self.look(at: .entries) }
    }
}
