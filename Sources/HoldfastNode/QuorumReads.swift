import HoldfastCore
import HoldfastPaxos

/// Reads of registers that wait for the reports of a majority (P8).
struct QuorumReads: Sendable {
    struct Read: Equatable, Sendable {
        let register: RegisterID
        let purpose: Purpose
        /// The ballot of the record that was cached when the read began (X4).
        let cached: Ballot?
        /// On the monotonic clock, nanoseconds.
        let expires: Int64
        fileprivate let began: Int64
        fileprivate var quorum: QuorumRead
    }

    enum Result: Equatable, Sendable {
        /// A majority reports this record, or none.
        case agreed(Read, Accepted?)
        /// Only a ballot can tell.
        case disagreed(Read)
    }

    private static let timeout = Duration.milliseconds(200)

    private var reads: [UInt64: Read] = [:]

    mutating func begin(
        _ register: RegisterID, for purpose: Purpose, cached: Ballot?, within limit: Duration,
        _ configuration: ClusterConfiguration, _ outbox: inout Outbox
    ) {
        let id = outbox.nextNumber()
        self.reads[id] = Read(
            register: register, purpose: purpose, cached: cached,
            expires: outbox.deadline(after: limit),
            began: outbox.now.moment.monotonic,
            quorum: QuorumRead(voterCount: configuration.voters.count))
        outbox.setTimer(.read(id), after: Self.timeout)
        outbox.send(.read(attempt: id, register), toVotersOf: configuration)
    }

    /// Asks the voters of another version: answers of two versions don't count together (M7).
    mutating func beginAnew(_ configuration: ClusterConfiguration, _ outbox: inout Outbox) {
        for id in self.reads.keys.sorted() {
            guard let read = self.end(id, &outbox) else { continue }
            let left = Duration.nanoseconds(read.expires - outbox.now.moment.monotonic)
            self.begin(
                read.register, for: read.purpose, cached: read.cached, within: left, configuration,
                &outbox)
        }
    }

    /// The register that a read is about.
    func register(of id: UInt64) -> RegisterID? { self.reads[id]?.register }

    /// A voter reports what it has accepted.
    mutating func reported(
        _ id: UInt64, _ accepted: Accepted?, isCopy: Bool, by host: HostName, _ view: LocalView,
        _ outbox: inout Outbox
    ) -> Result? {
        let step = self.reads[id]?.quorum.reported(by: host, accepted, isCopy: isCopy)
        // mutant p14ReadSkipsSilent: false
        if let read = self.reads[id], read.quorum.isStalled {
            let wait = view.wait(
                since: read.began, at: outbox.now.moment, hasAnswered: read.quorum.hasReport)
            outbox.setTimer(.read(id), within: wait)
        }
        guard let step, let read = self.end(id, &outbox) else { return nil }
        switch step {
        case .agreed(let accepted): return .agreed(read, accepted)
        case .disagreed: return .disagreed(read)
        }
    }

    /// - Returns: The read, if it was under way.
    mutating func end(_ id: UInt64, _ outbox: inout Outbox) -> Read? {
        outbox.timers.cancel(.read(id))
        return self.reads.removeValue(forKey: id)
    }
}
