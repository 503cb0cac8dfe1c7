import HoldfastCore
import HoldfastRecords

/// The time by which ticks come: the median of the clocks of all hosts that are heard.
///
/// A host whose wall clock was stepped goes on with the others' time, as long as a majority of
/// clocks agrees; where half of them differ, the earlier counts, so that nothing comes too soon. A
/// host that has not heard the clocks of a majority takes no tick and declares no schedule. Safety
/// needs no clock: whatever one shows, C7 lets each tick be decided once.
struct ClusterClock: Sendable {
    /// A request that waits until this host knows the time.
    struct TimedRequest: Equatable, Sendable {
        enum Subject: Equatable, Sendable {
            case schedule(Key, JobSpec)
            case drain(HostName, for: Duration)
            case time
        }

        var id: RequestID
        var subject: Subject
    }

    /// Clocks that were not heard for so long count no longer.
    private static let freshness = Duration.seconds(10)
    private static let interval = Duration.seconds(1)
    /// How long a request waits for the clocks of the others.
    private static let answerTimeout = Duration.seconds(1)
    /// A change of the time by more than this, in milliseconds, moves timers that are set.
    private static let tolerance: Int64 = 100

    private let settings: NodeSettings
    private var peers: [HostName: PeerClock] = [:]
    /// Since when this host asks for the clocks of the others, on the monotonic clock.
    private var asked: Int64?
    /// The range of offsets by which timers were set, since all timers were last looked at.
    private var timerOffsets: ClosedRange<Int64>?
    /// Counts how often all timers were looked at because the time had changed.
    private(set) var changeCount: UInt64 = 0
    private var requests: [TimedRequest] = []

    init(settings: NodeSettings) { self.settings = settings }

    // MARK: What time it is

    /// The cluster's time.
    func wall(at now: Now) -> WallTime {
        // mutant c7MedianClock: now.wall
        WallTime(milliseconds: Self.uptime(now) + self.medianOffset(at: now))
    }

    /// The later of this host's clock and the median of the clocks as they were last heard.
    ///
    /// Hosts that have since been lost took ticks by that median (R8).
    func latestWall(among hosts: [HostName], at now: Now) -> WallTime {
        let own = now.wall.milliseconds - Self.uptime(now)
        let clocks = (hosts.compactMap { self.peers[$0]?.offset } + [own]).sorted()
        return WallTime(milliseconds: Self.uptime(now) + max(own, clocks[(clocks.count - 1) / 2]))
    }

    /// The cluster's time minus our monotonic clock, in milliseconds.
    private func offset(at now: Now) -> Int64 {
        self.wall(at: now).milliseconds - Self.uptime(now)
    }

    private func medianOffset(at now: Now) -> Int64 {
        let own = now.wall.milliseconds - Self.uptime(now)
        let clocks = (self.freshOffsets(at: now) + [own]).sorted()
        return clocks[(clocks.count - 1) / 2]
    }

    private func freshOffsets(at now: Now) -> [Int64] {
        let oldest = now.moment.monotonic - Self.freshness.wholeNanoseconds
        return self.peers.values.filter { $0.heard >= oldest }.map(\.offset)
    }

    private static func uptime(_ now: Now) -> Int64 { now.moment.monotonic / 1_000_000 }

    /// Whether enough clocks are known to tell the cluster's time.
    ///
    /// A majority of clocks that agree is enough. Of two clocks that differ either may be wrong, so
    /// the remaining voters are then awaited for a while, unless they are down (P14).
    func isKnown(voterCount: Int, downCount: Int, at now: Now) -> Bool {
        // mutant c7MedianClock: return true
        let clocks = self.freshOffsets(at: now) + [now.wall.milliseconds - Self.uptime(now)]
        guard clocks.count > voterCount / 2 else { return false }
        let median = self.medianOffset(at: now)
        let agreeing = clocks.count { abs($0 - median) <= Self.tolerance }
        guard clocks.count + downCount < voterCount, agreeing <= voterCount / 2 else { return true }
        guard let since = self.asked else { return false }
        return now.moment.monotonic - since >= Self.answerTimeout.wholeNanoseconds
    }

    // MARK: Comparing clocks

    /// Notes what another host's clock shows, and how that host understands the zones that are in
    /// use.
    mutating func hear(_ wall: WallTime, _ zones: [ZoneMark], from host: HostName, at now: Now) {
        let monotonic = now.moment.monotonic
        let oldest = monotonic - Self.freshness.wholeNanoseconds
        let before = self.peers[host].flatMap { $0.heard >= oldest ? $0 : nil }
        self.peers[host] = PeerClock(
            offset: wall.milliseconds - Self.uptime(now), after: before, heard: monotonic,
            zones: zones)
    }

    /// Asks the others for what their clocks show.
    mutating func ask(_ zones: [ZoneMark], _ hosts: [HostName], _ outbox: inout Outbox) {
        // Clocks that were heard long ago no longer count, so the wait for all begins anew, unless a
        // request waits already.
        let isWaiting = outbox.timers.isSet(.clockAnswers)
        if self.asked == nil || !isWaiting && self.freshOffsets(at: outbox.now).isEmpty {
            self.asked = outbox.now.moment.monotonic
        }
        self.tell(zones, hosts, wantsAnswer: true, &outbox)
    }

