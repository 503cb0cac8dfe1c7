import Glibc
import HoldfastAPI
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Floods of strangers")
    struct FloodTests {
        @Test(
            "Thousands of strangers who say nothing, or shake hands, keep no host from the others and pause no job",
            .timeLimit(.minutes(3)))
        func strangers() throws {
            try Cluster.runFormed { cluster in
                var (command, log) = cluster.witness("web")
                try cluster.apply("  web: {command: \(command)}\n")
                let run = try cluster.waitUntilRunning("web")
                try log.wait(for: run.token)
                let ports = cluster.hosts.map(\.port)
                let flood = Crowd(3) { number in Self.flood(ports[number], connections: 10_000) }
                let last = cluster.hosts[2]
                var slowest = 0.0
                for _ in 0..<5 {
                    last.killAgent()
                    let start = Instant.now()
                    try last.startAgent()
                    try Instant.wait(20, until: "all votes to answer \(last.name)") {
                        (try? last.api.status())?.quorum.have == 3
                    }
                    slowest = max(slowest, Instant.now() - start)
                }
                Figure.tell("agent killed → all votes answer it, amid a flood", slowest)
                let counts = flood.join()
                print("figure: connections of strangers: \(counts.reduce(0, +))")
                let after = try cluster.waitUntilRunning("web")
                #expect(after.pid == run.pid && after.token == run.token)
                log.look()
                try #require(log.violations == [])
            }
        }

        /// Connects again and again from an address of its own; every fourth begins a handshake, and all
        /// stay until the other end closes them.
        ///
        /// - Returns: How many connections came about.
        private static func flood(_ port: UInt16, connections: Int) -> Int {
            var open: [CInt] = []
            defer { for descriptor in open { close(descriptor) } }
            var count = 0
            for number in 0..<connections {
                let descriptor = socket(AF_INET, CInt(SOCK_STREAM.rawValue), 0)
                guard descriptor >= 0 else { break }
                _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
                var own = Self.address(0x7F00_0042, 0)
                var other = Self.address(0x7F00_0001, port)
                let size = socklen_t(MemoryLayout<sockaddr_in>.size)
                let isConnected = withUnsafePointer(to: &own) { own in
                    withUnsafePointer(to: &other) { other in
                        own.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                            bind(descriptor, $0, size)
                        } == 0
                            && other.withMemoryRebound(to: sockaddr.self, capacity: 1) {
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
