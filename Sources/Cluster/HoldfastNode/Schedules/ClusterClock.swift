import HoldfastCore
import HoldfastRecords

/// Computes the cluster time, which schedules use.
///
/// The cluster time follows the monotonic clock, and moves only as far as more than half of the known
/// wall clocks require. With an odd number of clocks, it is therefore their median. With an even number,
/// it is the one of the two middle clocks that is nearer to the time so far.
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

    /// The difference from the cluster time above which a clock is wrong.
    static let skewLimitMilliseconds: Int64 = 2000
    /// The time between two broadcasts while no schedule or drain needs the cluster time.
    private static let idleInterval = Duration.seconds(10)
    private static let peerLimit = 16
    private static let broadcastInterval = Duration.seconds(1)
    /// The number of broadcasts after which a voter sends its clock to all hosts again.
    private static let broadcastsPerRound = 30
    /// How long a host waits for the clocks of the others after its start, or for a deferred request.
    private static let responseTimeout = Duration.seconds(2)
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

    /// Whether no schedule or drain needs the cluster time, so that the clocks are compared rarely.
    var isIdle = true
    /// Whether the cluster has other hosts, so that the local clock alone must not move the time.
    private var hasPeers = false
    /// The cluster time minus the local monotonic clock in milliseconds, once it is established.
    private var anchorMilliseconds: Int64?
    /// Whether the anchor rests on more than the local clock, or the cluster has had no other.
    private var isCompared = false
    /// The same offset according to a peer, from which this host starts.
    private var hintMilliseconds: Int64?
    /// The latest time that the records show to have passed, from which a whole cluster starts.
    private var recordedTime = WallTime(milliseconds: 1_577_836_800_000)
    /// The local wall clock minus the monotonic clock at the last broadcast, in milliseconds.
    private var broadcastOffsetMilliseconds: Int64 = 0
    private var lastBroadcastNanoseconds = Int64.min

    init(settings: NodeSettings) { self.settings = settings }

    // MARK: Reading the cluster time

    /// Returns the current cluster time, or the best guess until it is established.
    func wall(at now: EventTime) -> WallTime {
        // mutant c7MedianClock: now.wall
        WallTime(
            milliseconds: Self.uptimeMilliseconds(now) + self.currentOffsetMilliseconds(at: now))
    }

    private func currentOffsetMilliseconds(at now: EventTime) -> Int64 {
        guard self.hasPeers else { return Self.localOffsetMilliseconds(now) }
        return self.anchorMilliseconds
            ?? self.selectOffset(among: self.offsetsMilliseconds(at: now), at: now)
    }

    /// Whether this host has compared enough clocks since its start to know the cluster time.
    var isEstablished: Bool { self.anchorMilliseconds != nil }

    /// Returns the latest of the local wall clock, the cluster time, and the median of the last known
    /// clocks of `hosts`.
    ///
    /// Hosts that have since been lost decided ticks by one of those (R8).
    func latestWall(among hosts: [HostName], at now: EventTime) -> WallTime {
        let local = Self.localOffsetMilliseconds(now)
        let clocks = (hosts.compactMap { self.peers[$0]?.offsetMilliseconds } + [local]).sorted()
        let latest = max(local, clocks[(clocks.count - 1) / 2], self.anchorMilliseconds ?? .min)
        return WallTime(milliseconds: Self.uptimeMilliseconds(now) + latest)
    }

    /// Returns the cluster time minus the local monotonic clock, in milliseconds.
    private func offsetMilliseconds(at now: EventTime) -> Int64 {
        self.wall(at: now).milliseconds - Self.uptimeMilliseconds(now)
    }

    /// Returns the offset of the timekeeper's cluster time, if it is known.
    private func timekeeperOffsetMilliseconds(at now: EventTime) -> Int64? {
        guard let sample = self.timekeeper.flatMap({ self.peers[$0] }),
            sample.receivedAtNanoseconds >= self.oldestSampleNanoseconds(at: now)
        else { return nil }
        return sample.offsetMilliseconds
    }

    /// Returns the offset that the cluster time should have, given the sorted offsets of the clocks.
    private func selectOffset(among clocks: [Int64], at now: EventTime) -> Int64 {
        if let offset = self.timekeeperOffsetMilliseconds(at: now) { return offset }
        let (lower, upper) = (clocks[(clocks.count - 1) / 2], clocks[clocks.count / 2])
        let anchor = self.isCompared ? self.anchorMilliseconds : nil
        guard clocks.count > 1 else {
            guard self.hasPeers, let anchor else { return lower }
            return abs(lower - anchor) <= Self.skewLimitMilliseconds ? lower : anchor
        }
        guard let target = anchor ?? self.hintMilliseconds else {
            // The earlier clock counts, so that no tick runs early, unless the records prove it wrong.
            let recorded = self.recordedTime.milliseconds - Self.uptimeMilliseconds(now)
            return lower < recorded - Self.skewLimitMilliseconds ? upper : lower
        }
        let isUpperNearer =
            abs(lower - target) > max(abs(upper - target), Self.toleranceMilliseconds)
        return isUpperNearer ? upper : lower
    }

    /// Returns the offsets of the local clock and of the recently sampled ones, in ascending order.
    private func offsetsMilliseconds(at now: EventTime) -> [Int64] {
        let oldest = self.oldestSampleNanoseconds(at: now)
        var clocks = [Self.localOffsetMilliseconds(now)]
        for peer in self.peers.values where peer.receivedAtNanoseconds >= oldest {
            clocks.append(peer.offsetMilliseconds)
        }
        return clocks.sorted()
    }

    /// Returns the monotonic time before which a sample of a peer's clock is ignored.
    private func oldestSampleNanoseconds(at now: EventTime) -> Int64 {
        now.clocks.monotonicNanoseconds - (self.isIdle ? 25 : 10) * 1_000_000_000
    }

    private static func uptimeMilliseconds(_ now: EventTime) -> Int64 {
        now.clocks.monotonicNanoseconds / 1_000_000
    }

    private static func localOffsetMilliseconds(_ now: EventTime) -> Int64 {
        now.wall.milliseconds - Self.uptimeMilliseconds(now)
    }

    /// Returns whether the cluster time is established, and the clocks of a majority are known.
    func isKnown(voterCount: Int, at now: EventTime) -> Bool {
        // mutant c7MedianClock: return true
        guard self.isEstablished else { return false }
        return self.offsetsMilliseconds(at: now).count > voterCount / 2
    }

    /// Returns whether more than half of the clocks agree with the cluster time, and not just the local one.
    func isConfirmed(at now: EventTime) -> Bool {
        let skews = self.skews(at: now)
        let agreeing = skews.count { abs($0.milliseconds) <= Self.skewLimitMilliseconds }
        return agreeing * 2 > max(skews.count, self.hasPeers ? 2 : 1)
    }

    /// The state of the cluster that decides whether enough clocks are known.
    struct Census {
        var voterCount: Int
        var isVoter: Bool
        var hasPeers: Bool
        /// The number of clocks that this host can expect, including its own.
        var expectedCount: Int
        /// Whether `recordedTime` reflects all records.
        var knowsRecords: Bool
    }

    /// Moves the cluster time according to the known clocks, or establishes it if enough are known.
    mutating func update(_ census: Census, at now: EventTime) {
        self.hasPeers = census.hasPeers
        let clocks = self.offsetsMilliseconds(at: now)
        let offset = self.selectOffset(among: clocks, at: now)
        guard self.isEstablished || self.canEstablish(offset, among: clocks, census, at: now) else {
            return
        }
        self.anchorMilliseconds = offset
        if clocks.count > 1 || !census.hasPeers { self.isCompared = true }
    }

    /// Returns whether a host that has just started has heard enough to rely on `offset`.
    ///
    /// If clocks differ, any of them may be wrong. The host then waits a limited time for the others.
    private func canEstablish(
        _ offset: Int64, among clocks: [Int64], _ census: Census, at now: EventTime
    )
        -> Bool
    {
        guard clocks.count > census.voterCount / 2, clocks.count > 1 || census.isVoter else {
            return false
        }
        if self.timekeeperOffsetMilliseconds(at: now) != nil { return true }
        let agreeing = clocks.count { abs($0 - offset) <= Self.skewLimitMilliseconds }
        if agreeing * 2 > max(census.expectedCount, clocks.count) { return true }
        if let hint = self.hintMilliseconds, abs(hint - offset) <= Self.skewLimitMilliseconds {
            return true
        }
        // Only the records or a peer can tell which half of the clocks is right.
        let isSplit =
            clocks[clocks.count / 2] - clocks[(clocks.count - 1) / 2] > Self.skewLimitMilliseconds
        guard !isSplit || census.knowsRecords || self.hintMilliseconds != nil else { return false }
        guard clocks.count < census.expectedCount else { return true }
        guard let since = self.requestedAtNanoseconds else { return false }
        return now.clocks.monotonicNanoseconds - since >= Self.responseTimeout.wholeNanoseconds
    }

    /// Notes a time that a record shows to have passed.
    mutating func recordPast(_ time: WallTime) { self.recordedTime = max(self.recordedTime, time) }

    // MARK: Exchanging clock samples

    /// Returns whether the clock of a non-voter counts, and discards an old sample if necessary.
    ///
    /// The limit bounds the cost of the median, which most steps compute.
    mutating func makeRoom(for host: HostName, keeping voters: [HostName], at now: EventTime)
        -> Bool
    {
        guard self.peers.count >= Self.peerLimit, self.peers[host] == nil else { return true }
        let oldest = self.oldestSampleNanoseconds(at: now)
        self.peers = self.peers.filter { $1.receivedAtNanoseconds >= oldest || voters.contains($0) }
        return self.peers.count < Self.peerLimit
    }

    /// Records a sample of a peer's wall clock, and the fingerprints of the time zones that the
    /// peer uses.
    ///
    /// `clusterTime` is the peer's cluster time if it is established, and `delay` is the age of both.
    mutating func record(
        _ wall: WallTime, clusterTime: WallTime?, delay: Duration, _ zones: [TimeZoneFingerprint],
        from host: HostName, at now: EventTime
    ) {
        let sent = Self.uptimeMilliseconds(now) - delay.wholeNanoseconds / 1_000_000
        if let clusterTime { self.hintMilliseconds = clusterTime.milliseconds - sent }
        guard let time = host == self.timekeeper ? clusterTime : wall else { return }
        let oldest = self.oldestSampleNanoseconds(at: now)
        let before = self.peers[host].flatMap { $0.receivedAtNanoseconds >= oldest ? $0 : nil }
        self.peers[host] = PeerClockSamples(
            offsetMilliseconds: time.milliseconds - sent, after: before,
            receivedAtNanoseconds: now.clocks.monotonicNanoseconds, zones: zones)
    }

    /// Sends the local wall clock to `hosts` and requests their clocks.
    mutating func requestClocks(
        _ zones: [TimeZoneFingerprint], _ hosts: [HostName], _ outbox: inout Outbox
    ) {
        if self.requestedAtNanoseconds == nil {
            self.requestedAtNanoseconds = outbox.now.clocks.monotonicNanoseconds
        }
        self.sendClock(zones, hosts, wantsResponse: true, &outbox)
    }

    /// Returns whether the local wall clock has been stepped since the last broadcast.
    func wasStepped(at now: EventTime) -> Bool {
        abs(Self.localOffsetMilliseconds(now) - self.broadcastOffsetMilliseconds)
            > Self.skewLimitMilliseconds
    }

    /// Returns whether an idle host should compare its clock with the others again.
    func isIdleBroadcastDue(at now: EventTime) -> Bool {
        self.wasStepped(at: now)
            || self.lastBroadcastNanoseconds <= now.clocks.monotonicNanoseconds
                - Self.idleInterval.wholeNanoseconds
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
        self.broadcastOffsetMilliseconds = Self.localOffsetMilliseconds(outbox.now)
        self.lastBroadcastNanoseconds = outbox.now.clocks.monotonicNanoseconds
        if !self.isIdle || !self.isEstablished {
            outbox.setTimer(.clockBroadcast, after: Self.broadcastInterval)
        }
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
        let clusterTime = self.isCompared ? self.wall(at: outbox.now) : nil
        for host in hosts where host != self.settings.host {
            outbox.send(
                .clock(
                    outbox.now.wall, zones, wantsResponse: wantsResponse, clusterTime: clusterTime),
                to: host)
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
        outbox.setRetryTimer(.clockTimeout, after: Self.responseTimeout)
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
        let oldest = self.oldestSampleNanoseconds(at: now)
        var offsets = self.peers.filter { $0.value.receivedAtNanoseconds >= oldest }.mapValues(
            \.offsetMilliseconds)
        offsets[self.settings.host] = Self.localOffsetMilliseconds(now)
        let cluster = self.offsetMilliseconds(at: now)
        return offsets.sorted { $0.key < $1.key }.map { ($0.key, $0.value - cluster) }
    }

    /// Returns each peer and time zone for which the peer's rules differ from the local rules.
    func zoneMismatches(from localFingerprint: (String) -> UInt64?) -> [(
        host: HostName, zone: String
    )] {
        self.peers.sorted { $0.key < $1.key }.flatMap { host, clock in
            clock.zones.compactMap { zone in
                guard let fingerprint = localFingerprint(zone.name),
                    fingerprint != zone.fingerprint,
                    zone.fingerprint != TimeZoneFingerprint.unreadable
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
    let offsetMilliseconds: Int64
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
        self.offsetMilliseconds = self.sampleMilliseconds.reduce(offsetMilliseconds) {
            $1 - offsetMilliseconds <= Self.maximumDelayMilliseconds ? max($0, $1) : $0
        }
        self.receivedAtNanoseconds = receivedAtNanoseconds
        self.zones = zones
    }
}
