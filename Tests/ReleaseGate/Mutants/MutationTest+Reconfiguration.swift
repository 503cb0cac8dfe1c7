import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import HoldfastSimulation

/// Mutation tests for a single host's transition from one configuration version to the next.
extension MutationTest {
    static var reconfigurationTests: [MutationTest] {
        Self.sealingTests + Self.transferSourceTests + Self.transferredRowTests
            + Self.mixedVersionTests
            + Self.quarantineTests + Self.oldDiskTests
    }

    // MARK: Sealing (M1, M4)

    private static var sealingTests: [MutationTest] {
        [
            Self.unit(
                .m1AnnouncedOnceChosen, "a successor is announced only after it is chosen",
                .oneConfiguration
            ) {
                var host = SingleNodeHarness()
                let next = host.nextConfiguration([0, 1, 3])
                let row = SingleNodeHarness.row(.successor, 5, next.bytes)
                host.accept(row)
                let isEarly = host.messages(to: 2).contains(.configuration(next))
                host.receive(.chosen(row.register, row.accepted), from: 1)
                return !isEarly && host.messages(to: 2).contains(.configuration(next))
            },
            Self.unit(
                .m4SealedRenewsNothing, "a voter that is being sealed renews no lease",
                .noExecutionAfterClose
            ) {
                var (voting, sealing) = (SingleNodeHarness(), SingleNodeHarness())
                sealing.isDiskStalled = true
                sealing.receive(.configuration(sealing.nextConfiguration([1])), from: 1)
                return voting.acknowledgesHeartbeat() && !sealing.acknowledgesHeartbeat()
            },
            Self.unit(
                .m9NoVersionIsSkipped, "a voter that has missed a version renews no lease",
                .noExecutionAfterClose
            ) {
                SingleNodeHarness.renewsWhileSealing { $0 }
                    && !SingleNodeHarness.renewsWhileSealing {
                        $0.next(leaseDuration: $0.leaseDuration)
                    }
            },
            Self.unit(
                .m9SameLeaseDuration, "a sealed voter renews no lease if the duration changes",
                .noExecutionAfterClose
            ) {
                !SingleNodeHarness.renewsWhileSealing {
                    var next = $0
                    next.leaseDuration *= 2
                    return next
                }
            },
            Self.unit(
                .m9HeartbeatNeedsSameVoters,
                "a heartbeat of an unknown version is not acknowledged",
                .noExecutionAfterClose
            ) {
                var host = SingleNodeHarness()
                host.configuration = host.nextConfiguration([0, 1, 3])
                return !host.acknowledgesHeartbeat()
            },
            Self.unit(.m4SealIsDurable, "a seal survives a restart", .linearizable) {
                var host = SingleNodeHarness()
                let before = host.configuration
                host.seal(for: [1])
                host.configuration = before
                host.restart()
                host.accept(SingleNodeHarness.valueRow)
                return !host.messages(to: 1).contains(.accepted(attempt: 1))
            },
            Self.unit(
                .m4TransferRequiresSeal, "prefetched rows are not enough to activate", .linearizable
            ) {
                var host = SingleNodeHarness()
                host.receive(.prefetch(attempt: 1), from: 1)
                host.transfer(from: 1, activeVersion: host.configuration.version)
                host.seal(for: [0, 1, 3])
                return host.activatesWithValue(from: 1)
            },
        ]
    }

    // MARK: State transfer (M5)

