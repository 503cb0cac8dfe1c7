/// A number that increases with every new holder of a job or lock, and with every change to an
/// entry.
///
/// Pass the token to each resource that the holder writes to, and make the resource reject tokens
/// lower than the highest one it has seen. A holder that was paused and then replaced can then no
/// longer corrupt the resource. The token plays the role of the sequencer in Burrows, "Chubby"
/// (2006).
///
/// Store tokens in 64 bits. They have 16 or more digits after a recovery or a restore.
public struct FencingToken: RawRepresentable, Hashable, Comparable, Sendable {
    /// The numeric value of the token.
    public let rawValue: UInt64

    /// Creates a token from a number, such as the value of `HOLDFAST_TOKEN`.
    public init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Returns whether `left` was issued before `right`.
    public static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

extension FencingToken: CustomStringConvertible {
    /// The token as a decimal number.
    public var description: String { String(self.rawValue) }
}
