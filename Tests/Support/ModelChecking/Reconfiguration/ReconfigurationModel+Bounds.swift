package import HoldfastPaxos

/// The predefined sizes of the reconfiguration model.
extension ReconfigurationModel.Bounds {
    package typealias Named = (name: String, bounds: ReconfigurationModel.Bounds)

    /// Returns the given numbers of ballots below and above the first ceiling.
    ///
    /// Ballots with the same counter differ in their incarnation.
    ///
    /// After a voter has promised a ballot with the low counter, the next version starts above that
    /// counter.
    package static func ballots(_ below: Int, _ above: Int) -> [Ballot] {
        (1...max(below, 1)).prefix(below).map { Ballot(counter: 1, incarnation: UInt64($0)) }
            + (1...max(above, 1)).prefix(above).map {
                Ballot(counter: 2 + Acceptor.ceilingStep, incarnation: UInt64($0))
            }
    }

    /// Bounds that take seconds to check.
    ///
    /// The tests assert their state counts.
    package static let small: [Named] = [
        ("a to abc, 2 ballots, reads", Self(["a", "abc"], ballots: ballots(1, 1), reads: true)),
        (
            "a to abc, 2 ballots, 1 restart",
            Self(["a", "abc"], ballots: ballots(1, 1), restarts: 1)
        ),
        (
            "a to abc, 2 ballots, copied ahead",
            Self(["a", "abc"], ballots: ballots(1, 1), prefetches: true)
        ),
        ("abc to abd, 2 ballots", Self(["abc", "abd"], ballots: ballots(1, 1))),
        ("a collection, 2 ballots", Self(["abc", "abc"], ballots: ballots(1, 1), collects: true)),
    ]

    /// Bounds that take tens of seconds to check.
    package static let thorough: [Named] = [
        ("a to abc, 3 ballots, reads", Self(["a", "abc"], ballots: ballots(1, 2), reads: true)),
        ("abc to a, 3 ballots", Self(["abc", "a"], ballots: ballots(2, 1))),
        ("abc to abd, 3 ballots", Self(["abc", "abd"], ballots: ballots(2, 1))),
        (
            "abc to abd, 2 ballots, reads",
            Self(["abc", "abd"], ballots: ballots(1, 1), reads: true)
        ),
        (
            "a to abc, 3 ballots, copied ahead",
            Self(["a", "abc"], ballots: ballots(1, 2), prefetches: true)
        ),
        ("a collection, 3 ballots", Self(["abc", "abc"], ballots: ballots(1, 2), collects: true)),
        (
            "a collection, 2 ballots, reads",
            Self(["abc", "abc"], ballots: ballots(1, 1), reads: true, collects: true)
        ),
    ]

    /// Bounds that take about half a minute to check.
    package static let deep: [Named] = [
        ("abc to abd to abc, 2 ballots", Self(["abc", "abd", "abc"], ballots: ballots(1, 1))),
        ("abc to abcde, 2 ballots", Self(["abc", "abcde"], ballots: ballots(1, 1))),
    ]
}
