extension KeyDocument {
    /// The suffix of `reason` for a job in backoff.
    package static let backoffReason = "waiting to restart"
    /// The suffix of `reason` for a job that has reached its restart limit.
    package static let restartLimitReason = "restart limit reached; use 'holdfast start' to retry"

    /// The part of `reason` that follows the description of the last run's failure, or `nil` if
    /// `reason` has another form.
    ///
    /// Output that already describes the last run uses this property, so that the failure appears
    /// only once.
    package var reasonAfterFailure: String? {
        [Self.backoffReason, Self.restartLimitReason].first {
            self.reason?.hasSuffix("; " + $0) == true
        }
    }
}
