package import HoldfastCore

extension APIFailure {
    /// Returns the refusal to restart a scheduled job, which would cut a run short and repeat its work.
    package static func restart(ofScheduledJob key: Key) -> APIFailure {
        APIFailure(
            status: 409, summary: "cannot restart '\(key)'",
            why: "it is a scheduled job, and each of its runs starts afresh",
            next: "end a run with 'holdfast stop \(shell: key) --keep-schedule', and start one "
                + "with 'holdfast run-now \(shell: key)'; nothing was changed", exit: .badData)
    }
}
