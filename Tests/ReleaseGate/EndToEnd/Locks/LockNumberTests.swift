import HoldfastAPI
import HoldfastCore
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests `holdfast lock --number` as the command of a job.
    @Suite("Numbers of lock holders")
    struct LockNumberTests {
        @Test(
            "C4: Running jobs have different numbers, which are reused after a stop or a failure",
            .timeLimit(.minutes(5)), arguments: [UserLayout.packaged, .unprivileged])
        func jobsGetOwnNumbers(_ users: UserLayout) throws {
            try Cluster.runFormed(.init(users: users)) { cluster in
                let path = cluster.scratch.path
                let lock = "\(TestPrograms.command) lock ids -n 3 --number --"
                // The nested request must report the number that the job already has.
                let script = """
                    trap 'sleep 1; echo stopped >> \(path)/$1; exit 0' TERM
                    nested=$(env -u HOLDFAST_NUMBER \(lock) printenv HOLDFAST_NUMBER)
                    echo $HOLDFAST_NUMBER $nested >> \(path)/$1
                    while :; do sleep 0.1; done
                    """
                try TestFile.write(script, to: path + "/worker")
                func start(_ key: String, on host: Int) throws {
                    try cluster.apply(
                        """
                          \(key):
                            shell: exec \(lock) sh \(path)/worker \(key)
                            env: {HOLDFAST_SOCKET: \(cluster.hosts[host].socket)}
                            hosts: {require: {host: h\(host + 1)}}

                        """)
                }
                func output(of key: String) throws -> String {
                    try MonotonicClock.wait(40, for: "'\(key)' to print its number") {
                        let text = TestFile.read("\(path)/\(key)")
                        return text.isEmpty ? nil : text
                    }
                }
                func waitUntilQueued(_ key: String) throws {
                    try MonotonicClock.wait(20, until: "'\(key)' to wait for a number") {
                        (try? cluster.whereis("ids", at: cluster.hosts[0]))?.lock?.waiters.count
                            == 1
                    }
                    #expect(TestFile.read("\(path)/\(key)") == "")
                }
                for (key, host, expected) in [("a", 0, 1), ("b", 0, 2), ("c", 2, 3)] {
                    try start(key, on: host)
                    #expect(try output(of: key) == "\(expected) \(expected)\n")
                }

                // A job keeps its number across an agent restart, and until it has exited.
                try cluster.hosts[0].restartAgent()
                try cluster.waitUntilServing()
                try start("d", on: 1)
                try waitUntilQueued("d")
                _ = try cluster.hosts[0].api.send(EndpointRequest(.stopJob, "b"))
                #expect(try output(of: "d") == "2 2\n")
                #expect(try output(of: "b") == "2 2\nstopped\n")

                try start("e", on: 0)
                try waitUntilQueued("e")
                cluster.hosts[2].kill()
                #expect(try output(of: "e") == "3 3\n")
                #expect(try output(of: "a") == "1 1\n")
            }
        }
    }
}
