extension KeyDocument {
    /// The end of `reason` for a job in backoff.
    package static let backoffReason = "waiting to restart"
    /// The end of `reason` for a job that has reached its restart limit.
    package static let restartLimitReason = "restart limit reached; use 'holdfast start' to retry"
    /// The end of `reason` for a job that keeps ending at once with success.
    package static let loopReason = "not restarted in a loop; use 'holdfast start' to retry"

    /// The condition that a job waits for after a failed run, without a description of that failure.
    ///
    /// Output that already describes the last run uses this property, so that the failure appears
    /// only once.
    package var reasonAfterFailure: String? {
        guard self.last?.failed == true else { return nil }
        // Only `reason` tells whether such a job was given up as a loop, or at its restart limit.
        if self.waitCause == .restartLimit, self.last?.code == 0 { return nil }
        return [.backoff: Self.backoffReason, .restartLimit: Self.restartLimitReason][
            self.waitCause]
    }

    /// Whether the agent adds the failure to `reason`, because `last` does not describe it.
    package var addsFailureToReason: Bool {
        self.isTemplate || self.tasks != nil
            || [.overdue, .notStarted].contains(self.failure?.kind)
    }

    /// Whether `reason` already describes the failure.
    package var reasonHasFailure: Bool {
        self.addsFailureToReason || (self.warning != nil && self.warning == self.failure?.message)
            || ([.backoff, .restartLimit].contains(self.waitCause)
                && [.restarting, .restartLimit].contains(self.failure?.kind))
    }
}
