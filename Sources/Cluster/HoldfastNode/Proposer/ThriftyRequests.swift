import HoldfastCore
import HoldfastPaxos

/// Selects the voters that a prepare, accept or read request is sent to first (P16).
///
/// A request goes to the majority that last responded fastest. The other voters get it only if that
/// majority is late or cannot decide. Safety does not depend on the selection, because every
/// majority is a quorum.
///
/// Sources: the "thrifty" mode of Moraru et al., "There Is More Consensus in Egalitarian
/// Parliaments" (2013), and the hedged requests of Dean and Barroso, "The Tail at Scale" (2013).
struct ThriftyRequests: Sendable {
    /// The result of the last race, which is a request that all voters received.
    private struct Ranking: Sendable {
        /// The voters that took part.
        var voters: [ClusterConfiguration.Voter] = []
        /// The voters that decided the race, and this host if it is a voter.
        var fastest: [HostName] = []
        var others: [HostName] = []
        /// The time that recent races took.
        ///
        /// The estimate rises immediately and decays gradually.
        var latencyNanoseconds: Int64 = 0
        var requestsUntilRace = 0

        /// The time after which the fastest voters are late.
        ///
        /// A lower minimum would wake a busy host more often, because the driver keeps its timer.
        var hedgeDelay: Duration {
            .nanoseconds(min(max(2 * self.latencyNanoseconds, 5_000_000), 20_000_000))
        }
    }

    private struct Request: Sendable {
        let message: PeerMessage
        /// The voters that have not been sent the message.
        var unasked: [HostName]
        /// The monotonic time at which the request was sent, if it was sent to all voters at once.
        let raceStartNanoseconds: Int64?
    }

    /// One in this many requests goes to all voters, to find one that has become faster.
    private static let raceInterval = 32
    /// The time after which the fastest voters are late with a large record, in addition to the round trips.
    private static let largeHedgeDelay = Duration.milliseconds(100)

    private let host: HostName
    /// Reads have their own ranking, because a voter with a slow disk can win their races.
    private var reads = Ranking()
    private var writes = Ranking()
    /// The undecided requests, by attempt ID.
    private var requests: [UInt64: Request] = [:]

    init(host: HostName) { self.host = host }

    /// Records a new request, which replaces an earlier one of the same attempt.
    ///
    /// - Returns: The voters to send it to, and the delay after which the others must get it. The
    ///   result is `nil` if all voters must get it now.
    fileprivate mutating func start(
        _ message: PeerMessage, attempt: UInt64, isContended: Bool, _ view: NodeStateView,
        at now: ClockReading
    ) -> (voters: [HostName], hedgeDelay: Duration)? {
        let ranking: Ranking
        var isLarge = false
        switch message {
        case .read:
            self.reads.requestsUntilRace -= 1
            ranking = self.reads
        case .accept(_, _, let proposal, _):
            isLarge = proposal.isLarge
            self.writes.requestsUntilRace -= 1
            ranking = self.writes
        default: ranking = self.writes
        }
        // P18: a second copy of a large record may cost a narrow link more than it gains.
        let delay =
            isLarge
            ? Self.largeHedgeDelay + view.failureDetector.quorumRoundTrip.longest * 2
            : ranking.hedgeDelay
        // mutant p16RacesAreRepeated: false
        let isRaceDue = ranking.requestsUntilRace <= 0
        let isRace =
            !isLarge && (isContended || isRaceDue) || ranking.others.isEmpty
            || ranking.voters != view.configuration?.voters
            || ranking.fastest.contains { view.failureDetector.overdue($0, at: now) >= delay }
        self.requests[attempt] = Request(
            message: message, unasked: isRace ? [] : ranking.others,
            raceStartNanoseconds: isRace ? now.monotonicNanoseconds : nil)
        return isRace ? nil : (ranking.fastest, delay)
    }

    /// Returns a request's message and the voters that lack it, and counts those as asked.
    fileprivate mutating func popUnasked(_ attempt: UInt64) -> (PeerMessage, [HostName])? {
        guard let request = self.requests[attempt], !request.unasked.isEmpty else { return nil }
        self.requests[attempt]?.unasked = []
        return (request.message, request.unasked)
    }

    /// Removes a decided request, and returns the voters that were never sent it.
    fileprivate mutating func finish(
        _ attempt: UInt64, voters: [ClusterConfiguration.Voter], at now: ClockReading,
        hasResponded: (HostName) -> Bool
    ) -> [HostName] {
        guard let request = self.requests.removeValue(forKey: attempt) else { return [] }
        guard request.unasked.isEmpty else { return request.unasked }
        let host = self.host
        func rank(_ ranking: inout Ranking) {
            ranking.voters = voters
            ranking.fastest.removeAll(keepingCapacity: true)
            ranking.others.removeAll(keepingCapacity: true)
            for voter in voters {
                if voter.host == host || hasResponded(voter.host) {
                    ranking.fastest.append(voter.host)
                } else {
                    ranking.others.append(voter.host)
                }
            }
        }
        func measure(_ ranking: inout Ranking) {
            // The voters of a hedged request started at different times, so it is no fair race.
            guard let start = request.raceStartNanoseconds else { return }
            ranking.requestsUntilRace = Self.raceInterval
            ranking.latencyNanoseconds = max(
                min(now.monotonicNanoseconds - start, 20_000_000),
                ranking.latencyNanoseconds * 3 / 4)
        }
        // Reads follow writes, because the voters that accept a record first also store it first.
        rank(&self.reads)
        if case .read = request.message {
            measure(&self.reads)
        } else {
            rank(&self.writes)
            measure(&self.writes)
        }
        return []
    }

