import HoldfastCore
import HoldfastRecords

/// Computes the cluster time, which is the median of the wall clocks of the reachable hosts.
///
/// Schedules use the cluster time. A host whose wall clock was stepped follows the other hosts,
/// provided that a majority of clocks agree. If the clocks are evenly split, the earlier time is
/// used so that no tick runs early.
///
/// A host that does not know the clocks of a majority neither decides ticks nor declares schedules.
/// Safety does not depend on any clock, because each tick is decided exactly once (C7).
struct ClusterClock: Sendable {
    /// A user request that is deferred until this host knows the cluster time.
    struct DeferredRequest: Equatable, Sendable {
        enum Action: Equatable, Sendable {
            case schedule(Key, RequestedJobChange)
            case drain(HostName, for: Duration)
            case time
        }

        var id: RequestID
        var action: Action
    }

    /// The age at which a sample of a peer's clock is ignored.
    private static let maximumSampleAge = Duration.seconds(10)
    private static let peerLimit = 16
    private static let broadcastInterval = Duration.seconds(1)
    /// The number of broadcasts after which a voter sends its clock to all hosts again.
    private static let broadcastsPerRound = 30
    /// How long a deferred request waits for the clocks of the other hosts.
    private static let responseTimeout = Duration.seconds(1)
    /// The largest change of the cluster time that does not reschedule existing timers.
    private static let toleranceMilliseconds: Int64 = 100

    private let settings: NodeSettings
    private var peers: [HostName: PeerClockSamples] = [:]
    /// The monotonic time at which this host started to request the clocks of its peers.
    private var requestedAtNanoseconds: Int64?
    /// The range of clock offsets, in milliseconds, that were used to set timers since all timers
    /// were last rescheduled.
    private var timerOffsetsMilliseconds: ClosedRange<Int64>?
    /// The number of times that all timers were rescheduled because the cluster time changed.
    private(set) var changeCount: UInt64 = 0
    private var broadcastCount = 0
    private var requests: [DeferredRequest] = []
    /// The voter of an external store, which computes the cluster time for all hosts.
    ///
    /// The others hear only from it, and of two clocks either may be wrong.
    var timekeeper: HostName?

    init(settings: NodeSettings) { self.settings = settings }

    // MARK: Reading the cluster time

    /// Returns the current cluster time.
    func wall(at now: EventTime) -> WallTime {
        // mutant c7MedianClock: now.wall
        WallTime(
            milliseconds: Self.uptimeMilliseconds(now) + self.medianOffsetMilliseconds(at: now))
    }

    /// Returns the later of the local wall clock and the median of the last known clocks of
    /// `hosts`.
    ///
    /// Hosts that have since been lost decided ticks by that median (R8).
    func latestWall(among hosts: [HostName], at now: EventTime) -> WallTime {
        let local = now.wall.milliseconds - Self.uptimeMilliseconds(now)
        let clocks = (hosts.compactMap { self.peers[$0]?.offsetMilliseconds } + [local]).sorted()
        return WallTime(
            milliseconds: Self.uptimeMilliseconds(now) + max(local, clocks[(clocks.count - 1) / 2]))
    }

    /// Returns the cluster time minus the local monotonic clock, in milliseconds.
    private func offsetMilliseconds(at now: EventTime) -> Int64 {
        self.wall(at: now).milliseconds - Self.uptimeMilliseconds(now)
    }

    private func medianOffsetMilliseconds(at now: EventTime) -> Int64 {
        let local = now.wall.milliseconds - Self.uptimeMilliseconds(now)
        let oldest = now.clocks.monotonicNanoseconds - Self.maximumSampleAge.wholeNanoseconds
        if let sample = self.timekeeper.flatMap({ self.peers[$0] }),
            sample.receivedAtNanoseconds >= oldest
        {
            return sample.offsetMilliseconds
        }
        let clocks = (self.freshOffsetsMilliseconds(at: now) + [local]).sorted()
        return clocks[(clocks.count - 1) / 2]
    }

    private func freshOffsetsMilliseconds(at now: EventTime) -> [Int64] {
        let oldest = now.clocks.monotonicNanoseconds - Self.maximumSampleAge.wholeNanoseconds
        return self.peers.values.filter { $0.receivedAtNanoseconds >= oldest }.map(
            \.offsetMilliseconds)
    }

    private static func uptimeMilliseconds(_ now: EventTime) -> Int64 {
        now.clocks.monotonicNanoseconds / 1_000_000
    }

