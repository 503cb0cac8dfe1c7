import HoldfastCore
import HoldfastPaxos

/// Syncs a non-voter's cache from a voter (P10).
///
/// A non-voter normally fetches only the records that involve it. It subscribes to all records
/// while its clients use listings or watches.
struct NonVoterCacheSubscription: Sendable {
    /// The progress of a paginated fetch of records from a voter.
    struct Fetch: Sendable {
        let allRecords: Bool
        var attempt: UInt64
        var voter: HostName
        var cursor: LearnerCursor?
        /// The number of times that the current page was requested.
        var tries = 0
        /// The voters that were asked for the first page.
        ///
        /// The first voter to respond serves the remaining pages.
        var contacted: [HostName] = []
    }

    private static let retryInterval = Duration.milliseconds(300)
    /// The delay after which the first page is also requested from the next voter (P14).
    private static let hedgeDelay = Duration.milliseconds(50)
    /// How long a subscription to all records lasts after the last client request.
    static let duration = Duration.seconds(60)
    private static let keyRetention = Duration.seconds(10)

    private var fetch: Fetch?
    /// The voter that sends all records to this host, or `nil` if there is none.
    private(set) var source: HostName?
    /// Whether all records have been fetched.
    private var isComplete = false
    /// Whether a fetched page is being applied.
    ///
    /// Its records are not recent changes, so they produce no events.
    private(set) var isCatchingUp = false
    private var deadlineNanoseconds: Int64 = 0
    /// The keys that clients recently read, with the monotonic time in nanoseconds until which each
    /// stays cached.
    private var recentKeys: [Key: Int64] = [:]
    /// The size above which expired keys are pruned from `recentKeys`.
    private var pruneThreshold = 1000

    /// Returns whether this host is subscribed to all records, or is fetching them in order to
    /// subscribe.
    func isSubscribed(at now: EventTime) -> Bool {
        self.source != nil && self.deadlineNanoseconds > now.clocks.monotonicNanoseconds
    }

    func hasFetchedAll(at now: EventTime) -> Bool { self.isComplete && self.isSubscribed(at: now) }

    var isFetching: Bool { self.fetch != nil }

    /// Extends the subscription.
    ///
    /// On a voter, the subscription takes effect if the host stops voting.
    mutating func extend(_ outbox: Outbox) {
        self.deadlineNanoseconds = outbox.deadline(after: Self.duration)
    }

    /// Keeps a key that a client has read in the cache, because another request may follow soon.
    mutating func recordRead(_ key: Key, _ outbox: Outbox) {
        self.recentKeys[key] = outbox.deadline(after: Self.keyRetention)
        guard self.recentKeys.count > self.pruneThreshold else { return }
        self.recentKeys = self.recentKeys.filter { !outbox.hasExpired($0.value) }
        self.pruneThreshold = max(1000, 2 * self.recentKeys.count)
    }

    func wasRecentlyRead(_ key: Key, _ outbox: Outbox) -> Bool {
        self.recentKeys[key].map { !outbox.hasExpired($0) } ?? false
    }

    /// Starts fetching the records that involve this host, or all records if a client needs them.
    mutating func start(_ voters: [HostName], _ outbox: inout Outbox) {
        self.isComplete = false
        // Clients may have made requests while this host was still a voter.
        let allRecords = !outbox.hasExpired(self.deadlineNanoseconds)
        self.startFetch(allRecords: allRecords, voters, &outbox)
    }

    /// Starts or extends the subscription to all records.
    mutating func subscribe(_ voters: [HostName], _ outbox: inout Outbox) {
        let isCurrent =
            self.hasFetchedAll(at: outbox.now) && self.source.map(voters.contains) ?? false
        // The pages from before an expiry may have been dropped.
        let mayContinue = self.fetch?.allRecords == true && self.isSubscribed(at: outbox.now)
        self.extend(outbox)
        guard !isCurrent else { return }
        self.isComplete = false
        if !mayContinue { self.startFetch(allRecords: true, voters, &outbox) }
    }

    private mutating func startFetch(allRecords: Bool, _ voters: [HostName], _ outbox: inout Outbox)
    {
        guard let voter = Self.pick(from: voters, &outbox) else { return }
        self.source = allRecords ? voter : nil
        self.fetch = Fetch(allRecords: allRecords, attempt: outbox.nextID(), voter: voter)
        self.requestPage(&outbox)
    }

    private static func pick(from voters: [HostName], _ outbox: inout Outbox) -> HostName? {
        voters.isEmpty
            ? nil : voters[Int(outbox.randomness.next() % UInt64(voters.count))]
    }

    private mutating func requestPage(_ outbox: inout Outbox) {
        guard let fetch = self.fetch else { return }
        let isNewVoter = fetch.cursor == nil && !fetch.contacted.contains(fetch.voter)
        if isNewVoter { self.fetch?.contacted.append(fetch.voter) } else { self.fetch?.tries += 1 }
        outbox.setRetryTimer(.syncRetry, after: isNewVoter ? Self.hedgeDelay : Self.retryInterval)
        outbox.send(
            .syncRequest(attempt: fetch.attempt, allRecords: fetch.allRecords, after: fetch.cursor),
            to: fetch.voter)
    }

    /// Repeats an unanswered page request, and switches to another voter after several attempts.
    mutating func retry(_ voters: [HostName], _ outbox: inout Outbox) {
        guard let fetch = self.fetch else { return }
        if fetch.cursor == nil, let next = voters.first(where: { !fetch.contacted.contains($0) }) {
            self.fetch?.voter = next
            return self.requestPage(&outbox)
        }
        guard fetch.tries >= 3 || !voters.contains(fetch.voter) else {
            return self.requestPage(&outbox)
        }
        // The fetch restarts, because voters sort their records identically but may have cached
        // different ones.
        self.startFetch(allRecords: fetch.allRecords, voters, &outbox)
        if self.fetch == nil || voters.isEmpty {
            outbox.setTimer(.syncRetry, after: Self.retryInterval)
        }
    }

    /// Starts applying a page from a voter.
    ///
    /// - Returns: The fetch that the page belongs to, or `nil` if the page was not requested.
    mutating func startPage(_ attempt: UInt64, of host: HostName) -> Fetch? {
        guard let fetch = self.fetch, fetch.attempt == attempt,
            fetch.cursor == nil ? fetch.contacted.contains(host) : fetch.voter == host
        else { return nil }
        self.fetch?.voter = host
        if fetch.allRecords { self.source = host }
        self.isCatchingUp = true
        return fetch
    }

    /// Finishes applying a page, and requests the next page if there is one.
    mutating func finishPage(next: LearnerCursor?, _ outbox: inout Outbox) {
        self.isCatchingUp = false
        guard var fetch = self.fetch else { return }
        guard let next else {
            self.fetch = nil
            outbox.timers.cancel(.syncRetry)
            self.isComplete = fetch.allRecords
            return
        }
        fetch.attempt = outbox.nextID()
        fetch.cursor = next
        fetch.tries = 0
        self.fetch = fetch
        self.requestPage(&outbox)
    }

    /// Cancels the fetch and the subscription, because this host has become a voter.
    mutating func cancel() {
        // Watchers need all records again if this host stops voting.
        let deadline = self.deadlineNanoseconds
        self = NonVoterCacheSubscription()
        self.deadlineNanoseconds = deadline
    }
}
