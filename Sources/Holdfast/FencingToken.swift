/// A number that rises with every holder of a key, and with every change of an entry, for ever.
///
/// Give it to whatever a holder writes to, and have that refuse a token below one that it has seen:
/// then a holder that was held up for so long that another has taken its place can do no harm.
/// Store it in 64 bits: tokens have 16 digits or more after a recovery or a restore.
public struct FencingToken: RawRepresentable, Hashable, Comparable, Sendable {
    /// The number.
    public let rawValue: UInt64

    /// A token from a number, as out of `HOLDFAST_TOKEN`.
    public init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Whether the first was given out before the second.
    public static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

extension FencingToken: CustomStringConvertible {
    /// The number in digits.
    public var description: String { String(self.rawValue) }
}