    private static var transferSourceTests: [MutationTest] {
        [
            Self.unit(
                .m5ContinuingVotersTransfer, "a continuing voter fetches missed rows", .linearizable
            ) {
                var host = SingleNodeHarness()
                host.seal(for: [0])
                return host.activatesWithValue(from: 1)
            },
            Self.unit(
                .m5NewVoterIsNotSource, "a new voter needs two of three sources", .linearizable
            ) {
                var host = SingleNodeHarness(voters: [1, 2, 3])
                host.seal(for: [0, 1, 2])
                host.transfer(from: 1)
                return host.activatesWithValue(from: 2)
            },
            Self.unit(
                .m5LaggingVoterIsNotSource,
                "a voter that missed a version needs two of three sources",
                .linearizable
            ) {
                var host = SingleNodeHarness()
                host.skipVersion()
                host.transfer(from: 1)
                return host.activatesWithValue(from: 2)
            },
            Self.unit(
                .m5OldRowsAreDropped, "a voter that missed a collection resurrects no value",
                .linearizable
            ) {
                var host = SingleNodeHarness()
                host.accept(SingleNodeHarness.valueRow)
                host.skipVersion()
                for source in 1...2 { host.transfer(from: source) }
                return host.hasActivated && !host.storesValue
            },
            Self.unit(
                .m5StaleRowsDroppedFirst, "a stale row on the second page is dropped too",
                .linearizable
            ) {
                var host = SingleNodeHarness()
                // These registers sort before the value and fill the first page.
                for number in 0..<1100 {
                    let register = RegisterID(bucket: "a", key: "\(number)")
                    host.accept(SingleNodeHarness.row(register, 5, EntryRecord().bytes))
                }
                host.accept(SingleNodeHarness.valueRow)
                host.skipVersion()
                for source in 1...2 { host.transfer(from: source) }
                host.advance(milliseconds: 10)
                return host.hasActivated && !host.storesValue
            },
            Self.unit(
                .m5ActivatedIsNotSealed, "a row that an activated voter collected stays deleted",
                .linearizable, Self.dropsCollectedValue),
            Self.unit(
                .m5ExactCopyOfActivated, "a row that an activated voter collected stays deleted",
                .linearizable, Self.dropsCollectedValue),
        ]
    }

    /// Returns whether `h0` drops a value whose deletion it missed.
    ///
    /// Its only source is `h1`, which has already collected the tombstone.
    private static func dropsCollectedValue() -> Bool {
        var host = SingleNodeHarness()
        host.accept(SingleNodeHarness.valueRow)
        host.seal(for: [0, 1, 2])
        host.advance(milliseconds: 100)
        host.transfer(from: 1, activeVersion: host.configuration.version)
        return host.hasActivated && !host.storesValue
    }

    // MARK: Transferred rows (M6)

    private static var transferredRowTests: [MutationTest] {
        [
            Self.unit(.m6CopyInRead, "two transferred rows do not decide a read", .linearizable) {
                var read = QuorumRead(voterCount: 3)
                let steps = Self.hostNames.prefix(2).map {
                    read.reported(by: $0, SingleNodeHarness.valueRow.accepted, isCopy: true)
                }
                return steps == [nil, .disagreed]
            },
            Self.unit(
                .m6CopyInPromise, "two promises with a transferred row prove nothing", .linearizable
            ) {
                let copy = SingleNodeHarness.valueRow.accepted
                var proposer = Proposer(ballot: Ballot(counter: 9, incarnation: 1), voterCount: 3)
                let steps = Self.hostNames.prefix(2).map {
                    proposer.promised(by: $0, accepted: copy, isCopy: true)
                }
                return steps == [nil, .decide(highest: copy, isChosen: false)]
            },
            Self.unit(
                .m6CopyInBallotScan, "a transferred close is not chosen", .noExecutionAfterClose,
                Self.treatsTransferredCloseAsUnchosen),
            Self.unit(
                .m6CopiedCloseIsNotChosen, "a transferred close is not chosen",
                .noExecutionAfterClose,
                Self.treatsTransferredCloseAsUnchosen),
            Self.unit(
                .m6CopiedCloseBlocksRenewal, "a transferred close blocks heartbeats",
                .noAcknowledgmentAfterClose
            ) { Self.rejectsHeartbeatAfterClose(among: [0, 1, 3]) },
            Self.unit(
                .s2AllSessionsLoaded, "a close blocks heartbeats despite many former hosts",
                .noAcknowledgmentAfterClose
            ) {
                let former = (0..<Limits.hostCount).map {
                    RegisterRow(
                        register: .session(of: Self.hostName("a\($0)")),
                        accepted: Self.sessionCloseRow.accepted)
                }
                var host = SingleNodeHarness()
                host.seal(for: [0, 1, 3])
                host.transfer(former + [Self.sessionCloseRow], from: 1)
                return host.hasActivated && !host.acknowledgesHeartbeat()
            },
            Self.unit(.p1RecordIsReadable, "an oversized job leaves its key usable", .liveness) {
                var batcher = RegisterChangeBatcher(
                    register: .key(Self.key), found: nil, isChosen: true,
                    ballot: Ballot(counter: 1, incarnation: 1))
                let job = JobSpec(command: Array(repeating: "x", count: Limits.argumentCount + 1))
                let change = PendingChange(.key(.declare(job, request: Self.nonce(1))))
                _ = batcher.add(change, isClosed: { _ in false })
                return (try? KeyRecord(bytes: batcher.draft.value)) != nil
            },
            Self.unit(.p1JobReservesSpace, "an accepted job can be claimed", .liveness) {
                func batcher() -> RegisterChangeBatcher {
                    RegisterChangeBatcher(
                        register: .key(Self.key), found: nil, isChosen: true,
                        ballot: Ballot(counter: 1, incarnation: 1))
                }
                func declaration(padding: Int) -> PendingChange {
                    let words = (Array(repeating: 80_000, count: 6) + [padding]).map {
                        String(repeating: "x", count: $0)
                    }
                    return PendingChange(
                        .key(.declare(JobSpec(command: words), request: Self.nonce(1))))
                }
                var (probe, full) = (batcher(), batcher())
                _ = probe.add(declaration(padding: 20_000), isClosed: { _ in false })
                guard probe.draft.value.count > Limits.jobBytes else { return true }
                let padding = 20_000 + Limits.recordBytes - probe.draft.value.count
                _ = full.add(declaration(padding: padding), isClosed: { _ in false })
                let claim = KeyRecordChange.claim(
                    session: Self.session, nonce: Self.nonce(2),
                    at: WallTime(milliseconds: 0))
                return full.add(PendingChange(.key(claim)), isClosed: { _ in false }) == .applied
            },
            Self.unit(
                .m6CopiedCloseWithSameVoters,
                "a close copied during a collection blocks heartbeats",
                .noAcknowledgmentAfterClose
            ) { Self.rejectsHeartbeatAfterClose(among: [0, 1, 2]) },
            Self.unit(
                .m6CopyIsNotADuplicate, "a close copied during a collection is not accepted",
                .noExecutionAfterClose
            ) {
                var host = Self.hostWithTransferredClose(among: [0, 1, 2])
                host.accept(Self.sessionCloseRow)
                return host.hasActivated && !host.messages(to: 1).contains(.accepted(attempt: 1))
            },
            Self.unit(
                .m6BaseAboveRows, "a row above all ceilings also counts as transferred",
                .linearizable
            ) {
                var acceptor = Acceptor(restoring: Self.durable(directory: 0))
                let row = SingleNodeHarness.row(.key(Self.key), 5000, [1])
                _ = acceptor.activate(version: 2, adopting: [row], dropping: [], ceiling: 1000)
                return acceptor.isCopy(row.accepted)
            },
        ]
    }

