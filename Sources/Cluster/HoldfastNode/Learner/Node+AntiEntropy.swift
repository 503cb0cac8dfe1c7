import HoldfastCore
import HoldfastPaxos

/// Determines which accepted records are chosen, and repairs the chosen records that the local disk
/// lacks.
///
/// A restarted agent does not know which records are chosen, and has missed all changes during its
/// downtime. A quorum read of each register (P8) would take minutes for a large data set. The agent
/// therefore scans the voters' ballots first, hundreds at a time. A ballot that a majority accepted
/// is chosen, and the local disk supplies the value if it stores that ballot. Only the remaining
/// registers are read individually.
extension Node {
    /// The number of registers in one page of a ballot scan.
    ///
    /// A page can be learned in a few milliseconds.
    private var ballotPageLimit: Int { 4 * self.settings.stepLimit }
    private static let repairInterval = Duration.milliseconds(500)
    private static let repairBatchDelay = Duration.milliseconds(20)
    private static let repairBatchSize = 32

    /// Starts or restarts the ballot scan.
    ///
    /// - Parameter pageDelay: The delay between two pages. A voter that has just activated a
    ///   configuration uses a longer delay, if its cache is complete, because it has clients waiting.
    mutating func startBallotScan(pageDelay: Duration = .nanoseconds(1)) {
        if !self.isVoter || !self.antiEntropy.isForVoter {
            self.antiEntropy.invalidate(isVoter: self.isVoter)
        }
        // mutant c2RecordsAreScanned: return
        self.antiEntropy.startScan(
            pageDelay: self.antiEntropy.isComplete ? pageDelay : .nanoseconds(1),
            self.configuration, &self.outbox)
    }

    /// Fills the cache again, because the other voters may have chosen many records without this one.
    mutating func didRegainQuorum() {
        guard self.isVoter, self.voterCount > 1 else { return }
        self.antiEntropy.invalidate(isVoter: true)
        self.startBallotScan()
    }

    /// Starts a rate-limited ballot scan, because a digest bucket is too large to compare with an
    /// inventory.
    mutating func startBallotScanIfDue() {
        if self.isVoter, self.antiEntropy.isScanDue(at: self.now.clocks) { self.startBallotScan() }
    }

    /// Responds to a ballot scan with a page of the local acceptor's ballots.
    mutating func handleListBallots(_ attempt: UInt64, after last: RegisterID?, from host: HostName)
    {
        let page = self.acceptor.ballots(after: last, limit: self.ballotPageLimit)
        let ballots = page.ballots.map { register, ballot in
            BallotScanEntry(
                register: register, ballot: ballot, status: self.ballotStatus(of: register, ballot))
        }
        self.reply(
            .listBallotsResponse(attempt: attempt, ballots, isLast: page.isLast), to: host,
            afterWrite: page.afterWrite)
    }

    /// Returns whether this voter stores `ballot` as chosen, as accepted, or only as a copy from
    /// state transfer.
    private func ballotStatus(of register: RegisterID, _ ballot: Ballot) -> BallotScanEntry.Status {
        if self.learner.ballot(of: register) == ballot { return .chosen }
        // mutant m6CopyInBallotScan: .accepted
        return self.isCopy(register, Accepted(ballot: ballot, value: [])) ? .copied : .accepted
    }

    mutating func handleBallotPage(
        _ attempt: UInt64, _ ballots: [BallotScanEntry], isLast: Bool, from host: HostName
    ) {
        guard let configuration = self.configuration else { return }
        let (page, majority) = (
            BallotScan.Page(ballots: ballots, isLast: isLast), configuration.majority
        )
        self.keyScans.handleBallotPage(
            page, from: host, for: attempt, self.learner, configuration, &self.outbox)
        if self.antiEntropy.record(page, attempt: attempt, from: host, majority: majority) {
            self.compareBallots(majority: majority)
        }
    }

    /// Requests the scan's current page, or processes a page that was postponed because too many
    /// reads were pending.
    mutating func continueBallotScan() {
        guard let configuration = self.configuration else { return }
        guard self.cachesAllRecords else { return self.antiEntropy.cancelScan() }
        if self.antiEntropy.retry(configuration, &self.outbox) {
            self.compareBallots(majority: configuration.majority)
        }
    }

    private mutating func compareBallots(majority: Int) {
        guard let (registers, pause) = self.antiEntropy.finishPage(&self.outbox) else { return }
        for (register, ballots) in registers where self.isVoter || register.isKeyOrEntry {
            self.compare(ballots, of: register, majority: majority)
        }
        self.antiEntropy.didComparePage()
        guard let pause else {
            self.outbox.timers.cancel(.ballotScan)
            return self.respondToWaitingReaders()
        }
        // A sole voter responds to itself within the same step, so the next page is requested in a
        // separate step.
        self.outbox.setTimer(.ballotScan, after: pause)
    }

