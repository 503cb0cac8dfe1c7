import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Lease term")
    struct LeaseTermTests {
        @Test(
            "The term changes in both directions while a job runs (M19)",
            .timeLimit(.minutes(5)), arguments: ["builtin", "etcd", "postgresql"])
        func change(engine: String) throws {
            var options = Cluster.Options(size: engine == "postgresql" ? 2 : 3)
            options.etcd = engine == "etcd" ? .init() : nil
            options.postgresql = engine == "postgresql" ? .init() : nil
            try Cluster.runFormed(options) { cluster in
                try cluster.apply("  web: {command: [sleep, '1000']}\n")
                let run = try cluster.waitUntilRunning("web")
                // The longer heartbeat interval exceeds the guard's first limit.
                for (term, range) in [(24, 10.0...17), (4, 0.1...2.8)] {
                    for host in cluster.hosts {
                        if host === cluster.hosts.last {
                            try cluster.retryUntilSuccess(
                                "holdfast status | grep 'it waits for \(host.name)$'")
                        }
                        try host.configure("lease", "{term: \(term)s}")
                        try host.restartAgent()
                        try cluster.waitUntilServing()
                    }
                    try MonotonicClock.wait(30, until: "leases of \(term) s") {
                        try cluster.hosts.allSatisfy {
                            try range.contains(
                                $0.api.send(.status).session.leaseRemainingSeconds ?? 0)
                        }
                    }
                    MonotonicClock.sleep(5)
                    #expect(try cluster.waitUntilRunning("web").pid == run.pid)
                }
                for host in cluster.hosts {
                    #expect(!TestFile.read(host.agentLog).contains("lease not renewed in time"))
                }
            }
        }
    }
}