    private static var sessionCloseRow: RegisterRow {
        let record = SessionRecord(epoch: 1, nonce: Self.nonce(1), phase: .closed(.expired))
        return SingleNodeHarness.row(.session(of: Self.hostNames[2]), 5, record.bytes)
    }

    /// Returns a host that has activated the next version with a transferred close of the session
    /// of `h2`.
    ///
    /// Only `h1` had accepted that close.
    private static func hostWithTransferredClose(among voters: [Int]) -> SingleNodeHarness {
        var host = SingleNodeHarness()
        host.seal(for: voters)
        host.transfer([Self.sessionCloseRow], from: 1)
        return host
    }

    private static func treatsTransferredCloseAsUnchosen() -> Bool {
        var host = Self.hostWithTransferredClose(among: [0])
        host.advance(milliseconds: 1000)
        return host.hasActivated
            && !host.node.value.isClosed(SessionID(host: Self.hostNames[2], epoch: 1))
    }

    private static func rejectsHeartbeatAfterClose(among voters: [Int]) -> Bool {
        var host = Self.hostWithTransferredClose(among: voters)
        return !host.acknowledgesHeartbeat()
            && host.messages(to: 2).contains(.heartbeatRefused(epoch: 1))
    }

    // MARK: Responses from two versions (M7)

