/// What becomes of frames on their way from one host to one other.
struct NetworkRoute: Sendable {
    var isCut = false
    /// Whoever sends over a connection is told at once that there is none.
    var resets = false
    /// The part of all packets that is lost, 0 to 1.
    var loss = 0.0
    /// In seconds, drawn anew for each frame; so frames also overtake each other.
    var delay: ClosedRange<Double> = 0...0

    static let good = NetworkRoute()
    static let cut = NetworkRoute(isCut: true)
}
