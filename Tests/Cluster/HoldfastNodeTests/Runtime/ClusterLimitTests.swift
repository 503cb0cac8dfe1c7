import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import Testing

@testable import HoldfastNode

/// Tests the size limits of host lists, records and messages.
///
/// `TestCluster` decodes every frame that it delivers, so an unreadable message fails these tests.
@Suite("Cluster limits")
struct ClusterLimitTests {
    private let a = name("a")
    private let job = key("job")
    private let service = JobSpec(command: ["/bin/true"])

    /// Returns a unique name of exactly `length` bytes.
    private static func padded(_ number: Int, to length: Int) -> String {
        String(repeating: "0", count: length - "\(number)".count) + "\(number)"
    }

    private static func longestMember(_ number: Int) -> Member {
        let id = Identifier128(high: 99, low: UInt64(number))
        return Member(
            host: name(Self.padded(number, to: Limits.hostNameBytes)), acceptor: id, key: id,
            address: String(repeating: "x", count: Limits.domainNameBytes) + ":65535")
    }

    private static func longestEntry(_ number: Int) throws -> EntryID {
        EntryID(
            bucket: try BucketName(String(repeating: "b", count: Limits.keyBytes)),
            key: try Key(Self.padded(number, to: Limits.keyBytes)))
    }

    /// Restarts the running agents, with `change` applied to their disks.
    private func restart(
        _ cluster: inout TestCluster, _ change: (inout DurableAcceptorState) -> Void
    )
        throws
    {
        let hosts = TestCluster.names.filter { cluster.hosts[$0]?.node != nil }
        for host in hosts {
            cluster.crashAgent(host)
            var disk = try #require(cluster.hosts[host]?.disk)
            change(&disk)
            cluster.hosts[host]?.disk = disk
        }
        for host in hosts { cluster.start(host) }
    }

    // MARK: Former hosts

    /// Adds closed sessions whose names sort before those of the current hosts.
    private static func addFormerHosts(to disk: inout DurableAcceptorState) {
        let closed = SessionRecord(
            epoch: 1, nonce: Nonce(high: 0, low: 1), phase: .closed(.byHolder))
        // Rows above the base counter count as votes and need no repair (M6).
        let ballot = Ballot(counter: (disk.activeConfiguration?.base ?? 0) + 1, incarnation: 1)
        for number in 0..<Limits.hostCount {
            disk.registers[.session(of: name(Self.padded(number, to: 5)))] = Accepted(
                ballot: ballot, value: closed.bytes)
        }
    }

    @Test("A job fails over in a cluster with 1,024 former hosts")
    func failoverWithFormerHosts() throws {
        var cluster = try TestCluster.serving()
        _ = cluster.perform(.change(self.job, .declare(self.service)), at: self.a)
        cluster.run(for: .seconds(1))
        let holder = try #require(cluster.runners(of: self.job).first)
        try self.restart(&cluster, Self.addFormerHosts)
        cluster.run(for: .seconds(8))
        // The first restart repairs rows, which informs the voters of each session again.
        cluster.crashMachine(holder)
        try self.restart(&cluster) { _ in }
        let hasMoved = cluster.run(
            until: { !$0.runners(of: self.job).isEmpty }, within: .seconds(15))
        #expect(hasMoved)
    }

    @Test(
        "S2: A restarted voter rejects a closed session, regardless of the number of former hosts")
    func closedSessionWithFormerHosts() throws {
        var cluster = try TestCluster.serving()
        let lost = name("c")
        cluster.crashMachine(lost)
        cluster.run(for: .seconds(10))
        try self.restart(&cluster, Self.addFormerHosts)
        var node = try #require(cluster.hosts[self.a]?.node)
        let stored = try #require(node.value.acceptor.read(.session(of: lost)).accepted)
        let closed = try SessionRecord(bytes: stored.value)
        let heartbeat = VoterLeaseTracker.Heartbeat(
            epoch: closed.epoch, nonce: closed.nonce, agentNumber: 1, sequence: 1,
            leaseDuration: .seconds(6))
        let response = node.value.sessionVoter.receive(
            heartbeat, of: lost, at: cluster.currentTime.clocks)
        #expect(response == .refused(closed))
    }

