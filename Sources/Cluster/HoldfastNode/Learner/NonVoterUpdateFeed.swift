import HoldfastCore
import HoldfastPaxos

/// A voter's record of the updates that it owes to non-voters (P10, C6), and any host's record of
/// the clients that wait for its cache.
struct NonVoterUpdateFeed: Sendable {
    private static let pollInterval = Duration.milliseconds(10)

    /// The hosts that subscribe to all records, with the expiry of each subscription in monotonic
    /// nanoseconds.
    private var subscribers: [HostName: Int64] = [:]
    /// The unclaimed keys, with the non-voters that each key was offered to.
    private var offers: [Key: [HostName]] = [:]
    /// The agent number in the latest heartbeat of each host.
    ///
    /// A host's guard assigns these numbers.
    private var agentNumbers: [HostName: UInt64] = [:]
    /// The requests that wait for this host to fill its cache, with their deadlines in monotonic
    /// nanoseconds.
    private var waiting: [RequestID: Int64] = [:]
    /// The last register that was compared with each host whose registers need several inventory
    /// messages.
    var inventoryCursors: [HostName: RegisterID] = [:]

    // MARK: Waiting clients

    var hasWaitingRequests: Bool { !self.waiting.isEmpty }

    /// Defers a request until this host has filled its cache.
    mutating func deferRequest(_ id: RequestID, for timeout: Duration, _ outbox: inout Outbox) {
        self.waiting[id] = outbox.deadline(after: timeout)
        outbox.setTimer(.waitingReaders, within: Self.pollInterval)
    }

    /// Responds to the waiting requests if the cache is complete, and otherwise fails those that have
    /// timed out.
    mutating func respondToWaiting(isCacheComplete: Bool, _ outbox: inout Outbox) {
        let due = self.waiting.filter { isCacheComplete || outbox.hasExpired($0.value) }
        for id in due.keys.sorted() {
            self.waiting[id] = nil
            outbox.add(.respond(id, isCacheComplete ? .synced : .noQuorum))
        }
        if self.hasWaitingRequests { outbox.setTimer(.waitingReaders, after: Self.pollInterval) }
    }

    // MARK: Subscribers

    func isSubscriber(_ host: HostName) -> Bool { self.subscribers[host] != nil }

    /// Starts or renews a host's subscription to all records.
    mutating func renewSubscription(_ host: HostName, _ outbox: Outbox) {
        self.subscribers[host] = outbox.deadline(after: NonVoterCacheSubscription.duration)
    }

    mutating func removeSubscriber(_ host: HostName) { self.subscribers[host] = nil }

    /// Sends a newly learned key or entry record to all subscribers.
    mutating func notifySubscribers(
        _ register: RegisterID, _ accepted: Accepted, _ outbox: inout Outbox
    ) {
        guard !self.subscribers.isEmpty, register.isKeyOrEntry else { return }
        self.subscribers = self.subscribers.filter { !outbox.hasExpired($0.value) }
        for host in self.subscribers.keys.sorted() {
            outbox.sendDeferred(.chosen(register, accepted), to: host)
        }
    }

    // MARK: Unclaimed keys

    func isOffered(_ key: Key) -> Bool { self.offers[key] != nil }

    /// Offers an unclaimed key to `hosts`.
    ///
    /// `waited` is the time for which this voter has known the record.
    mutating func offer(
        _ key: Key, _ accepted: Accepted, to hosts: [HostName],
        shares: [HostName: ClaimShare] = [:],
        waited: Duration, _ outbox: inout Outbox
    ) {
        guard !hosts.isEmpty else { return }
        self.offers[key] = hosts
        // A receiver reads at most Int32.max milliseconds, which a wrong clock can exceed at a resume.
        let waited = Duration.milliseconds(
            Int32(clamping: max(0, waited.wholeNanoseconds / 1_000_000)))
        for host in hosts {
            outbox.send(.offer(key, accepted, waited: waited, share: shares[host]), to: host)
        }
    }

    /// Withdraws the offer of a key whose record has changed, and returns the hosts that it was
    /// offered to.
    mutating func withdrawOffer(of key: Key) -> [HostName]? { self.offers.removeValue(forKey: key) }

    mutating func withdrawOffers() { self.offers = [:] }

    /// Sends a key's new record to the given hosts, except those that the key is still offered to.
    func notify(_ hosts: [HostName], of key: Key, _ accepted: Accepted, _ outbox: inout Outbox) {
        for host in hosts where self.offers[key]?.contains(host) != true {
            outbox.send(.chosen(.key(key), accepted), to: host)
        }
    }

    /// Records the agent number of a host.
    ///
    /// A new agent does not know the offers that its predecessor received.
    ///
    /// - Returns: Whether keys must be offered again.
    mutating func recordAgent(_ number: UInt64, of host: HostName, isVoter: Bool) -> Bool {
        guard self.agentNumbers.updateValue(number, forKey: host) != number, !isVoter else {
            return false
        }
        let count = self.offers.count
        self.offers = self.offers.filter { !$0.value.contains(host) }
        return self.offers.count < count
    }
}
