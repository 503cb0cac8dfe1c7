import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords
import TestSupport
import Testing

@testable import HoldfastNode

/// Tests hosts that only vote (M18).
@Suite("Witnesses")
struct WitnessTests {
    /// The witness has the first name, which wins every tie.
    private let witness = name("a")
    private let b = name("b")
    private let c = name("c")
    private let d = name("d")

    private func cluster(servers: [HostName]) -> TestCluster {
        var cluster = TestCluster(standalone: [self.witness, self.b, self.c, self.d, name("e")])
        cluster.start()
        _ = cluster.perform(.createCluster(name: "prod"), at: self.b)
        for host in servers.dropFirst() { cluster.join(host, through: self.b) }
        cluster.run(for: .seconds(10))
        cluster.join(self.witness, through: self.b, asWitness: true)
        cluster.run(for: .seconds(10))
        return cluster
    }

    private func voters(_ cluster: TestCluster, at host: HostName) -> [HostName]? {
        cluster.hosts[host]?.node?.value.configuration?.voters.map(\.host)
    }

    @Test("M18: A witness runs no job, even if the only server that is up is drained")
    func runsNoJob() {
        var cluster = self.cluster(servers: [self.b, self.c])
        #expect(self.voters(cluster, at: self.b) == [self.witness, self.b, self.c])
        let keys = (0..<12).map { key("web/\($0)") }
        var pinned = JobSpec(command: ["/bin/sleep"])
        pinned.placement.require = [Label(name: "host", value: self.witness.text)]
        _ = cluster.perform(.change(key("pinned"), .declare(pinned)), at: self.witness)
        for key in keys {
            _ = cluster.perform(.change(key, .declare(JobSpec(command: ["/a"]))), at: self.witness)
        }
        _ = cluster.perform(.drain(self.b, HostRecord.Drain(until: nil)), at: self.b)
        cluster.run(for: .seconds(10))
        #expect(keys.allSatisfy { cluster.runners(of: $0) == [self.c] })
        cluster.crashMachine(self.c)
        cluster.run(for: .seconds(20))
        #expect(keys.allSatisfy { cluster.runners(of: $0) == [self.b] })
        #expect(!cluster.launches.contains { $0.host == self.witness })
        let refusal = cluster.perform(.drain(self.witness, nil), at: self.b)
        #expect(refusal == .membership(.refused(.isWitness(self.witness))))
    }

    @Test("M18: A witness is never the sole voter, and the last server stays")
    func isNeverSoleVoter() {
        var cluster = self.cluster(servers: [self.b, self.c])
        #expect(
            cluster.perform(.setVoters(1, [self.witness]), at: self.b)
                == .membership(.refused(.isWitness(self.witness))))
        _ = cluster.perform(.remove(self.b), at: self.c)
        cluster.run(for: .seconds(10))
        #expect(self.voters(cluster, at: self.c) == [self.c])
        #expect(
            cluster.perform(.remove(self.c), at: self.c)
                == .membership(.refused(.lastServer(self.c))))
        let admission = AdmissionRequest(
            host: self.d, acceptor: Identifier128(high: 1, low: 2), address: "d:1",
            replaces: self.c, isWitness: true)
        #expect(
            cluster.perform(.admit(admission), at: self.c)
                == .membership(.refused(.lastServer(self.c))))
    }

    @Test("M18: A witness gets a vote in a cluster that has enough voters")
    func takesSlot() {
        let cluster = self.cluster(servers: [self.b, self.c, self.d])
        #expect(self.voters(cluster, at: self.b) == [self.witness, self.b, self.c])
    }

    @Test("M18: The host that replaces a witness is a witness")
    func replacementKeepsRole() {
        var cluster = self.cluster(servers: [self.b, self.c])
        cluster.crashMachine(self.witness)
        cluster.run(for: .seconds(20))
        cluster.join(self.d, through: self.b, replacing: self.witness)
        #expect(cluster.hosts[self.d]?.node?.value.isWitness == true)
        cluster.run(for: .seconds(10))
        #expect(self.voters(cluster, at: self.b) == [self.b, self.c, self.d])
        #expect(cluster.hosts[self.b]?.node?.value.candidates.map(\.host) == [self.b, self.c])
    }
}
