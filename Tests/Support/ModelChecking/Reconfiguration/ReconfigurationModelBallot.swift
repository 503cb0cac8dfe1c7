import HoldfastCore
import HoldfastPaxos

/// A ballot in the reconfiguration model, which performs one write under one configuration version.
///
/// A record is the list of the writes that were applied to it. The ballot appends its own write to
/// the record that it finds.
struct ReconfigurationModelBallot: Hashable {
    enum Event: Hashable {
        /// `empty` is the list of writes that an empty register stands for.
        case promised(
            by: Int, Accepted?, isCopy: Bool, version: UInt64, voterCount: Int, empty: [UInt8])
        case accepted(by: Int)
        /// The ballot can no longer reach a majority.
        case quorumUnreachable
        /// No voter will promise or accept the ballot anymore.
        case finished
    }

    enum Outcome: Hashable {
        /// Phase 1 completed.
        ///
        /// If `isChosen` is `true`, the promises also serve as a read (P8).
        case decided(highest: Accepted?, isChosen: Bool)
        case chosen(Accepted)
    }

    /// The ballot's index in the model, from which the value that it writes is derived.
    let number: Int
    let ballot: Ballot
    /// The configuration version of the responding voters, or `nil` before the first response.
    private(set) var version: UInt64?
    /// The production proposer, or `nil` while no responses are being counted.
    private var core: Proposer?
    private(set) var proposal: Accepted?
    /// The bit set of the voters that have responded in the current phase.
    private(set) var responders: UInt32 = 0
    private(set) var isFinished = false

    init(number: Int, _ ballot: Ballot) {
        self.number = number
        self.ballot = ballot
    }

    var isCounting: Bool { self.core != nil }

    mutating func receive(_ event: Event) -> Outcome? {
        switch event {
        case .promised(let index, let accepted, let isCopy, let version, let voterCount, let empty):
            if self.version == nil {
                self.version = version
                self.core = Proposer(ballot: self.ballot, voterCount: voterCount)
            }
            self.responders |= 1 << UInt32(index)
            let step = self.core?.promised(
                by: ModelHosts.names[index], accepted: accepted, isCopy: isCopy)
            guard case .decide(let highest, let isChosen) = step else { return nil }
            self.responders = 0
            self.proposal = self.core?.propose(
                (highest?.value ?? empty) + [UInt8(self.number + 1)])
            return .decided(highest: highest, isChosen: isChosen)
        case .accepted(let index):
            self.responders |= 1 << UInt32(index)
            let step = self.core?.accepted(by: ModelHosts.names[index])
            guard case .chosen(let accepted) = step else { return nil }
            self.stopCounting()
            return .chosen(accepted)
        case .quorumUnreachable:
            if self.proposal == nil { self.finish() } else { self.stopCounting() }
        case .finished: self.finish()
        }
        return nil
    }

    private mutating func finish() {
        self = Self(number: self.number, self.ballot)
        self.isFinished = true
    }

    private mutating func stopCounting() {
        self.core = nil
        self.responders = 0
    }
}

/// The reader in the reconfiguration model, which runs quorum reads against the voters of one
/// version (P8).
struct ReconfigurationModelReader: Hashable {
    enum Event: Hashable {
        case reported(by: Int, Accepted?, isCopy: Bool, version: UInt64, voterCount: Int)
        /// The read can no longer reach a majority, and starts again.
        case quorumUnreachable
    }

    private(set) var version: UInt64?
    private var core: QuorumRead?
    /// The bit set of the voters that have responded.
    private(set) var responders: UInt32 = 0
    /// The interned ID of the newest chosen record at the start of the read.
    var lowerBound: UInt32 = 0

    /// Applies an event, and returns the result of the read if it has completed.
    mutating func receive(_ event: Event) -> Accepted?? {
        switch event {
        case .reported(let index, let accepted, let isCopy, let version, let voterCount):
            if self.version == nil {
                self.version = version
                self.core = QuorumRead(voterCount: voterCount)
            }
            self.responders |= 1 << UInt32(index)
            switch self.core?.reported(by: ModelHosts.names[index], accepted, isCopy: isCopy) {
            case nil: return nil
            case .disagreed:
                self = Self()
                return nil
            case .agreed(let result):
                self = Self()
                return .some(result)
            }
        case .quorumUnreachable:
            self = Self()
            return nil
        }
    }
}
