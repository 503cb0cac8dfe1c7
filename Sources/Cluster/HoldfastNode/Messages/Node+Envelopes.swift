package import HoldfastCore
import HoldfastPaxos

/// Puts outgoing messages into envelopes, and sends those at the end of a turn (P15).
extension Node {
    /// Ends a turn of the driver, which is a series of steps without a wait between them.
    ///
    /// - Returns: The `send` effects for all peers that have an urgent or overdue message, and
    ///   the calls to the external store that are due.
    package mutating func endTurn(at now: EventTime) -> [NodeEffect] {
        var effects = self.popStoreCalls(at: now)
        for (host, queue) in self.peerQueues.popDue(at: now.clocks) {
            let timing = self.failureDetector.recordSending(
                to: host, expectsResponse: queue.expectsResponse, at: now.clocks)
            for var envelope in queue.envelopes {
                envelope.timing = timing
                envelope.commitNumber = self.rollbackDetector.limit(
                    envelope.commitNumber, for: host)
                envelope.receiverWatermark =
                    envelope.receiver.map { self.rollbackDetector.watermark(of: $0) } ?? 0
                envelope.store = self.externalStore.report(at: now.clocks)
                effects.append(.send(envelope, to: host))
            }
        }
        return effects
    }

    /// Moves the messages of the current step from the outbox to the queues of their peers.
    ///
    /// A message carries the configuration version of this step, even if it is sent later (M7).
    mutating func queueMessages() {
        // mutant d4WatermarkIsDurable: self.acceptor.newestWrite
        let commitNumber = self.rollbackDetector.reportedCommitNumber(
            durable: self.acceptor.durableWrite)
        let origin = PeerQueues.Origin(
            cluster: self.membership.configuration?.cluster,
            version: self.membership.configuration?.version ?? 0, commitNumber: commitNumber)
        // The queues are moved out of the node, because `receiver` reads it while they change.
        var queues = PeerQueues()
        swap(&queues, &self.peerQueues)
        for outgoing in self.outbox.messages {
            queues.append(
                outgoing.message, to: outgoing.host, isUrgent: outgoing.isUrgent, from: origin,
                at: self.now.clocks
            ) {
                Envelope(
                    cluster: origin.cluster, version: origin.version,
                    acceptor: self.membership.acceptor, commitNumber: commitNumber,
                    receiver: self.receiver(of: outgoing.message, at: outgoing.host),
                    messages: [outgoing.message])
            }
        }
        self.peerQueues = queues
        self.outbox.removeMessages()
    }
}
