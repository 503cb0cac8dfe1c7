import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import TestSupport
import Testing

@testable import HoldfastNode

/// Tests that a backup is a point-in-time snapshot, regardless of concurrent writes (R5).
@Suite("Backups")
struct BackupTests {
    private let hosts = TestCluster.names

    /// Returns a three-host cluster with enough data for a backup of several pages.
    private func populatedCluster() throws -> TestCluster {
        var cluster = try TestCluster.serving()
        for number in 0..<6 {
            _ = cluster.perform(
                self.putRequest("m\(number)", bytes: 40_000, cluster), at: self.hosts[0])
        }
        return cluster
    }

    private func putRequest(_ text: String, bytes: Int = 1, _ cluster: TestCluster) -> NodeRequest {
        let value = [UInt8](repeating: 1, count: bytes)
        let put = EntryPut(value: value, condition: .any, at: cluster.currentTime.wall)
        return .changeEntry(EntryID(key: key(text)), .put(put), within: nil)
    }

    private func isSuccessfulPut(_ response: NodeResponse?) -> Bool {
        if case .entry(_?, nil) = response { true } else { false }
    }

    private func page(_ response: NodeResponse?) throws -> StateTransferPage {
        let page: StateTransferPage? = if case .backup(let page, _) = response { page } else { nil }
        return try #require(page, "\(String(describing: response))")
    }

    /// Writes values sequentially during a backup, alternating between both ends of the key range.
    ///
    /// Each link between two hosts has a different latency.
    @Test(
        "R5: A backup contains a prefix of a series of writes, without gaps",
        arguments: UInt64(0)..<(ReleaseGate.isRunning ? 24 : 6))
    func backupIsPointInTime(seed: UInt64) throws {
        var cluster = try self.populatedCluster()
        cluster.latency = { from, to in
            .milliseconds([1, 1, 4, 20, 90][Int(StableHash.of("\(seed)", from.text, to.text) % 5)])
        }
        func text(_ number: Int) -> String { "\(number % 2 == 0 ? "a" : "z")\(number)" }
        var (count, found, pages) = (0, Set<String>(), 0)
        let writer = self.hosts[Int(seed % 3)]
        for _ in 0..<2 {
            _ = cluster.perform(self.putRequest(text(count), cluster), at: writer)
            count += 1
        }
        var put = cluster.submit(self.putRequest(text(count), cluster), at: writer)
        var backup = cluster.submit(.backup(1, after: nil), at: self.hosts[0])
        while count < 500 {
            let isAnswered = cluster.run(
                until: { $0.responses[put] != nil || $0.responses[backup] != nil },
                within: .seconds(2))
            try #require(isAnswered)
            if cluster.responses[put] != nil {
                count += 1
                put = cluster.submit(self.putRequest(text(count), cluster), at: writer)
                continue
            }
            let page = try self.page(cluster.responses[backup])
            found.formUnion(page.rows.map(\.register.key))
            pages += 1
            guard let last = page.last else { break }
            backup = cluster.submit(.backup(1, after: last), at: self.hosts[0])
        }
        let kept = (0...count).filter { found.contains(text($0)) }
        #expect(pages > 2 && kept.count >= 2 && kept == Array(0..<kept.count))
    }

