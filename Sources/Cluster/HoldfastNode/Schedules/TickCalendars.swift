import HoldfastCalendar
import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// Maintains the tick calendar of each scheduled key, and the time zone rules that the calendars
/// need.
struct TickCalendars: Sendable {
    /// A key's schedule, and its tick calendar once the time zone is loaded.
    private struct Entry: Sendable {
        /// The schedule, which shares its storage with the job's specification.
        let schedule: Indirect<JobSchedule>
        var calendar: TickCalendar?
        /// The fingerprint of the time zone rules that the calendar was computed with.
        var fingerprint: UInt64?
        /// The inputs from which the timer for the key's next tick was computed.
        var timerInputs: TimerInputs?

        var zone: String? { self.schedule.wrappedValue?.zone }
    }

    /// A time zone from the tz database, and the result of loading it on this host.
    private struct Zone: Sendable {
        var rules: TimeZoneRules?
        /// The reason why the zone could not be loaded, for operators.
        var failure: String?
        /// The number of keys whose schedule uses the zone.
        var keyCount = 0
    }

    /// The inputs that a tick timer depends on.
    ///
    /// The timer needs no update while they are unchanged.
    struct TimerInputs: Equatable, Sendable {
        var ballot: Ballot
        /// The version of the placement, or `nil` if the tick is too far away to be ranked.
        var placementVersion: UInt64?
        var clockVersion: UInt64
    }

    /// The maximum number of time zones in one clock message.
    ///
    /// It exceeds the size of the tz database, including aliases.
    static let zonesPerMessage = 2048
    private static let reloadInterval = Duration.seconds(60)
    /// The number of reload intervals after which successfully loaded zones are reloaded too,
    /// because tzdata may have been updated.
    private static let roundsPerFullReload: UInt64 = 60
    private static let recentLimit = 1024

    private var entries = SortedMap<Key, Entry>()
    /// Recently computed calendars, whose storage the calendars of equal schedules share.
    ///
    /// It is cleared when it is full.
    private var recent: [Indirect<JobSchedule>: TickCalendar] = [:]
    private var zones: [String: Zone] = [:]
    private var unreadableByPeer: [HostName: [String]] = [:]
    /// The fingerprints of the time zones in use, limited to the number that fits into one clock
    /// message.
    private(set) var zoneFingerprints: [TimeZoneFingerprint] = []
    /// The number of reload rounds so far.
    private var rounds: UInt64 = 0

    var isEmpty: Bool { self.entries.isEmpty }

    /// Returns the tick calendar of a key, or `nil` if this host cannot compute it.
    subscript(key: Key) -> TickCalendar? { self.entries[key]?.calendar }

    func keys(after last: Key?, limit: Int) -> [Key] {
        self.entries.keys(after: last, limit: limit)
    }

    /// Returns whether a key's timer was set for a tick that is too far away to be ranked.
    func isDormant(_ key: Key) -> Bool {
        self.entries[key]?.timerInputs.map { $0.placementVersion == nil } ?? false
    }

    func rules(of zone: String) -> TimeZoneRules? { self.zones[zone]?.rules }

    // MARK: Keys

    /// Sets a key's schedule to that of its job, or removes it if there is none.
    mutating func setSchedule(_ key: Key, of spec: JobSpec?, _ outbox: inout Outbox) {
        guard let schedule = spec?.$schedule, let zone = schedule.wrappedValue?.zone else {
            return self.remove(key, &outbox)
        }
        let before = self.entries[key]
        guard before?.schedule != schedule else { return }
        if self.isEmpty { outbox.setTimer(.reloadTimeZones, after: Self.reloadInterval) }
        if before != nil { outbox.add(.calendarChanged(key, nil)) }
        self.entries[key] = Entry(schedule: schedule)
        if self.zones[zone] == nil { outbox.add(.loadTimeZone(zone)) }
        self.zones[zone, default: Zone()].keyCount += 1
        if let zone = before?.zone { self.releaseZone(zone) }
        self.compile(key, &outbox)
    }

    private mutating func remove(_ key: Key, _ outbox: inout Outbox) {
        guard let zone = self.entries[key]?.zone else { return }
        self.entries[key] = nil
        if self.isEmpty { self.recent = [:] }
        self.releaseZone(zone)
        outbox.timers.cancel(.tick(key))
        outbox.add(.calendarChanged(key, nil))
    }

    /// Releases one key's reference to a time zone, and removes the zone with its last reference.
    private mutating func releaseZone(_ name: String) {
        self.zones[name]?.keyCount -= 1
        guard self.zones[name]?.keyCount == 0 else { return }
        self.zones[name] = nil
        self.updateFingerprints()
    }