    private mutating func compare(
        _ ballots: [BallotScanEntry], of register: RegisterID, majority: Int
    ) {
        let local = self.acceptor.read(register).accepted
        let learned = self.learner.ballot(of: register)
        if let learned, ballots.allSatisfy({ $0.ballot <= learned }) {
            if local.map({ $0.ballot < learned }) ?? true { self.scheduleRepair(register) }
            return
        }
        let chosen = ballots.filter { stored in
            // M6: a row from state transfer is not a vote.
            stored.status == .chosen
                || ballots.count { $0.ballot == stored.ballot && $0.status != .copied } >= majority
        }
        guard let highest = ballots.map(\.ballot).max() else { return }
        if learned == nil { self.antiEntropy.didFind(register) }
        if let local, local.ballot == chosen.map(\.ballot).max() {
            self.learn(register, local)
            // The voters that have not responded may have chosen a higher ballot.
            guard highest > local.ballot, register.isKeyOrEntry else { return }
        }
        self.antiEntropy.expect(register, at: highest)
        self.scheduleRead(register)
    }

    // MARK: Repair (P11, P21)

    /// Returns whether this voter has accepted a proposal above `agreed` that is not known to be chosen (P21).
    func hasProposal(for register: RegisterID, above agreed: Accepted?) -> Bool {
        // mutant p21ProposalIsSettled: return false
        guard self.mayVote, register.bucket != RegisterID.sessionBucket,
            let local = self.acceptor.acceptedBallot(of: register)
        else { return false }
        return [agreed?.ballot, self.learner.ballot(of: register)].allSatisfy {
            $0.map { $0 < local } ?? true
        }
    }

    /// Cancels the pending read of a register, unless only that read can settle a proposal (P21).
    mutating func cancelRead(of register: RegisterID) {
        guard !self.hasProposal(for: register, above: nil) else { return }
        self.antiEntropy.cancelRead(of: register)
    }

    /// Completes or overwrites a proposal that this voter has accepted, and that a majority lacks (P21).
    mutating func settleProposal(of register: RegisterID, above agreed: Accepted?) {
        guard self.hasProposal(for: register, above: agreed) else { return }
        // The next read repeats a write that fails.
        self.scheduleRead(register, after: Self.rereadDelay)
        guard !self.proposals.isQueued(.background, at: register) else { return }
        self.proposals.raiseCounter(to: self.acceptor.promisedCounter(of: register), at: register)
        self.submit(.rewrite, to: register, for: .background, within: .seconds(2))
    }

    /// Schedules a repair because the local disk lacks the chosen record of a register.
    mutating func scheduleRepair(_ register: RegisterID) {
        guard self.isVoter else { return }
        // mutant c2RecordsAreScanned: return
        self.antiEntropy.scheduleRepair(register, &self.outbox)
    }

    /// Writes back the chosen records that the local disk lacks, under ballots that this voter can
    /// accept.
    ///
    /// Each voter repairs its own disk, so no host needs to know what its peers lack.
    mutating func repair() {
        // Clients wait for the reads that fill the cache, so those go first.
        guard self.antiEntropy.isComplete else {
            return self.outbox.setTimer(.repair, after: Self.repairInterval)
        }
        var count = 0
        while count < Self.repairBatchSize,
            let register = self.antiEntropy.nextRepair(at: self.now.clocks)
        {
            count += 1
            guard let learned = self.learner.ballot(of: register),
                self.acceptor.acceptedBallot(of: register).map({ $0 < learned }) ?? true,
                !self.isSessionOfSuspectedHost(register)
            else { continue }
            guard self.mayVote, self.quorum.isAvailable else {
                self.scheduleRepair(register)
                continue
            }
            // P5 °: this voter rejects all ballots up to the ceiling that it started with.
            self.proposals.raiseCounter(
                to: self.acceptor.promisedCounter(of: register), at: register)
            self.submit(.rewrite, to: register, for: .background, within: .seconds(2))
        }
        guard self.antiEntropy.hasPendingRepairs else { return }
        let delay = count < Self.repairBatchSize ? Self.repairInterval : Self.repairBatchDelay
        // P18: the next batch must not add to the backlog of the last.
        self.outbox.setTimer(.repair, after: delay + self.outbox.roundTrip.backlog * 2)
    }

    /// Returns whether a register stores the open session of a host that may be down.
    ///
    /// Writing that record back would extend the host's lease on the voters (S2).
    private func isSessionOfSuspectedHost(_ register: RegisterID) -> Bool {
        guard register.bucket == RegisterID.sessionBucket, let host = try? HostName(register.key),
            host != self.settings.host, self.learner.sessions[host]?.record.isOpen == true
        else { return false }
        guard let lastContact = self.sessionVoter.lastHeard(host) else { return true }
        let silence = self.now.clocks.voterElapsed(since: lastContact)
        return silence > self.settings.lease.heartbeatInterval.scaled(by: 2.5)
    }
}
