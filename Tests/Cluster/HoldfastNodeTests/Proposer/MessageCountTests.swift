import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Counts the messages and envelopes of puts and reads, and bounds their latency when a voter fails.
@Suite("Messages per operation")
struct MessageCountTests {
    private let a = name("a")

    private func entry(_ index: Int) -> EntryID { EntryID(key: key("k\(index)")) }

    private func put(_ index: Int = 0, size: Int = 1) -> NodeRequest {
        let put = EntryPut(
            value: [UInt8](repeating: 1, count: size), condition: .any,
            at: WallTime(milliseconds: 0))
        return .changeEntry(self.entry(index), .put(put), within: nil)
    }

    /// Returns a cluster with fast links and disks, in which `a` has found that `b` is faster
    /// than `c`.
    private func rankedCluster() throws -> TestCluster {
        var cluster = try TestCluster.serving()
        cluster.latency = { _, to in .microseconds(to == name("c") ? 150 : 100) }
        cluster.diskDelay = .microseconds(100)
        for _ in 0..<2 { _ = cluster.perform(self.put(), at: self.a) }
        _ = cluster.perform(.readEntry(self.entry(0), within: nil), at: self.a)
        cluster.run(for: .milliseconds(10))
        return cluster
    }

    /// Performs a request on `a`, and returns its messages as "receiver kind".
    private func messages(of request: NodeRequest, in cluster: inout TestCluster) -> [String] {
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.deliveringAll
        _ = cluster.perform(request, at: self.a)
        cluster.run(for: .milliseconds(10))
        return recorder.messages.filter { $0.message.sharedEnvelopeBytes != nil }.map {
            "\($0.to) \(Mirror(reflecting: $0.message).children.first?.label ?? "")"
        }
    }

    private func latency(of request: NodeRequest, in cluster: inout TestCluster) -> Duration {
        let start = cluster.currentTime.clocks.monotonicNanoseconds
        let response = cluster.perform(request, at: self.a)
        if case .entry(_?, nil)? = response {} else { Issue.record("the request failed") }
        return .nanoseconds(cluster.currentTime.clocks.monotonicNanoseconds - start)
    }

    @Test("P16, P17: Requests go to a majority, and every voter stores and learns the value")
    func messagesPerOperation() throws {
        var cluster = try self.rankedCluster()
        let write = ["b accept", "a accepted", "b chosenBallot", "c acceptChosen"]
        #expect(self.messages(of: self.put(), in: &cluster) == write)
        #expect(self.messages(of: self.put(1), in: &cluster) == ["b prepare", "a promise"] + write)
        let read = NodeRequest.readEntry(self.entry(0), within: nil)
        #expect(self.messages(of: read, in: &cluster) == ["b read", "a readResponse"])
        for register in [self.entry(0).register, self.entry(1).register] {
            let chosen = try #require(
                cluster.hosts[self.a]?.node?.value.learner.value(of: register))
            for host in TestCluster.names {
                #expect(cluster.hosts[host]?.disk.registers[register] == chosen)
                #expect(cluster.hosts[host]?.node?.value.learner.value(of: register) == chosen)
            }
        }
    }

    @Test("P15: Consecutive puts share the envelopes of their announcements")
    func announcementsShareEnvelopes() throws {
        var cluster = try self.rankedCluster()
        let before = cluster.envelopeCount
        for _ in 0..<20 { _ = cluster.perform(self.put(), at: self.a) }
        #expect(cluster.envelopeCount - before <= 2 * 20 + 3)
    }

    @Test("P16: A write goes to all voters at once if another host uses the register")
    func contendedWriteGoesToAll() throws {
        for request in [self.put(), .readEntry(self.entry(0), within: nil)] {
            var cluster = try self.rankedCluster()
            _ = cluster.perform(request, at: name("b"))
            cluster.run(for: .milliseconds(10))
            let messages = self.messages(of: self.put(), in: &cluster)
            #expect(messages.contains("b accept") && messages.contains("c accept"))
        }
    }

    @Test("P16: A failed voter delays one request by 5 ms, and no later request")
    func failedVoterIsBypassed() throws {
        let ranked = try self.rankedCluster()
        for request in [self.put(), self.put(1), .readEntry(self.entry(0), within: nil)] {
            var crashed = ranked
            crashed.crashAgent(name("b"))
            var stalled = ranked
            stalled.hangingDisks = [name("b")]
            var stalledLocally = ranked
            stalledLocally.hangingDisks = [self.a]
            for var cluster in [crashed, stalled, stalledLocally] {
                #expect(self.latency(of: request, in: &cluster) < .milliseconds(6))
                #expect(self.latency(of: request, in: &cluster) < .milliseconds(1))
            }
        }
    }

    @Test(
        "P15: A turn fills envelopes up to their limits",
        arguments: [(1, 2), (4000, 7), (30_000, 100)])
    func envelopesAreBounded(size: Int, expectedCount: Int) throws {
        let cluster = try self.rankedCluster()
        var node = try #require(cluster.hosts[self.a]?.node)
        let value = [UInt8](repeating: 1, count: size)
        let accepted = Accepted(ballot: Ballot(counter: 1, incarnation: 1), value: value)
        let messages = (0..<100).map { PeerMessage.chosen(self.entry($0).register, accepted) }
        for message in messages {
            node.value.outbox.send(message, to: name("b"))
            #expect(node.value.step(.timerFired, at: cluster.currentTime).isEmpty)
        }
        var envelopes: [Envelope] = []
        for case .send(let envelope, _) in node.value.endTurn(at: cluster.currentTime) {
            envelopes.append(try Envelope(bytes: envelope.bytes))
        }
        #expect(envelopes.count == expectedCount)
        #expect(envelopes.flatMap(\.messages) == messages)
    }

    @Test("P15: The decoder rejects an envelope that is empty, too full or wrongly shared")
    func rejectsInvalidEnvelope() {
        let vote = PeerMessage.accepted(attempt: 1)
        let full = [PeerMessage](repeating: vote, count: Envelope.messageLimit + 1)
        for messages in [[], full, [vote, .digest([])]] {
            let envelope = Envelope(
                cluster: nil, version: 1, acceptor: Identifier128(high: 1, low: 1),
                messages: messages)
            #expect(throws: WireFormatError.self) { try Envelope(bytes: envelope.bytes) }
        }
    }
}
