import HoldfastCore
import HoldfastPaxos

/// How a host without a vote learns what the voters know: at first what concerns it, and everything
/// as long as its users look at lists (P10).
struct Subscription: Sendable {
    /// Records that are being fetched, a page after another.
    struct Fetch: Sendable {
        let ofAll: Bool
        var attempt: UInt64
        var voter: HostName
        var place: LearnerPlace?
        /// How often the present page was asked for.
        var tries = 0
        /// The voters that were asked for the first page; the first to answer sends the rest.
        var asked: [HostName] = []
    }

    private static let retry = Duration.milliseconds(300)
    /// The time after which the next voter is asked for the first page, too (P14).
    private static let hedge = Duration.milliseconds(50)
    /// After the last question of a user this host goes on to listen for so long.
    static let span = Duration.seconds(60)
    private static let memory = Duration.seconds(10)

    private var fetch: Fetch?
    /// The voter that tells this host everything; `nil`: none does.
    private(set) var source: HostName?
    /// Whether all records have come.
    private var isWhole = false
    /// Whether a page is being taken in, whose records are no news to anybody.
    private(set) var isCatchingUp = false
    private var expires: Int64 = 0
    private var requests: [(id: RequestID, expires: Int64)] = []
    /// Keys that users have asked for, until when they are remembered.
    private var askedFor: [Key: Int64] = [:]
    /// With more of them than this, those whose time is over are dropped.
    private var mostAskedFor = 1000

    /// Whether everything is listened to at present, or is about to be.
    func listens(at now: Now) -> Bool {
        self.source != nil && self.expires > now.moment.monotonic
    }

    var isFetching: Bool { self.fetch != nil }

    /// Goes on to listen, or does so as soon as this host has no vote any more.
    mutating func extend(_ outbox: Outbox) { self.expires = outbox.deadline(after: Self.span) }

    /// Remembers a key that a user asks for: the next question may follow soon.
    mutating func note(_ key: Key, _ outbox: Outbox) {
        self.askedFor[key] = outbox.deadline(after: Self.memory)
        guard self.askedFor.count > self.mostAskedFor else { return }
        self.askedFor = self.askedFor.filter { !outbox.hasExpired($0.value) }
        self.mostAskedFor = max(1000, 2 * self.askedFor.count)
    }

    func wasAskedFor(_ key: Key, _ outbox: Outbox) -> Bool {
        self.askedFor[key].map { !outbox.hasExpired($0) } ?? false
    }

    /// Begins to fetch what concerns this host.
    mutating func begin(_ voters: [HostName], _ outbox: inout Outbox) {
        self.isWhole = false
        // Users may have asked while this host still had a vote.
        let ofAll = !outbox.hasExpired(self.expires) || !self.requests.isEmpty
        self.begin(ofAll: ofAll, voters, &outbox)
    }

    /// Has everything learned that voters know; `answerIfWhole` answers the request.
    mutating func take(
        _ id: RequestID, within timeout: Duration, _ voters: [HostName], _ outbox: inout Outbox
    ) {
        let isCurrent =
            self.isWhole && self.listens(at: outbox.now)
            && self.source.map(voters.contains) ?? false
        self.expires = outbox.deadline(after: Self.span)
        self.requests.append((id, outbox.deadline(after: timeout)))
        guard !isCurrent else { return }
        self.isWhole = false
        if self.fetch?.ofAll != true { self.begin(ofAll: true, voters, &outbox) }
    }

    /// Answers the waiting users if all records have arrived.
    mutating func answerIfWhole(_ outbox: inout Outbox) {
        guard self.isWhole else { return }
        for request in self.requests { outbox.add(.respond(request.id, .known)) }
        self.requests = []
    }

    private mutating func begin(ofAll: Bool, _ voters: [HostName], _ outbox: inout Outbox) {
        guard let voter = Self.pick(from: voters, &outbox) else { return }
        self.source = ofAll ? voter : nil
        self.fetch = Fetch(ofAll: ofAll, attempt: outbox.nextNumber(), voter: voter)
        self.ask(&outbox)
    }

    private static func pick(from voters: [HostName], _ outbox: inout Outbox) -> HostName? {
        voters.isEmpty
            ? nil : voters[Int(outbox.randomness.next() % UInt64(voters.count))]
    }

    private mutating func ask(_ outbox: inout Outbox) {
        guard let fetch = self.fetch else { return }
        let isNewVoter = fetch.place == nil && !fetch.asked.contains(fetch.voter)
        if isNewVoter { self.fetch?.asked.append(fetch.voter) } else { self.fetch?.tries += 1 }
        outbox.setTimer(.subscription, after: isNewVoter ? Self.hedge : Self.retry)
        outbox.send(
            .whatIsKnown(attempt: fetch.attempt, ofAll: fetch.ofAll, after: fetch.place),
            to: fetch.voter)
    }

    /// A page has not come: another voter is asked after a while.
    mutating func askAgain(_ voters: [HostName], _ outbox: inout Outbox) {
        for request in self.requests where outbox.hasExpired(request.expires) {
            outbox.add(.respond(request.id, .noQuorum))
        }
        self.requests.removeAll { outbox.hasExpired($0.expires) }
        guard let fetch = self.fetch else { return }
        if fetch.place == nil, let next = voters.first(where: { !fetch.asked.contains($0) }) {
            self.fetch?.voter = next
            return self.ask(&outbox)
        }
        guard fetch.tries >= 3 || !voters.contains(fetch.voter) else { return self.ask(&outbox) }
        // The order in which voters keep their records is the same, but not what each knows.
        self.begin(ofAll: fetch.ofAll, voters, &outbox)
        if self.fetch == nil || voters.isEmpty { outbox.setTimer(.subscription, after: Self.retry) }
    }

    /// Begins to take a page in.
    ///
    /// - Returns: The fetch that it continues; `nil` if the page was not asked for.
    mutating func beginPage(_ attempt: UInt64, of host: HostName) -> Fetch? {
        guard let fetch = self.fetch, fetch.attempt == attempt,
            fetch.place == nil ? fetch.asked.contains(host) : fetch.voter == host
        else { return nil }
        self.fetch?.voter = host
        if fetch.ofAll { self.source = host }
        self.isCatchingUp = true
        return fetch
    }

    /// A page was taken in.
    mutating func took(pageBefore next: LearnerPlace?, _ outbox: inout Outbox) {
        self.isCatchingUp = false
        guard var fetch = self.fetch else { return }
        guard let next else {
            self.fetch = nil
            outbox.timers.cancel(.subscription)
            self.isWhole = fetch.ofAll
            return
        }
        fetch.attempt = outbox.nextNumber()
        fetch.place = next
        fetch.tries = 0
        self.fetch = fetch
        self.ask(&outbox)
    }

    /// Forgets everything that was begun: this host votes now.
    ///
    /// - Returns: The requests of users who still wait.
    mutating func end() -> [RequestID] {
        let (requests, expires) = (self.requests, self.expires)
        self = Subscription()
        // Watchers need all records again if this host loses its vote.
        self.expires = expires
        return requests.map(\.id)
    }
}
