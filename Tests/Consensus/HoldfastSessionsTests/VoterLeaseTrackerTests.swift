import HoldfastCore
import HoldfastSessions
import Testing

/// Tests the voter's side of a lease, with a lease duration T of 6 s.
///
/// Times are in milliseconds since the voter started.
@Suite("VoterLeaseTracker")
struct VoterLeaseTrackerTests {
    private static let leaseDuration = Duration.seconds(6)
    private static let nonce = Nonce(high: 1, low: 1)
    private static let other = Nonce(high: 2, low: 2)
    private let host: HostName

    init() throws {
        self.host = try HostName("h")
    }

    private static func at(_ milliseconds: Int64) -> ClockReading {
        ClockReading(boot: 0, monotonic: 0, raw: 0).advanced(by: .milliseconds(milliseconds))
    }

    private static func open(
        _ epoch: Epoch, _ nonce: Nonce = nonce, lease: Duration = leaseDuration
    ) -> SessionRecord {
        SessionRecord(
            epoch: epoch, nonce: nonce,
            phase: .open(SessionHostMetadata(labels: [], address: "", leaseDuration: lease)))
    }

    private static func closed(_ epoch: Epoch, _ reason: SessionCloseReason = .expired)
        -> SessionRecord
    {
        SessionRecord(epoch: epoch, nonce: nonce, phase: .closed(reason))
    }

    private static func heartbeat(
        _ epoch: Epoch, _ sequence: UInt64, nonce: Nonce = nonce, agent: UInt64 = 1,
        lease: Duration = leaseDuration
    ) -> VoterLeaseTracker.Heartbeat {
        VoterLeaseTracker.Heartbeat(
            epoch: epoch, nonce: nonce, agentNumber: agent, sequence: sequence, leaseDuration: lease
        )
    }

    private func voter(_ record: SessionRecord? = nil) -> VoterLeaseTracker {
        VoterLeaseTracker(
            records: record.map { [self.host: $0] } ?? [:], startedAt: Self.at(0),
            leaseDuration: Self.leaseDuration)
    }

    // MARK: Renewal and close exclude each other (S2)

