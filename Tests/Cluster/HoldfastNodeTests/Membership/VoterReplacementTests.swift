import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import TestSupport
import Testing

@testable import HoldfastNode

@Suite("Automatic replacement of voters (M13, M14)")
struct VoterReplacementTests {
    private let a = name("a")
    private let b = name("b")
    private let c = name("c")
    private let d = name("d")
    private let e = name("e")

    /// Returns a cluster with one host for each letter of `names`, and a replacement delay of 10 s.
    private func cluster(_ names: String) throws -> TestCluster {
        var cluster = try TestCluster.joined(names.map { name(String($0)) })
        try cluster.changeMembership(.setReplacementDelay(.seconds(10)), at: self.a)
        return cluster
    }

    @Test("The default replacement delay is five minutes")
    func defaultDelay() throws {
        let cluster = try TestCluster.joined([self.a])
        #expect(cluster.hosts[self.a]?.node?.value.configuration?.replacementDelay == .seconds(300))
    }

    @Test("A non-voter takes the slot after the delay, and keeps it when the old voter returns")
    func nonVoterReplacesDownVoter() throws {
        var cluster = try self.cluster("abcd")
        cluster.set("x", to: "1", at: self.a)
        cluster.crashAgent(self.a)
        // The session expires after 6 s.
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

    @Test("A voter that sends but does not respond counts as down", arguments: ["abc", "abcd"])
    func oneWayLink(hosts: String) throws {
        var cluster = try self.cluster(hosts)
        cluster.run(for: .seconds(7))
        cluster.shouldDeliver = { $1 != name("a") || $2 != name("c") }
        cluster.run(for: .seconds(15))
        let response = cluster.perform(.setVoters(3, []), at: self.a)
        let refusal = NodeResponse.membership(.refused(.notResponding(self.c, to: self.a)))
        #expect((response == refusal) == (hosts == "abc"))
        #expect(cluster.voterNames(at: self.a) == (hosts == "abc" ? "abc" : "abd"))
    }

    @Test("The downtime is reset when a voter returns within the delay")
    func downtimeResetsOnReturn() throws {
        var cluster = try self.cluster("abcd")
        for _ in 0..<2 {
            cluster.crashAgent(self.c)
            cluster.run(for: .seconds(13))
            cluster.start(self.c)
            cluster.run(for: .seconds(3))
        }
        #expect(cluster.voterNames(at: self.a) == "abc")
    }

    @Test("With replacement turned off, only an operator's request moves a voter slot")
    func disabledReplacementNeedsRequest() throws {
        var cluster = try self.cluster("abcd")
        try cluster.changeMembership(.setReplacementDelay(nil), at: self.d)
        cluster.crashMachine(self.c)
        cluster.run(for: .seconds(25))
        #expect(cluster.voterNames(at: self.a) == "abc")
        try cluster.changeMembership(.setVoters(3, []), at: self.a)
        #expect(cluster.voterNames(at: self.a) == "abd")
        #expect(cluster.hosts[self.a]?.node?.value.configuration?.replacementDelay == nil)
    }

    @Test("A voter keeps its slot if only the first voter cannot reach it")
    func partialPartitionKeepsVoter() throws {
        var cluster = try self.cluster("abcd")
        cluster.shouldDeliver = { _, from, to in Set([from, to]) != [self.a, self.c] }
        cluster.run(for: .seconds(25))
        #expect(cluster.voterNames(at: self.b) == "abc")
    }

    @Test("Time without a quorum does not count toward the replacement delay")
    func quorumLossDoesNotCountAsDowntime() throws {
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

    @Test("Two voters of five are replaced as non-voters become available")
    func replacesTwoVotersOfFive() throws {
        var cluster = try self.cluster("abcdefg")
        try cluster.changeMembership(.setVoters(5, []), at: self.a)
        cluster.run(for: .seconds(7))
        cluster.crashAgent(name("g"))
        for host in [self.d, self.e] { cluster.crashMachine(host) }
        cluster.run(for: .seconds(20))
        #expect(cluster.voterNames(at: self.a) == "abcdf")
        cluster.start(name("g"))
        cluster.run(for: .seconds(4))
        #expect(cluster.voterNames(at: self.a) == "abcfg")
    }

    @Test("A drained non-voter is chosen last")
    func drainedNonVoterIsChosenLast() throws {
        var cluster = try self.cluster("abcde")
        try cluster.changeMembership(.drain(self.d, HostRecord.Drain(until: nil)), at: self.a)
        for (dead, voters) in [(self.c, "abe"), (self.b, "ade")] {
            cluster.crashMachine(dead)
            cluster.run(for: .seconds(20))
            #expect(cluster.voterNames(at: self.a) == voters)
        }
    }

    @Test("A non-voter whose disk hangs is skipped", .gateOnly)
    func skipsNonVoterWithHangingDisk() throws {
        var cluster = try self.cluster("abcde")
        cluster.hangingDisks = [self.d]
        cluster.crashMachine(self.c)
        // The reconfiguration to the first non-voter is abandoned after a minute.
        cluster.run(for: .seconds(80))
        #expect(cluster.voterNames(at: self.a) == "abe")
    }

    @Test("Only an operator's request spreads the voters across zones again")
    func zoneSpreadNeedsRequest() {
        let hosts = zip([self.a, self.b, self.c, self.d], ["x", "x", "y", "z"]).map { host, zone in
            VoterSelection.Candidate(
                voter: .init(host: host, acceptor: AcceptorID(high: 1, low: 1)), isUp: true,
                zone: zone)
        }
        let voters = hosts.prefix(3).map(\.voter)
        #expect(VoterSelection.plan(voters, hosts, targetCount: 3) == voters)
        let spread = VoterSelection.plan(voters, hosts, targetCount: 3, isRequested: true)
        #expect(spread.map(\.host) == [self.a, self.c, self.d])
    }

    @Test("M14: A voter whose disk hangs does not become the only voter")
    func hangingDiskCannotBeSoleVoter() throws {
        var cluster = try TestCluster.joined([self.a, self.b, self.c])
        cluster.hangingDisks = [self.a]
        _ = cluster.submit(.setVoters(1, []), at: self.b)
        cluster.run(for: .seconds(3))
        #expect(cluster.voterNames(at: self.b) == "abc")
        cluster.set("x", to: "1", at: self.b)
    }
}