    /// Tells the others what the clock here shows, from now on again and again.
    ///
    /// - Returns: Whether the time is another than the one by which timers were set.
    mutating func tell(
        _ zones: [ZoneMark], _ hosts: [HostName], _ outbox: inout Outbox
    ) -> Bool {
        outbox.setTimer(.clock, after: Self.interval)
        self.tell(zones, hosts, wantsAnswer: false, &outbox)
        let offset = self.offset(at: outbox.now)
        // Some timer may have been set while the time was another one for a moment.
        guard let used = self.timerOffsets,
            offset - used.lowerBound > Self.tolerance || used.upperBound - offset > Self.tolerance
        else { return false }
        self.timerOffsets = nil
        self.changeCount += 1
        return true
    }

    private func tell(
        _ zones: [ZoneMark], _ hosts: [HostName], wantsAnswer: Bool, _ outbox: inout Outbox
    ) {
        for host in hosts where host != self.settings.host {
            outbox.send(.clock(outbox.now.wall, zones, wantsAnswer: wantsAnswer), to: host)
        }
    }

    /// Notes that a timer is set by the present time.
    mutating func noteTimer(at now: Now) {
        let offset = self.offset(at: now)
        let used = self.timerOffsets ?? offset...offset
        self.timerOffsets = min(used.lowerBound, offset)...max(used.upperBound, offset)
    }

    // MARK: Requests by a time that is known

    /// Keeps a request until the time is known: a schedule or a drain counts from then on.
    mutating func keep(_ request: TimedRequest) { self.requests.append(request) }

    /// Limits how long requests wait for the clocks of the others.
    func limitWait(_ outbox: inout Outbox) {
        guard !outbox.timers.isSet(.clockAnswers) else { return }
        outbox.setTimer(.clockAnswers, after: Self.answerTimeout)
    }

    /// Removes and returns as many waiting requests as one step takes, once the time is known.
    mutating func takeRequests(_ outbox: inout Outbox) -> [TimedRequest] {
        guard !self.requests.isEmpty else { return [] }
        outbox.timers.cancel(.clockAnswers)
        let taken = Array(self.requests.prefix(self.settings.stepLimit))
        self.requests.removeFirst(taken.count)
        // The rest is taken in the next step.
        if !self.requests.isEmpty { outbox.setTimer(.clockAnswers, after: .nanoseconds(1)) }
        return taken
    }

    /// Removes and returns all requests that wait.
    mutating func giveUpRequests() -> [TimedRequest] {
        defer { self.requests = [] }
        return self.requests
    }

    // MARK: For people

    /// How far the clock of this host, and of each host heard recently, is ahead of the cluster time.
    func skews(at now: Now) -> [(host: HostName, milliseconds: Int64)] {
        let oldest = now.moment.monotonic - Self.freshness.wholeNanoseconds
        var offsets = self.peers.filter { $0.value.heard >= oldest }.mapValues(\.offset)
        offsets[self.settings.host] = now.wall.milliseconds - Self.uptime(now)
        let cluster = self.offset(at: now)
        return offsets.sorted { $0.key < $1.key }.map { ($0.key, $0.value - cluster) }
    }

    /// Hosts that have other rules for a zone than this one.
    func differences(from own: (String) -> UInt64?) -> [(host: HostName, zone: String)] {
        self.peers.sorted { $0.key < $1.key }.flatMap { host, clock in
            clock.zones.compactMap { zone in
                guard let fingerprint = own(zone.name), fingerprint != zone.fingerprint else {
                    return nil
                }
                return (host, zone.name)
            }
        }
    }
}

/// What another host's clock shows, as last heard.
struct PeerClock: Equatable, Sendable {
    /// How many of the newest messages count.
    private static let recentLimit = 4
    /// How late a message may be, in milliseconds.
    private static let latest: Int64 = 10_000

    /// Their wall clock minus our monotonic one, in milliseconds, when it was heard; newest last.
    ///
    /// A step of our own wall clock doesn't move it.
    private let recent: [Int64]
    /// The offset that counts: that of the message that came fastest.
    ///
    /// A message that was delayed, on its way or here, shows a time that is over. It must not pass
    /// for a changed clock, for which every schedule is looked at again. An offset that is higher
    /// by more than `latest` is from before that clock was set back.
    var offset: Int64 {
        let newest = self.recent.last ?? 0
        return self.recent.filter { $0 - newest <= Self.latest }.max() ?? newest
    }
    let heard: Int64
    /// How they understand the zones that are in use.
    let zones: [ZoneMark]

    /// Adds what was heard now to `before`, which is `nil` if it is too old to count.
    init(offset: Int64, after before: PeerClock?, heard: Int64, zones: [ZoneMark]) {
        self.recent = (before?.recent.suffix(Self.recentLimit - 1) ?? []) + [offset]
        self.heard = heard
        self.zones = zones
    }
}
