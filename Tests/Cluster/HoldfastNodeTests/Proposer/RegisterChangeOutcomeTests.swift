import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Tests the response to a client's change when other hosts write to the same key.
@Suite("Outcomes of concurrent changes")
struct RegisterChangeOutcomeTests {
    private let a = name("a")
    private let b = name("b")

    /// Returns a key whose primary is `host` (P7).
    private func primaryKey(_ host: HostName) -> Key {
        (0..<100).lazy.map { key("k\($0)") }.first { key in
            host
                == TestCluster.names.max {
                    (StableHash.of(key.text, $0.text), $0) < (StableHash.of(key.text, $1.text), $1)
                }
        } ?? key("none")
    }

    private func spec(_ word: String, host: HostName? = nil) -> JobSpec {
        JobSpec(
            command: ["/bin/\(word)"],
            placement: Placement(
                require: host.map { [Label(name: "host", value: $0.text)] } ?? []),
            start: host == nil ? .onDemand : .automatic,
            restart: RestartPolicy(delay: .seconds(60)))
    }

    private func isChosen(_ response: NodeResponse?) -> Bool {
        if case .changed? = response { true } else { false }
    }

    @Test(
        "P6, P9: A write by another host revokes a cached ballot before a request uses it",
        arguments: TestCluster.names)
    func otherWriterRevokesPreparedBallot(primary: HostName) throws {
        var cluster = try TestCluster.serving()
        let job = self.primaryKey(primary)
        for round in 0..<4 {
            for host in TestCluster.names {
                let change = RequestedJobChange.declare(self.spec("\(host)\(round)"))
                let response = cluster.perform(.change(job, change), at: host)
                #expect(self.isChosen(response), "\(host) in round \(round)")
                cluster.run(for: .milliseconds(50))
            }
        }
    }

    @Test("P9: A forwarded change is not applied again when it is repeated after a primary restart")
    func duplicateForwardIsNotReapplied() throws {
        var cluster = try TestCluster.serving()
        let (job, c) = (self.primaryKey(self.b), name("c"))
        let declared = cluster.perform(.change(job, .declare(self.spec("true"))), at: self.b)
        #expect(self.isChosen(declared))
        let learned = cluster.hosts[self.b]?.node?.value.learner.ballot(of: .key(job))
        let above = try #require(learned).counter
        let forward = PeerMessage.forward(
            attempt: 77, job,
            .start(request: Nonce(high: 7, low: 7), at: cluster.currentTime.wall),
            ForwardLimits(above: above, through: above + 1_000_000))
        let seen = cluster.watermark(of: self.b, by: self.a)
        cluster.inject(forward, from: self.a, to: self.b, seen: seen)
        cluster.run(for: .seconds(1))
        #expect(cluster.cachedRecord(job, on: self.a)?.job?.isWanted == true)
        #expect(self.isChosen(cluster.perform(.change(job, .stop), at: c)))
        cluster.crashAgent(self.b)
        cluster.start(self.b)
        cluster.run(for: .seconds(3))
        cluster.inject(forward, from: self.a, to: self.b, seen: seen)
        cluster.run(for: .seconds(2))
        #expect(cluster.cachedRecord(job, on: self.a)?.job?.isWanted == false)
    }

    @Test("P7: A restarted primary accepts changes that are forwarded to its new incarnation")
    func restartedPrimaryAcceptsForwards() throws {
        var cluster = try TestCluster.serving()
        let job = self.primaryKey(self.b)
        let declared = cluster.perform(.change(job, .declare(self.spec("true"))), at: self.b)
        #expect(self.isChosen(declared))
        let before = cluster.watermark(of: self.b, by: self.a)
        cluster.crashAgent(self.b)
        cluster.start(self.b)
        cluster.run(for: .seconds(3))
        // The new incarnation accepts forwarded changes once it has written a commit and advertised
        // it. It rejects the first ballot, as it rejects all ballots up to its ceiling (P5).
        for word in ["false", "yes"] {
            let change = RequestedJobChange.declare(self.spec(word))
            #expect(self.isChosen(cluster.perform(.change(job, change), at: self.a)))
            cluster.run(for: .seconds(1))
        }
        #expect(cluster.watermark(of: self.b, by: self.a) > before)
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.deliveringAll
        let above = try #require(cluster.hosts[self.b]?.node?.value.learner.ballot(of: .key(job)))
            .counter
        let start = PeerMessage.forward(
            attempt: 78, job,
            .start(request: Nonce(high: 7, low: 8), at: cluster.currentTime.wall),
            ForwardLimits(above: above, through: above + 1000))
        cluster.inject(start, from: self.a, to: self.b)
        cluster.run(for: .seconds(1))
        let responses = recorder.messages.filter { sent in
            if case .forwardResponse(78, .chosen) = sent.message {
                sent.to == self.a
            } else {
                false
            }
        }
        #expect(responses.count == 1)
        #expect(cluster.cachedRecord(job, on: self.a)?.job?.isWanted == true)
    }

