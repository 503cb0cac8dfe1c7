import HoldfastCore
import HoldfastPaxos

extension ReconfigurationModel {
    package mutating func addSteps(from state: ModelState, to steps: inout [Successor<Step>]) {
        let newest = self.newestVersion(in: state)
        for index in 0..<self.configurations.hostCount {
            let summary = self.summary(of: index, in: state)
            guard !summary.isRetired else { continue }
            if summary.isServing { self.addRequests(index, summary, state, &steps) }
            if summary.version < newest {
                for version in summary.version + 1...newest {
                    self.add(
                        .learnedVersion(version: version), .learn(version: version, voter: index),
                        at: index,
                        state, &steps)
                }
            }
            if let tombstone = self.configurations.tombstone,
                self.records[state[part: Self.newest]] == tombstone || self.bounds.collectsUnchosen
            {
                self.add(.learnedTombstone, .learnTombstone(voter: index), at: index, state, &steps)
            }
            self.addTransferSteps(index, summary, state, &steps)
            if summary.isWriting {
                self.add(.synced, .sync(voter: index), at: index, state, &steps)
            }
            if state[part: Self.restarts] < self.bounds.restarts {
                self.add(.restarted, .restart(voter: index), at: index, state, &steps)
            }
        }
    }

    func summary(of index: Int, in state: ModelState) -> VoterSummary {
        self.summaries[Int(state[part: index])]
    }

    /// Returns the newest version that a host can learn of.
    ///
    /// A successor exists as soon as a majority could choose it, which excludes no behavior.
    private func newestVersion(in state: ModelState) -> UInt64 {
        let all = 0..<self.configurations.hostCount
        let highest = all.reduce(1) { max($0, self.summary(of: $1, in: state).version) }
        guard highest < self.configurations.lastVersion else { return highest }
        let serving = all.count { self.summary(of: $0, in: state).serving == highest }
        return serving > self.configurations.voterCount(of: highest) / 2 ? highest + 1 : highest
    }

    // MARK: - Requests

    /// Adds a step for every prepare, accept and read request that this voter can receive.
    private mutating func addRequests(
        _ index: Int, _ summary: VoterSummary, _ state: ModelState, _ steps: inout [Successor<Step>]
    ) {
        for number in self.bounds.ballots.indices {
            let ballot = self.ballotStates[state[part: Self.firstBallot + number]]
            guard !ballot.isFinished, self.isAddressed(summary, by: ballot.version) else {
                continue
            }
            let bit = UInt32(1) << UInt32(number)
            if let proposal = ballot.proposal {
                guard summary.rejectedAccepts & bit == 0 else { continue }
                self.add(
                    .accept(number, proposal), .accept(ballot: number, voter: index), at: index,
                    state, &steps)
            } else if summary.rejectedPrepares & bit == 0,
                ballot.responders >> UInt32(index) & 1 == 0
            {
                self.add(
                    .prepare(number, ballot.ballot), .prepare(ballot: number, voter: index),
                    at: index, state, &steps)
            }
        }
        guard self.bounds.reads else { return }
        let reader = self.readerStates[state[part: Self.reader]]
        guard self.isAddressed(summary, by: reader.version),
            reader.responders >> UInt32(index) & 1 == 0
        else { return }
        self.add(.read, .read(voter: index), at: index, state, &steps)
    }

    private func isAddressed(_ summary: VoterSummary, by version: UInt64?) -> Bool {
        version == nil || version == summary.serving || self.bounds.mixesVersions
    }

    // MARK: - State transfer

    private mutating func addTransferSteps(
        _ index: Int, _ summary: VoterSummary, _ state: ModelState, _ steps: inout [Successor<Step>]
    ) {
        if self.bounds.prefetches, summary.version < self.configurations.lastVersion,
            self.configurations.isVoter(index, in: summary.version + 1),
            summary.isServing || !self.configurations.isVoter(index, in: summary.version)
        {
            self.add(.prefetch, .prefetch(voter: index), at: index, state, &steps)
        }
        if summary.awaitsActivatedSource {
            self.add(.sourceTimedOut, .abandonSource(voter: index), at: index, state, &steps)
        }
        for source in 0..<self.configurations.hostCount where source != index {
            for outcome in self.fetch(
                state[part: index], state[part: source], self.syncsImmediately(state))
            {
                self.add(outcome, .fetch(from: source, by: index), at: index, state, &steps)
            }
        }
    }

