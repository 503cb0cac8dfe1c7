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
                let after = try cluster.waitUntilRunning("web")
                #expect(after.pid == run.pid && after.token == run.token)
                log.readNewLines()
                try #require(log.violations == [])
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
