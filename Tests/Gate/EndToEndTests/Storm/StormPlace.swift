import Glibc

@testable import ClusterHarness

/// Where and when a fault strikes.
struct StormPlace {
    let cluster: Cluster
    let host: TestHost
    /// Of this fault alone: what it draws depends on no other.
    let chance: Chance
    /// For how long it will last, in seconds.
    let span: Double

    /// The same at another host.
    func at(_ host: TestHost) -> StormPlace {
        StormPlace(cluster: self.cluster, host: host, chance: self.chance, span: self.span)
    }

    var others: [TestHost] { self.cluster.hosts.filter { $0.name != self.host.name } }

    /// What the guard of this host has started and holds.
    var children: [Int32] {
        self.host.groups?.processes
            ?? ProcessTable.find("HOLDFAST_GUARD_RUN=\(self.host.guardName)/")
    }

    /// Sends signals, and returns how processes that were stopped are to go on.
    func stop(_ processes: [ChildProcess?], children: Bool = false) -> StormFault.Undoing {
        let numbers = children ? self.children : []
        for process in processes { process?.signal(SIGSTOP) }
        for number in numbers { kill(number, SIGSTOP) }
        return {
            for number in numbers { kill(number, SIGCONT) }
            for process in processes { process?.signal(SIGCONT) }
        }
    }
}