    private static var mixedVersionTests: [MutationTest] {
        [
            Self.unit(
                .m7BallotsAreDropped, "promises of two versions form no quorum", .linearizable
            ) {
                Self.needsOneVersion { host, reconfigure in
                    host.put()
                    let attempt = host.lastPrepareAttempt
                    reconfigure(&host)
                    host.receive(.promise(attempt: attempt, accepted: nil), from: 1)
                    return host.hasProposed
                }
            },
            Self.unit(
                .m7BallotsAreDropped, "acceptances of two versions form no quorum", .linearizable
            ) {
                Self.needsOneVersion { host, reconfigure in
                    host.put()
                    let attempt = host.lastPrepareAttempt
                    host.receive(.promise(attempt: attempt, accepted: nil), from: 1)
                    reconfigure(&host)
                    host.receive(.accepted(attempt: attempt), from: 1)
                    return host.response != nil
                }
            },
            Self.unit(
                .m7ReadsRestart, "read responses of two versions form no quorum", .linearizable
            ) {
                Self.needsOneVersion { host, reconfigure in
                    host.handle(.requested(1, .read(Self.key)))
                    let attempt = host.lastSent(to: 1) {
                        if case .read(let attempt, _) = $0 { attempt } else { nil }
                    }
                    reconfigure(&host)
                    host.receive(.readResponse(attempt: attempt ?? 0, accepted: nil), from: 1)
                    return host.response != nil
                }
            },
            Self.unit(
                .m7HeartbeatAcksReset, "acknowledgments of two versions renew no lease",
                .noExecutionAfterClose
            ) {
                var lease = LeaseholderState(
                    epoch: 1, nonce: Self.nonce(1), agentNumber: 1, settings: .defaults(),
                    voterCount: 3, now: Self.clockReading(0))
                _ = lease.nextKeepAlive(at: Self.clockReading(0))
                _ = lease.acknowledged(by: Self.hostNames[2], sequence: 1)
                lease.reconfigure(voterCount: 3, settings: .defaults())
                _ = lease.nextKeepAlive(at: Self.clockReading(1))
                return !lease.acknowledged(by: Self.hostNames[0], sequence: 2)
                    && lease.acknowledged(by: Self.hostNames[1], sequence: 2)
            },
            Self.unit(
                .m7CollectedIsUnknown,
                "a put that finds no record after a collection is not repeated",
                .linearizable
            ) {
                var host = SingleNodeHarness()
                host.put()
                host.receive(.promise(attempt: host.lastPrepareAttempt, accepted: nil), from: 1)
                // The other hosts choose the put, delete the value, and collect its tombstone.
                host.seal(for: [0, 1, 2])
                let version = host.configuration.version
                for voter in 1...2 {
                    host.receive(.activated(version: version, base: 2000), from: voter)
                }
                let attempt = host.lastPrepareAttempt
                for voter in 1...2 {
                    host.receive(.promise(attempt: attempt, accepted: nil), from: voter)
                }
                return host.response == .unknown
            },
        ]
    }

    /// Returns whether two responses form a quorum within one version, but not across a
    /// reconfiguration.
    private static func needsOneVersion(
        _ formsQuorum: (inout SingleNodeHarness, _ reconfigure: (inout SingleNodeHarness) -> Void)
            -> Bool
    ) -> Bool {
        var (unchanged, reconfigured) = (SingleNodeHarness(), SingleNodeHarness())
        return formsQuorum(&unchanged) { _ in }
            && !formsQuorum(&reconfigured) { $0.seal(for: [0, 1, 3]) }
    }

    // MARK: Quarantine (M8)

    private static var quarantineTests: [MutationTest] {
        [
            Self.unit(
                .m8Quarantine, "a new voter initially expires no session", .noExecutionAfterClose
            ) {
                var host = SingleNodeHarness(voters: [1, 2, 3])
                host.advance(milliseconds: 7000)
                host.seal(for: [0, 1, 2])
                for source in 1...2 { host.transfer(from: source) }
                return host.isQuarantined(forSeconds: 6)
            },
            Self.unit(
                .m8ContinuingVotersWait, "a continuing sole voter also waits",
                .noExecutionAfterClose
            ) {
                var host = SingleNodeHarness()
                host.advance(milliseconds: 7000)
                host.seal(for: [0])
                host.transfer(from: 1)
                return host.isQuarantined(forSeconds: 6)
            },
            Self.unit(
                .m8LongestLease, "the wait covers an earlier, longer lease", .noExecutionAfterClose
            ) {
                var host = SingleNodeHarness(longestLease: .seconds(9))
                host.seal(for: [0])
                host.transfer(from: 1)
                return host.isQuarantined(forSeconds: 9)
            },
            Self.unit(
                .m8LongestAtStart, "the wait after a restart covers an earlier, longer lease",
                .noExecutionAfterClose
            ) {
                var host = SingleNodeHarness(longestLease: .seconds(9))
                return host.isQuarantined(forSeconds: 9)
            },
            Self.unit(
                .m8WaitStartsAtActivation,
                "others may renew a lease long after one voter is sealed",
                .noExecutionAfterClose
            ) {
                var host = SingleNodeHarness()
                host.seal(for: [0])
                host.advance(milliseconds: 3000)
                host.transfer(from: 1)
                return host.isQuarantined(forSeconds: 6)
            },
        ]
    }

    // MARK: Disks (M10, M11)

