import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

@Suite("Automatic replacement of voters (M13, M14)")
struct VoterReplacementTests {
    private let a = name("a")
    private let b = name("b")
    private let c = name("c")
    private let d = name("d")
    private let e = name("e")

    /// Hosts with one-letter names and a replacement delay of 10 s.
    private func cluster(_ names: String) throws -> Cluster {
        var cluster = try Cluster.joined(names.map { name(String($0)) })
        try cluster.change(.replacementDelay(.seconds(10)), at: self.a)
        return cluster
    }

    @Test("the default delay is five minutes")
    func defaultDelay() throws {
        let cluster = try Cluster.joined([self.a])
        #expect(cluster.hosts[self.a]?.node?.configuration?.replacementDelay == .seconds(300))
    }

    @Test("a spare takes the vote after the delay, and keeps it when the old voter returns")
    func replaces() throws {
        var cluster = try self.cluster("abcd")
        cluster.set("x", to: "1", at: self.a)
        cluster.crashAgent(self.a)
        // The session ends after 6 s.
        cluster.run(for: .seconds(14))
        #expect(cluster.voterNames(at: self.b) == "abc")
        cluster.run(for: .seconds(5))
        #expect(cluster.voterNames(at: self.b) == "bcd")
        #expect(
            cluster.events.contains {
                $0.host == self.c && $0.event.text.hasSuffix("d replaced a, which is down")
            })
        cluster.start(self.a)
        cluster.run(for: .seconds(15))
        #expect(cluster.voterNames(at: self.a) == "bcd" && cluster.isServing(self.a))
        cluster.crashMachine(self.b)
        #expect(cluster.value(of: "x", at: self.d) == "1")
    }

    @Test("the downtime starts again when a voter returns in time")
    func returnsInTime() throws {
        var cluster = try self.cluster("abcd")
        for _ in 0..<2 {
            cluster.crashAgent(self.c)
            cluster.run(for: .seconds(13))
            cluster.start(self.c)
            cluster.run(for: .seconds(3))
        }
        #expect(cluster.voterNames(at: self.a) == "abc")
    }

    @Test("with replacement turned off, only a request moves the vote")
    func turnedOff() throws {
        var cluster = try self.cluster("abcd")
        try cluster.change(.replacementDelay(nil), at: self.d)
        cluster.crashMachine(self.c)
        cluster.run(for: .seconds(25))
        #expect(cluster.voterNames(at: self.a) == "abc")
        try cluster.change(.seats(3, []), at: self.a)
        #expect(cluster.voterNames(at: self.a) == "abd")
        #expect(cluster.hosts[self.a]?.node?.configuration?.replacementDelay == nil)
    }

    @Test("a voter that only the first voter cannot reach keeps its vote")
    func partialPartition() throws {
        var cluster = try self.cluster("abcd")
        cluster.passes = { _, from, to in Set([from, to]) != [self.a, self.c] }
        cluster.run(for: .seconds(25))
        #expect(cluster.voterNames(at: self.b) == "abc")
    }

    @Test("time without a quorum does not count")
    func outage() throws {
        var cluster = try self.cluster("abcd")
        cluster.crashMachine(self.c)
        cluster.run(for: .seconds(8))
        cluster.isolate(self.b)
        cluster.run(for: .seconds(20))
        cluster.heal()
        cluster.run(for: .seconds(3))
        #expect(cluster.voterNames(at: self.a) == "abc")
        cluster.run(for: .seconds(10))
        #expect(cluster.voterNames(at: self.a) == "abd")
    }

    @Test("two voters of five are replaced as spare hosts become available")
    func twoOfFive() throws {
        var cluster = try self.cluster("abcdefg")
        try cluster.change(.seats(5, []), at: self.a)
        cluster.run(for: .seconds(7))
        cluster.crashAgent(name("g"))
        for host in [self.d, self.e] { cluster.crashMachine(host) }
        cluster.run(for: .seconds(20))
        #expect(cluster.voterNames(at: self.a) == "abcdf")
        cluster.start(name("g"))
        cluster.run(for: .seconds(4))
        #expect(cluster.voterNames(at: self.a) == "abcfg")
    }

    @Test("a drained spare is chosen last")
    func drainedSpare() throws {
        var cluster = try self.cluster("abcde")
        try cluster.change(.drain(self.d, HostRecord.Drain(until: nil)), at: self.a)
        for (dead, voters) in [(self.c, "abe"), (self.b, "ade")] {
            cluster.crashMachine(dead)
            cluster.run(for: .seconds(20))
            #expect(cluster.voterNames(at: self.a) == voters)
        }
    }

    @Test("a spare whose disk hangs is passed over")
    func unhealthySpare() throws {
        var cluster = try self.cluster("abcde")
        cluster.hangingDisks = [self.d]
        cluster.crashMachine(self.c)
        // The change to the first spare is given up after a minute.
        cluster.run(for: .seconds(80))
        #expect(cluster.voterNames(at: self.a) == "abe")
    }

    @Test("only a request spreads the votes over zones again")
    func zones() {
        let hosts = zip([self.a, self.b, self.c, self.d], ["x", "x", "y", "z"]).map { host, zone in
            Electorate.Candidate(
                voter: .init(host: host, acceptor: AcceptorID(high: 1, low: 1)), isUp: true,
                zone: zone)
        }
        let voters = hosts.prefix(3).map(\.voter)
        #expect(Electorate.plan(voters, hosts, seats: 3) == voters)
        let spread = Electorate.plan(voters, hosts, seats: 3, isRequested: true)
        #expect(spread.map(\.host) == [self.a, self.c, self.d])
    }

    @Test("M14: a voter whose disk hangs does not become the only voter")
    func hangingDisk() throws {
        var cluster = try Cluster.joined([self.a, self.b, self.c])
        cluster.hangingDisks = [self.a]
        _ = cluster.ask(.seats(1, []), at: self.b)
        cluster.run(for: .seconds(3))
        #expect(cluster.voterNames(at: self.b) == "abc")
        cluster.set("x", to: "1", at: self.b)
    }
}
