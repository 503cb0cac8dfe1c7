package import HoldfastCore

/// Collects the outgoing messages for each peer into as few envelopes as possible (P15).
///
/// The queues only delay messages, as the network may do. The messages to one peer keep their
/// order.
package struct PeerQueues: Sendable {
    /// The envelopes that wait for one peer.
    package struct Queue: Sendable {
        package var envelopes: [Envelope] = []
        /// Whether the peer is expected to respond to one of the messages (P14).
        var expectsResponse = false
        /// The number of bytes that the last envelope can still take.
        fileprivate var freeBytes = 0
        /// The monotonic time from which the queue is sent, or `.min` for the end of this turn.
        fileprivate var dueNanoseconds = Int64.max

        /// Adds a message to the last envelope.
        ///
        /// - Parameters:
        ///   - message: The message to add.
        ///   - origin: The sender's state at the end of the step that produced the message.
        /// - Returns: `false` if the message needs a new envelope.
        mutating func appendToLast(_ message: PeerMessage, from origin: Origin) -> Bool {
            let last = self.envelopes.count - 1
            guard last >= 0, let size = message.sharedEnvelopeBytes, size <= self.freeBytes,
                self.envelopes[last].messages.count < Envelope.messageLimit,
                self.envelopes[last].cluster == origin.cluster,
                // mutant p15OneVersionPerEnvelope: true
                self.envelopes[last].version == origin.version
            else { return false }
            self.freeBytes -= size
            self.envelopes[last].messages.append(message)
            // D4: the commit number must cover the state that every message reflects.
            // mutant p15CommitNumberCoversAll: self.envelopes[last].commitNumber
            let commitNumber = max(self.envelopes[last].commitNumber, origin.commitNumber)
            self.envelopes[last].commitNumber = commitNumber
            return true
        }

        /// Starts a new envelope, which must contain one message.
        mutating func append(_ envelope: Envelope) {
            self.freeBytes =
                envelope.messages[0].sharedEnvelopeBytes.map { PeerQueues.envelopeBytes - $0 } ?? 0
            // Nothing more fits into the previous envelope, so waiting gains nothing.
            if !self.envelopes.isEmpty { self.dueNanoseconds = .min }
            self.envelopes.append(envelope)
        }
    }

    /// The parts of an envelope's header that describe the sender.
    package struct Origin: Sendable {
        let cluster: ClusterID?
        let version: UInt64
        let commitNumber: UInt64

        package init(cluster: ClusterID?, version: UInt64, commitNumber: UInt64) {
            self.cluster = cluster
            self.version = version
            self.commitNumber = commitNumber
        }
    }

    /// The longest time for which a deferred message waits for an urgent one to the same peer.
    static let maximumDelay = Duration.milliseconds(5)
    /// The size up to which messages share an envelope, in bytes.
    private static let envelopeBytes = 64 * 1024

    private var queues: [HostName: Queue] = [:]
    /// The peers that have a queue, in the order of their first message.
    private var hosts: [HostName] = []
    /// The monotonic time at which the earliest queue is due, or `.max` if none exists.
    private(set) var earliestNanoseconds = Int64.max

    package init() {}

    /// Queues a message.
    ///
    /// - Parameters:
    ///   - message: The message to queue.
    ///   - host: The receiver.
    ///   - isUrgent: Whether the peer's queue is due at the end of this turn.
    ///   - origin: The sender's state at the end of the step that produced the message.
    ///   - now: The time of that step.
    ///   - makeEnvelope: Returns a new envelope that contains only the message.
    package mutating func append(
        _ message: PeerMessage, to host: HostName, isUrgent: Bool, from origin: Origin,
        at now: ClockReading, makeEnvelope: () -> Envelope
    ) {
        let due =
            isUrgent ? .min : now.monotonicNanoseconds + Self.maximumDelay.wholeNanoseconds
        func update(_ queue: inout Queue) -> Int64 {
            if !queue.appendToLast(message, from: origin) { queue.append(makeEnvelope()) }
            if message.expectsResponse { queue.expectsResponse = true }
            queue.dueNanoseconds = min(queue.dueNanoseconds, due)
            return queue.dueNanoseconds
        }
        let queueDue = update(&self.queues[host, default: Queue()])
        if self.queues.count > self.hosts.count { self.hosts.append(host) }
        self.earliestNanoseconds = min(self.earliestNanoseconds, queueDue)
    }

    /// Removes and returns the queues that are due at `now`.
    package mutating func popDue(at now: ClockReading) -> [(host: HostName, queue: Queue)] {
        guard self.earliestNanoseconds <= now.monotonicNanoseconds else { return [] }
        var due: [(host: HostName, queue: Queue)] = []
        var waitingCount = 0
        self.earliestNanoseconds = .max
        for position in self.hosts.indices {
            let host = self.hosts[position]
            guard let index = self.queues.index(forKey: host) else { continue }
            let time = self.queues.values[index].dueNanoseconds
            if time <= now.monotonicNanoseconds {
                due.append((host, self.queues.remove(at: index).value))
            } else {
                self.earliestNanoseconds = min(self.earliestNanoseconds, time)
                self.hosts[waitingCount] = host
                waitingCount += 1
            }
        }
        self.hosts.removeLast(self.hosts.count - waitingCount)
        return due
    }
}
