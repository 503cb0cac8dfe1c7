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
    private static let repairInterval = Duration.milliseconds(500)
    private static let repairPause = Duration.milliseconds(20)
    private static let repairBatch = 32

    /// Begins, or begins anew.
    ///
    /// - Parameter pause: Between two pages. Whoever has only just gone on to another version has
    ///   users who wait, and knows most of it.
    mutating func takeStock(pause: Duration = .nanoseconds(1)) {
        // mutant c2RecordsAreScanned: return
        self.stock.begin(pause: pause, self.configuration, &self.outbox)
    }

    /// Takes stock because two hosts differ in more registers than they can tell each other.
    mutating func takeStockOfMany() {
        if self.hasVote, self.stock.isOld(at: self.now.moment) { self.takeStock() }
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
        guard let majority = self.configuration?.majority else { return }
        let page = Stocktaking.Page(ballots: ballots, isEnd: isEnd)
        if self.stock.take(page, for: attempt, of: host, majority: majority) {
            self.compareBallots(majority: majority)
        }
    }

    /// No majority has answered yet, or too much waited to be read.
    mutating func takeStockAgain() {
        guard let configuration = self.configuration else { return }
        let mayBeAlone = self.quorum.isThere && self.mayVote
        if self.stock.askAgain(configuration, mayBeAlone: mayBeAlone, &self.outbox) {
            self.compareBallots(majority: configuration.majority)
        }
    }

    private mutating func compareBallots(majority: Int) {
        guard let (registers, pause) = self.stock.turnPage(&self.outbox) else { return }
        for (register, ballots) in registers {
            self.compare(ballots, of: register, majority: majority)
        }
        guard let pause else { return self.outbox.timers.cancel(.stocktaking) }
        // The next page comes in a step of its own: a host that is alone answers itself within the
        // same one.
        self.outbox.setTimer(.stocktaking, after: pause)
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
        self.stock.noteMissing(register, &self.outbox)
    }

    /// Has what is missing here written once more, under a ballot that this voter can accept.
    ///
    /// Each voter sees to its own disk, so that nobody need know what others lack.
    mutating func repair() {
        var count = 0
        while count < Self.repairBatch,
            let register = self.stock.nextMissing(at: self.now.moment)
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
        guard self.stock.hasMissing else { return }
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
