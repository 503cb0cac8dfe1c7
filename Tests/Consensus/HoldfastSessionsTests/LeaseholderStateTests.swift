import HoldfastCore
import HoldfastSessions
import Testing

/// Tests the holder's side of a lease.
///
/// Times are in milliseconds since the session was opened.
@Suite("LeaseholderState")
struct LeaseholderStateTests {
    /// The default settings: a lease of 6 s, a soft deadline of 3.6 s and a hard deadline of 4.2 s.
    private static let settings = LeaseSettings.defaults()
    private let voters: [HostName]

    init() throws {
        self.voters = try ["a", "b", "c", "d", "e"].map { text throws(InvalidName) in
            try HostName(text)
        }
    }

    private static func at(_ milliseconds: Int64) -> ClockReading {
        ClockReading(boot: 0, monotonic: 0, raw: 0).advanced(by: .milliseconds(milliseconds))
    }

    private static func lease(_ voterCount: Int = 3) -> LeaseholderState {
        LeaseholderState(
            epoch: 1, nonce: Nonce(high: 1, low: 1), agentNumber: 1, settings: Self.settings,
            voterCount: voterCount, now: Self.at(0))
    }

    /// Returns a lease that has sent a heartbeat at each of `times`, in milliseconds.
    private static func leaseAfterHeartbeats(_ times: [Int64], voterCount: Int = 3)
        -> LeaseholderState
    {
        var lease = Self.lease(voterCount)
        for time in times { _ = lease.nextKeepAlive(at: Self.at(time)) }
        return lease
    }

    @Test("S5: There is no lease until a majority has acknowledged a heartbeat")
    func noLeaseWithoutMajority() {
        var lease = Self.leaseAfterHeartbeats([0])
        #expect(lease.acknowledged(by: self.voters[0], sequence: 1) == false)
        #expect(lease.start == nil)
        #expect(lease.deadlines == nil)
        #expect(!lease.mayLaunch(at: Self.at(1)))
        #expect(lease.remaining(at: Self.at(1)) == nil)
    }

    @Test(
        "S5: The lease starts at the latest send time that a majority has acknowledged",
        arguments: [
            (3, [3, 2, 1], 2), (3, [1, 1, 1], 1), (3, [3, 1], 1), (5, [5, 4, 3, 2, 1], 3),
            (5, [5, 5, 2], 2), (1, [4], 4),
        ])
    func startsAtMajoritySendTime(voterCount: Int, acknowledged: [UInt64], expected: Int64) {
        var lease = Self.leaseAfterHeartbeats([0, 100, 200, 300, 400], voterCount: voterCount)
        for (voter, sequence) in zip(self.voters, acknowledged) {
            _ = lease.acknowledged(by: voter, sequence: sequence)
        }
        #expect(lease.start == Self.at((expected - 1) * 100))
    }

    @Test("S5: A late acknowledgment of an older heartbeat does not move the lease back")
    func ignoresOlderAcknowledgment() {
        var lease = Self.leaseAfterHeartbeats([0, 100])
        #expect(lease.acknowledged(by: self.voters[0], sequence: 2) == false)
        #expect(lease.acknowledged(by: self.voters[1], sequence: 2) == true)
        #expect(lease.acknowledged(by: self.voters[1], sequence: 1) == false)
        #expect(lease.acknowledged(by: self.voters[0], sequence: 1) == false)
        #expect(lease.start == Self.at(100))
    }

    @Test(
        "S5: An acknowledgment of a sequence number that was never sent is ignored",
        arguments: [0, 2, 99])
    func ignoresUnsentSequenceNumber(sequence: UInt64) {
        var lease = Self.leaseAfterHeartbeats([0])
        for voter in self.voters.prefix(3) {
            #expect(lease.acknowledged(by: voter, sequence: sequence) == false)
        }
        #expect(lease.start == nil)
    }

    @Test("S5: A send time is kept until its lease would end, regardless of later heartbeats")
    func keepsSendTimesUntilDeadline() {
        var lease = Self.leaseAfterHeartbeats(
            Array(stride(from: Int64(0), through: 4190, by: 10)), voterCount: 5)
        for voter in self.voters.prefix(3) { _ = lease.acknowledged(by: voter, sequence: 2) }
        #expect(lease.start == Self.at(10))
        #expect(lease.acknowledged(by: self.voters[3], sequence: 1) == false)
        #expect(lease.lastAcknowledged(by: self.voters[3]) == Self.at(0))
        _ = lease.nextKeepAlive(at: Self.at(4200))
        #expect(lease.acknowledged(by: self.voters[4], sequence: 1) == false)
        #expect(lease.lastAcknowledged(by: self.voters[4]) == nil)
    }

