internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore

/// The option of the commands that print what a host knows, even if it has no quorum.
struct StaleOption: ParsableArguments {
    @Flag(
        name: .customLong("stale"),
        help: "Accept this host's cached copy, which may be out of date without a quorum.")
    var isSet = false

    /// Calls `body` to print a current answer, or else the cached one, after which the command fails.
    func print(_ body: (_ isStale: Bool) throws -> Void) throws {
        guard !self.isSet else { return try body(true) }
        do {
            try body(false)
        } catch var failure as APIFailure where failure.status == 503 {
            CommandDeadline.restart()
            do {
                try body(true)
            } catch is APIFailure {
                throw failure
            } catch {
                // The verdict on an old answer is worth nothing.
            }
            failure.document.message = "this answer may be out of date"
            failure.document.hint = "run the command on another host, or add --stale to accept it"
            throw failure
        }
    }
}
