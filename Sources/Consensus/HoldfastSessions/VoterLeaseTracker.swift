package import HoldfastCore

/// A voter's side of the lease protocol: the lease timer and the latest session record of every
/// host.
///
/// The voter rejects the expiry of a session while its timer runs, and rejects heartbeats once it
/// has accepted a close. This one value makes both decisions, on one thread and in order of arrival
/// (S2 °).
///
/// Source: Gray and Cheriton, "Leases" (1989). Here each voter keeps its own timer, and a lease
/// ends only when consensus closes the session.
package struct VoterLeaseTracker: Hashable, Sendable {
    package enum HeartbeatResponse: Equatable, Sendable {
        case acknowledged
        /// The heartbeat is not newer than the last one that this voter received (S4).
        case stale
        /// This voter has accepted a record in which the epoch is closed or belongs to another
        /// process.
        case refused(SessionRecord)
    }

    /// A request to renew the lease of a session.
    package struct Heartbeat: Hashable, Sendable {
        package var epoch: Epoch
        package var nonce: Nonce
        /// The number that the guard assigned to the sending agent (S11).
        package var agentNumber: UInt64
        package var sequence: UInt64
        package var leaseDuration: Duration

        package init(
            epoch: Epoch, nonce: Nonce, agentNumber: UInt64, sequence: UInt64,
            leaseDuration: Duration
        ) {
            self.epoch = epoch
            self.nonce = nonce
            self.agentNumber = agentNumber
            self.sequence = sequence
            self.leaseDuration = leaseDuration
        }
    }

    private struct Timer: Hashable, Sendable {
        var epoch: Epoch
        var nonce: Nonce
        var agentNumber: UInt64
        var sequence: UInt64
        var startedAt: ClockReading
        var duration: Duration

        func remaining(at now: ClockReading) -> Duration {
            self.duration - now.voterElapsed(since: self.startedAt)
        }
    }

    private struct Entry: Hashable, Sendable {
        /// The latest session record that this voter has accepted.
        ///
        /// It takes effect before its write is durable.
        var record: SessionRecord?
        var timer: Timer?
    }

    private var entries: [HostName: Entry] = [:]
    private let startedAt: ClockReading
    private let quarantine: Duration
    /// The lease duration (T) of the current configuration.
    package var leaseDuration: Duration

    /// Creates a voter without any running lease timers.
    ///
    /// - Parameters:
    ///   - records: The accepted session records, loaded from disk.
    ///   - startedAt: The time at which this voter started.
    ///   - leaseDuration: The lease duration (T) of the current configuration.
    ///   - quarantine: How long after its start this voter expires no session (S7, M8). It is at least T.
    package init(
        records: [HostName: SessionRecord], startedAt: ClockReading, leaseDuration: Duration,
        quarantine: Duration = .zero
    ) {
        self.startedAt = startedAt
        self.leaseDuration = leaseDuration
        self.quarantine = max(quarantine, leaseDuration)
        self.entries = records.mapValues { Entry(record: $0, timer: nil) }
    }

    /// Keeps the lease timers across a reconfiguration to the same voters (M8).
    ///
    /// - Parameter records: The session records from state transfer. A close among them makes this
    ///   voter reject the session's heartbeats (M6).
    package mutating func activate(with records: [HostName: SessionRecord]) {
        for (host, record) in records { self.entries[host, default: Entry()].record = record }
    }

    /// Handles a heartbeat from `host`.
    ///
    /// The lease timer starts before the acknowledgment is sent (S4).
    package mutating func receive(
        _ heartbeat: Heartbeat, of host: HostName, at now: ClockReading
    ) -> HeartbeatResponse {
        var entry = self.entries[host] ?? Entry()
        if let record = entry.record, self.isRefused(heartbeat, by: record) {
            return .refused(record)
        }
        if let timer = entry.timer {
            if heartbeat.epoch < timer.epoch { return .stale }
            if heartbeat.epoch == timer.epoch {
                guard heartbeat.nonce == timer.nonce else {
                    return entry.record.map { .refused($0) } ?? .stale
                }
                let last = (timer.agentNumber, timer.sequence)
                // mutant s4StaleIsIgnored: true
                guard (heartbeat.agentNumber, heartbeat.sequence) > last else { return .stale }
            }
        }
        // mutant s4LongerLeaseApplies: self.leaseDuration
        let duration = max(heartbeat.leaseDuration, self.leaseDuration)
        // mutant s4HeartbeatArmsTimer: return .acknowledged
        entry.timer = Timer(
            epoch: heartbeat.epoch, nonce: heartbeat.nonce,
            agentNumber: heartbeat.agentNumber, sequence: heartbeat.sequence, startedAt: now,
            duration: Self.extend(entry.timer, of: heartbeat.epoch, to: duration, at: now))
        self.entries[host] = entry
        invariant(
            self.refusesExpiry(of: host, epoch: heartbeat.epoch, at: now),
            "S4: a timer protects every acknowledged heartbeat")
        if let record = entry.record, record.epoch >= heartbeat.epoch {
            invariant(
                record.isOpen && (record.epoch, record.nonce) == (heartbeat.epoch, heartbeat.nonce),
                "S2, S12: only the accepted open session is renewed")
        }
        return .acknowledged
    }

    /// Returns the duration of a restarted timer, which never ends earlier than before (M19).
    private static func extend(
        _ timer: Timer?, of epoch: Epoch, to duration: Duration, at now: ClockReading
    ) -> Duration {
        guard let timer, timer.epoch == epoch else { return duration }
        // mutant m19TimerNeverShortens: duration
        return max(duration, timer.remaining(at: now))
    }

    /// Returns whether `record` rules out the heartbeat, because its epoch is closed or is open
    /// under another nonce (S2 °).
    private func isRefused(_ heartbeat: Heartbeat, by record: SessionRecord) -> Bool {
        if record.proves(closed: heartbeat.epoch) {
            // mutant s2CloseBlocksHeartbeats: false
            return true
        }
        guard heartbeat.epoch == record.epoch else { return false }
        // S12: a different nonce means another process with the same host name.
        // mutant s12SessionNonceMatches: false
        return heartbeat.nonce != record.nonce
    }

    /// Returns whether this voter must currently reject a proposal that expires the session (S2,
    /// S7).
    package func refusesExpiry(of host: HostName, epoch: Epoch, at now: ClockReading) -> Bool {
        // S7: a voter that has just started has lost its timers.
        if self.isQuarantined(at: now) { return true }
        // mutant s2TimerBlocksExpiry: false
        guard let timer = self.entries[host]?.timer, timer.epoch >= epoch else { return false }
        return self.elapsed(since: timer.startedAt, at: now) < timer.duration
    }

    /// Returns whether this voter has started so recently that it may not expire any session (S7).
    package func isQuarantined(at now: ClockReading) -> Bool {
        // mutant s7Quarantine: false
        self.elapsed(since: self.startedAt, at: now) < self.quarantine
    }

    /// Returns a lower bound on the time that has elapsed since `start` (S8).
    private func elapsed(since start: ClockReading, at now: ClockReading) -> Duration {
        // mutant s8VoterUsesSlowerClock: now.holderElapsed(since: start)
        now.voterElapsed(since: start)
    }

    /// Records an accepted session record, which governs heartbeats immediately, even before it is
    /// durable.
    ///
    /// An open record allows heartbeats with exactly its epoch and nonce. It also starts the lease
    /// timer, so that the session cannot expire before its first heartbeat arrives.
    package mutating func didAccept(
        _ record: SessionRecord, of host: HostName, at now: ClockReading
    ) {
        var entry = self.entries[host] ?? Entry()
        entry.record = record
        if record.isOpen, (entry.timer?.epoch ?? 0) <= record.epoch {
            let isSame = entry.timer?.epoch == record.epoch && entry.timer?.nonce == record.nonce
            entry.timer = Timer(
                epoch: record.epoch, nonce: record.nonce,
                agentNumber: isSame ? entry.timer?.agentNumber ?? 0 : 0,
                sequence: isSame ? entry.timer?.sequence ?? 0 : 0, startedAt: now,
                duration: Self.extend(
                    entry.timer, of: record.epoch, to: self.leaseDuration, at: now))
        }
        self.entries[host] = entry
    }

    /// Returns the sessions that this voter considers open and whose lease timer has elapsed.
    package func expired(at now: ClockReading) -> [(host: HostName, epoch: Epoch, nonce: Nonce)] {
        guard !self.isQuarantined(at: now) else { return [] }
        // Most entries may belong to former hosts, so only open sessions are sorted.
        let open = self.entries.compactMap { $0.value.record?.isOpen == true ? $0.key : nil }
        return open.sorted().compactMap { host in
            guard let record = self.entries[host]?.record,
                !self.refusesExpiry(of: host, epoch: record.epoch, at: now)
            else { return nil }
            return (host, record.epoch, record.nonce)
        }
    }

    /// Returns the time until another session may expire, or `nil` if none can expire without a
    /// further event.
    package func nextExpiry(after now: ClockReading) -> Duration? {
        let quarantine = self.quarantine - now.voterElapsed(since: self.startedAt)
        if quarantine > .zero { return quarantine }
        return self.entries.values.compactMap { entry -> Duration? in
            guard let timer = entry.timer, entry.record?.isOpen ?? true else { return nil }
            let remaining = timer.remaining(at: now)
            return remaining > .zero ? remaining : nil
        }.min()
    }

    /// Returns the session record by which this voter judges the heartbeats of `host`.
    package func record(of host: HostName) -> SessionRecord? { self.entries[host]?.record }

    /// Returns the time at which this voter last restarted the lease timer of `host`, for display.
    package func lastHeard(_ host: HostName) -> ClockReading? {
        self.entries[host]?.timer?.startedAt
    }
}
