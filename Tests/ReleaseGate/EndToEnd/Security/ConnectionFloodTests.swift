import Glibc
import HoldfastAPI
import HoldfastCommand
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Floods of unauthenticated connections")
    struct ConnectionFloodTests {
        @Test(
            "Thousands of idle or handshaking peers neither disconnect hosts nor stop a job",
            .timeLimit(.minutes(3)))
        func clusterSurvivesFlood() throws {
            try Cluster.runFormed { cluster in
                var (command, log) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command)}\n")
                let run = try cluster.waitUntilRunning("web")
                try log.wait(for: run.token)
                let ports = cluster.hosts.map(\.port)
                let flood = ThreadGroup(3) { number in
                    Self.flood(ports[number], connections: 10_000)
                }
                let last = cluster.hosts[2]
                var slowest = 0.0
                for _ in 0..<5 {
                    last.killAgent()
                    let start = MonotonicClock.now()
                    try last.startAgent()
                    try MonotonicClock.wait(20, until: "all voters to respond to \(last.name)") {
                        (try? last.api.send(.status))?.quorum.have == 3
                    }
                    slowest = max(slowest, MonotonicClock.now() - start)
                }
                TimingReport.record("agent killed → all voters respond, during a flood", slowest)
                let counts = flood.join()
                print("figure: unauthenticated connections: \(counts.reduce(0, +))")
                try cluster.retryUntilSuccess("holdfast status --json | grep 'flood.*127.0.0.66'")
                let after = try cluster.waitUntilRunning("web")
                #expect(after.pid == run.pid && after.token == run.token)
                log.readNewLines()
                try #require(log.violations == [])
            }
        }

        @Test(
            "Costly handshakes from the members' own address freeze no job, and keep no member out",
            .timed,
            .timeLimit(.minutes(4)))
        func costlyHandshakes() throws {
            var options = Cluster.Options(size: 3)
            options.leaseSeconds = 2
            try Cluster.runFormed(options) { cluster in
                let first = cluster.hosts[0]
                let last = cluster.hosts[2]
                let apiPort = try FreePorts.find(1)[0]
                try cluster.expectCommand(
                    "\(TestPrograms.examples)/certificates/make api IP:127.0.0.1 && "
                        + "chown -R \(TestAccount.agent.name): api && chmod 644 ca.pem")
                try first.configure(
                    "api",
                    "{listen: '127.0.0.1:\(apiPort)', certificate: ../api/cert.pem, key: ../api/key.pem, "
                        + "client_ca: ../ca.pem, roles: {ci: viewer}}")
                try first.restartAgent()
                try cluster.waitUntilServing()
                var jobs = try RecordedJobs(cluster, ["web"], on: first, ["on_quorum_loss: kill"])
                let token = jobs.newest[0].token
                let ports = (cluster.hosts.map(\.port) + [apiPort]).map { "\($0)" }.joined(
                    separator: " ")
                let script =
                    #filePath.split(separator: "/ReleaseGate/")[0]
                    + "/Support/Peers/flood-handshakes"
                let flood = try ChildProcess(
                    ["/bin/sh", "-c", "cd \(cluster.scratch.path) && exec \(script) 60 \(ports)"],
                    output: cluster.scratch.path + "/flood.log")
                try cluster.retryUntilSuccess(
                    "holdfast status --json | grep 'flood.*from 127.0.0.1'")
                for _ in 0..<3 {
                    try last.restartAgent()
                    try MonotonicClock.wait(10, until: "all voters to respond to \(last.name)") {
                        (try? last.api.send(.status))?.quorum.have == 3
                    }
                    MonotonicClock.sleep(3)
                }
                #expect(flood.waitForExit(90) == .exited(0))
                try jobs.waitUntilActive(within: 5)
                #expect(jobs.newest[0].token == token)
            }
        }

        /// Opens connections to `port` from a separate source address, and returns the number that
        /// succeeded.
        ///
        /// Every fourth connection starts a TLS handshake. The 200 most recent connections stay
        /// open.
        private static func flood(_ port: UInt16, connections: Int) -> Int {
            var open: [CInt] = []
            defer { for descriptor in open { close(descriptor) } }
            var count = 0
            for number in 0..<connections {
                let descriptor = socket(AF_INET, CInt(SOCK_STREAM.rawValue), 0)
                guard descriptor >= 0 else { break }
                _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
                var source = Self.address(0x7F00_0042, 0)
                var destination = Self.address(0x7F00_0001, port)
                let size = socklen_t(MemoryLayout<sockaddr_in>.size)
                let isConnected = withUnsafePointer(to: &source) { source in
                    withUnsafePointer(to: &destination) { destination in
                        source.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                            bind(descriptor, $0, size)
                        } == 0
                            && destination.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                                connect(descriptor, $0, size)
                            } == 0
                    }
                }
                if isConnected { count += 1 }
                let hello: [UInt8] = [0x16, 3, 1, 2, 0, 1, 0, 1]
                if number % 4 == 0 {
                    _ = send(descriptor, hello, hello.count, CInt(MSG_NOSIGNAL))
                }
                open.append(descriptor)
                if open.count > 200 { close(open.removeFirst()) }
            }
            return count
        }

        private static func address(_ host: UInt32, _ port: UInt16) -> sockaddr_in {
            var address = sockaddr_in()
            address.sin_family = sa_family_t(AF_INET)
            address.sin_addr.s_addr = host.bigEndian
            address.sin_port = port.bigEndian
            return address
        }
    }
}
