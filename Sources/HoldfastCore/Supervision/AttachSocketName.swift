/// The name of the abstract Unix socket on which `holdfast-run` serves the pipes of a run.
///
/// Abstract sockets have no permissions, so each side checks the credentials of the other. The name
/// is unpredictable, so that no other user can bind it first.
package struct AttachSocketName: Equatable, Sendable {
    package let number: UInt64

    package init(number: UInt64) { self.number = number }

    /// Creates the name for the run with `token` of a job with the given `RunPlan.attachSecret`.
    package init(secret: UInt64, token: Token) {
        self.number = StableHash.mix(secret ^ StableHash.mix(token))
    }

    /// The start of `sun_path`, whose remaining bytes are zero and belong to the name.
    package var bytes: [UInt8] {
        [0] + Array("holdfast-attach/\(String(self.number, radix: 16))".utf8)
    }
}