    @Test("S2: A voter rejects an expiry exactly as long as its lease timer runs")
    func rejectsExpiryWhileTimerRuns() {
        var voter = self.voter(Self.open(3))
        #expect(
            voter.receive(Self.heartbeat(3, 1), of: self.host, at: Self.at(10_000)) == .acknowledged
        )
        #expect(voter.refusesExpiry(of: self.host, epoch: 3, at: Self.at(10_000)))
        #expect(voter.refusesExpiry(of: self.host, epoch: 3, at: Self.at(15_999)))
        #expect(!voter.refusesExpiry(of: self.host, epoch: 3, at: Self.at(16_000)))
    }

    @Test("S2: A lease timer also protects earlier epochs, but not later ones")
    func timerProtectsEarlierEpochs() {
        var voter = self.voter(Self.open(3))
        _ = voter.receive(Self.heartbeat(3, 1), of: self.host, at: Self.at(10_000))
        #expect(voter.refusesExpiry(of: self.host, epoch: 2, at: Self.at(10_001)))
        #expect(!voter.refusesExpiry(of: self.host, epoch: 4, at: Self.at(10_001)))
    }

    @Test("S2 °: After accepting a close, a voter rejects heartbeats up to that epoch")
    func rejectsHeartbeatsAfterClose() {
        var voter = self.voter(Self.open(3))
        voter.didAccept(Self.closed(3), of: self.host, at: Self.at(7000))
        let refused = VoterLeaseTracker.HeartbeatResponse.refused(Self.closed(3))
        #expect(voter.receive(Self.heartbeat(3, 1), of: self.host, at: Self.at(7001)) == refused)
        #expect(voter.receive(Self.heartbeat(2, 9), of: self.host, at: Self.at(7001)) == refused)
        #expect(
            voter.receive(Self.heartbeat(4, 1), of: self.host, at: Self.at(7001)) == .acknowledged)
    }

    @Test("S2 °: A rejected heartbeat does not start the lease timer")
    func rejectedHeartbeatStartsNoTimer() {
        var voter = self.voter(Self.open(3))
        voter.didAccept(Self.closed(3), of: self.host, at: Self.at(7000))
        _ = voter.receive(Self.heartbeat(3, 1), of: self.host, at: Self.at(7001))
        #expect(!voter.refusesExpiry(of: self.host, epoch: 3, at: Self.at(7002)))
    }

    @Test("S2 °: Accepting the open record lifts the rejection only for that epoch and nonce")
    func openRecordLiftsRejection() {
        var voter = self.voter(Self.closed(3))
        voter.didAccept(Self.open(3), of: self.host, at: Self.at(7000))
        let refused = VoterLeaseTracker.HeartbeatResponse.refused(Self.open(3))
        #expect(
            voter.receive(Self.heartbeat(3, 1), of: self.host, at: Self.at(7001)) == .acknowledged)
        #expect(
            voter.receive(Self.heartbeat(3, 2, nonce: Self.other), of: self.host, at: Self.at(7002))
                == refused)
        #expect(voter.receive(Self.heartbeat(2, 3), of: self.host, at: Self.at(7003)) == refused)
    }

    @Test("S2 °: A voter still rejects the heartbeats of a closed session after a restart")
    func rejectionSurvivesRestart() {
        var voter = self.voter(Self.closed(3, .byHolder))
        #expect(
            voter.receive(Self.heartbeat(3, 1), of: self.host, at: Self.at(1))
                == .refused(Self.closed(3, .byHolder)))
    }

    // MARK: Lease timers (S4)

    @Test("S4: A heartbeat with a stale sequence number is ignored and does not extend the timer")
    func ignoresStaleSequenceNumbers() {
        var voter = self.voter(Self.open(3))
        _ = voter.receive(Self.heartbeat(3, 5), of: self.host, at: Self.at(10_000))
        #expect(voter.receive(Self.heartbeat(3, 5), of: self.host, at: Self.at(12_000)) == .stale)
        #expect(voter.receive(Self.heartbeat(3, 4), of: self.host, at: Self.at(12_000)) == .stale)
        #expect(!voter.refusesExpiry(of: self.host, epoch: 3, at: Self.at(16_000)))
    }

    @Test("S4: A heartbeat from an earlier epoch than the last one is ignored")
    func ignoresEarlierEpoch() {
        var voter = self.voter()
        _ = voter.receive(Self.heartbeat(3, 5), of: self.host, at: Self.at(10_000))
        #expect(voter.receive(Self.heartbeat(2, 9), of: self.host, at: Self.at(10_001)) == .stale)
    }

    @Test(
        "S4: The timer uses the longer of the voter's and the holder's lease durations",
        arguments: [(3, 6), (9, 9)])
    func usesLongerLease(sent: Int, taken: Int64) {
        var voter = self.voter(Self.open(3))
        let heartbeat = Self.heartbeat(3, 1, lease: .seconds(sent))
        _ = voter.receive(heartbeat, of: self.host, at: Self.at(10_000))
        let end = 10_000 + taken * 1000
        #expect(voter.refusesExpiry(of: self.host, epoch: 3, at: Self.at(end - 1)))
        #expect(!voter.refusesExpiry(of: self.host, epoch: 3, at: Self.at(end)))
    }

    @Test("S8: The voter uses the clock that shows less elapsed time")
    func usesSlowerClock() {
        var voter = self.voter(Self.open(3))
        _ = voter.receive(Self.heartbeat(3, 1), of: self.host, at: Self.at(10_000))
        var now = Self.at(16_000)
        now.rawNanoseconds -= 1
        #expect(voter.refusesExpiry(of: self.host, epoch: 3, at: now))
        now = Self.at(16_000)
        now.monotonicNanoseconds -= 1
        #expect(voter.refusesExpiry(of: self.host, epoch: 3, at: now))
        now = Self.at(16_000)
        now.bootNanoseconds = 0
        #expect(!voter.refusesExpiry(of: self.host, epoch: 3, at: now))
    }

    // MARK: Grace period after startup (S7)

    @Test("S7: A voter rejects the expiry of every session for T after it starts")
    func expiresNothingAfterStart() throws {
        let voter = self.voter(Self.open(3))
        let unknownHost = try HostName("stranger")
        #expect(voter.refusesExpiry(of: self.host, epoch: 3, at: Self.at(5999)))
        #expect(voter.refusesExpiry(of: unknownHost, epoch: 1, at: Self.at(5999)))
        #expect(voter.expired(at: Self.at(5999)).isEmpty)
        #expect(!voter.refusesExpiry(of: self.host, epoch: 3, at: Self.at(6000)))
        #expect(voter.expired(at: Self.at(6000)).map(\.epoch) == [3])
        #expect(voter.nextExpiry(after: Self.at(1000)) == .seconds(5))
    }

    // MARK: Agents and nonces (S11, S12)

    @Test("S11: A newer agent starts its own sequence, and the older agent is then ignored")
    func newerAgentSupersedesOlder() {
        var voter = self.voter(Self.open(3))
        _ = voter.receive(Self.heartbeat(3, 90, agent: 1), of: self.host, at: Self.at(10_000))
        #expect(
            voter.receive(Self.heartbeat(3, 1, agent: 2), of: self.host, at: Self.at(10_001))
                == .acknowledged)
        #expect(
            voter.receive(Self.heartbeat(3, 91, agent: 1), of: self.host, at: Self.at(10_002))
                == .stale)
    }

    @Test("S12: A heartbeat is rejected if its nonce differs from that of the open session")
    func rejectsOtherNonce() {
        var voter = self.voter(Self.open(3))
        #expect(
            voter.receive(Self.heartbeat(3, 1, nonce: Self.other), of: self.host, at: Self.at(7000))
                == .refused(Self.open(3)))
        #expect(!voter.refusesExpiry(of: self.host, epoch: 3, at: Self.at(7001)))
    }

    @Test("S12: Without a session record, only the first nonce seen in an epoch counts")
    func firstNonceWinsWithoutRecord() {
        var voter = self.voter()
        _ = voter.receive(Self.heartbeat(3, 1), of: self.host, at: Self.at(7000))
        #expect(
            voter.receive(Self.heartbeat(3, 2, nonce: Self.other), of: self.host, at: Self.at(7001))
                == .stale)
    }

    // MARK: Expiry

    @Test(
        """
        Opening a session starts its timer, so it cannot expire before its first heartbeat is \
        due
        """)
    func openStartsTimer() {
        var voter = self.voter()
        voter.didAccept(Self.open(1), of: self.host, at: Self.at(8000))
        #expect(voter.refusesExpiry(of: self.host, epoch: 1, at: Self.at(13_999)))
        #expect(voter.expired(at: Self.at(14_000)).map(\.epoch) == [1])
    }

    @Test("Accepting the open record again preserves the last heartbeat sequence number")
    func reacceptingOpenKeepsSequence() {
        var voter = self.voter(Self.open(1))
        _ = voter.receive(Self.heartbeat(1, 7), of: self.host, at: Self.at(8000))
        voter.didAccept(Self.open(1), of: self.host, at: Self.at(8500))
        #expect(voter.receive(Self.heartbeat(1, 7), of: self.host, at: Self.at(8600)) == .stale)
        #expect(
            voter.receive(Self.heartbeat(1, 8), of: self.host, at: Self.at(8600)) == .acknowledged)
    }

    @Test("Expired sessions are listed in host name order, and closed sessions are omitted")
    func listsExpiredSessions() throws {
        let (first, second, gone) = (try HostName("a"), try HostName("b"), try HostName("c"))
        var voter = VoterLeaseTracker(
            records: [second: Self.open(1), first: Self.open(2), gone: Self.closed(1)],
            startedAt: Self.at(0), leaseDuration: Self.leaseDuration)
        _ = voter.receive(Self.heartbeat(1, 1), of: second, at: Self.at(4000))
        #expect(voter.expired(at: Self.at(9999)).map(\.host) == [first])
        #expect(voter.nextExpiry(after: Self.at(9000)) == .seconds(1))
        #expect(voter.expired(at: Self.at(10_000)).map(\.host) == [first, second])
        #expect(voter.nextExpiry(after: Self.at(10_000)) == nil)
    }
}
