public import HoldfastAPI

/// Operations on scheduled jobs, whose scheduled times are called ticks.
extension HoldfastClient {
    /// Returns the outcome of one tick.
    ///
    /// `time` is in RFC 3339 format, or a local time such as `02:30` in the job's time zone.
    ///
    /// - Throws: ``HoldfastError/Code/notFound`` if the job does not exist;
    ///   ``HoldfastError/Code/conflict`` if it has no schedule;
    ///   ``HoldfastError/Code/invalidRequest`` if `time` is invalid;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    public func tick(of key: String, at time: String) async throws(HoldfastError)
        -> ScheduleTickDocument
    {
        try await self.call(EndpointRequest(.explainTick, key).with(.tickTime, time))
    }

    /// Lists the retained ticks of a scheduled job and their outcomes, oldest first.
    ///
    /// - Throws: ``HoldfastError/Code/notFound`` if the job does not exist;
    ///   ``HoldfastError/Code/conflict`` if it has no schedule; ``HoldfastError/Code/unavailable``
    ///   if there is no quorum.
    public func tickHistory(of key: String) async throws(HoldfastError) -> TickHistory {
        try await self.call(EndpointRequest(.tickHistory, key))
    }

    /// Runs a scheduled job once, outside its schedule.
    ///
    /// - Throws: ``HoldfastError/Code/notFound`` if the job does not exist;
    ///   ``HoldfastError/Code/busy`` if a run is in progress or held;
    ///   ``HoldfastError/Code/conflict`` if the job is stopped or has no schedule;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    public func runNow(_ key: String) async throws(HoldfastError) -> ScheduledJobDocument {
        try await self.call(EndpointRequest(.runNow, key))
    }

    /// Runs a scheduled job once for a past tick, with further arguments, or both.
    ///
    /// `tick` is in RFC 3339 format, or a local time such as `02:30` in the job's time zone.
    ///
    /// - Throws: The errors of ``runNow(_:)``. ``HoldfastError/Code/conflict`` also if `tick` is no
    ///   past tick, or the job would ignore the arguments.
    @discardableResult
    public func runNow(_ key: String, at tick: String?, arguments: [String] = [])
        async throws(HoldfastError) -> ScheduledJobDocument
    {
        guard !arguments.isEmpty else {
            return try await self.call(EndpointRequest(.runNow, key).with(.pastTick, tick))
        }
        return try await self.call(
            EndpointRequest(.runWithArguments, key, body: RunArguments(arguments)).with(
                .pastTick, tick))
    }

    /// Pauses the schedule of a job.
    ///
    /// The pause lasts for `duration`, or until ``resumeSchedule(_:)`` if it is `nil`. Other users
    /// see `note` as the reason.
    ///
    /// - Throws: ``HoldfastError/Code/notFound`` if the job does not exist;
    ///   ``HoldfastError/Code/conflict`` if it has no schedule; ``HoldfastError/Code/unavailable``
    ///   if there is no quorum.
    @discardableResult
    public func pauseSchedule(_ key: String, for duration: Duration? = nil, note: String = "")
        async throws(HoldfastError) -> ScheduledJobDocument
    {
        try await self.call(
            EndpointRequest(.pauseSchedule, key).with(.pauseDuration, duration).with(
                .note, note.isEmpty ? nil : note))
    }

    /// Resumes a paused schedule.
    ///
    /// - Throws: ``HoldfastError/Code/notFound`` if the job does not exist;
    ///   ``HoldfastError/Code/conflict`` if it has no schedule; ``HoldfastError/Code/unavailable``
    ///   if there is no quorum.
    @discardableResult
    public func resumeSchedule(_ key: String) async throws(HoldfastError) -> ScheduledJobDocument {
        try await self.call(EndpointRequest(.resumeSchedule, key))
    }
}
