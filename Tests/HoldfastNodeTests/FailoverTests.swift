import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import Testing

@testable import HoldfastNode

/// Whole hosts, driven by hand from `init` to failover.
@Suite("A job on exactly one of three hosts")
struct FailoverTests {
    private let job = key("jobs/one")
    private let spec = JobSpec(
        command: ["/bin/true"], restart: RestartPolicy(delay: .zero, maximumDelay: .zero))

    /// Three hosts with sessions, the job running on one of them.
    private func running() throws -> (Cluster, HostName) {
        var cluster = try Cluster.serving()
        let answer = cluster.answer(.change(self.job, .declare(self.spec)), at: name("a"))
        guard case .chosen = answer else {
            Issue.record("declared: \(String(describing: answer))")
            return (cluster, name("a"))
        }
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(3))
        try #require(runs)
        cluster.run(for: .milliseconds(300))
        return (cluster, cluster.runners(of: self.job)[0])
    }

    @Test("C1, C3: a job is claimed, launched, exits, is vacated and runs again")
    func restart() throws {
        var (cluster, host) = try self.running()
        let first = try #require(cluster.run(of: self.job, on: host))
        #expect(first.token == cluster.known(self.job, on: host)?.token)
        cluster.exit(self.job, on: host, code: 3)
        let again = cluster.run(
            until: { [job] in $0.runners(of: job).first.map { $0 == host } ?? false },
            within: .seconds(1))
        #expect(again, "a restart stays where it was")
        cluster.run(for: .milliseconds(100))
        let second = try #require(cluster.run(of: self.job, on: host))
        #expect(second.token > first.token)
        for other in Cluster.names {
            let last = try #require(cluster.known(self.job, on: other)?.last)
            #expect(last.how == .exited(code: 3))
            #expect(last.cause == .itself)
            #expect(last.token == first.token)
        }
        #expect(cluster.hosts[host]?.guardProcess?.kept.isEmpty == true, "G7: settled")
    }

    @Test("S3: a heartbeat that comes just as a lease has run out puts off nobody's end")
    func expiryIsNoticed() throws {
        var cluster = try Cluster.serving()
        let (a, b, c) = (Cluster.names[0], Cluster.names[1], Cluster.names[2])
        let (held, isHolding) = (Recorder(), Flag())
        cluster.passes = { envelope, from, to in
            switch envelope.message {
            // So that b alone can ask whether a is to be given up.
            case .wouldClose: return from != c
            case .heartbeat where isHolding.isSet && from == c && to == b:
                _ = held.passing(envelope, from, to)
                return false
            default: return true
            }
        }
        // Longer than anybody is given after a start (S7).
        cluster.run(for: .seconds(7))
        cluster.crashMachine(a)
        cluster.run(for: .seconds(4))
        isHolding.isSet = true
        let voter = try #require(cluster.hosts[b]?.node?.voter)
        let left = try #require(voter.nextExpiry(after: cluster.moment.moment))
        cluster.run(for: left - .microseconds(500))
        isHolding.isSet = false
        cluster.say(try #require(held.messages.last).message, from: c, to: b)
        cluster.run(for: .seconds(2))
        #expect(cluster.hosts[b]?.node?.learner.sessions[a]?.record.isOpen == false)
    }

    @Test("S3: a host is given up on a line that is slower than the pause between two questions")
    func slowLine() throws {
        var cluster = try Cluster.serving(lease: .defaults(term: .seconds(1)))
        cluster.latency = { _, _ in .milliseconds(50) }
        _ = cluster.answer(.change(self.job, .declare(self.spec)), at: name("a"))
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(5))
        try #require(runs)
        cluster.run(for: .seconds(1))
        cluster.crashMachine(cluster.runners(of: self.job)[0])
        let moved = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(4))
        #expect(moved)
    }

    @Test("S9: a host that was cut off comes back on a line slower than a heartbeat")
    func slowProbes() throws {
        var cluster = try Cluster.serving(lease: .defaults(term: .seconds(1)))
        let (a, isCut) = (name("a"), Flag())
        cluster.latency = { _, _ in .milliseconds(100) }
        cluster.run(for: .seconds(2))
        // Nobody closes its session, so that only a probe brings it back.
        cluster.passes = { envelope, from, to in
            if case .wouldClose = envelope.message { return false }
            return !isCut.isSet || from != a && to != a
        }
        isCut.isSet = true
        cluster.run(for: .seconds(2))
        #expect(!cluster.isServing(a))
        isCut.isSet = false
        let isBack = cluster.run(until: { $0.isServing(a) }, within: .seconds(3))
        #expect(isBack)
    }

    @Test("C1: a host ends a run whose key is chosen to be another's")
    func chosenOver() throws {
        var (cluster, host) = try self.running()
        var record = try #require(cluster.known(self.job, on: host))
        let name = try #require(cluster.run(of: self.job, on: host))
        let other = try #require(Cluster.names.first { $0 != host })
        record.token += 1
        record.holder?.session = SessionID(host: other, epoch: 1)
        record.holder?.nonce = Nonce(high: 4, low: 2)
        let ballot = Ballot(counter: cluster.base + 1000, incarnation: 1)
        cluster.say(
            .chosen(.key(self.job), Accepted(ballot: ballot, value: record.bytes)), from: other,
            to: host)
        cluster.run(for: .milliseconds(20))
        #expect(cluster.hosts[host]?.guardProcess?.live[name] == nil)
    }

    @Test("C8: a key that a guard refuses for the tokens of others is claimed above them")
    func refusedForOthers() throws {
        var cluster = try Cluster.serving()
        for host in Cluster.names {
            cluster.hosts[host]?.guardProcess?.used[self.job.text] = 1_000_000
            cluster.hosts[host]?.guardProcess?.tellsFloor = true
        }
        _ = cluster.answer(.change(self.job, .declare(self.spec)), at: name("a"))
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(5))
        #expect(runs)
    }

    @Test("G5: what every guard refuses is claimed again only after a while")
    func refused() throws {
        var cluster = try Cluster.serving()
        for host in Cluster.names {
            cluster.hosts[host]?.guardProcess?.used[self.job.text] = 1_000_000
        }
        _ = cluster.answer(.change(self.job, .declare(self.spec)), at: name("a"))
        cluster.run(for: .seconds(5))
        let record = try #require(cluster.known(self.job, on: name("a")))
        // Some three changes a second, not some hundred.
        #expect((3...30).contains(record.token - cluster.base))
        #expect(record.last?.how == .neverStarted && record.last?.cause == .itself)
        #expect(record.isRunWanted)
    }

    @Test("S2, S3, C1: the job of a machine that died runs elsewhere after T, with a higher token")
    func takeOver() throws {
        var (cluster, host) = try self.running()
        let first = try #require(cluster.run(of: self.job, on: host))
        let died = cluster.now
        cluster.crashMachine(host)
        let moved = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(9))
        #expect(moved)
        let other = try #require(cluster.runners(of: self.job).first)
        #expect(other != host)
        #expect(try #require(cluster.run(of: self.job, on: other)).token > first.token)
        // A heartbeat is at most one period old when its host dies.
        let took = Duration.nanoseconds(cluster.now - died)
        #expect(took > .seconds(4.8) && took < .seconds(6.5), "took \(took)")
    }

    @Test("S5, G3: a host cut off from both others is fenced before they take its job over")
    func partition() throws {
        var (cluster, host) = try self.running()
        cluster.passes = { _, from, to in from != host && to != host }
        let fenced = cluster.run(
            until: { [job] in $0.runners(of: job).isEmpty }, within: .seconds(6))
        #expect(fenced)
        let moved = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(4))
        #expect(moved)
        #expect(cluster.runners(of: self.job) != [host])
        cluster.passes = { _, _, _ in true }
        let back = cluster.run(until: { $0.isServing(host) }, within: .seconds(5))
        #expect(back, "the host comes back under a new epoch")
    }

    @Test(
        "S1, C1: a host given up while it was cut off serves again at once, though its own voter's timer still runs"
    )
    func comeBack() throws {
        var (cluster, host) = try self.running()
        cluster.passes = { _, from, to in from != host && to != host }
        let moved = cluster.run(
            until: { [job] in $0.runners(of: job).contains { $0 != host } }, within: .seconds(9))
        #expect(moved)
        cluster.passes = { _, _, _ in true }
        let healed = cluster.now
        let back = cluster.run(until: { $0.isServing(host) }, within: .seconds(9))
        #expect(back)
        // A heartbeat or two: the closing is learned, what ran is ended, the next epoch is opened.
        let took = Duration.nanoseconds(cluster.now - healed)
        #expect(took < .seconds(2), "took \(took)")
    }

    @Test("P9: a host that knows that it has no quorum says so soon, and that nothing was changed")
    func noQuorum() throws {
        var (cluster, host) = try self.running()
        // Declared there: of some of them it is the primary, and holds promises (P6, P7).
        let lazy = (1...8).map { key("jobs/lazy\($0)") }
        let spec = JobSpec(command: ["/bin/true"], start: .onDemand)
        for key in lazy {
            let answer = cluster.answer(.change(key, .declare(spec)), at: host)
            guard case .chosen = answer else {
                Issue.record("declared: \(String(describing: answer))")
                return
            }
        }
        cluster.run(for: .seconds(1))
        cluster.passes = { _, from, to in from != host && to != host }
        cluster.run(for: .seconds(5))
        for key in lazy {
            for request in [NodeRequest.change(key, .start), .read(key)] {
                let asked = cluster.now
                #expect(cluster.answer(request, at: host) == .noQuorum)
                let took = Duration.nanoseconds(cluster.now - asked)
                #expect(took < .seconds(4), "took \(took)")
            }
        }
        cluster.passes = { _, _, _ in true }
        cluster.run(for: .seconds(5))
        #expect(lazy.allSatisfy { cluster.runners(of: $0).isEmpty })
        #expect(lazy.allSatisfy { cluster.known($0, on: host)?.job?.isWanted == false })
    }

    @Test("a host without a guard knows whether there is a quorum, and gives requests their time")
    func quorumWithoutGuard() throws {
        for size in [1, 3] {
            var cluster = Cluster(size: size)
            cluster.start()
            cluster.crashMachine(name("a"))
            cluster.start(name("a"))
            cluster.run(for: .seconds(10))
            #expect(cluster.hosts[name("a")]?.node?.timeout == .seconds(5))
            guard size > 1 else { continue }
            cluster.passes = { _, _, _ in false }
            cluster.run(for: .seconds(5))
            #expect(cluster.hosts[name("a")]?.node?.timeout == .seconds(2))
        }
    }

    @Test("a host that opens its session has lost no quorum")
    func quorumAtFirst() throws {
        let cluster = try Cluster.serving()
        #expect(!cluster.events.contains { $0.event.kind == .quorumLost })
    }

    @Test("S11, G7: a restarted agent adopts what runs; no child restarts")
    func adoption() throws {
        var (cluster, host) = try self.running()
        let before = try #require(cluster.run(of: self.job, on: host))
        cluster.crashAgent(host)
        cluster.run(for: .seconds(1))
        cluster.start(host)
        let back = cluster.run(until: { $0.isServing(host) }, within: .seconds(3))
        #expect(back)
        cluster.run(for: .seconds(20))
        #expect(cluster.run(of: self.job, on: host) == before)
        #expect(cluster.launches.count == 1)
        cluster.exit(self.job, on: host, code: 0)
        let again = cluster.run(until: { $0.launches.count == 2 }, within: .seconds(2))
        #expect(again, "the adopted run can still be vacated")
    }

    @Test("G7: what exits while the agent is away is reported with its true status")
    func exitWhileAway() throws {
        var (cluster, host) = try self.running()
        let first = try #require(cluster.run(of: self.job, on: host))
        cluster.crashAgent(host)
        cluster.run(for: .milliseconds(100))
        cluster.exit(self.job, on: host, code: 42)
        cluster.run(for: .milliseconds(100))
        cluster.start(host)
        let vacated = cluster.run(
            until: { [job] in $0.known(job, on: host)?.last != nil }, within: .seconds(3))
        #expect(vacated)
        let last = try #require(cluster.known(self.job, on: host)?.last)
        #expect(last.token == first.token)
        #expect(last.how == .exited(code: 42))
    }

    @Test("S10: a guard told to end gives its keys to others in far less than T")
    func release() throws {
        var (cluster, host) = try self.running()
        cluster.terminateGuard(host)
        let moved = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(1))
        #expect(moved)
        #expect(cluster.runners(of: self.job) != [host])
        #expect(cluster.released.contains(host))
    }

    @Test("S10: a guard that dies under a living agent frees its keys in far less than T")
    func guardDies() throws {
        var (cluster, host) = try self.running()
        cluster.replaceGuard(host)
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(2))
        #expect(runs)
    }

    @Test("C2: a record that names a session which knows nothing of it is vacated, not launched")
    func unknownClaim() throws {
        var (cluster, host) = try self.running()
        cluster.exit(self.job, on: host, code: 1)
        // The agent dies after the claim was chosen and before its guard heard of the launch.
        cluster.launchDelay = .seconds(5)
        let claimed = cluster.run(
            until: { [job] in
                $0.known(job, on: name("a"))?.holder?.phase == .starting
                    && $0.known(job, on: name("a"))?.last != nil
            },
            within: .seconds(2))
        #expect(claimed)
        let holder = try #require(cluster.known(self.job, on: name("a"))?.holder?.session.host)
        cluster.crashAgent(holder)
        cluster.start(holder)
        cluster.launchDelay = .milliseconds(1)
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(5))
        #expect(runs)
        #expect(cluster.launches.count == 2)
    }

    @Test("P4: a whole cluster that lost its power at once still knows what was chosen")
    func powerFailure() throws {
        var (cluster, _) = try self.running()
        let token = try #require(cluster.known(self.job, on: name("a"))?.token)
        for host in Cluster.names { cluster.crashMachine(host) }
        cluster.run(for: .seconds(1))
        for host in Cluster.names {
            cluster.hosts[host]?.guardProcess = TestGuard()
            cluster.start(host)
        }
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(12))
        #expect(runs)
        #expect(cluster.launches.last.map { $0.name.token > token } ?? false)
    }

    @Test("a cluster of one host works alone")
    func alone() throws {
        var cluster = Cluster(size: 1)
        cluster.start()
        _ = cluster.answer(.change(self.job, .declare(self.spec)), at: name("a"))
        let isUp = cluster.run(until: { $0.isServing(name("a")) }, within: .seconds(2))
        try #require(isUp)
        _ = cluster.answer(.change(self.job, .declare(self.spec)), at: name("a"))
        let runs = cluster.run(
            until: { [job] in $0.runners(of: job).count == 1 }, within: .seconds(2))
        #expect(runs)
        cluster.exit(self.job, on: name("a"), code: 1)
        let again = cluster.run(until: { $0.launches.count == 2 }, within: .seconds(1))
        #expect(again)
    }
}
