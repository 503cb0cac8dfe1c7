package import HoldfastCore
import HoldfastPaxos

/// Collects the ordered effects of one node step, and provides the time, randomness, request IDs
/// and timers.
///
/// The outbox is the only state that the node's components share. Each component receives it as a
/// parameter, and returns the outputs that concern other components.
package struct Outbox: Sendable {
    /// A message to a peer, which is queued at the end of the step (P15).
    struct Message: Sendable {
        let message: PeerMessage
        let host: HostName
        /// Whether the message is sent at the end of this turn, instead of being deferred.
        let isUrgent: Bool
    }

    private struct WaitingReply: Sendable {
        var message: PeerMessage
        var host: HostName
        var afterWrite: UInt64
    }

    let host: HostName
    var now: EventTime
    var randomness: SeededRandom
    var timers = NodeTimers()
    /// The round trip to the nearest majority, which lengthens the waits of all components (P14).
    var roundTrip = RoundTrip()
    /// The peers whose announcements must go through a voter (P19).
    var brokenLinks: [HostName: BrokenLink] = [:]
    var thriftyRequests: ThriftyRequests
    private var effects: [NodeEffect] = []
    /// The actions that a simulator has yet to check, or `nil` if none observes this node.
    var actions: [ConsensusAction]?
    private(set) var messages: [Message] = []
    /// The messages from this host to itself, which are delivered within the step that sent them.
    private var loopback: [PeerMessage] = []
    /// The replies that wait for a write to become durable (P4).
    ///
    /// They are sorted by that write, and then by arrival.
    private var replies: [WaitingReply] = []
    /// The last ID that was assigned to a request, a change or a ballot attempt.
    ///
    /// The first ID is random, so that a response to an earlier agent of this host matches no
    /// request of this agent.
    private(set) var lastID: UInt64

    /// The warnings that were already logged.
    ///
    /// The set is cleared when it exceeds its limit.
    private var warnings: Set<String> = []
    private static let warningLimit = 1000

    package init(host: HostName, randomness: SeededRandom, now: EventTime) {
        self.host = host
        self.thriftyRequests = ThriftyRequests(host: host)
        self.randomness = randomness
        self.now = now
        self.lastID = self.randomness.next() >> 1
    }

    // MARK: Effects and messages

    mutating func add(_ effect: NodeEffect) { self.effects.append(effect) }

    mutating func record(_ action: @autoclosure () -> ConsensusAction) {
        self.actions?.append(action())
    }

    /// Reports a broken rule of supervision, if there is one.
    mutating func report(_ violation: InvariantViolation?) {
        if let violation { self.add(.invariantViolated(violation)) }
    }

    mutating func send(_ message: PeerMessage, to host: HostName) {
        if host == self.host {
            self.loopback.append(message)
        } else {
            self.messages.append(Message(message: message, host: host, isUrgent: true))
        }
    }

    mutating func send(_ message: PeerMessage, toVotersOf configuration: ClusterConfiguration?) {
        for voter in configuration?.voters ?? [] { self.send(message, to: voter.host) }
    }

    /// Sends a message with the next urgent one to that host, or after `PeerQueues.maximumDelay`.
    mutating func sendDeferred(_ message: PeerMessage, to host: HostName) {
        self.messages.append(Message(message: message, host: host, isUrgent: false))
    }

    /// Sends a reply once write `number` is durable, or immediately if `number` is 0.
    mutating func reply(_ message: PeerMessage, to host: HostName, afterWrite number: UInt64) {
        guard number > 0 else { return self.send(message, to: host) }
        // Nearly every reply waits for the newest write, so the search starts at the end.
        let previous = self.replies.lastIndex { $0.afterWrite <= number }
        self.replies.insert(
            WaitingReply(message: message, host: host, afterWrite: number), at: (previous ?? -1) + 1
        )
    }

    var hasWaitingReplies: Bool { !self.replies.isEmpty }

    mutating func releaseReplies(through number: UInt64) {
        let count = self.replies.firstIndex { $0.afterWrite > number } ?? self.replies.count
        for index in 0..<count {
            self.send(self.replies[index].message, to: self.replies[index].host)
        }
        self.replies.removeFirst(count)
        // Release the memory of a large burst of replies.
        if self.replies.isEmpty, self.replies.capacity > 1024 { self.replies = [] }
    }

    /// Discards all replies that wait for a write.
    mutating func discardReplies() { self.replies = [] }

    mutating func logEvent(
        _ kind: ClusterEventLogEntry.Kind, key: Key? = nil, host: HostName? = nil,
        token: Token? = nil,
        _ text: String
    ) {
        self.add(
            .logEvent(
                ClusterEventLogEntry(kind: kind, key: key, host: host, token: token, text: text)))
    }

    /// Logs a warning, unless the same warning was logged recently.
    mutating func warnOnce(_ text: String, host: HostName? = nil) {
        guard self.warnings.insert(text).inserted else { return }
        if self.warnings.count > Self.warningLimit { self.warnings = [text] }
        self.logEvent(.warning, host: host, text)
    }

    mutating func popLoopbackMessages() -> [PeerMessage] {
        defer { self.loopback = [] }
        return self.loopback
    }

    /// Removes and returns the effects that were added since the last call.
    package mutating func popEffects() -> [NodeEffect] {
        defer { self.effects = [] }
        return self.effects
    }

    /// Removes the messages to peers, after they were queued.
    mutating func removeMessages() {
        self.messages.removeAll(keepingCapacity: self.messages.count <= 256)
    }

    /// Discards all pending effects, messages, replies and timers.
    mutating func clear() {
        self.discardReplies()
        self.timers = NodeTimers()
        self.effects = []
        self.messages = []
        self.loopback = []
    }

    // MARK: Timers and IDs

    mutating func setTimer(_ name: Node.TimerName, after delay: Duration) {
        let due = self.now.clocks.monotonicNanoseconds + max(0, delay.wholeNanoseconds)
        self.timers.set(name, dueNanoseconds: due)
    }

    /// Sets the timer that repeats a request, and allows two round trips in addition to `delay`.
    mutating func setRetryTimer(_ name: Node.TimerName, after delay: Duration) {
        self.setTimer(name, after: delay + min(self.roundTrip.longest * 2, .seconds(2)))
    }

    /// Sets a timer, unless it is already set to fire sooner.
    ///
    /// Use this in code that runs repeatedly. A timer that is postponed on every call would never
    /// fire.
    mutating func setTimer(_ name: Node.TimerName, within delay: Duration) {
        if let due = self.timers.dueNanoseconds(name), due <= self.deadline(after: delay) { return }
        self.setTimer(name, after: delay)
    }

    /// Sets a periodic timer that fires with the next heartbeat, if both have about the same period.
    ///
    /// An idle host then wakes once for both.
    mutating func setTimer(
        _ name: Node.TimerName, every period: Duration, orWithHeartbeatEvery interval: Duration
    ) {
        let latest = self.deadline(after: period.scaled(by: 1.1))
        guard interval >= period, let due = self.timers.dueNanoseconds(.heartbeat),
            !self.hasExpired(due), due <= latest
        else { return self.setTimer(name, after: period) }
        self.timers.set(name, dueNanoseconds: due)
    }

    /// Returns the monotonic time in nanoseconds at which `delay` will have elapsed.
    func deadline(after delay: Duration) -> Int64 {
        self.now.clocks.monotonicNanoseconds + delay.wholeNanoseconds
    }

    func hasExpired(_ deadline: Int64) -> Bool { self.now.clocks.monotonicNanoseconds >= deadline }

    mutating func nextID() -> UInt64 {
        self.lastID += 1
        return self.lastID
    }
}
