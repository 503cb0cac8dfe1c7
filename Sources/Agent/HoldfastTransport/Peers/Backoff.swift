import HoldfastCore

/// Exponential backoff with jitter for reconnecting.
///
/// The maximum delay doubles from 50 ms to 500 ms.
struct Backoff {
    private static let maximum = Duration.milliseconds(500)

    private var ceiling = Duration.milliseconds(50)

    /// Returns the next delay, chosen at random between half of the current ceiling and the ceiling.
    mutating func next(using generator: inout some RandomNumberGenerator) -> Duration {
        defer { self.ceiling = min(self.ceiling * 2, Self.maximum) }
        return self.ceiling.scaled(by: .random(in: 0.5...1, using: &generator))
    }
}
