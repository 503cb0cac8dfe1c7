import HoldfastCore
import HoldfastSequences
import Testing

@Suite("Sequence nodes")
struct IDSequenceStateMachineTests {
    private let name: IDSequenceName
    private let reader = RenumberingConsumerName("test")

    init() throws { self.name = try IDSequenceName("orders") }

    @Test("Connected hosts allocate the lowest free numbers without duplicates")
    func allocatesLowestNumbers() throws {
        var cluster = try SequenceTestCluster(3)
        #expect(cluster.call(0, .next(self.name, count: 2)) == .success(.numbers([1...2])))
        #expect(cluster.call(1, .next(self.name, count: 1)) == .success(.numbers([3...3])))
        #expect(cluster.call(2, .next(self.name, count: 5)) == .success(.numbers([4...8])))
        #expect(cluster.call(0, .next(self.name, count: 1)) == .success(.numbers([9...9])))
    }

    @Test("N13: Hosts without sequences fall silent, also while one of them is down")
    func sleepsWithoutSequences() throws {
        var cluster = try SequenceTestCluster(4)
        func expectSilence() {
            cluster.advance(3000)
            #expect(cluster.nodes.allSatisfy { $0?.nextWakeUp(after: cluster.now) == nil })
        }
        expectSilence()
        cluster.nodes[3] = nil
        try cluster.start(0)
        expectSilence()
        #expect(
            cluster.call(2, .next(self.name, count: 1), within: 1200) == .success(.numbers([1...1]))
        )
        cluster.advance(3000)
        #expect(cluster.nodes.prefix(3).allSatisfy { $0?.nextWakeUp(after: cluster.now) != nil })
    }

    @Test("N13: The new hosts of a large cluster wait for the first request")
    func largeClusterStartsAsleep() throws {
        var cluster = try SequenceTestCluster(17)
        #expect(cluster.nodes.allSatisfy { $0?.nextWakeUp(after: cluster.now) == nil })
        #expect(
            cluster.call(9, .next(self.name, count: 1), within: 1200) == .success(.numbers([1...1]))
        )
    }

    @Test("N13: Hosts that wake together return different numbers", arguments: [false, true])
    func wakeTogether(isHostDown: Bool) throws {
        var cluster = try SequenceTestCluster(4)
        cluster.partitions = [0, 0, 1, 1]
        cluster.advance(3000)
        cluster.partitions = [0, 0, 0, 0]
        if isHostDown { cluster.nodes[3] = nil }
        cluster.advance(3000)
        for host in [2, 1, 0] {
            _ = cluster.call(host, .next(self.name, count: 1), within: 0)
            cluster.advance(20)
        }
        cluster.advance(2000)
        #expect(cluster.call(1, .next(self.name, count: 1)) == .success(.numbers([4...4])))
    }

    @Test("N13: The first request is served although the leader failed while the hosts slept")
    func leaderFailsDuringSleep() throws {
        var cluster = try SequenceTestCluster(3)
        cluster.advance(3000)
        cluster.nodes[0] = nil
        cluster.advance(3000)
        let first = cluster.call(2, .next(self.name, count: 1), within: 1200)
        #expect(first == .success(.numbers([1...1])))
        #expect(cluster.call(1, .next(self.name, count: 1)) == .success(.numbers([2...2])))
    }

    @Test("An isolated host responds within a second")
    func isolatedHost() throws {
        var cluster = try SequenceTestCluster(3)
        _ = cluster.call(2, .next(self.name, count: 4))
        cluster.partitions = [0, 0, 1]
        let response = cluster.call(2, .next(self.name, count: 1), within: 1000)
        #expect(response == .success(.numbers([5...5])))
    }

    @Test("A duplicate number is renumbered, and reported until the reader acknowledges it")
    func renumbersDuplicates() throws {
        var cluster = try SequenceTestCluster(2)
        _ = cluster.call(0, .next(self.name, count: 1))
        cluster.partitions = [0, 1]
        cluster.advance(1000)
        #expect(cluster.call(0, .next(self.name, count: 2)) == .success(.numbers([2...3])))
        #expect(cluster.call(1, .next(self.name, count: 3)) == .success(.numbers([2...4])))
        cluster.partitions = [0, 0]
        cluster.advance(2000)
        let unacknowledged = IDSequenceRequest.renumberings(
            self.name, reader: self.reader, after: nil)
        let lists = try [0, 1].map { host in
            guard case .success(.renumberings(let list)) = cluster.call(host, unacknowledged) else {
                throw CancellationError()
            }
            return list
        }
        let loser = lists[0].isEmpty ? 1 : 0
        #expect(lists[1 - loser].isEmpty)
        #expect(lists[loser].map(\.old) == [2, 3])
        #expect(lists[loser].map(\.new) == [5, 6])
        #expect(cluster.call(loser, .map(self.name, 2)) == .success(.number(5)))
        try cluster.start(loser)
        #expect(cluster.call(loser, unacknowledged) == .success(.renumberings(lists[loser])))
        let acknowledgement = IDSequenceRequest.acknowledge(
            self.name, reader: self.reader, through: 1)
        #expect(cluster.call(loser, acknowledgement) == .success(.acknowledged))
        #expect(
            cluster.call(loser, unacknowledged)
                == .success(.renumberings(Array(lists[loser].dropFirst()))))
        cluster.advance(2000)
        let info = cluster.call(0, .info(self.name))
        #expect(info == cluster.call(1, .info(self.name)))
        guard case .success(.summaries(let summaries)) = info else { throw CancellationError() }
        #expect(summaries[0].allocatedCount == 6)
        #expect(summaries[0].owners.map(\.numbers).reduce(0, +) == 6)
        #expect(summaries[0].owners.map(\.renumbered).reduce(0, +) == 2)
        #expect(summaries[0].view == cluster.names)
    }

    @Test("A host keeps its number, even after a restart")
    func hostNumberIsStable() throws {
        var cluster = try SequenceTestCluster(2)
        #expect(cluster.call(1, .mine(self.name)) == .success(.number(1)))
        #expect(cluster.call(0, .mine(self.name)) == .success(.number(2)))
        try cluster.start(1)
        // The response is immediate, because the number is already replicated.
        #expect(cluster.call(1, .mine(self.name), within: 0) == .success(.number(1)))
        cluster.advance(2000)
        #expect(cluster.call(1, .mine(self.name)) == .success(.number(1)))
    }

    @Test("N11: A new host allocates no numbers until it has reached an existing member")
    func newHostWaitsForMember() throws {
        let names = try (0..<3).map { try HostName("h\($0)") }
        let before = IDSequenceEvent.members(Array(names[..<2]))
        var cluster = try SequenceTestCluster(
            3, memberLists: [0: before, 1: before, 2: .members(names, hasJoined: true)])
        cluster.partitions = [0, 0, 1]
        #expect(cluster.call(0, .next(self.name, count: 1)) == .success(.numbers([1...1])))
        #expect(cluster.call(2, .next(self.name, count: 1), within: 5000) == nil)
        cluster.partitions = [0, 0, 0]
        cluster.memberLists = [2: .members(names, hasJoined: true)]
        for host in [0, 1] { cluster.deliver(.members(names), on: host) }
        #expect(cluster.call(2, .next(self.name, count: 1)) == .success(.numbers([3...3])))
        cluster.partitions = [0, 0, 1]
        try cluster.start(2)
        #expect(cluster.call(2, .next(self.name, count: 1)) == .success(.numbers([4...4])))
    }

    @Test("N11: Hosts with different member lists allocate numbers but do not settle them")
    func differingMemberLists() throws {
        let names = try (0..<3).map { try HostName("h\($0)") }
        var cluster = try SequenceTestCluster(3, memberLists: [0: .members(Array(names[..<2]))])
        cluster.partitions = [0, 0, 1]
        #expect(cluster.call(1, .next(self.name, count: 1)) == .success(.numbers([1...1])))
        #expect(cluster.nodes[0]?.openView?.hosts == Array(names[..<2]))
        cluster.memberLists = [:]
        cluster.deliver(.members(names), on: 0)
        cluster.partitions = [0, 0, 0]
        cluster.advance(2000)
        #expect(cluster.nodes.allSatisfy { $0?.openView?.hosts == names })
    }

    @Test("A host with a full disk fails requests until it recovers, while the others continue")
    func fullDisk() throws {
        var cluster = try SequenceTestCluster(3)
        _ = cluster.call(0, .next(self.name, count: 1))
        cluster.fullDisks = [1]
        #expect(cluster.call(1, .next(self.name, count: 1)) == .failure(.notWritten))
        #expect(cluster.call(1, .next(self.name, count: 1)) == .failure(.notWritten))
        // Number 2 was assigned but never persisted, so it is free again in the next view.
        #expect(cluster.call(2, .next(self.name, count: 1)) == .success(.numbers([3...3])))
        cluster.fullDisks = []
        cluster.advance(5000)
        #expect(cluster.call(1, .next(self.name, count: 1)) == .success(.numbers([2...2])))
    }

    /// Returns the total latency, in milliseconds, of a client that sends four requests per second
    /// for a minute.
    private func totalLatency(for host: Int, _ cluster: inout SequenceTestCluster) -> Int64 {
        var sum: Int64 = 0
        let end = cluster.milliseconds + 60_000
        while cluster.milliseconds < end {
            let start = cluster.milliseconds
            _ = cluster.call(host, .next(self.name, count: 1))
            sum += cluster.milliseconds - start
            cluster.advance(250)
        }
        return sum
    }

    @Test("A host with a slow disk delays the others once, and rejoins when the disk recovers")
    func slowDisk() throws {
        var cluster = try SequenceTestCluster(3)
        _ = cluster.call(0, .next(self.name, count: 1))
        cluster.writeLatencyMilliseconds[2] = 3000
        #expect(self.totalLatency(for: 0, &cluster) < 4000)
        // An isolated host delays no other host, so it still responds.
        cluster.partitions = [0, 0, 1]
        cluster.advance(15_000)
        let slow = cluster.call(2, .next(self.name, count: 1), within: 10_000)
        #expect((try? slow?.get()) != nil)
        cluster.partitions = [0, 0, 0]
        cluster.writeLatencyMilliseconds = [:]
        cluster.advance(20_000)
        #expect(cluster.nodes[0]?.openView?.hosts == cluster.names)
    }

    @Test("A host with a nearly full disk delays the others less and less often")
    func nearlyFullDisk() throws {
        var cluster = try SequenceTestCluster(3)
        _ = cluster.call(0, .next(self.name, count: 1))
        cluster.nearlyFullDisks = [2]
        #expect(self.totalLatency(for: 0, &cluster) < 3000)
    }

    @Test("Many renumberings are stored compactly and do not delay the largest request")
    func manyDuplicates() throws {
        var cluster = try SequenceTestCluster(2)
        cluster.partitions = [0, 1]
        cluster.advance(1500)
        let rounds = 5
        let countLimit = IDSequenceStateMachine.countLimit
        for host in 0..<2 {
            for _ in 0..<rounds { _ = cluster.call(host, .next(self.name, count: countLimit)) }
        }
        cluster.writeLatencyMilliseconds = [0: 50, 1: 50]
        cluster.partitions = [0, 0]
        try cluster.advance { $0.nodes.allSatisfy { $0?.openView?.hosts.count == 2 } }
        for host in 0..<2 {
            let response = cluster.call(host, .next(self.name, count: countLimit), within: 1000)
            #expect((try? response?.get()) != nil)
        }
        cluster.advance(15_000)
        var reportedCount = 0
        for host in 0..<2 {
            #expect(cluster.rows[host].count < 100)
            try cluster.start(host)
            var position: UInt64 = 0
            while case .success(.renumberings(let page)) = cluster.call(
                host, .renumberings(self.name, reader: self.reader, after: position)),
                let last = page.last
            {
                #expect(page.map(\.position) == Array(position + 1...last.position))
                position = last.position
                reportedCount += page.count
                #expect(
                    cluster.call(host, .map(self.name, last.old)) == .success(.number(last.new)))
            }
        }
        #expect(reportedCount == rounds * countLimit)
    }

    @Test("A view is formed again if a host crashes before it sends its promise")
    func crashBeforePromiseIsSent() throws {
        var cluster = try SequenceTestCluster(4)
        // h3 follows h0, while h1 and h2 are isolated.
        cluster.brokenLinks = [[0, 1], [0, 2], [1, 2], [1, 3], [2, 3]]
        for host in 0..<3 { cluster.submit(host, .next(self.name, count: 1)) }
        cluster.advance(2000)
        cluster.crashingAfterWrite = [2]
        cluster.brokenLinks.remove([1, 2])
        try cluster.advance { $0.nodes[2] == nil }
        // h1 can now reach h3. While h1 waits for h3, it does not notice that h2 restarts.
        cluster.brokenLinks.remove([1, 3])
        cluster.advance(300)
        cluster.crashingAfterWrite = []
        try cluster.start(2)
        cluster.advance(6000)
        #expect(cluster.nodes[1]?.openView?.hosts == [cluster.names[1], cluster.names[2]])
    }

    @Test("A slow host does not receive unbounded retransmissions")
    func boundedRetransmissions() throws {
        var cluster = try SequenceTestCluster(2)
        cluster.partitions = [0, 1]
        cluster.advance(1500)
        _ = cluster.call(0, .next(self.name, count: 1))
        cluster.writeLatencyMilliseconds[1] = 1500
        cluster.partitions = [0, 0]
        cluster.sentMessages = []
        try cluster.advance { $0.nodes[0]?.openView?.hosts.count == 2 }
        let installMessages = cluster.sentMessages?.map(SequenceViewParticipant.describe).filter {
            $0.hasPrefix("install ")
        }
        #expect((1...4).contains(installMessages?.count ?? 0))
    }

    @Test("A new reader is accepted even when the reader limit is reached")
    func manyReaders() throws {
        var cluster = try SequenceTestCluster(2)
        cluster.partitions = [0, 1]
        cluster.advance(1500)
        for host in 0..<2 { _ = cluster.call(host, .next(self.name, count: 1)) }
        cluster.partitions = [0, 0]
        cluster.advance(2000)
        for host in 0..<2 {
            for number in 0..<IDSequenceStateMachine.readerLimit + 10 {
                let acknowledgement = IDSequenceRequest.acknowledge(
                    self.name, reader: RenumberingConsumerName("r\(number)"), through: 1)
                #expect(cluster.call(host, acknowledgement) == .success(.acknowledged))
            }
            #expect(cluster.rows[host].count < IDSequenceStateMachine.readerLimit + 10)
        }
    }

    @Test("An invalid request fails with a specific error")
    func invalidRequests() throws {
        var cluster = try SequenceTestCluster(1)
        #expect(cluster.call(0, .next(self.name, count: 0)) == .failure(.badCount))
        let many = IDSequenceStateMachine.countLimit + 1
        #expect(cluster.call(0, .next(self.name, count: many)) == .failure(.badCount))
        #expect(cluster.call(0, .info(self.name)) == .failure(.unknownSequence))
        #expect(cluster.call(0, .map(self.name, 1)) == .failure(.unknownSequence))
        _ = cluster.call(0, .next(self.name, count: 1))
        for number in [0, 2, UInt64.max] {
            #expect(cluster.call(0, .map(self.name, number)) == .failure(.unknownNumber))
        }
        #expect(cluster.call(0, .map(self.name, 1)) == .success(.number(1)))
    }

    @Test("No numbers are allocated before the members are known")
    func noMembers() throws {
        let cluster = try SequenceTestCluster(1)
        var host = IDSequenceStateMachine(
            host: cluster.names[0], stored: try StoredIDSequenceState(rows: []),
            randomness: SeededRandom(seed: 1), now: cluster.now)
        let effects = host.receive(.requested(7, .next(self.name, count: 1)), at: cluster.now)
        #expect(effects == [.respond(7, .failure(.noMembers))])
        #expect(host.nextWakeUp(after: cluster.now) == nil)
    }

    @Test("The size of writes and messages does not grow with the allocated numbers")
    func boundedWork() throws {
        var cluster = try SequenceTestCluster(3)
        // h2 is unreachable, so no number is settled and every owner retains its numbers.
        cluster.partitions = [0, 0, 1]
        cluster.advance(2000)
        for round in 0..<3000 { cluster.submit(round % 2, .next(self.name, count: 1)) }
        #expect(cluster.maximumRowsPerWrite < 10)
        #expect(cluster.maximumMessageBytes < 1000)
        #expect(cluster.rows[0].count < 20)
        cluster.partitions = [0, 0, 0]
        cluster.advance(2000)
        guard case .success(.summaries(let summaries)) = cluster.call(2, .info(self.name)) else {
            throw CancellationError()
        }
        #expect(summaries[0].allocatedCount == 3000)
        #expect(cluster.rows[0].count < 10)
    }

    @Test("The state of many sequences is sent in chunks")
    func chunkedGossip() throws {
        var cluster = try SequenceTestCluster(2)
        cluster.partitions = [0, 1]
        cluster.advance(2000)
        for number in 0..<700 {
            for host in 0..<2 {
                cluster.submit(host, .next(try IDSequenceName("s\(number)"), count: 1))
            }
        }
        cluster.partitions = [0, 0]
        cluster.advance(4000)
        #expect(cluster.maximumMessageBytes < 64 * 1024)
        let all = cluster.call(0, .info(nil))
        #expect(all == cluster.call(1, .info(nil)))
        guard case .success(.summaries(let summaries)) = all else { throw CancellationError() }
        #expect(summaries.count == 700)
        #expect(
            summaries.allSatisfy { $0.allocatedCount == 2 && $0.owners.map(\.numbers) == [1, 1] })
    }

    @Test("Corrupt messages from any host do not stop a node from responding")
    func corruptMessages() throws {
        var cluster = try SequenceTestCluster(3)
        cluster.sentMessages = []
        _ = cluster.call(0, .next(self.name, count: 3))
        _ = cluster.call(1, .mine(self.name))
        cluster.partitions = [0, 1, 1]
        cluster.advance(1000)
        for host in 0..<3 { _ = cluster.call(host, .next(self.name, count: 3)) }
        cluster.partitions = [0, 0, 0]
        cluster.advance(2000)
        var random = SeededRandom(seed: 4)
        let messages = try #require(cluster.sentMessages)
        cluster.sentMessages = nil
        for _ in 0..<6000 {
            var bytes = messages[Int(random.next() % UInt64(messages.count))]
            for _ in 0...random.next() % 4 {
                let index = Int(random.next() % UInt64(bytes.count))
                bytes[index] = UInt8(truncatingIfNeeded: random.next())
            }
            if random.next() % 4 == 0 { bytes.removeLast(Int(random.next() % UInt64(bytes.count))) }
            let from = Int(random.next() % 3)
            cluster.deliver(.received(bytes, from: cluster.names[from]), on: (from + 1) % 3)
        }
        // The hosts must still respond, even if the corrupt messages changed their state.
        cluster.advance(3000)
        for host in 0..<3 {
            #expect(cluster.call(host, .info(nil)) != nil)
        }
    }

    @Test("A corrupt store is rejected without a crash")
    func corruptStore() throws {
        var cluster = try SequenceTestCluster(2)
        cluster.partitions = [0, 1]
        cluster.advance(1000)
        for host in 0..<2 { _ = cluster.call(host, .next(self.name, count: 3)) }
        _ = cluster.call(1, .mine(self.name))
        cluster.partitions = [0, 0]
        cluster.advance(2000)
        var random = SeededRandom(seed: 5)
        let rows = cluster.rows.flatMap { $0 }.map {
            IDSequenceStoreWrite(key: $0.key, value: $0.value)
        }
        var refused = 0
        for _ in 0..<5000 {
            var row = rows[Int(random.next() % UInt64(rows.count))]
            if let size = row.value?.count, size > 0, random.next() % 2 == 0 {
                row.value?[Int(random.next() % UInt64(size))] ^= 1 << UInt8(random.next() % 8)
            } else {
                row.key[Int(random.next() % UInt64(row.key.count))] ^= 1 << UInt8(random.next() % 8)
            }
            do { _ = try StoredIDSequenceState(rows: [row]) } catch { refused += 1 }
        }
        #expect(refused > 100)
    }
}
