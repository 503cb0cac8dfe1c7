import HoldfastCore

/// A link to a host that is up, as a voter that still reaches that host has reported (P19).
struct BrokenLink: Sendable {
    /// The voter that reaches the host.
    let relay: HostName
    /// The monotonic time at which the report expires.
    let untilNanoseconds: Int64
}
