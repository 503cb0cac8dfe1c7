import CHoldfastLinux
package import HoldfastCore

/// A failed system call and its `errno` value.
package struct SystemCallFailure: UserFacingError, Equatable {
    package let call: StaticString
    package let errorNumber: Int32

    package init(call: StaticString, errorNumber: Int32) {
        self.call = call
        self.errorNumber = errorNumber
    }

    package var summary: String { "cannot call \(self.call)" }
    package var why: String { Self.text(of: self.errorNumber) }
    package var next: String { "see \(self.call)(2) for error \(self.errorNumber)" }
    package var exitStatus: ExitStatusCode { .system }

    /// Returns the system's description of an `errno` value.
    package static func text(of errorNumber: Int32) -> String {
        String(cString: holdfast_error_text(errorNumber))
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.errorNumber == right.errorNumber && left.call.description == right.call.description
    }

    /// Converts the `-errno` convention of `CHoldfastLinux` to a thrown error, and returns any
    /// other result.
    @discardableResult
    package static func check(
        _ call: StaticString, _ result: Int32
    ) throws(SystemCallFailure) -> Int32 {
        guard result >= 0 else { throw SystemCallFailure(call: call, errorNumber: -result) }
        return result
    }
}