    private mutating func fetch(_ voter: UInt32, _ source: UInt32, _ syncsImmediately: Bool)
        -> [Outcome]
    {
        let code = source << 1 | (syncsImmediately ? 1 : 0)
        if let cached = self.fetches[voter, code] { return cached }
        let source = self.voterStates[Int(source)]
        var outcomes: [Outcome] = []
        for next in self.voterStates[Int(voter)].fetching(from: source) {
            var next = next
            let replies = syncsImmediately ? next.syncAll() : []
            outcomes.append(Outcome(next: self.intern(next), replies: replies, violation: nil))
        }
        self.fetches[voter, code] = outcomes
        return outcomes
    }

    // MARK: - Steps

    /// Returns whether writes are durable immediately.
    ///
    /// With no restarts left, no write can be lost, so a withheld reply is equivalent to a delayed
    /// one.
    private func syncsImmediately(_ state: ModelState) -> Bool {
        state[part: Self.restarts] == self.bounds.restarts
    }

    private mutating func outcome(
        _ voter: UInt32, _ event: ReconfigurationModelVoter.Event, syncsImmediately: Bool
    ) -> Outcome {
        let code = self.events.intern(event).number << 1 | (syncsImmediately ? 1 : 0)
        if let cached = self.voterSteps[voter, code] { return cached }
        var next = self.voterStates[Int(voter)]
        let (replies, violation) = next.receive(event, syncsImmediately: syncsImmediately)
        let outcome = Outcome(next: self.intern(next), replies: replies, violation: violation)
        self.voterSteps[voter, code] = outcome
        return outcome
    }

    private mutating func add(
        _ event: ReconfigurationModelVoter.Event, _ step: Step, at index: Int, _ state: ModelState,
        _ steps: inout [Successor<Step>]
    ) {
        let outcome = self.outcome(
            state[part: index], event, syncsImmediately: self.syncsImmediately(state))
        self.add(outcome, step, at: index, state, &steps)
    }

    private mutating func add(
        _ outcome: Outcome, _ step: Step, at index: Int, _ state: ModelState,
        _ steps: inout [Successor<Step>]
    ) {
        guard
            outcome.next != state[part: index] || !outcome.replies.isEmpty
                || outcome.violation != nil
        else { return }
        var next = state
        next[part: index] = outcome.next
        if case .restart = step { next[part: Self.restarts] += 1 }
        var violation = outcome.violation
        for reply in outcome.replies where violation == nil {
            violation = self.deliver(
                reply, by: index, of: self.summary(of: index, in: state).serving, to: &next)
        }
        if violation == nil { self.canonicalize(&next) }
        guard next != state || violation != nil else { return }
        steps.append(Successor(step: step, state: next, violation: violation))
    }

    /// Delivers a reply to the ballot or the read that requested it.
    ///
    /// - Returns: A description of the violated invariant, if any.
    private mutating func deliver(
        _ reply: ReconfigurationModelVoter.Reply, by index: Int, of version: UInt64,
        to state: inout ModelState
    ) -> String? {
        let voterCount = self.configurations.voterCount(of: version)
        switch reply {
        case .promise(let number, let accepted, let isCopy):
            let ballot = self.ballotStates[state[part: Self.firstBallot + number]]
            guard !ballot.isFinished, ballot.proposal == nil else { return nil }
            let event = ReconfigurationModelBallot.Event.promised(
                by: index, accepted, isCopy: isCopy, version: version, voterCount: voterCount,
                empty: self.configurations.tombstone?.value ?? [])
            return self.step(number, event, &state)
        case .accepted(let number):
            guard self.ballotStates[state[part: Self.firstBallot + number]].isCounting else {
                return nil
            }
            return self.step(number, .accepted(by: index), &state)
        case .report(let accepted, let isCopy):
            var reader = self.readerStates[state[part: Self.reader]]
            if reader.version == nil { reader.lowerBound = state[part: Self.newest] }
            let lowerBound = reader.lowerBound
            let result = reader.receive(
                .reported(
                    by: index, accepted, isCopy: isCopy, version: version, voterCount: voterCount))
            state[part: Self.reader] = self.readerStates.intern(reader).number
            return result.flatMap { self.readViolation($0, lowerBound: lowerBound, in: state) }
        }
    }

