import HoldfastCore
import HoldfastPaxos

/// Tracks the linearizable reads that are waiting for responses from a majority of voters (P8).
struct QuorumReads: Sendable {
    struct Read: Equatable, Sendable {
        let register: RegisterID
        let origin: ProposalOrigin
        /// The ballot of the record that was cached when the read started (X4).
        let cached: Ballot?
        /// The monotonic time at which the read times out.
        let deadlineNanoseconds: Int64
        fileprivate let startNanoseconds: Int64
        fileprivate var quorum: QuorumRead
    }

    enum Result: Equatable, Sendable {
        /// A majority reports the same record, or reports that there is none.
        case agreed(Read, Accepted?)
        /// No majority agrees, so a full ballot must determine the record.
        case disagreed(Read)
    }

    private static let timeout = Duration.milliseconds(200)

    private var reads: [UInt64: Read] = [:]

    var ids: [UInt64] { Array(self.reads.keys) }

    mutating func start(
        _ register: RegisterID, for origin: ProposalOrigin, cached: Ballot?,
        within timeout: Duration, isContended: Bool, _ view: NodeStateView, _ outbox: inout Outbox
    ) {
        guard let voterCount = view.configuration?.voters.count else { return }
        let id = outbox.nextID()
        self.reads[id] = Read(
            register: register, origin: origin, cached: cached,
            deadlineNanoseconds: outbox.deadline(after: timeout),
            startNanoseconds: outbox.now.clocks.monotonicNanoseconds,
            quorum: QuorumRead(voterCount: voterCount))
        outbox.setTimer(.readTimeout(id), after: Self.timeout)
        outbox.sendToQuorum(
            .read(attempt: id, register), attempt: id, of: register, isContended: isContended, view)
    }

    /// Restarts all reads with the voters of a new configuration.
    ///
    /// Responses from different versions never form a quorum (M7).
    mutating func restartAll(_ view: NodeStateView, _ outbox: inout Outbox) {
        for id in self.reads.keys.sorted() {
            guard let read = self.remove(id, &outbox) else { continue }
            let remaining = Duration.nanoseconds(
                read.deadlineNanoseconds - outbox.now.clocks.monotonicNanoseconds)
            self.start(
                read.register, for: read.origin, cached: read.cached, within: remaining,
                isContended: false, view, &outbox)
        }
    }

    /// Returns the register of an in-flight read.
    func register(of id: UInt64) -> RegisterID? { self.reads[id]?.register }

    /// Returns how much longer links or a store may delay a read, or `nil` if it is overdue (P14, V11).
    func remainingDelay(of id: UInt64, _ view: NodeStateView, at now: ClockReading) -> Duration? {
        guard let read = self.reads[id], !read.quorum.isStalled else { return nil }
        return view.remainingDelay(
            rounds: 1, since: read.startNanoseconds,
            until: read.origin.isUserRequest ? read.deadlineNanoseconds : .max, at: now)
    }

    /// Records a voter's response to a read, and returns the result once the read is decided.
    mutating func handleResponse(
        _ id: UInt64, _ accepted: Accepted?, isCopy: Bool, from host: HostName,
        _ view: NodeStateView,
        _ outbox: inout Outbox
    ) -> Result? {
        let step = self.reads[id]?.quorum.reported(by: host, accepted, isCopy: isCopy)
        guard let read = self.reads[id] else { return nil }
        guard let step else {
            guard read.quorum.isStalled else { return nil }
            // mutant p16DisagreementAsksAll: ()
            outbox.sendToRemainingVoters(attempt: id)
            let wait = view.remainingWait(
                since: read.startNanoseconds, at: outbox.now.clocks,
                hasResponded: read.quorum.hasReport)
            // mutant p14ReadSkipsSilent: ()
            outbox.setTimer(.readTimeout(id), within: wait)
            return nil
        }
        outbox.finishRequest(attempt: id, view, hasResponded: read.quorum.hasReport)
        _ = self.remove(id, &outbox)
        switch step {
        case .agreed(let accepted): return .agreed(read, accepted)
        case .disagreed: return .disagreed(read)
        }
    }

    /// Removes and returns a read, or returns `nil` if it is not in flight.
    mutating func remove(_ id: UInt64, _ outbox: inout Outbox) -> Read? {
        outbox.timers.cancel(.readTimeout(id))
        outbox.cancelRequest(attempt: id)
        return self.reads.removeValue(forKey: id)
    }
}
