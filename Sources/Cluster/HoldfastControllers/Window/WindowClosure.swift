package import HoldfastCore
package import HoldfastRecords

/// The jobs that the close of a maintenance window has freed, and the ticks that the window has cost (C40).
package struct WindowClosure: Equatable, Sendable {
    /// The jobs that the window had paused or stopped, each after its dependencies.
    package private(set) var jobs: [Key] = []
    /// The ticks that were due in the window and will not run.
    package private(set) var unrun: [Key: [TickOutcome]] = [:]
    /// The jobs among those whose latest tick can still run.
    package private(set) var hasLaterTick: Set<Key> = []
    package private(set) var blocked: [Key: BlockedTicks] = [:]
    /// The tick of each job whose run the window's stop has ended.
    package private(set) var cutShort: [Key: WallTime] = [:]

    /// Compares the records from before the close with what the scheduler will make of the present ones.
    init(of held: [Key: KeyRecord], _ cache: ClusterCache, at now: WallTime) {
        var forecast = Forecast(cache: cache)
        let order = held.keys.sorted().map {
            (key: $0, dependencies: held[$0]?.job?.spec.dependencies ?? [])
        }
        self.jobs = order.dependencyLevels.flatMap { $0.sorted() }.map { order[$0].key }
        for key in self.jobs {
            guard let before = held[key], before.isScheduled,
                let record = cache.knownRecord(of: key)
            else { continue }
            let (after, blocked) = record.afterDueTicks(of: key, at: now, in: forecast)
            forecast.records[key] = after
            // The later steps of the chain need the same repair.
            if let blocked { forecast.records[key]?.schedule?.decidedThrough = blocked.ticks.last }
            self.blocked[key] = blocked
            let known = Set(before.schedule?.outcomes ?? [])
            let unrun = (after.schedule?.outcomes ?? []).filter {
                $0.isUnrun && !known.contains($0)
            }
            if let last = unrun.map(\.last).max() {
                self.unrun[key] = unrun
                if forecast.calendar(of: key)?.next(after: last).map({ $0 <= now }) == true {
                    self.hasLaterTick.insert(key)
                }
            }
            self.cutShort[key] = before.tickCutShortByWindow
        }
    }
}

/// The cache, with the records that the scheduler is about to write.
private struct Forecast: JobLookup {
    let cache: ClusterCache
    var records: [Key: KeyRecord] = [:]

    func knownRecord(of key: Key) -> KeyRecord? {
        self.records[key] ?? self.cache.knownRecord(of: key)
    }

    func calendar(of key: Key) -> TickCalendar? {
        self.knownRecord(of: key)?.job?.spec.schedule.flatMap {
            self.cache.calendar(of: key, with: $0)
        }
    }

    func candidate(_ host: HostName) -> PlacementOrder.Candidate? { self.cache.candidate(host) }
    func hasOpenSession(_ host: HostName) -> Bool { self.cache.hasOpenSession(host) }
    func hasEnded(_ session: SessionID) -> Bool { self.cache.hasEnded(session) }
}

extension TickOutcome {
    /// Whether these ticks have not run, although no user has paused or stopped their job by name.
    fileprivate var isUnrun: Bool {
        switch self.kind {
        case .ended, .redefined, .missed(.paused), .missed(.stopped), .skipped(.stopped): false
        case .missed, .skipped: !self.isManual
        }
    }
}
