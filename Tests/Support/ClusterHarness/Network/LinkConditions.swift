/// The faults that affect frames in one direction between two hosts: a partition, resets, loss, delay
/// and limited bandwidth.
struct LinkConditions: Sendable {
    var isCut = false
    /// Whether a segment of an established TCP connection is answered immediately with a reset.
    var resetsConnections = false
    /// The fraction of packets that are dropped, from 0 to 1.
    var loss = 0.0
    /// The range of delays, in seconds.
    ///
    /// Each frame gets its own random delay, so frames can be reordered.
    var delay: ClosedRange<Double> = 0...0

    /// The bandwidth in megabits per second, or `nil` if it is unlimited.
    ///
    /// The link queues frames for up to 100 ms, and drops further ones.
    var megabits: Double?

    static let healthy = LinkConditions()
    static let cut = LinkConditions(isCut: true)
}