    private static var oldDiskTests: [MutationTest] {
        [
            Self.unit(
                .m10AmnesicDoesNotActivate, "an amnesic voter does not activate", .amnesiacIsSilent
            ) {
                func activates(watermark: UInt64) -> Bool {
                    var host = SingleNodeHarness()
                    host.seal(for: [0, 1, 3])
                    host.transfer(from: 1, watermark: watermark)
                    return host.hasActivated
                }
                return activates(watermark: 0) && !activates(watermark: 1000)
            },
            Self.unit(
                .m10AmnesicIsNotSource, "an amnesic voter serves no rows", .amnesiacIsSilent
            ) {
                func servesRows(watermark: UInt64) -> Bool {
                    var host = SingleNodeHarness()
                    host.seal(for: [0, 1, 3])
                    host.receive(
                        .transferRequest(attempt: 1, incarnation: 0, since: 0, after: nil), from: 3,
                        watermark: watermark)
                    return host.messages(to: 3).contains {
                        if case .transferPage = $0 { true } else { false }
                    }
                }
                return servesRows(watermark: 0) && !servesRows(watermark: 1000)
            },
            Self.unit(
                .m11KeptForMajority, "a former voter keeps its rows until a majority has activated",
                .liveness
            ) {
                var host = SingleNodeHarness()
                host.seal(for: [1, 2, 3])
                let mayBeWiped = (1...2).map { voter in
                    host.receive(
                        .activated(version: host.configuration.version, base: 1), from: voter)
                    return host.node.value.health(at: host.now).isMajorityActive
                }
                return mayBeWiped == [false, true]
            },
        ]
    }
}

extension SingleNodeHarness {
    var storesValue: Bool { self.disk.registers[Self.entry.register] == Self.valueRow.accepted }

    /// The attempt number of the node's last prepare request for the test entry.
    fileprivate var lastPrepareAttempt: UInt64 {
        self.lastSent(to: 1) {
            if case .prepare(let attempt, Self.entry.register, _) = $0 { attempt } else { nil }
        } ?? 0
    }

    fileprivate var hasProposed: Bool {
        self.messages(to: 1).contains { if case .accept = $0 { true } else { false } }
    }

    /// Delivers the configuration after the next one, so that the node misses a version.
    ///
    /// Both have the same voters.
    fileprivate mutating func skipVersion() {
        self.configuration = self.nextConfiguration([0, 1, 2])
        self.seal(for: [0, 1, 2])
    }

    /// Transfers a value from the sealed voter `source`, and returns whether the node activated
    /// with that value.
    fileprivate mutating func activatesWithValue(from source: Int) -> Bool {
        self.transfer([Self.valueRow], from: source)
        return self.hasActivated && self.storesValue
    }

    /// Delivers a heartbeat from `h2`, and returns whether the node acknowledges it.
    fileprivate mutating func acknowledgesHeartbeat() -> Bool {
        let heartbeat = VoterLeaseTracker.Heartbeat(
            epoch: 1, nonce: MutationTest.nonce(1), agentNumber: 1, sequence: 1,
            leaseDuration: .seconds(6))
        self.receive(.heartbeat(heartbeat), from: 2)
        return self.messages(to: 2).contains(.heartbeatAcknowledged(agentNumber: 1, sequence: 1))
    }

    /// Returns whether a voter renews a lease while it stores a changed successor with the same voters.
    fileprivate static func renewsWhileSealing(
        _ change: (ClusterConfiguration) -> ClusterConfiguration
    ) -> Bool {
        var host = SingleNodeHarness()
        host.isDiskStalled = true
        host.receive(.configuration(change(host.nextConfiguration([0, 1, 2]))), from: 1)
        return host.acknowledgesHeartbeat()
    }

    /// Returns whether the node rejects a pre-vote to close the session of `h2` just before
    /// `seconds` have elapsed, and grants one afterward.
    fileprivate mutating func isQuarantined(forSeconds seconds: Int64) -> Bool {
        let session = SessionID(host: MutationTest.hostNames[2], epoch: 1)
        self.advance(milliseconds: seconds * 1000 - 1)
        self.receive(.preClose(attempt: 1, session), from: 1)
        self.advance(milliseconds: 1000)
        self.receive(.preClose(attempt: 2, session), from: 1)
        let sent = self.messages(to: 1)
        return sent.contains(.preCloseResponse(attempt: 1, false))
            && sent.contains(.preCloseResponse(attempt: 2, true))
    }
}