    private mutating func step(
        _ number: Int, _ event: ReconfigurationModelBallot.Event, _ state: inout ModelState
    ) -> String? {
        let index = Self.firstBallot + number
        let code = self.ballotEvents.intern(event).number
        let (next, outcome): (UInt32, ReconfigurationModelBallot.Outcome?)
        if let cached = self.ballotSteps[state[part: index], code] {
            (next, outcome) = cached
        } else {
            var ballot = self.ballotStates[state[part: index]]
            outcome = ballot.receive(event)
            next = self.ballotStates.intern(ballot).number
            self.ballotSteps[state[part: index], code] = (next, outcome)
        }
        state[part: index] = next
        switch outcome {
        case .decided(let highest, isChosen: true):
            // The promises serve as a read that was requested before the first of them (P8).
            return self.readViolation(highest, lowerBound: 0, in: state)
        case .chosen(let accepted): return self.acknowledge(accepted, in: &state)
        case .decided, nil: return nil
        }
    }

    // MARK: - State reduction

    /// Clears state that can no longer affect any step, so that equivalent states become equal.
    private mutating func canonicalize(_ state: inout ModelState) {
        let all = 0..<self.configurations.hostCount
        for index in all {
            let summary = self.summary(of: index, in: state)
            guard !summary.isRetired, summary.serving > 0 else { continue }
            if summary.hasSealedState, self.allActivated(summary.serving, in: state) {
                let outcome = self.outcome(
                    state[part: index], .sealedStateObsolete, syncsImmediately: false)
                state[part: index] = outcome.next
            }
            guard summary.serving < self.configurations.lastVersion,
                !self.bounds.respondsWhileSealed,
                !(summary.serving + 1...self.configurations.lastVersion).contains(where: {
                    self.configurations.isVoter(index, in: $0)
                }), self.allActivated(summary.serving + 1, in: state)
            else { continue }
            state[part: index] =
                self.outcome(state[part: index], .retired, syncsImmediately: false).next
        }
        guard self.syncsImmediately(state), !self.bounds.respondsWhileSealed,
            !self.bounds.mixesVersions
        else { return }
        for number in self.bounds.ballots.indices { self.canonicalize(ballot: number, &state) }
        let reader = self.readerStates[state[part: Self.reader]]
        guard let version = reader.version,
            !self.canReachQuorum(version, reader.responders, rejected: { _ in 0 }, in: state)
        else { return }
        state[part: Self.reader] = self.readerStates.intern(ReconfigurationModelReader()).number
    }

    private mutating func canonicalize(ballot number: Int, _ state: inout ModelState) {
        let ballot = self.ballotStates[state[part: Self.firstBallot + number]]
        guard !ballot.isFinished else { return }
        let bit = UInt32(1) << UInt32(number)
        guard ballot.proposal != nil, let version = ballot.version else {
            let versions = ballot.version.map { $0...$0 } ?? 1...self.configurations.lastVersion
            let canWin = versions.contains { version in
                self.canReachQuorum(
                    version, ballot.responders, rejected: { $0.rejectedPrepares & bit }, in: state)
            }
            if !canWin { _ = self.step(number, .finished, &state) }
            return
        }
        let rejected: (VoterSummary) -> UInt32 = { $0.rejectedAccepts & bit }
        if ballot.isCounting,
            !self.canReachQuorum(version, ballot.responders, rejected: rejected, in: state)
        {
            _ = self.step(number, .quorumUnreachable, &state)
        }
        let isCounting = self.ballotStates[state[part: Self.firstBallot + number]].isCounting
        guard !isCounting,
            !(0..<self.configurations.hostCount).contains(where: {
                self.canRespond($0, version, rejected: rejected, in: state)
            })
        else { return }
        _ = self.step(number, .finished, &state)
    }

    /// Returns whether a majority of a version's voters has responded or can still respond.
    private func canReachQuorum(
        _ version: UInt64, _ responders: UInt32, rejected: (VoterSummary) -> UInt32,
        in state: ModelState
    ) -> Bool {
        let count = (0..<self.configurations.hostCount).count { index in
            responders >> UInt32(index) & 1 == 1
                || self.canRespond(index, version, rejected: rejected, in: state)
        }
        return count > self.configurations.voterCount(of: version) / 2
    }

    private func canRespond(
        _ index: Int, _ version: UInt64, rejected: (VoterSummary) -> UInt32, in state: ModelState
    ) -> Bool {
        let summary = self.summary(of: index, in: state)
        guard !summary.isRetired, summary.version <= version,
            self.configurations.isVoter(index, in: version)
        else { return false }
        // A reply that is withheld for a sync may still be sent.
        return summary.serving < version || rejected(summary) == 0 || summary.isWriting
    }

    /// Returns whether all voters of `version` have activated it.
    private func allActivated(_ version: UInt64, in state: ModelState) -> Bool {
        !(0..<self.configurations.hostCount).contains { index in
            self.configurations.isVoter(index, in: version)
                && self.summary(of: index, in: state).serving < version
        }
    }
}
