import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// A backup is of one instant, whatever is written meanwhile (R5).
@Suite("Backups")
struct BackupTests {
    private let hosts = Cluster.names

    /// Three hosts with so many values that a backup has several pages.
    private func filled() throws -> Cluster {
        var cluster = try Cluster.serving()
        for number in 0..<6 {
            _ = cluster.answer(self.put("m\(number)", bytes: 40_000, cluster), at: self.hosts[0])
        }
        return cluster
    }

    private func put(_ text: String, bytes: Int = 1, _ cluster: Cluster) -> NodeRequest {
        let value = [UInt8](repeating: 1, count: bytes)
        let put = EntryPut(value: value, condition: .any, at: cluster.moment.wall)
        return .changeEntry(EntryID(key: key(text)), .put(put), within: nil)
    }

    private func isPut(_ response: NodeResponse?) -> Bool {
        if case .entry(_?, nil) = response { true } else { false }
    }

    private func page(_ response: NodeResponse?) throws -> RowsPage {
        let page: RowsPage? = if case .backup(let page, _) = response { page } else { nil }
        return try #require(page, "\(String(describing: response))")
    }

    /// Method: each value is put when the one before is acknowledged, at either end of the keys,
    /// while every way between two hosts takes a time of its own.
    @Test(
        "R5: of values that were put one after the other, none is missing in between",
        arguments: 0..<24)
    func oneInstant(seed: UInt64) throws {
        var cluster = try self.filled()
        cluster.latency = { from, to in
            .milliseconds([1, 1, 4, 20, 90][Int(StableHash.of("\(seed)", from.text, to.text) % 5)])
        }
        func text(_ number: Int) -> String { "\(number % 2 == 0 ? "a" : "z")\(number)" }
        var (count, found, pages) = (0, Set<String>(), 0)
        let writer = self.hosts[Int(seed % 3)]
        for _ in 0..<2 {
            _ = cluster.answer(self.put(text(count), cluster), at: writer)
            count += 1
        }
        var put = cluster.ask(self.put(text(count), cluster), at: writer)
        var backup = cluster.ask(.backup(1, after: nil), at: self.hosts[0])
        while count < 500 {
            let isAnswered = cluster.run(
                until: { $0.responses[put] != nil || $0.responses[backup] != nil },
                within: .seconds(2))
            try #require(isAnswered)
            if cluster.responses[put] != nil {
                count += 1
                put = cluster.ask(self.put(text(count), cluster), at: writer)
                continue
            }
            let page = try self.page(cluster.responses[backup])
            found.formUnion(page.rows.map(\.register.key))
            pages += 1
            guard let last = page.last else { break }
            backup = cluster.ask(.backup(1, after: last), at: self.hosts[0])
        }
        let kept = (0...count).filter { found.contains(text($0)) }
        #expect(pages > 2 && kept.count >= 2 && kept == Array(0..<kept.count))
    }

    @Test("a backup outlasts the restart of one voter of three, and says so if two were restarted")
    func restarts() throws {
        var cluster = try self.filled()
        var last = try self.page(cluster.answer(.backup(1, after: nil), at: self.hosts[0])).last
        func restart(_ host: HostName) {
            cluster.crashAgent(host)
            cluster.start(host)
            cluster.run(for: .seconds(1))
        }
        restart(self.hosts[1])
        last = try self.page(cluster.answer(.backup(1, after: last), at: self.hosts[0])).last
        restart(self.hosts[2])
        #expect(
            last != nil && cluster.answer(.backup(1, after: last), at: self.hosts[0]) == .unknown)
    }

    @Test("writes go on when the host dies that has asked for snapshots")
    func readerDies() throws {
        var cluster = try self.filled()
        _ = cluster.ask(.backup(1, after: nil), at: self.hosts[0])
        cluster.run(for: .microseconds(1500))
        cluster.crashMachine(self.hosts[0])
        let put = cluster.ask(self.put("x", cluster), at: self.hosts[1])
        cluster.run(for: cluster.lease.heartbeat / 2)
        #expect(cluster.responses[put] == nil)
        cluster.run(for: cluster.lease.heartbeat * 2)
        #expect(self.isPut(cluster.responses[put]))
    }

    @Test("on a slow line there is a backup, and one that is too slow holds no write for long")
    func slowLine() throws {
        var cluster = try self.filled()
        cluster.latency = { _, _ in .milliseconds(300) }
        _ = try self.page(cluster.answer(.backup(1, after: nil), at: self.hosts[0]))
        cluster.latency = { _, _ in .milliseconds(1) }
        cluster.passes = { envelope, _, _ in
            if case .snapshot(.take) = envelope.message { return true }
            return if case .snapshot = envelope.message { false } else { true }
        }
        for number: UInt64 in 2...3 {
            _ = cluster.ask(.backup(number, after: nil), at: self.hosts[0])
            cluster.run(for: cluster.lease.heartbeat / 2)
        }
        let put = cluster.ask(self.put("x", cluster), at: self.hosts[1])
        // Its promises may wait for one write, and its proposal waits for another.
        cluster.run(for: cluster.lease.heartbeat * 2.5)
        #expect(self.isPut(cluster.responses[put]))
    }

    @Test("backups that were given up don't push out one that is being read")
    func abandoned() throws {
        var cluster = try self.filled()
        var last = try self.page(cluster.answer(.backup(1, after: nil), at: self.hosts[0])).last
        for numbers: ClosedRange<UInt64> in [2...4, 5...7] {
            for number in numbers {
                _ = cluster.answer(.backup(number, after: nil), at: self.hosts[1])
            }
            try #require(last != nil)
            last = try self.page(cluster.answer(.backup(1, after: last), at: self.hosts[0])).last
        }
    }

    @Test("R5: voters that learn that their disks have forgotten hand out no more of a backup")
    func forgetful() throws {
        var cluster = try self.filled()
        let last = try self.page(cluster.answer(.backup(1, after: nil), at: self.hosts[0])).last
        for host in self.hosts[1...] {
            cluster.say(.probe(sequence: 1), from: self.hosts[0], to: host, seen: 1_000_000)
        }
        cluster.run(for: .milliseconds(10))
        #expect(
            last != nil && cluster.answer(.backup(1, after: last), at: self.hosts[0]) == .unknown)
    }

    @Test("R5: a snapshot that nobody reads doesn't hold up the next configuration")
    func sealing() throws {
        var cluster = try self.filled()
        let (reader, voter) = (self.hosts[0], self.hosts[1])
        let own = try #require(cluster.hosts[voter]?.node?.configuration)
        let next = own.next(voters: own.voters, seats: own.seats)
        cluster.passes = { _, _, _ in false }
        cluster.say(.snapshot(.take(attempt: 1)), from: reader, to: voter)
        cluster.say(.configuration(next), from: reader, to: voter)
        cluster.run(for: .milliseconds(20))
        #expect(cluster.hosts[voter]?.node?.configuration == next)
    }

    @Test("without one voter there is a backup, without two there is none")
    func absent() throws {
        var cluster = try self.filled()
        cluster.crashMachine(self.hosts[1])
        _ = try self.page(cluster.answer(.backup(1, after: nil), at: self.hosts[0]))
        cluster.crashMachine(self.hosts[2])
        #expect(cluster.answer(.backup(2, after: nil), at: self.hosts[0]) == .noQuorum)
    }
}
