/// The predefined sizes of the claims model.
extension ClaimModel.Bounds {
    package typealias Named = (name: String, bounds: ClaimModel.Bounds)

    /// Bounds that take seconds to check.
    ///
    /// The tests assert their state counts.
    package static let small: [Named] = [
        ("2 claims", Self(ticks: 2, claims: 2)),
        ("1 claim, 1 restart of each agent", Self(ticks: 1, claims: 1, restarts: 1)),
    ]

    /// Bounds that take about a minute to check: 980,618, 3,944,058, 1,190,064 and 302,644 states.
    package static let thorough: [Named] = [
        ("2 claims, 1 restart of each agent", Self(ticks: 1, claims: 2, restarts: 1)),
        ("2 claims, 1 heartbeat", Self(ticks: 3, claims: 2, heartbeats: 1)),
        (
            "2 claims, 1 exit, sessions released",
            Self(ticks: 2, claims: 2, exits: 1, releasesSessions: true)
        ),
        ("2 claims, killed at the deadline", Self(ticks: 3, claims: 2, killsAtDeadline: true)),
    ]

    /// Bounds that take several minutes to check: 8,217,331 states.
    package static let deep: [Named] = [
        ("3 claims, 1 exit", Self(ticks: 2, claims: 3, exits: 1))
    ]
}
