import HoldfastCore
import HoldfastPaxos

/// Finds out what is chosen of all that is accepted, and what of that is missing on the own disk.
///
/// An agent that starts has forgotten what was chosen, and what was chosen while it was away it has
/// never heard. A read of each register would tell (P8), and take minutes where there are many. So
/// the ballots are read first, hundreds at a time: what a majority accepted at one ballot is
/// chosen, and where the own disk holds it at that ballot, its value is known. Only the rest is
/// read singly.
extension Node {
    /// How many registers a page names: as many as are learned in a few milliseconds.
    private var pageCount: Int { 4 * self.settings.stepLimit }
    /// A page that no majority has answered is asked for again after this.
    private static let stockRetry = Duration.milliseconds(300)
    /// After so many rounds without an answer, the other hosts are taken for a version that can't
    /// answer.
    private static let stockRounds = 10
    /// The least time between two comparisons, where there are too many registers for the digests.
    private static let stockInterval = Duration.seconds(60)
    /// While so many wait to be read, no more are looked for.
    private static let unlearnedLimit = 4096
    /// A record that is missing here is given this long to come by itself.
    private static let missingDelay = Duration.seconds(1)
    private static let repairInterval = Duration.milliseconds(500)
    private static let repairPause = Duration.milliseconds(20)
    private static let repairBatch = 32

    /// Begins, or begins anew.
    ///
    /// - Parameter pause: Between two pages. Whoever has only just gone on to another version has
    ///   users who wait, and knows most of it.
    mutating func takeStock(pause: Duration = .nanoseconds(1)) {
        // mutant c2RecordsAreScanned: return
        self.stock.lastTaken = self.now.moment.monotonic
        self.stock.taking = Stocktaking(
            attempt: self.outbox.nextNumber(), last: nil, pause: pause)
        self.askForBallots()
    }

    /// Takes stock because two hosts differ in more registers than they can tell each other.
    mutating func takeStockOfMany() {
        guard self.stock.taking == nil, self.hasVote,
            self.now.moment.monotonic - self.stock.lastTaken > Self.stockInterval.wholeNanoseconds
        else { return }
        self.takeStock()
    }

    private mutating func askForBallots() {
        guard var stocktaking = self.stock.taking else { return }
        stocktaking.rounds += 1
        self.stock.taking = stocktaking
        self.outbox.setTimer(.stocktaking, after: Self.stockRetry)
        for voter in self.configuration?.voters ?? []
        where stocktaking.pages[voter.host] == nil
            && (!stocktaking.isAlone || voter.host == self.settings.host)
        {
            self.outbox.send(
                .whichBallots(attempt: stocktaking.attempt, after: stocktaking.last),
                to: voter.host)
        }
    }

    /// Answers as a voter.
    mutating func tellBallots(_ attempt: UInt64, after last: RegisterID?, to host: HostName) {
        let page = self.acceptor.ballots(after: last, limit: self.pageCount)
        let ballots = page.ballots.map { register, ballot in
            HeldBallot(register: register, ballot: ballot, proof: self.proof(of: register, ballot))
        }
        self.reply(
            .ballots(attempt: attempt, ballots, isEnd: page.isEnd), to: host,
            afterWrite: page.afterWrite)
    }

    /// What it says of a ballot that this voter holds it.
    private func proof(of register: RegisterID, _ ballot: Ballot) -> HeldBallot.Proof {
        if self.learner.ballot(of: register) == ballot { return .chosen }
        // mutant m6CopyInStock: .accepted
        return self.isCopy(register, Accepted(ballot: ballot, value: [])) ? .copied : .accepted
    }

    mutating func ballotsTold(
        _ attempt: UInt64, _ ballots: [HeldBallot], isEnd: Bool, by host: HostName
    ) {
        guard let configuration = self.configuration, self.stock.taking?.attempt == attempt,
            isEnd || !ballots.isEmpty
        else { return }
        self.stock.taking?.pages[host] = Stocktaking.Page(ballots: ballots, isEnd: isEnd)
        if self.hasEnoughPages(configuration) { self.compareBallots() }
    }

    private func hasEnoughPages(_ configuration: ClusterConfiguration) -> Bool {
        guard let stocktaking = self.stock.taking else { return false }
        return stocktaking.isAlone
            ? stocktaking.pages[self.settings.host] != nil
            : stocktaking.pages.count >= configuration.majority
    }