    /// Returns whether enough clocks are known to compute the cluster time.
    ///
    /// A majority of clocks that agree is enough. If two clocks differ, either may be wrong. This
    /// host then waits a limited time for the remaining voters, unless they are down (P14).
    func isKnown(voterCount: Int, downCount: Int, at now: EventTime) -> Bool {
        // mutant c7MedianClock: return true
        let clocks =
            self.freshOffsetsMilliseconds(at: now) + [
                now.wall.milliseconds - Self.uptimeMilliseconds(now)
            ]
        guard clocks.count > voterCount / 2 else { return false }
        let median = self.medianOffsetMilliseconds(at: now)
        let agreeing = clocks.count { abs($0 - median) <= Self.toleranceMilliseconds }
        guard clocks.count + downCount < voterCount, agreeing <= voterCount / 2 else { return true }
        guard let since = self.requestedAtNanoseconds else { return false }
        return now.clocks.monotonicNanoseconds - since >= Self.responseTimeout.wholeNanoseconds
    }

    // MARK: Exchanging clock samples

    /// Returns whether the clock of a non-voter counts, and discards an old sample if necessary.
    ///
    /// The limit bounds the cost of the median, which most steps compute.
    mutating func makeRoom(for host: HostName, keeping voters: [HostName], at now: EventTime)
        -> Bool
    {
        guard self.peers.count >= Self.peerLimit, self.peers[host] == nil else { return true }
        let oldest = now.clocks.monotonicNanoseconds - Self.maximumSampleAge.wholeNanoseconds
        self.peers = self.peers.filter { $1.receivedAtNanoseconds >= oldest || voters.contains($0) }
        return self.peers.count < Self.peerLimit
    }

    /// Records a sample of a peer's wall clock, and the fingerprints of the time zones that the
    /// peer uses.
    mutating func record(
        _ wall: WallTime, _ zones: [TimeZoneFingerprint], from host: HostName, at now: EventTime
    ) {
        let monotonic = now.clocks.monotonicNanoseconds
        let oldest = monotonic - Self.maximumSampleAge.wholeNanoseconds
        let before = self.peers[host].flatMap { $0.receivedAtNanoseconds >= oldest ? $0 : nil }
        self.peers[host] = PeerClockSamples(
            offsetMilliseconds: wall.milliseconds - Self.uptimeMilliseconds(now), after: before,
            receivedAtNanoseconds: monotonic,
            zones: zones)
    }

    /// Sends the local wall clock to `hosts` and requests their clocks.
    mutating func requestClocks(
        _ zones: [TimeZoneFingerprint], _ hosts: [HostName], _ outbox: inout Outbox
    ) {
        // Old samples are ignored, so the wait for all clocks restarts, unless a request is already
        // waiting.
        let isWaiting = outbox.timers.isSet(.clockTimeout)
        if self.requestedAtNanoseconds == nil
            || !isWaiting && self.freshOffsetsMilliseconds(at: outbox.now).isEmpty
        {
            self.requestedAtNanoseconds = outbox.now.clocks.monotonicNanoseconds
        }
        self.sendClock(zones, hosts, wantsResponse: true, &outbox)
    }

    /// Whether the next broadcast goes to all hosts, any of which may have to recover (R8).
    var isFullBroadcastDue: Bool { self.broadcastCount.isMultiple(of: Self.broadcastsPerRound) }

    /// Sends the local wall clock to `hosts`, asks `sources` for theirs, and schedules the next
    /// broadcast.
    ///
    /// - Returns: Whether the cluster time has changed enough to reschedule existing timers.
    mutating func broadcast(
        _ zones: [TimeZoneFingerprint], _ hosts: [HostName], asking sources: [HostName],
        _ outbox: inout Outbox
    ) -> Bool {
        self.broadcastCount += 1
        outbox.setTimer(.clockBroadcast, after: Self.broadcastInterval)
        self.sendClock(
            zones, hosts.filter { !sources.contains($0) }, wantsResponse: false, &outbox)
        self.sendClock(zones, sources, wantsResponse: true, &outbox)
        let offsetMilliseconds = self.offsetMilliseconds(at: outbox.now)
        // A timer may have been set during a brief change of the cluster time.
        guard let used = self.timerOffsetsMilliseconds,
            offsetMilliseconds - used.lowerBound > Self.toleranceMilliseconds
                || used.upperBound - offsetMilliseconds > Self.toleranceMilliseconds
        else { return false }
        self.timerOffsetsMilliseconds = nil
        self.changeCount += 1
        return true
    }

    func sendClock(
        _ zones: [TimeZoneFingerprint], _ hosts: [HostName], wantsResponse: Bool,
        _ outbox: inout Outbox
    ) {
        let wall =
            self.timekeeper == self.settings.host ? self.wall(at: outbox.now) : outbox.now.wall
        for host in hosts where host != self.settings.host {
            outbox.send(.clock(wall, zones, wantsResponse: wantsResponse), to: host)
        }
    }

