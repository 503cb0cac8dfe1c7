/// A broken rule of `internals/rules`, which is always a bug in Holdfast.
///
/// The state machines assert their rules in every build, in one of two ways:
///
/// - Consensus, leases and storage call ``invariant(_:_:file:line:)``, which stops the process,
///   because continuing could spread corrupt state to other hosts.
/// - Supervision calls ``init(unless:_:)`` and returns the violation in an effect, because stopping
///   would end the jobs of the host. The driver logs it, and the simulator fails.
///
/// A condition must depend only on state that the host has produced or validated itself. Input
/// from a peer, a user or a disk is rejected where it enters, and is never asserted.
@usableFromInline
package struct InvariantViolation: Hashable, Sendable, CustomStringConvertible {
    /// The rule's number and the broken condition, such as `P3: a promise never decreases`.
    package let rule: String

    @usableFromInline
    package var description: String { "invariant violated: \(self.rule)" }

    @usableFromInline
    package init(rule: String) {
        self.rule = rule
    }

    /// Creates a violation of `rule`, or returns `nil` if `condition` holds.
    @inlinable
    package init?(unless condition: Bool, _ rule: @autoclosure () -> String) {
        if condition { return nil }
        self.init(rule: rule())
    }
}

/// Prints `rule` to standard error and crashes the process, unless `condition` holds.
///
/// `precondition` is not a substitute, because release builds omit its message.
@inlinable
package func invariant(
    _ condition: Bool, _ rule: @autoclosure () -> String,
    file: StaticString = #fileID, line: UInt = #line
) {
    if condition { return }
    fatalError(InvariantViolation(rule: rule()).description, file: file, line: line)
}
