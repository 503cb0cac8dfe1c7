/// The name of the Unix socket on which `holdfast-run` serves the pipes of a run.
///
/// Only the agent's user can open the socket. The name is random, so that clusters can share a
/// machine.
package struct AttachSocketName: Equatable, Sendable {
    package let number: UInt64

    package init(number: UInt64) { self.number = number }

    /// Creates the name for the run with `token` of a job with the given `RunPlan.attachSecret`.
    package init(secret: UInt64, token: Token) {
        self.number = StableHash.mix(secret ^ StableHash.mix(token))
    }

    /// The prefix of every `fileName`.
    package static let prefix = "attach-"

    /// The name of the socket in one of `RunPlan.socketDirectories`.
    package var fileName: String { Self.prefix + String(self.number, radix: 16) }
}
