import HoldfastCore
import HoldfastSequences
import Testing

/// An in-memory cluster of sequence nodes.
///
/// Messages are delivered instantly, and writes complete instantly unless a test sets a latency.
struct SequenceTestCluster {
    let names: [HostName]
    var nodes: [IDSequenceStateMachine?]
    var rows: [[[UInt8]: [UInt8]]]
    var milliseconds: Int64 = 0
    var responses: [UInt64: Result<IDSequenceResponse, IDSequenceFailure>] = [:]
    /// The partition of each host.
    ///
    /// Hosts in different partitions cannot reach each other.
    var partitions: [Int]
    /// The pairs of hosts that cannot reach each other, with the lower index first.
    var brokenLinks: Set<[Int]> = []
    /// The hosts that crash after their next write is durable, before they are notified of it.
    var crashingAfterWrite: Set<Int> = []
    var fullDisks: Set<Int> = []
    /// The hosts whose disks reject any write of more than one row.
    var nearlyFullDisks: Set<Int> = []
    /// The membership event that a host receives at startup, if it differs from the full member
    /// list.
    var memberLists: [Int: IDSequenceEvent] = [:]
    /// The write latency of each host, in milliseconds.
    var writeLatencyMilliseconds: [Int: Int64] = [:]
    private var pendingWrites: [(end: Int64, number: UInt64, host: Int)] = []
    /// All messages that were sent, or `nil` if recording is off.
    var sentMessages: [[UInt8]]?
    /// The largest number of rows in one write.
    var maximumRowsPerWrite = 0
    var maximumMessageBytes = 0
    private var inbox: [(event: IDSequenceEvent, host: Int)] = []
    private var lastRequest: UInt64 = 0

    init(_ count: Int, memberLists: [Int: IDSequenceEvent] = [:]) throws {
        self.names = try (0..<count).map { try HostName("h\($0)") }
        self.nodes = Array(repeating: nil, count: count)
        self.rows = Array(repeating: [:], count: count)
        self.partitions = Array(repeating: 0, count: count)
        self.memberLists = memberLists
        for host in 0..<count { try self.start(host) }
    }

    var now: EventTime {
        let nanoseconds = (1000 + self.milliseconds) * 1_000_000
        return EventTime(
            clocks: ClockReading(boot: nanoseconds, monotonic: nanoseconds, raw: nanoseconds),
            wall: WallTime(milliseconds: 1_700_000_000_000 + self.milliseconds))
    }

    /// Starts a host, or restarts it from the rows on its disk.
    mutating func start(_ host: Int) throws {
        let rows = self.rows[host].map { IDSequenceStoreWrite(key: $0.key, value: $0.value) }
        self.nodes[host] = IDSequenceStateMachine(
            host: self.names[host], stored: try StoredIDSequenceState(rows: rows),
            randomness: SeededRandom(seed: UInt64(self.milliseconds) * 100 + UInt64(host) + 1),
            now: self.now)
        self.deliver(self.memberLists[host] ?? .members(self.names), on: host)
    }

    mutating func advance(_ milliseconds: Int64) {
        let end = self.milliseconds + milliseconds
        while self.milliseconds < end {
            self.milliseconds += 10
            while let sync = self.pendingWrites.first(where: { $0.end <= self.milliseconds }) {
                self.pendingWrites.removeAll { $0 == sync }
                self.deliver(.wrote(through: sync.number), on: sync.host)
            }
            let now = self.now
            for host in self.nodes.indices where self.nodes[host]?.nextWakeUp(after: now) == .zero {
                self.deliver(.timerFired, on: host)
            }
        }
    }

    /// Advances time until `condition` holds, which must happen within a minute.
    mutating func advance(until condition: (Self) -> Bool) throws {
        for _ in 0..<6000 where !condition(self) { self.advance(10) }
        let isMet = condition(self)
        try #require(isMet)
    }

    @discardableResult
    mutating func submit(_ host: Int, _ request: IDSequenceRequest) -> UInt64 {
        self.lastRequest += 1
        self.deliver(.requested(self.lastRequest, request), on: host)
        return self.lastRequest
    }

    /// Submits a request, and advances time until the response arrives or the timeout elapses.
    mutating func call(
        _ host: Int, _ request: IDSequenceRequest, within milliseconds: Int64 = 3000
    ) -> Result<IDSequenceResponse, IDSequenceFailure>? {
        let id = self.submit(host, request)
        let end = self.milliseconds + milliseconds
        while self.responses[id] == nil, self.milliseconds < end { self.advance(10) }
        return self.responses[id]
    }

    mutating func deliver(_ event: IDSequenceEvent, on host: Int) {
        self.inbox.append((event, host))
        guard self.inbox.count == 1 else { return }
        while let next = self.inbox.first {
            let now = self.now
            for effect in self.nodes[next.host]?.receive(next.event, at: now) ?? [] {
                self.execute(effect, of: next.host)
            }
            self.inbox.removeFirst()
        }
    }

    private mutating func execute(_ effect: IDSequenceEffect, of host: Int) {
        switch effect {
        case .write(let writes, let number):
            self.maximumRowsPerWrite = max(self.maximumRowsPerWrite, writes.count)
            let isFull = self.nearlyFullDisks.contains(host) && writes.count > 1
            guard !self.fullDisks.contains(host), !isFull else {
                return self.inbox.append((.writeFailed(through: number), host))
            }
            for write in writes { self.rows[host][write.key] = write.value }
            if self.crashingAfterWrite.contains(host) {
                self.nodes[host] = nil
                return
            }
            if let latency = self.writeLatencyMilliseconds[host] {
                let before = self.pendingWrites.last { $0.host == host }?.end ?? 0
                let end = max(before, self.milliseconds) + latency
                return self.pendingWrites.append((end, number, host))
            }
            self.inbox.append((.wrote(through: number), host))
        case .send(let bytes, let name):
            self.sentMessages?.append(bytes)
            self.maximumMessageBytes = max(self.maximumMessageBytes, bytes.count)
            guard let to = self.names.firstIndex(of: name),
                self.partitions[host] == self.partitions[to],
                !self.brokenLinks.contains([host, to].sorted())
            else { return }
            self.inbox.append((.received(bytes, from: self.names[host]), to))
        case .respond(let id, let result): self.responses[id] = result
        case .renumbered: break
        }
    }
}