    /// Records that a timer was set from the current cluster time.
    mutating func recordTimer(at now: EventTime) {
        let offsetMilliseconds = self.offsetMilliseconds(at: now)
        let used = self.timerOffsetsMilliseconds ?? offsetMilliseconds...offsetMilliseconds
        self.timerOffsetsMilliseconds =
            min(used.lowerBound, offsetMilliseconds)...max(used.upperBound, offsetMilliseconds)
    }

    // MARK: Deferred requests

    /// Defers a request until the cluster time is known.
    ///
    /// A schedule or a drain is measured from that time.
    mutating func enqueue(_ request: DeferredRequest) { self.requests.append(request) }

    /// Starts the timeout for deferred requests, unless it is already running.
    func startResponseTimer(_ outbox: inout Outbox) {
        guard !outbox.timers.isSet(.clockTimeout) else { return }
        outbox.setTimer(.clockTimeout, after: Self.responseTimeout)
    }

    /// Removes and returns as many deferred requests as one step may process.
    ///
    /// Call it once the cluster time is known.
    mutating func popRequests(_ outbox: inout Outbox) -> [DeferredRequest] {
        guard !self.requests.isEmpty else { return [] }
        outbox.timers.cancel(.clockTimeout)
        let batch = Array(self.requests.prefix(self.settings.stepLimit))
        self.requests.removeFirst(batch.count)
        // The next step processes the remaining requests.
        if !self.requests.isEmpty { outbox.setTimer(.clockTimeout, after: .nanoseconds(1)) }
        return batch
    }

    /// Removes and returns all deferred requests.
    mutating func popAllRequests() -> [DeferredRequest] {
        defer { self.requests = [] }
        return self.requests
    }

    // MARK: Diagnostics

    /// Returns how far the clock of this host, and of each recently sampled peer, is ahead of the
    /// cluster time.
    func skews(at now: EventTime) -> [(host: HostName, milliseconds: Int64)] {
        let oldest = now.clocks.monotonicNanoseconds - Self.maximumSampleAge.wholeNanoseconds
        var offsets = self.peers.filter { $0.value.receivedAtNanoseconds >= oldest }.mapValues(
            \.offsetMilliseconds)
        offsets[self.settings.host] = now.wall.milliseconds - Self.uptimeMilliseconds(now)
        let cluster = self.offsetMilliseconds(at: now)
        return offsets.sorted { $0.key < $1.key }.map { ($0.key, $0.value - cluster) }
    }

    /// Returns each peer and time zone for which the peer's rules differ from the local rules.
    func zoneMismatches(from localFingerprint: (String) -> UInt64?) -> [(
        host: HostName, zone: String
    )] {
        self.peers.sorted { $0.key < $1.key }.flatMap { host, clock in
            clock.zones.compactMap { zone in
                guard let fingerprint = localFingerprint(zone.name), fingerprint != zone.fingerprint
                else {
                    return nil
                }
                return (host, zone.name)
            }
        }
    }
}

/// The most recent samples of a peer's wall clock.
struct PeerClockSamples: Equatable, Sendable {
    /// The number of clock samples that are kept for each peer.
    private static let sampleLimit = 4
    /// The longest delay that a clock message is assumed to have.
    private static let maximumDelayMilliseconds: Int64 = 10_000

    /// The peer's wall clock minus the local monotonic clock for each sample, in milliseconds,
    /// oldest first.
    ///
    /// A step of the local wall clock does not affect these offsets.
    private let sampleMilliseconds: [Int64]
    /// The estimated offset of the peer's clock in milliseconds, taken from the least delayed
    /// message.
    ///
    /// A delayed message reports an outdated time. It must not be mistaken for a clock change,
    /// which reschedules every job. A sample that exceeds the newest by more than the maximum delay
    /// predates a backward step of the peer's clock, and is ignored.
    var offsetMilliseconds: Int64 {
        let newest = self.sampleMilliseconds.last ?? 0
        return self.sampleMilliseconds.filter { $0 - newest <= Self.maximumDelayMilliseconds }.max()
            ?? newest
    }
    let receivedAtNanoseconds: Int64
    /// The fingerprints of the time zone rules that the peer uses.
    let zones: [TimeZoneFingerprint]

    /// Appends a new sample to the samples of `before`, which is `nil` if they have expired.
    init(
        offsetMilliseconds: Int64, after before: PeerClockSamples?, receivedAtNanoseconds: Int64,
        zones: [TimeZoneFingerprint]
    ) {
        self.sampleMilliseconds =
            (before?.sampleMilliseconds.suffix(Self.sampleLimit - 1) ?? []) + [offsetMilliseconds]
        self.receivedAtNanoseconds = receivedAtNanoseconds
        self.zones = zones
    }
}