    private mutating func compile(_ key: Key, _ outbox: inout Outbox) {
        guard let stored = self.entries[key]?.schedule, let schedule = stored.wrappedValue,
            let zone = self.rules(of: schedule.zone)
        else { return }
        self.entries[key]?.fingerprint = zone.fingerprint
        do throws(ScheduleSyntaxError) {
            var calendar = try TickCalendar(schedule, key: key, zone: zone)
            if self.recent.count >= Self.recentLimit { self.recent = [:] }
            if let other = self.recent[stored] { calendar.shareStorage(with: other) }
            self.recent[stored] = calendar
            self.entries[key]?.calendar = calendar
            outbox.add(.calendarChanged(key, calendar))
            // The existing timer was computed from the old rules.
            self.entries[key]?.timerInputs = nil
        } catch {
            outbox.warnOnce(
                "this host cannot run job '\(key)' because this version cannot parse "
                    + "its schedule: \(error.reason)")
        }
    }

    /// Recomputes a key's tick calendar if the rules of its time zone have changed.
    mutating func recompileIfStale(_ key: Key, _ outbox: inout Outbox) {
        guard let entry = self.entries[key], let zone = entry.zone.flatMap(self.rules),
            entry.fingerprint != zone.fingerprint
        else { return }
        self.compile(key, &outbox)
    }

    /// Records the inputs of the timer for a key's next tick.
    ///
    /// - Returns: Whether the inputs have changed.
    mutating func record(_ inputs: TimerInputs, of key: Key) -> Bool {
        guard self.entries[key]?.timerInputs != inputs else { return false }
        self.entries[key]?.timerInputs = inputs
        return true
    }

    // MARK: Time zones

    /// Records the driver's result of loading a time zone.
    ///
    /// - Returns: Whether the times of ticks may have changed.
    mutating func didLoadZone(
        _ name: String, _ rules: TimeZoneRules?, failure: String?, _ outbox: inout Outbox
    ) -> Bool {
        guard let known = self.zones[name] else { return false }
        if let before = known.rules {
            // A zone keeps its rules while its file is unreadable, because the file may be in the
            // middle of an update.
            guard let rules, rules.fingerprint != before.fingerprint else { return false }
        }
        self.zones[name]?.rules = rules
        self.zones[name]?.failure = failure
        if let failure { outbox.warnOnce("cannot read the time zone \(name): \(failure)") }
        self.updateFingerprints()
        return true
    }

    /// Recomputes the fingerprints of the zones, sorted by name and limited to one clock message.
    private mutating func updateFingerprints() {
        let known = self.zones.compactMap { name, zone in
            (zone.rules?.fingerprint ?? zone.failure.map { _ in TimeZoneFingerprint.unreadable })
                .map { TimeZoneFingerprint(name: name, fingerprint: $0) }
        }
        self.zoneFingerprints = Array(
            known.sorted { $0.name < $1.name }.prefix(Self.zonesPerMessage))
    }

    /// Reloads time zones, because tzdata may have been installed or updated.
    mutating func reloadZones(_ outbox: inout Outbox) {
        guard !self.isEmpty else { return }
        outbox.setTimer(.reloadTimeZones, after: Self.reloadInterval)
        self.rounds += 1
        let isDue = self.rounds.isMultiple(of: Self.roundsPerFullReload)
        for name in self.zones.keys.sorted() where isDue || self.rules(of: name) == nil {
            outbox.add(.loadTimeZone(name))
        }
    }

    /// Records which time zones a peer cannot load, according to its latest fingerprints.
    mutating func recordZones(_ zones: [TimeZoneFingerprint], of host: HostName) {
        let names = zones.filter { $0.fingerprint == TimeZoneFingerprint.unreadable }.map(\.name)
        self.unreadableByPeer[host] = names.isEmpty ? nil : names
    }

    /// Returns the hosts that are known to have failed to load each time zone.
    func hostsWithoutZones(localHost: HostName) -> [String: Set<HostName>] {
        var hosts: [String: Set<HostName>] = [:]
        for (name, zone) in self.zones where zone.rules == nil && zone.failure != nil {
            hosts[name] = [localHost]
        }
        for (host, names) in self.unreadableByPeer {
            for name in names { hosts[name, default: []].insert(host) }
        }
        return hosts
    }

    /// Warnings for operators about the time zones that this host cannot load.
    var warnings: [String] {
        self.zones.sorted { $0.key < $1.key }.filter { $0.value.rules == nil }.map { name, zone in
            "this host cannot read the time zone \(name), so it does not run jobs "
                + "scheduled in that zone: " + (zone.failure ?? "not loaded yet")
        }
    }
}