    @Test("S6: The soft and hard deadlines are measured from the heartbeat's send time")
    func deadlinesCountFromSendTime() throws {
        var lease = Self.leaseAfterHeartbeats([0, 1000])
        for voter in self.voters.prefix(2) { _ = lease.acknowledged(by: voter, sequence: 2) }
        let deadlines = try #require(lease.deadlines)
        #expect(deadlines.soft == Self.at(4600))
        #expect(deadlines.hard == Self.at(5200))
        #expect(lease.mayLaunch(at: Self.at(4599)))
        #expect(!lease.mayLaunch(at: Self.at(4600)))
        #expect(!lease.isPastDeadline(at: Self.at(5199)))
        #expect(lease.isPastDeadline(at: Self.at(5200)))
        #expect(lease.remaining(at: Self.at(5100)) == .milliseconds(100))
        #expect(lease.remaining(at: Self.at(5200)) == nil)
    }

    @Test("S8: The holder uses the clock that shows more elapsed time")
    func usesFasterClock() {
        var lease = Self.leaseAfterHeartbeats([0])
        for voter in self.voters.prefix(2) { _ = lease.acknowledged(by: voter, sequence: 1) }
        var now = Self.at(1000)
        now.bootNanoseconds += 3_200_000_000
        #expect(lease.isPastDeadline(at: now))
        now = Self.at(1000)
        now.rawNanoseconds += 3_200_000_000
        #expect(lease.isPastDeadline(at: now))
    }

    // MARK: Probes (S9)

    @Test(
        """
        S9: Past the deadline the holder probes, and sends one heartbeat once a majority \
        responds
        """)
    func probesPastDeadline() {
        var lease = Self.lease()
        guard case .probe(let first) = lease.nextKeepAlive(at: Self.at(4200)) else {
            Issue.record("a heartbeat past the deadline")
            return
        }
        #expect(
            lease.recordProbeResponse(from: self.voters[0], sequence: first, at: Self.at(4210))
                == nil)
        #expect(
            lease.recordProbeResponse(from: self.voters[0], sequence: first, at: Self.at(4211))
                == nil)
        let heartbeat = lease.recordProbeResponse(
            from: self.voters[1], sequence: first, at: Self.at(4220))
        #expect(heartbeat?.epoch == 1)
        #expect(
            lease.recordProbeResponse(from: self.voters[2], sequence: first, at: Self.at(4230))
                == nil)
        let next = lease.nextKeepAlive(at: Self.at(5000))
        #expect(next == .probe(sequence: first + 1))
    }

    @Test(
        "S9: A probe response counts after the next probe, but not after a lease would have ended")
    func lateProbeResponses() {
        for (responseTime, counts) in [(Int64(5210), true), (8399, true), (8400, false)] {
            var lease = Self.lease()
            for time in stride(from: Int64(4200), to: responseTime, by: 1000) {
                _ = lease.nextKeepAlive(at: Self.at(time))
            }
            _ = lease.recordProbeResponse(
                from: self.voters[0], sequence: 1, at: Self.at(responseTime))
            // A response to a different probe does not count.
            _ = lease.recordProbeResponse(
                from: self.voters[2], sequence: 2, at: Self.at(responseTime))
            let heartbeat = lease.recordProbeResponse(
                from: self.voters[1], sequence: 1, at: Self.at(responseTime))
            #expect((heartbeat != nil) == counts)
        }
    }

    @Test("S9: Heartbeats resume once the lease is valid again")
    func heartbeatsResumeAfterRenewal() {
        var lease = Self.lease()
        _ = lease.nextKeepAlive(at: Self.at(5000))
        _ = lease.recordProbeResponse(from: self.voters[0], sequence: 1, at: Self.at(5010))
        let heartbeat = lease.recordProbeResponse(
            from: self.voters[1], sequence: 1, at: Self.at(5020))
        let sequence = heartbeat?.sequence ?? 0
        for voter in self.voters.prefix(2) {
            _ = lease.acknowledged(by: voter, sequence: sequence)
        }
        #expect(lease.start == Self.at(5020))
        guard case .heartbeat = lease.nextKeepAlive(at: Self.at(6000)) else {
            Issue.record("still probing")
            return
        }
    }
}
