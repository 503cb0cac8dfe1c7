import HoldfastCore

/// An error in encoding or decoding a frame of the guard's protocol, or the guard's serialized
/// state machine.
package enum GuardFrameError: Error, Hashable, Sendable, CustomStringConvertible {
    case unknownVersion(UInt8)
    case unknownOpcode(UInt8)
    /// The input ended in the middle of a field.
    case truncated
    /// The given number of bytes remained after the last field.
    case trailingBytes(Int)
    case tooLong(GuardFrameField)
    /// The field has an invalid value.
    case invalid(GuardFrameField)
    /// A continuation frame arrived unexpectedly, or another frame arrived in its place.
    case outOfOrder

    /// Converts an error of the byte reader that occurred in `field`.
    init(_ error: WireFormatError, in field: GuardFrameField) {
        switch error {
        case .truncated: self = .truncated
        case .tooLarge: self = .tooLong(field)
        case .trailing, .unknown, .badText: self = .invalid(field)
        }
    }

    package var description: String {
        switch self {
        case .unknownVersion(let version): "unknown frame version \(version)"
        case .unknownOpcode(let opcode): "unknown frame type \(opcode)"
        case .truncated: "the frame is truncated"
        case .trailingBytes(let count):
            "the frame has \(count) trailing \(count == 1 ? "byte" : "bytes")"
        case .tooLong(let field): "the \(field.rawValue) is too long"
        case .invalid(let field): "the \(field.rawValue) is not valid"
        case .outOfOrder: "a part of the frame arrived out of order"
        }
    }
}

/// The field of a frame or serialized state machine that a `GuardFrameError` refers to.
package enum GuardFrameField: String, Hashable, Sendable {
    case frame, key, token, epoch, text, arguments, environment
    case duration, time, groups, runs
    case signal, action, reason, step, status, cause, containment
    case state, users
}
