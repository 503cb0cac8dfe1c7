internal import Glibc

/// The work that `holdfast` has begun when it executes `holdfast-cli` to finish a command.
///
/// `holdfast-cli` runs the command from the start. It reads the response from `connection` instead
/// of sending its first request, and it uses `child` instead of forking.
package struct Handoff: Sendable {
    /// The path of the agent's socket and the connection to it, if a request was sent.
    ///
    /// No part of the response has been consumed.
    package var connection: (path: String, descriptor: CInt)?
    var childFields: [Int32] = []

    /// The child of `holdfast lock`, if it was forked.
    package var child: SuspendedChild? { SuspendedChild(fields: self.childFields) }

    /// The environment variable, whose value is `PID CONNECTION CHILD-FIELD...:PATH`.
    private static let variable = "HOLDFAST_HANDOFF"

    /// Stores the handoff in the environment, and keeps its descriptors open across an exec.
    func export() {
        guard self.connection != nil || self.child != nil else { return }
        let numbers = [getpid(), self.connection?.descriptor ?? -1] + self.childFields
        let text = numbers.map { String($0) }.joined(separator: " ")
        // Without the variable, `holdfast-cli` would send the request again.
        if setenv(Self.variable, text + ":" + (self.connection?.path ?? ""), 1) != 0 { abort() }
        self.setDescriptorFlags(0)
    }

    /// Removes the handoff from the environment and returns it.
    ///
    /// The result is empty unless this same process has exported a handoff.
    package static func take() -> Handoff {
        guard let text = getenv(Self.variable).map({ String(cString: $0) }) else { return Self() }
        unsetenv(Self.variable)
        let head = text.utf8.prefix { $0 != UInt8(ascii: ":") }
        let numbers = head.split(separator: UInt8(ascii: " ")).compactMap { Int32(Substring($0)) }
        guard numbers.count >= 2, numbers[0] == getpid() else { return Self() }
        let path = String(decoding: text.utf8.dropFirst(head.count + 1), as: UTF8.self)
        let handoff = Self(
            connection: numbers[1] < 0 ? nil : (path, numbers[1]),
            childFields: Array(numbers[2...]))
        handoff.setDescriptorFlags(FD_CLOEXEC)
        return handoff
    }

    private func setDescriptorFlags(_ flags: CInt) {
        let descriptors = [self.connection?.descriptor ?? -1] + (self.child?.descriptors ?? [])
        for descriptor in descriptors where descriptor >= 0 {
            _ = fcntl(descriptor, F_SETFD, flags)
        }
    }
}
