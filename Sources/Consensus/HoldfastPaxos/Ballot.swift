import HoldfastCore

/// A Paxos ballot number: a counter, made unique by the incarnation of the proposer's process.
///
/// Ballots are ordered by counter, and the incarnation breaks ties. There is no zero ballot. The
/// absence of a ballot is `nil`.
///
/// Source: Lamport, "Paxos Made Simple" (2001), section 2.2, "proposal number".
package struct Ballot: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The ballot counter, from 1 to `Limits.counter`.
    package var counter: UInt64
    /// 64 random bits that the proposer's process draws each time it starts (P2).
    package var incarnation: UInt64

    package init(counter: UInt64, incarnation: UInt64) {
        self.counter = counter
        self.incarnation = incarnation
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.counter, left.incarnation) < (right.counter, right.incarnation)
    }

    /// The next ballot of the same proposer.
    package var next: Ballot { Ballot(counter: self.counter + 1, incarnation: self.incarnation) }

    /// Whether this ballot stands for a voter's ceiling instead of a proposer's ballot (P5).
    package var isCeiling: Bool { self.incarnation == .max }

    /// Whether a proposer may use this ballot, and an acceptor can also promise the next one (P6).
    package var isProposable: Bool {
        self.counter > 0 && self.counter < Limits.counter && !self.isCeiling
    }

    package var description: String {
        "\(self.counter).\(String(self.incarnation & 0xFFFF, radix: 16))"
    }
}

/// A Paxos value and the ballot at which it was accepted.
package struct Accepted: Hashable, Sendable {
    package var ballot: Ballot
    /// The encoded record, which is opaque to Paxos.
    package var value: [UInt8]

    package init(ballot: Ballot, value: [UInt8]) {
        self.ballot = ballot
        self.value = value
    }
}