    /// Removes a request, and returns whether it existed.
    fileprivate mutating func remove(_ attempt: UInt64) -> Bool {
        self.requests.removeValue(forKey: attempt) != nil
    }
}

extension Outbox {
    /// Sends a prepare, accept or read request to a majority of the voters, or to all (P16).
    ///
    /// The caller must end the request with `finishRequest` or `cancelRequest`.
    ///
    /// - Parameters:
    ///   - message: The request.
    ///   - attempt: The request's attempt ID.
    ///   - register: The request's register. Leases and membership depend on all registers other
    ///     than keys and entries, so those requests always go to all voters.
    ///   - isContended: Whether another host is using the register. All voters then get the
    ///     request, because a voter that lags would cause rejections and write-backs.
    ///   - view: The node's state.
    mutating func sendToQuorum(
        _ message: PeerMessage, attempt: UInt64, of register: RegisterID, isContended: Bool,
        _ view: NodeStateView
    ) {
        self.record(.requested(message))
        guard register.isKeyOrEntry,
            let (voters, delay) = self.thriftyRequests.start(
                message, attempt: attempt, isContended: isContended, view, at: self.now.clocks)
        else { return self.send(message, toVotersOf: view.configuration) }
        for voter in voters { self.send(message, to: voter) }
        // mutant p16LateVoterIsBypassed: ()
        self.setTimer(.hedge(attempt), after: delay)
    }

    /// Sends a request to the voters that have not been sent it, if there are any.
    mutating func sendToRemainingVoters(attempt: UInt64) {
        guard let (message, voters) = self.thriftyRequests.popUnasked(attempt) else { return }
        for voter in voters { self.send(message, to: voter) }
    }

    /// Ends a decided accept or read request, and returns the voters that were never sent it.
    @discardableResult
    mutating func finishRequest(
        attempt: UInt64, _ view: NodeStateView, hasResponded: (HostName) -> Bool
    ) -> [HostName] {
        self.timers.cancel(.hedge(attempt))
        return self.thriftyRequests.finish(
            attempt, voters: view.configuration?.voters ?? [], at: self.now.clocks,
            hasResponded: hasResponded)
    }

    /// Ends a request, unless it has already ended.
    mutating func cancelRequest(attempt: UInt64) {
        if self.thriftyRequests.remove(attempt) { self.timers.cancel(.hedge(attempt)) }
    }

    /// Notifies the other hosts that the proposal of a ballot is chosen (P10, P17).
    ///
    /// - Parameters:
    ///   - accepted: The chosen record.
    ///   - register: The record's register.
    ///   - attempt: The ballot that proposed it.
    ///   - host: This host.
    ///   - view: The node's state before it learns the record.
    mutating func announce(
        _ accepted: Accepted, of register: RegisterID, chosenBy attempt: ProposerState.Attempt,
        on host: HostName, _ view: NodeStateView
    ) {
        let proposer = attempt.proposer
        let unasked = self.finishRequest(
            attempt: attempt.id, view, hasResponded: proposer.hasResponse)
        // A large record has an envelope of its own, so it gains nothing by waiting.
        let isUrgent =
            accepted.isLarge || view.affectsOtherHosts(register, accepted, excluding: host)
        // With contention, a voter may accept a newer record before the announcement arrives.
        let isStoredByResponders = (!unasked.isEmpty || accepted.isLarge) && !proposer.wasRejected
        // mutant p10Broadcast: [HostName]()
        let recipients = view.recipients(of: register, accepted, from: host)
        for other in recipients where other != host {
            let message: PeerMessage
            // mutant p17EveryVoterAccepts: false
            if unasked.contains(other) {
                message = .acceptChosen(attempt: attempt.id, register, accepted)
            } else if isStoredByResponders, proposer.hasResponse(from: other) {
                message = .chosenBallot(register, accepted.ballot)
            } else {
                message = .chosen(register, accepted)
            }
            if isUrgent {
                self.send(message, to: other)
            } else {
                self.sendDeferred(message, to: other)
            }
        }
        guard !self.brokenLinks.isEmpty else { return }
        for other in recipients {
            guard let link = self.brokenLinks[other] else { continue }
            self.send(.relayAnnouncement(register, accepted.ballot, to: other), to: link.relay)
        }
    }
}
