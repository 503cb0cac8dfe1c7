import Glibc
import HoldfastAPI
import HoldfastCommand
import Testing

@testable import ClusterHarness

extension EndToEndTests.NetworkTests {
    /// Tests address selection with the package's default `listen` setting, on networks where a
    /// host's address is ambiguous.
    @Suite(
        "Addresses", .timeLimit(.minutes(4)),
        .enabled(if: NetworkTopology.hasTools, "needs iproute2 and nftables"))
    struct AddressTests {
        typealias Network = EndToEndTests.NetworkTests

        @Test(
            "Hosts find working addresses, share them, and keep them across a restart",
            arguments: [NetworkTopology.twoInterfaces, .nat, .ipv6Only])
        func automaticAddressSelection(_ layout: NetworkTopology) throws {
            try layout.run(size: 3) { cluster in
                let hosts = cluster.hosts
                try cluster.startUnjoined()
                // Behind NAT, the operator must supply the first public address, because no host
                // knows it.
                let address = layout == .nat ? layout.address(of: 1) : nil
                try hosts[1].api.send(
                    EndpointRequest(.join).with(
                        .invitation, text: hosts[0].api.send(.invite).invitation
                    ).with(.memberAddress, text: address))
                try Self.waitForAddresses((1...2).map(layout.address), at: hosts[1])
                try hosts[2].join(hosts[1])
                try Network.waitUntilHealthy(cluster)
                let addresses = (1...3).map(layout.address)
                for host in hosts { try Self.waitForAddresses(addresses, at: host) }

                for host in hosts { host.killAgent() }
                for host in hosts { try host.restartAgent() }
                #expect(try hosts.map { try $0.api.send(.status).address } == addresses)
                try Network.waitUntilHealthy(cluster)
                for host in hosts { #expect(try Self.addressWarnings(of: host) == []) }
            }
        }

        @Test("A join that connects to the joining host itself reports that")
        func joinAtLocalAddress() throws {
            try NetworkTopology.twoInterfaces.run(size: 2) { cluster in
                try cluster.startUnjoined()
                try cluster.expectCommand("holdfast invite > invitation")
                let joiner = cluster.hosts[1]
                try cluster.expectCommand(
                    "holdfast join --via 10.0.2.15:7411 < invitation", at: joiner, status: 69,
                    prints: "10.0.2.15:7411 is this host's own address", "--via ADDRESS")
                try cluster.expectCommand(
                    "holdfast join --via 10.88.0.1:7411 < invitation", at: joiner)
            }
        }

        @Test("A host behind a published port is advised to set 'advertise', which fixes it")
        func publishedPorts() throws {
            let layout = NetworkTopology.publishedPorts
            try layout.run(size: 2) { cluster in
                let (first, second) = (cluster.hosts[0], cluster.hosts[1])
                try first.configure("advertise", layout.address(of: 1))
                try cluster.startUnjoined()
                let failure = try #require(throws: APIFailure.self) { try second.join(first) }
                #expect(failure.next.contains("is a member"), "\(failure)")
                #expect(failure.next.contains("set 'advertise'"), "\(failure)")
                #expect(!failure.description.contains("nothing was changed"))
                try cluster.retryUntilSuccess(
                    "holdfast status | grep 'cannot connect to h2 at'", within: 20)
                try cluster.retryUntilSuccess(
                    "holdfast doctor | grep 'h1 cannot connect to this host'", at: second,
                    within: 20)
                try cluster.expectCommand(
                    "holdfast recover --lost h1 --name test", at: second, status: 75,
                    prints: "h1 is not lost: it responds")

                try second.configure("advertise", layout.address(of: 2))
                try second.restartAgent()
                try cluster.waitUntilServing()
                try Self.waitForAddresses((1...2).map(layout.address), at: first)
                try MonotonicClock.wait(20, until: "the warning to end") {
                    try Self.addressWarnings(of: first).isEmpty
                }
            }
        }

        @Test("A wrong 'advertise' is reported, and peers and job ports use a working address")
        func wrongAdvertise() throws {
            try NetworkTopology.flat.run(size: 2) { cluster in
                let (first, second) = (cluster.hosts[0], cluster.hosts[1])
                try second.configure("advertise", "198.51.100.7:7411")
                try cluster.startUnjoined()
                try second.join(first)
                try cluster.apply(
                    """
                      echo: {command: [\(TestPrograms.peer), serve], port: 8080, hosts: {require: {host: h2}}}
                    """)
                try cluster.expectCommand("echo hello | holdfast connect echo", prints: "hello")
                let advice = #"set 'advertise: "10.88.0.2:7411"'"#
                try cluster.retryUntilSuccess(
                    "holdfast status | grep 'and uses'", at: second, within: 20)
                for command in ["status", "doctor", "invite"] {
                    let output = try cluster.shell("holdfast \(command)", at: second).output
                    #expect(output.contains(advice), "\(output)")
                }

                try second.configure("advertise", #""10.88.0.2:7411""#)
                try second.restartAgent()
                try Self.waitForAddresses(["10.88.0.1:7411", "10.88.0.2:7411"], at: first)
                #expect(try second.api.send(.invite).warnings == nil)
            }
        }

        @Test("A 'listen' name that resolves to loopback is reported, and other hosts can join")
        func loopbackName() throws {
            try NetworkTopology.flat.run(size: 2) { cluster in
                let (first, second) = (cluster.hosts[0], cluster.hosts[1])
                try TestFile.write("127.0.1.1 h1.lan\n", to: first.directory + "/hosts")
                first.machineSetup = "mount --bind \(first.directory)/hosts /etc/hosts"
                try first.configure("listen", "h1.lan:7411")
                try cluster.startUnjoined()
                for command in ["init test", "invite", "status", "doctor"] {
                    let output = try cluster.shell("holdfast \(command)").output
                    #expect(output.contains("h1.lan resolves to a loopback address"), "\(output)")
                }
                try second.join(first)

                try first.configure("listen", "0.0.0.0:7411")
                try first.restartAgent()
                try cluster.waitUntilServing()
                #expect(try first.api.send(.invite).warnings == nil)
            }
        }

        @Test("A host without a network warns of its loopback address until it has a better one")
        func noNetwork() throws {
            try NetworkTopology.flat.run(size: 1) { cluster in
                try cluster.expectCommand("ip address flush dev lan")
                let host = try cluster.startUnjoined()
                for command in ["init test", "invite", "status", "doctor"] {
                    let output = try cluster.shell("holdfast \(command)").output
                    #expect(output.contains("loopback address 127.0.0.1:7411"), "\(output)")
                }
                try cluster.expectCommand("ip address add 10.88.0.1/24 dev lan")
                try Self.waitForAddresses(["10.88.0.1:7411"], at: host)
                #expect(try host.api.send(.invite).warnings == nil)
            }
        }

        @Test(
            "A cluster reconnects automatically after its hosts swap addresses",
            arguments: [(2, true), (3, false)])
        func addressRotation(size: Int, isRestarted: Bool) throws {
            try NetworkTopology.flat.run(size: size) { cluster in
                try cluster.start()
                let numbers = (1...size).map { $0 % size + 1 }
                for host in cluster.hosts {
                    if isRestarted { host.killAgent() }
                    try cluster.expectCommand("ip address flush dev lan", at: host)
                }
                for (host, number) in zip(cluster.hosts, numbers) {
                    try cluster.expectCommand(
                        "ip address add 10.88.0.\(number)/24 dev lan", at: host)
                    try host.startAgent()
                }
                for host in cluster.hosts {
                    try Self.waitForAddresses(numbers.map(NetworkTopology.flat.address), at: host)
                }
                try cluster.waitUntilServing()
            }
        }

        private static func waitForAddresses(_ addresses: [String], at host: TestHost) throws {
            try MonotonicClock.wait(30, every: 0.1, until: "\(host.name) to list \(addresses)") {
                (try? host.api.send(.listHosts))?.hosts.map(\.address) == addresses
            }
        }

        private static func addressWarnings(of host: TestHost) throws -> [String] {
            try host.api.send(.status).warnings.filter { $0.contains("advertise") }
        }
    }
}
