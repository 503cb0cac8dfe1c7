import HoldfastAPI
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Packaged layout", .timeLimit(.minutes(3)))
    struct PackagedLayoutTests {
        @Test("The guard runs as root, the agent as its own user, and jobs as a third user")
        func processOwners() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                let host = cluster.hosts[0]
                try cluster.apply("  web: {command: [sleep, '1000']}\n")
                let job = try cluster.waitUntilRunning("web").pid
                let users = try [host.guardProcess?.processID, host.agent?.processID, job].map {
                    try cluster.expectCommand("ps -o user= -p \(try #require($0))")
                }
                #expect(
                    users == [
                        "root\n", TestAccount.agent.name + "\n", TestAccount.jobs.name + "\n",
                    ])
            }
        }

        @Test("A job that does not run as root can open /dev/stderr")
        func jobOpensStandardError() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.apply("  web: {shell: 'echo a > /dev/stderr', restart: never}\n")
                let last = try #require(try cluster.wait("web", for: .finished).last)
                #expect(last.code == 0)
            }
        }
    }
}
