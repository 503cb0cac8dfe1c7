package import HoldfastCore

/// What `holdfast run-now` has asked for with `--at` or with arguments (C7).
package struct ManualRun: Hashable, Sendable {
    /// The part that the history keeps.
    ///
    /// Every user may read the history, so it has no arguments.
    package struct Summary: Hashable, Sendable {
        package var tick: WallTime?
        package var hasArguments: Bool
        package var isBackfill: Bool
    }

    /// The maximum total size of the arguments.
    package static let argumentBytes = 16 * 1024
    package static let argumentCount = 256

    /// The past tick that the job gets in `HOLDFAST_TICK`, in place of the time of the request.
    package var tick: WallTime?
    @ByteEqual package var arguments: [String]
    /// The role of the client that has chosen the arguments (G24).
    package var role: JobRole
    /// Whether the run says nothing about the job's health, and releases no dependent.
    ///
    /// That is a run with arguments, or for a tick before the latest.
    package var isBackfill: Bool

    package init(
        tick: WallTime? = nil, arguments: [String] = [], role: JobRole = .administrator,
        isBackfill: Bool = false
    ) {
        (self.tick, self.role) = (tick, arguments.isEmpty ? .administrator : role)
        self.arguments = arguments
        self.isBackfill = isBackfill || !arguments.isEmpty
    }

    package var summary: Summary {
        Summary(tick: self.tick, hasArguments: !self.arguments.isEmpty, isBackfill: self.isBackfill)
    }

    /// Returns the job that this run launches.
    ///
    /// If the job has since got a command that would ignore the arguments, the launch fails.
    package func job(_ spec: JobSpec) -> JobSpec {
        guard !self.arguments.isEmpty else { return spec }
        var job =
            spec.adding(self.arguments)
            ?? JobSpec(command: QueuePolicy.placeholderCommand, user: spec.user)
        // mutant g24ArgumentsLimitRights: spec.role
        job.role = min(spec.role, self.role)
        return job
    }
}

extension ScheduleState {
    /// The maximum number of backfills in a history, which do not count toward its limit.
    package static let keptBackfillCount = 50

    /// The outcomes from which the job's health follows.
    package var outcomesWithoutBackfills: [TickOutcome] {
        self.outcomes.contains(where: \.isBackfill)
            ? self.outcomes.filter { !$0.isBackfill } : self.outcomes
    }

    /// The last of those outcomes.
    package var latestOutcome: TickOutcome? { self.outcomes.last { !$0.isBackfill } }

    /// Returns whether a tick after `tick` has been decided.
    func hasDecidedTick(after tick: WallTime) -> Bool {
        self.pendingTicks.contains { $0 > tick }
            || self.outcomes.contains { !$0.isManual && $0.count > 0 && $0.last > tick }
    }
}

extension KeyRecord {
    /// The record without a backfill that is in progress, which must neither cause nor clear an alert.
    package var withoutBackfill: KeyRecord {
        guard self.schedule?.run?.isBackfill == true else { return self }
        var record = self
        (record.holder, record.delay) = (nil, .zero)
        record.schedule?.run = nil
        return record
    }
}

extension ByteCodec<ManualRun> {
    package static let manualRun = Self { writer, run in
        writer.write(run.tick) { $0.write($1) }
        writer.write(list: run.arguments) { $0.write($1) }
        writer.write(run.role.rawValue)
        writer.write(run.isBackfill)
    } read: { (r) throws(WireFormatError) in
        var run = ManualRun(
            tick: try r.optional { (r) throws(WireFormatError) in try r.wallTime() })
        run.arguments = try r.list(limit: ManualRun.argumentCount) { (r) throws(WireFormatError) in
            try r.text(limit: ManualRun.argumentBytes)
        }
        (run.role, run.isBackfill) = (try r.tag(), try r.bool())
        return run
    }
}