    @Test("A backup survives one voter restart of three, and reports failure after two")
    func voterRestartsDuringBackup() throws {
        var cluster = try self.populatedCluster()
        var last = try self.page(cluster.perform(.backup(1, after: nil), at: self.hosts[0])).last
        func restart(_ host: HostName) {
            cluster.crashAgent(host)
            cluster.start(host)
            cluster.run(for: .seconds(1))
        }
        restart(self.hosts[1])
        last = try self.page(cluster.perform(.backup(1, after: last), at: self.hosts[0])).last
        restart(self.hosts[2])
        #expect(
            last != nil && cluster.perform(.backup(1, after: last), at: self.hosts[0]) == .unknown)
    }

    @Test("Writes resume when the host that requested the snapshots dies")
    func writesResumeAfterCoordinatorDies() throws {
        var cluster = try self.populatedCluster()
        _ = cluster.submit(.backup(1, after: nil), at: self.hosts[0])
        cluster.run(for: .microseconds(1500))
        cluster.crashMachine(self.hosts[0])
        let put = cluster.submit(self.putRequest("x", cluster), at: self.hosts[1])
        cluster.run(for: cluster.lease.heartbeatInterval / 2)
        #expect(cluster.responses[put] == nil)
        cluster.run(for: cluster.lease.heartbeatInterval * 2)
        #expect(self.isSuccessfulPut(cluster.responses[put]))
    }

    @Test("A backup succeeds on a slow network, and a stalled backup delays writes only briefly")
    func slowNetwork() throws {
        var cluster = try self.populatedCluster()
        cluster.latency = { _, _ in .milliseconds(300) }
        _ = try self.page(cluster.perform(.backup(1, after: nil), at: self.hosts[0]))
        cluster.latency = { _, _ in .milliseconds(1) }
        cluster.shouldDeliver = { envelope, _, _ in
            if case .snapshot(.create) = envelope.message { return true }
            return if case .snapshot = envelope.message { false } else { true }
        }
        for number: UInt64 in 2...3 {
            _ = cluster.submit(.backup(number, after: nil), at: self.hosts[0])
            cluster.run(for: cluster.lease.heartbeatInterval / 2)
        }
        let put = cluster.submit(self.putRequest("x", cluster), at: self.hosts[1])
        // The prepare phase and the accept phase of the write may each wait for one snapshot.
        cluster.run(for: cluster.lease.heartbeatInterval * 2.5)
        #expect(self.isSuccessfulPut(cluster.responses[put]))
    }

    @Test("Abandoned backups do not evict a backup that is being read")
    func abandonedBackupsDoNotEvictActiveOne() throws {
        var cluster = try self.populatedCluster()
        var last = try self.page(cluster.perform(.backup(1, after: nil), at: self.hosts[0])).last
        for numbers: ClosedRange<UInt64> in [2...4, 5...7] {
            for number in numbers {
                _ = cluster.perform(.backup(number, after: nil), at: self.hosts[1])
            }
            try #require(last != nil)
            last = try self.page(cluster.perform(.backup(1, after: last), at: self.hosts[0])).last
        }
    }

    @Test("R5: Voters stop serving a backup when they detect a disk rollback")
    func amnesicVotersServeNoPages() throws {
        var cluster = try self.populatedCluster()
        let last = try self.page(cluster.perform(.backup(1, after: nil), at: self.hosts[0])).last
        for host in self.hosts[1...] {
            cluster.inject(.probe(sequence: 1), from: self.hosts[0], to: host, seen: 1_000_000)
        }
        cluster.run(for: .milliseconds(10))
        #expect(
            last != nil && cluster.perform(.backup(1, after: last), at: self.hosts[0]) == .unknown)
    }

    @Test("R5: An unread snapshot does not delay a reconfiguration")
    func unreadSnapshotDoesNotBlockReconfiguration() throws {
        var cluster = try self.populatedCluster()
        let (reader, voter) = (self.hosts[0], self.hosts[1])
        let current = try unwrap(cluster.hosts[voter]?.node?.value.configuration)
        let next = current.next(
            voters: current.voters, desiredVoterCount: current.desiredVoterCount)
        cluster.shouldDeliver = { _, _, _ in false }
        cluster.inject(.snapshot(.create(attempt: 1)), from: reader, to: voter)
        cluster.inject(.configuration(next), from: reader, to: voter)
        cluster.run(for: .milliseconds(20))
        #expect(cluster.hosts[voter]?.node?.value.configuration == next)
    }

    @Test("A backup succeeds with one of three voters down, and fails with two down")
    func backupRequiresQuorum() throws {
        var cluster = try self.populatedCluster()
        cluster.crashMachine(self.hosts[1])
        _ = try self.page(cluster.perform(.backup(1, after: nil), at: self.hosts[0]))
        cluster.crashMachine(self.hosts[2])
        #expect(cluster.perform(.backup(2, after: nil), at: self.hosts[0]) == .noQuorum)
    }
}
