import func Glibc.strerror

/// The messages of Linux error numbers, for the modules that do not use swift-system.
package enum ErrnoText {
    /// Returns the message of strerror(3), which is English because no program sets a locale for messages.
    package static func text(_ number: Int32) -> String { String(cString: strerror(number)) }
}