    /// Returns the response to a stop request that only its own host has accepted before a
    /// partition.
    ///
    /// `write` makes a competing change while that host is partitioned.
    private func preemptedStop(
        _ write: (inout TestCluster, Key) -> Void
    ) throws -> NodeResponse? {
        var cluster = try TestCluster.serving()
        // Host a is the key's primary, so it does not forward the stop.
        let job = self.primaryKey(self.a)
        let spec = self.spec("true", host: self.b)
        #expect(self.isChosen(cluster.perform(.change(job, .declare(spec)), at: self.b)))
        cluster.run(for: .seconds(1))
        #expect(cluster.runners(of: job) == [self.b])
        let (a, register) = (self.a, RegisterID.key(job))
        // Another host has the newest ballot, so host a starts with the prepare phase.
        cluster.shouldDeliver = { envelope, from, _ in
            guard from == a, case .accept(_, register, _, _) = envelope.message else { return true }
            return false
        }
        let request = cluster.submit(.change(job, .stop), at: self.a)
        cluster.run(for: .milliseconds(20))
        cluster.shouldDeliver = { _, from, to in from != a && to != a }
        write(&cluster, job)
        cluster.run(for: .seconds(1))
        cluster.shouldDeliver = { _, _, _ in true }
        cluster.run(for: .seconds(5))
        return cluster.responses[request]
    }

    @Test("P9: A request is proposed again if the record proves that it was never applied")
    func retriesWhenProvablyNotApplied() throws {
        let response = try self.preemptedStop { cluster, job in
            cluster.exit(job, on: self.b, code: 1)
        }
        guard case .changed(let later)? = response, let record = later.current else {
            Issue.record("\(response as Any)")
            return
        }
        #expect(record.job?.isWanted == false)
        #expect(record.lastOutcome?.termination == .exited(code: 1))
    }

    @Test(
        "P9 °: The writers of a record show that a request was not applied, despite other requests")
    func retriesAfterOtherRequest() throws {
        let response = try self.preemptedStop { cluster, job in
            _ = cluster.submit(.change(job, .restart), at: self.b)
        }
        guard case .changed(let later)? = response, let record = later.current else {
            Issue.record("\(response as Any)")
            return
        }
        #expect(record.job?.isWanted == false && record.job?.generation == 2)
    }

    @Test("P9 °: The outcome is unknown if more agents have written since than a record lists")
    func unknownAfterManyWriters() throws {
        var change = PendingChange(.key(.stop(request: Nonce(high: 1, low: 1))))
        let proposal = Accepted(ballot: Ballot(counter: 10, incarnation: 7), value: [])
        change.proposals = [.init(counter: 10, applied: proposal)]
        func resolve(isApplied: Bool, otherWriters: Int) -> PendingChange.Resolution {
            var record = KeyRecord()
            record.writers.record(7, counter: isApplied ? 10 : 5)
            for other in 0..<UInt64(otherWriters) {
                record.writers.record(100 + other, counter: 11 + other)
            }
            let found = Accepted(ballot: Ballot(counter: 99, incarnation: 1), value: record.bytes)
            return change.resolve(in: found, of: .key(key("job")), proposer: 7)
        }
        #expect(resolve(isApplied: true, otherWriters: 15) == .applied(by: proposal))
        #expect(resolve(isApplied: false, otherWriters: 15) == .notApplied)
        #expect(resolve(isApplied: true, otherWriters: 16) == .unknown)
        #expect(resolve(isApplied: false, otherWriters: 16) == .unknown)
    }

    @Test("P9: A request with a lost outcome succeeds if the record is in the requested state")
    func alreadyInRequestedState() throws {
        let response = try self.preemptedStop { cluster, job in
            _ = cluster.submit(.change(job, .stop), at: self.b)
        }
        guard case .refused(.already, let record?)? = response else {
            Issue.record("\(response as Any)")
            return
        }
        #expect(record.job?.isWanted == false)
    }
}