    /// No majority has answered yet, or too much waited to be read.
    mutating func takeStockAgain() {
        guard let stocktaking = self.stock.taking, let configuration = self.configuration else {
            return
        }
        if stocktaking.rounds >= Self.stockRounds, self.quorum.isThere, self.mayVote {
            self.stock.taking?.isAlone = true
        }
        if self.hasEnoughPages(configuration) {
            self.compareBallots()
        } else {
            self.askForBallots()
        }
    }

    private mutating func compareBallots() {
        guard var stocktaking = self.stock.taking, let configuration = self.configuration else {
            return
        }
        guard self.stock.unlearned.count < Self.unlearnedLimit else {
            return self.outbox.setTimer(.stocktaking, after: Self.stockRetry)
        }
        let (registers, reach) = stocktaking.tally()
        stocktaking.attempt = self.outbox.nextNumber()
        stocktaking.last = reach
        stocktaking.pages = [:]
        stocktaking.rounds = 0
        self.stock.taking = reach == nil ? nil : stocktaking
        for (register, ballots) in registers {
            self.compare(ballots, of: register, majority: configuration.majority)
        }
        guard reach != nil else { return self.outbox.timers.cancel(.stocktaking) }
        // The next page comes in a step of its own: a host that is alone answers itself within the
        // same one.
        self.outbox.setTimer(.stocktaking, after: stocktaking.pause)
    }

    private mutating func compare(
        _ ballots: [HeldBallot], of register: RegisterID, majority: Int
    ) {
        let own = self.acceptor.read(register).accepted
        let known = self.learner.ballot(of: register)
        if let known, ballots.allSatisfy({ $0.ballot <= known }) {
            if own.map({ $0.ballot < known }) ?? true { self.noteMissing(register) }
            return
        }
        let chosen = ballots.filter { held in
            // M6: what was copied proves nothing.
            held.proof == .chosen
                || ballots.count { $0.ballot == held.ballot && $0.proof != .copied } >= majority
        }
        if let own, own.ballot == chosen.map(\.ballot).max() { return self.learn(register, own) }
        self.readSoon(register)
    }

    // MARK: Repair (P11)

    /// Notes that the own disk lacks the chosen record of a register.
    mutating func noteMissing(_ register: RegisterID) {
        guard self.hasVote else { return }
        // mutant c2RecordsAreScanned: return
        // The record may be on its way; and where changes never end, the next one brings a newer
        // record.
        self.stock.missing.set(register, due: self.outbox.deadline(after: Self.missingDelay))
        if !self.outbox.timers.isSet(.repair) {
            self.outbox.setTimer(.repair, after: Self.missingDelay)
        }
    }

    /// Has what is missing here written once more, under a ballot that this voter can accept.
    ///
    /// Each voter sees to its own disk, so that nobody need know what others lack.
    mutating func repair() {
        var count = 0
        while count < Self.repairBatch,
            let register = self.stock.missing.pop(at: self.now.moment.monotonic)
        {
            count += 1
            guard let known = self.learner.ballot(of: register),
                self.acceptor.acceptedBallot(of: register).map({ $0 < known }) ?? true,
                !self.isOfSilentHost(register)
            else { continue }
            guard self.mayVote, self.quorum.isThere else {
                self.noteMissing(register)
                continue
            }
            // P5 °: this voter accepts nothing up to the ceiling that it started with.
            self.proposals.raiseCounter(
                to: self.acceptor.promisedCounter(of: register), at: register)
            self.submit(.rewrite, to: register, for: .learn, within: .seconds(2))
        }
        guard self.stock.missing.count > 0 else { return }
        self.outbox.setTimer(
            .repair, after: count < Self.repairBatch ? Self.repairInterval : Self.repairPause)
    }

    /// Whether a register holds the open session of a host that may be gone: voters that accept
    /// that record once more give the host another term (S2).
    private func isOfSilentHost(_ register: RegisterID) -> Bool {
        guard register.bucket == RegisterID.sessionBucket, let host = try? HostName(register.key),
            host != self.settings.host, self.learner.sessions[host]?.record.isOpen == true
        else { return false }
        guard let heard = self.voter.lastHeard(host) else { return true }
        let silence = self.now.moment.voterElapsed(since: heard)
        return silence > self.settings.lease.heartbeat.scaled(by: 2.5)
    }
}
