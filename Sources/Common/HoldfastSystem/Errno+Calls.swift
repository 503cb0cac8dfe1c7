import Glibc
import HoldfastCore
package import SystemPackage

extension Errno {
    /// The current value of `errno`.
    package static var last: Errno { Errno(rawValue: errno) }

    /// The system's message with a lowercase first letter, for use inside another message.
    package var fragment: String { ErrorMessageFragment.of(self.description) }

    /// Checks the result of a system call that swift-system does not wrap.
    ///
    /// - Throws: The current `errno` if `result` is negative.
    package static func check(_ result: CInt) throws(Errno) {
        guard result >= 0 else { throw .last }
    }

    /// Runs system calls, and restores the error type that swift-system leaves undeclared.
    ///
    /// - Throws: The `Errno` that `calls` throws, or `ioError` for any other error.
    package static func catching<Value>(_ calls: () throws -> Value) throws(Errno) -> Value {
        do { return try calls() } catch { throw error as? Errno ?? .ioError }
    }
}