    // MARK: Current hosts

    @Test("The 1,024th host can join, and the next one only after a removal")
    func enforcesHostLimit() throws {
        var cluster = try TestCluster.serving()
        let present = try unwrap(cluster.hosts[self.a]?.node?.value.members)
        let members = present + (present.count..<Limits.hostCount - 1).map(Self.longestMember)
        try self.restart(&cluster) { $0.members = Member.bytes(of: members) }
        cluster.run(for: .seconds(1))
        func admit(_ host: String, _ number: UInt64) -> NodeResponse? {
            let admission = AdmissionRequest(
                host: name(host), acceptor: Identifier128(high: 98, low: number), address: "x:1")
            return cluster.perform(.admit(admission), at: self.a)
        }
        func hostCount(in response: NodeResponse?) throws -> Int? {
            guard case .membership(.admitted(let grant)) = response else { return nil }
            #expect(
                try PeerJoinResponse(bytes: PeerJoinResponse.admitted(grant).bytes)
                    == .admitted(grant))
            return grant.members.count
        }
        #expect(try hostCount(in: admit("last", 1)) == Limits.hostCount)
        #expect(try hostCount(in: admit("last", 1)) == Limits.hostCount, "a repeated join")
        #expect(admit("extra", 2) == .membership(.refused(.tooManyHosts)))
        _ = cluster.perform(.remove(name("last")), at: self.a)
        #expect(try hostCount(in: admit("extra", 2)) == Limits.hostCount)
    }

    @Test("A host that joins again adopts and stores a member list that is mostly new to it")
    func rejoinsWithOtherMembers() throws {
        var cluster = try TestCluster.serving()
        let node = try #require(cluster.hosts[self.a]?.node)
        let others = (0..<5).map(Self.longestMember)
        var configuration = try unwrap(node.value.configuration)
        configuration.version += 5
        configuration.voters = others.prefix(3).map { .init(host: $0.host, acceptor: $0.acceptor) }
        let members = others + node.value.members.filter { $0.host == self.a }
        _ = cluster.perform(
            .join(.init(configuration: configuration, members: members)), at: self.a)
        cluster.run(for: .milliseconds(100))
        for _ in 0..<2 {
            let node = try #require(cluster.hosts[self.a]?.node)
            #expect(node.value.hosts == node.value.members.map(\.host))
            #expect(
                others.allSatisfy { node.value.membership.acceptor(of: $0.host) == $0.acceptor })
            try self.restart(&cluster) { _ in }
        }
    }

    @Test("The longest lists of members and lost hosts fit in a join response and a record")
    func longestHostListsFit() throws {
        let members = (0..<Limits.listedHostCount).map(Self.longestMember)
        let voters = members.map {
            ClusterConfiguration.Voter(host: $0.host, acceptor: $0.acceptor)
        }
        var configuration = ClusterConfiguration.initial(
            name: "prod", founder: voters[0], leaseDuration: .seconds(6))
        configuration.origin = .init(
            cluster: configuration.cluster, lost: voters, base: 1, time: WallTime(milliseconds: 0))
        #expect(configuration.bytes.count <= Limits.recordBytes)
        let response = PeerJoinResponse.admitted(
            JoinGrant(configuration: configuration, members: members))
        #expect(response.bytes.count < Limits.joinResponseBytes - 1024)
        #expect(try PeerJoinResponse(bytes: response.bytes) == response)
    }

    // MARK: Records

    @Test(
        "P1: A job whose record could not be decoded is rejected, and its key stays usable",
        arguments: [
            (words: 1, bytes: Limits.commandBytes + 1),
            (words: Limits.argumentCount + 1, bytes: 1),
            (words: 6, bytes: Limits.commandBytes),
            (words: 4, bytes: Limits.jobBytes / 4),
        ])
    func rejectsOversizedJob(words: Int, bytes: Int) throws {
        var cluster = try TestCluster.serving()
        let spec = JobSpec(
            command: Array(repeating: String(repeating: "x", count: bytes), count: words))
        #expect(
            cluster.perform(.change(self.job, .declare(spec)), at: self.a)
                == .refused(.tooLarge, nil))
        _ = cluster.perform(.change(self.job, .declare(self.service)), at: self.a)
        let runs = cluster.run(until: { !$0.runners(of: self.job).isEmpty }, within: .seconds(3))
        #expect(runs)
    }

    @Test("P1: Oversized host, session, configuration and lock records are rejected")
    func rejectsOtherOversizedRecords() throws {
        var cluster = try TestCluster.serving()
        let long = String(repeating: "x", count: Limits.recordBytes)
        let admission = AdmissionRequest(
            host: name("new"), acceptor: Identifier128(high: 98, low: 1), address: long)
        _ = cluster.perform(.admit(admission), at: self.a)
        #expect(cluster.hosts[self.a]?.disk.registers[.host(name("new"))] == nil)
        #expect(cluster.events.contains { $0.event.text.contains("exceeds a size limit") })

        func result(_ change: RegisterChange, _ register: RegisterID)
            -> RegisterChangeBatcher.Decision
        {
            var batcher = RegisterChangeBatcher(
                register: register, found: nil, isChosen: true,
                ballot: Ballot(counter: 1, incarnation: 1))
            return batcher.add(PendingChange(change), isClosed: { _ in false })
        }
        let voterSlot = try unwrap(cluster.hosts[self.a]?.node?.value.localVoter)
        let next = ClusterConfiguration.initial(
            name: long, founder: voterSlot, leaseDuration: .seconds(6))
        let successor = RegisterID(bucket: RegisterID.configurationBucket, key: "next")
        #expect(result(.nextConfiguration(next), successor) == .refused(.tooLarge))
        let details = SessionHostMetadata(
            labels: [], address: long, leaseDuration: .seconds(6), release: "1")
        let nonce = Nonce(high: 0, low: 1)
        #expect(
            result(.session(.open(epoch: 1, nonce: nonce, details)), .session(of: self.a))
                == .refused(.tooLarge))
        let queueEntry = LockQueueEntry(
            session: SessionID(host: self.a, epoch: 1), nonce: nonce, processID: 1,
            since: WallTime(milliseconds: .max))
        #expect(
            result(.key(.lock(.acquire(queueEntry, permits: 1, waits: true))), .key(self.job))
                == .refused(.key(.tooLarge)))
    }

    @Test("P1: The largest job and the largest lock fit in a record with the longest history")
    func largestRecordsFit() throws {
        let time = WallTime(milliseconds: 1 << 49)
        func host(_ number: Int) -> HostName { name(Self.padded(number, to: Limits.hostNameBytes)) }
        let text = String(repeating: "x", count: Limits.runMessageBytes)
        func details(hasTexts: Bool) -> RunDetails {
            var details = RunDetails(orphanCount: .max)
            (details.cpuMilliseconds, details.peakMemoryBytes) = (.max, .max)
            if hasTexts { (details.message, details.lastLine) = (text, text) }
            return details
        }
        func runResult(_ number: Int) -> TickRunResult {
            // `KeyRecord` truncates the failure reason of a tick to 80 bytes.
            TickRunResult(
                host: host(number), token: number % 2 == 0 ? Limits.counter : 0,
                termination: .refused(String(repeating: "x", count: 80)), cause: .spontaneous,
                attempts: .max,
                startedAt: WallTime(milliseconds: -time.milliseconds), endedAt: time,
                wasReplaced: true, details: details(hasTexts: number < Limits.explainedTickCount))
        }
        var state = ScheduleState(since: time)
        state.outcomes = (0..<Limits.keptTickCount).map {
            TickOutcome(
                first: WallTime(milliseconds: $0 % 2 == 0 ? 0 : time.milliseconds),
                last: WallTime(milliseconds: -time.milliseconds), count: .max,
                kind: .ended(runResult($0)))
        }
        var run = UnfinishedTick(tick: time)
        (run.token, run.startedAt, run.lastResult) = (1, time, runResult(0))
        (state.run, state.held) = (run, UnacknowledgedLostTick(run: run, result: runResult(0)))
        state.queue = Array(repeating: time, count: Limits.queuedTickCount)
        state.pause = SchedulePause(
            since: time, until: time, note: String(repeating: "x", count: Limits.noteBytes))
        let (session, nonce) = (SessionID(host: host(0), epoch: 1), Nonce(high: 1, low: 1))
        var record = KeyRecord()
        record.schedule = state
        record.holder = Holder(
            session: session, nonce: nonce, phase: .running(processID: 1), generation: 1,
            since: time)
        record.lastOutcome = RunOutcome(
            token: 1, session: session,
            termination: .refused(String(repeating: "x", count: Limits.textBytes)),
            cause: .spontaneous,
            endedAt: time, duration: .zero, details: details(hasTexts: true))
        record.holder?.statusText = text
        record.definitionToken = .max
        record.hostFailures = JobFailuresByHost(
            (0..<JobFailuresByHost.capacity).map {
                .init(host: host($0), count: 1, isAvoided: true, wasTried: true, lastFailedAt: time)
            })
        record.recentExitTimes = Array(repeating: time, count: 100)
        (record.lastRequest, record.destination) = (nonce, host(1))
        #expect(try KeyRecord(bytes: record.bytes) == record)
        // The stored definition adds a generation and flags to the job.
        #expect(record.bytes.count + Limits.jobBytes + 64 <= Limits.recordBytes)

        // A deleted job leaves its history, and the key can then become a lock. The deletion clears
        // the exit times and the failures by host.
        (record.recentExitTimes, record.hostFailures) = ([], JobFailuresByHost())
        var queueEntry = LockQueueEntry(session: session, nonce: nonce, processID: 1, since: time)
        queueEntry.owner = LockOwner(
            userID: 1, name: String(repeating: "x", count: LockOwner.nameBytes), isPrivileged: false
        )
        record.lock = LockState(
            permits: UInt32(Limits.lockPermitCount),
            holders: Array(
                repeating: LockHolder(queueEntry: queueEntry, token: 1, since: time),
                count: Limits.lockPermitCount),
            waiters: Array(repeating: queueEntry, count: Limits.lockWaiterCount))
        #expect(record.bytes.count <= Limits.recordBytes)
    }

    @Test("P1: A value is stored up to the size limit, and rejected above it", arguments: [0, 1])
    func enforcesValueLimit(excess: Int) throws {
        var cluster = try TestCluster.serving()
        let entry = try Self.longestEntry(1)
        let value = [UInt8](repeating: 7, count: Limits.entryBytes + excess)
        let put = EntryPut(value: value, condition: .any, at: cluster.currentTime.wall)
        let written = cluster.perform(.changeEntry(entry, .put(put), within: nil), at: self.a)
        let read = cluster.perform(.readEntry(entry, within: nil), at: name("b"))
        guard excess == 0 else {
            #expect(written == .entry(nil, .tooLarge) && read == .entry(nil, nil))
            return
        }
        guard case .entry(let record, nil) = read else { throw WireFormatError.unknown }
        #expect(record?.value == value)
    }

    @Test(
        "P5: A proposer never uses a ballot counter that other hosts would reject",
        arguments: [3, 2, 1] as [UInt64])
    func exhaustedCounter(distance: UInt64) throws {
        var cluster = try TestCluster.serving()
        let entry = EntryID(key: key("k"))
        try self.restart(&cluster) {
            $0.registers[entry.register] = Accepted(
                ballot: Ballot(counter: Limits.counter - distance, incarnation: 1),
                value: EntryRecord().bytes)
        }
        cluster.run(for: .seconds(1))
        let put = EntryPut(value: [1], condition: .any, at: cluster.currentTime.wall)
        let response = cluster.perform(.changeEntry(entry, .put(put), within: nil), at: self.a)
        let hasWarned = cluster.events.contains { $0.event.text.contains("limit of 2^62") }
        guard distance == 3 else {
            #expect(response == .noQuorum && hasWarned)
            return
        }
        guard case .entry(let record, nil) = response else { throw WireFormatError.unknown }
        #expect(record?.token == Limits.counter - 1)
    }

    // MARK: Messages

    private static func isReadable(_ message: PeerMessage) -> Bool {
        let envelope = Envelope(
            cluster: nil, version: 1, acceptor: Identifier128(high: 1, low: 1), messages: [message])
        return (try? Envelope(bytes: envelope.bytes)) == envelope
    }

    @Test(
        "Every state transfer page can be decoded, regardless of concurrent writes",
        arguments: [
            (count: Limits.inventoryCount, nameBytes: 4, lastBytes: 1),
            (count: Limits.inventoryCount + 1, nameBytes: 4, lastBytes: 1),
            (count: Limits.inventoryCount, nameBytes: Limits.keyBytes, lastBytes: 1),
            (count: 120, nameBytes: Limits.keyBytes, lastBytes: Limits.recordBytes),
        ])
    func stateTransferPagesAreDecodable(count: Int, nameBytes: Int, lastBytes: Int) throws {
        var cluster = try TestCluster.serving()
        var node = try #require(cluster.hosts[self.a]?.node)
        let since = node.value.acceptor.newestWrite
        let rows = (1...count).map { number in
            RegisterRow(
                register: RegisterID(
                    bucket: String(repeating: "b", count: nameBytes),
                    key: Self.padded(number, to: nameBytes)),
                accepted: Accepted(
                    ballot: Ballot(counter: cluster.baseCounter + 1000, incarnation: 1),
                    value: Array(repeating: 0, count: number == count ? lastBytes : 1)))
        }
        let writes = rows.flatMap {
            node.value.acceptor.accept($0.register, $0.accepted, promiseNext: false).writes
        }
        #expect(writes.count == count)
        node.value.write(writes, number: node.value.acceptor.newestWrite)
        node.value.handleTransferRequest(
            1, incarnation: node.value.settings.incarnation, since: since, after: nil,
            from: name("b"))
        cluster.hosts[self.a]?.node = node
        var pages: [PeerMessage] = []
        cluster.shouldDeliver = { envelope, _, _ in
            if case .transferPage = envelope.message { pages.append(envelope.message) }
            return true
        }
        _ = cluster.run(until: { _ in !pages.isEmpty }, within: .seconds(2))
        #expect(pages.map(Self.isReadable) == [true])
    }

    @Test("An inventory response can be decoded, regardless of the number of relevant records")
    func inventoryResponseIsDecodable() throws {
        var cluster = try TestCluster.serving()
        var node = try #require(cluster.hosts[self.a]?.node)
        let worker = name("worker")
        let ballot = Ballot(counter: 1 << 20, incarnation: 1)
        var listed: [RegisterBallot] = []
        for number in 0..<Limits.inventoryCount + 1000 {
            var record = EntryRecord()
            record.value = [1]
            let register = try Self.longestEntry(number).register
            if number < 1000 {
                listed.append(RegisterBallot(register: register, ballot: ballot))
            } else {
                record.bindings.host = SessionID(host: worker, epoch: 1)
            }
            _ = node.value.learner.learn(
                register, Accepted(ballot: ballot, value: record.bytes),
                at: cluster.currentTime.clocks)
        }
        listed.append(RegisterBallot(register: .key(key("unknown")), ballot: ballot))
        let buckets = (Learner.commonBuckets.upperBound..<Learner.bucketCount).map { UInt8($0) }
        node.value.handleInventory(buckets, listed, isResponse: false, from: worker)
        cluster.hosts[self.a]?.node = node
        var responses: [PeerMessage] = []
        cluster.shouldDeliver = { envelope, _, receiver in
            if case .inventory = envelope.message, receiver == worker {
                responses.append(envelope.message)
            }
            return false
        }
        _ = cluster.run(until: { _ in !responses.isEmpty }, within: .seconds(2))
        #expect(responses.map(Self.isReadable) == [true])
    }

    @Test("A forwarded change can carry any token, and a clock message all time zones")
    func extremeMessagesAreDecodable() throws {
        let deletion = EntryDeletion(condition: .token(.max), at: WallTime(milliseconds: 0))
        #expect(
            Self.isReadable(
                .forwardEntry(
                    attempt: 1, try Self.longestEntry(1),
                    .delete(deletion, request: Nonce(high: 0, low: 1)),
                    ForwardLimits(above: 1, through: 2))))
        let zones = (0..<2048).map {
            TimeZoneFingerprint(name: Self.padded($0, to: Limits.keyBytes), fingerprint: 1)
        }
        #expect(Self.isReadable(.clock(WallTime(milliseconds: 0), zones, wantsResponse: false)))
    }
}
