import Foundation
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import Synchronization
import Testing

@testable import ClusterHarness

extension EndToEndTests.NetworkTests {
    /// Runs the attacks and failures that an administrator would try before trusting a cluster.
    ///
    /// The test uses CLI commands on hosts in separate network namespaces. A recorder job runs
    /// throughout to detect overlapping runs.
    @Suite("Security scenario")
    struct SecurityScenarioTests {
        @Test(
            "Bad invitations, impostors, clock and address changes and a crash never overlap runs",
            .timeLimit(.minutes(5)))
        func runsNeverOverlap() throws {
            try Cluster.run(Cluster.Options(size: 4, leaseSeconds: 6, isNetworked: true)) {
                cluster in
                let first = try cluster.startUnjoined()
                var jobs = try RecordedJobs(cluster, ["w"], on: first)
                let tokens = jobs.newest.map(\.token)
                for step in [
                    Self.joinHosts, Self.tryBadInvitations, Self.tryBadKeys, Self.skewClocks,
                ] {
                    try step(cluster)
                    try jobs.waitUntilActive(within: 10)
                    // An unchanged token shows that the job's lease never expired.
                    #expect(jobs.newest.map(\.token) == tokens)
                }
                try Self.changeAddresses(cluster)
                try jobs.waitUntilActive(within: 30)
                let run = try cluster.waitUntilRunning("w")
                let start = MonotonicClock.now()
                try cluster[run.host ?? ""].kill()
                let other = cluster.hosts.first { $0.name != run.host }
                _ = try cluster.waitUntilRunning("w", above: run.token ?? 0, at: other)
                TimingReport.record(
                    "host killed → runs elsewhere, lease 6 s", MonotonicClock.now() - start)
                try jobs.waitUntilActive(within: 10)
            }
        }

        private static func runShell(
            _ script: String, at host: Int, _ cluster: Cluster, status: Int32 = 0,
            expecting expectedText: String = ""
        ) throws {
            let run = try cluster.shell(script, at: cluster.hosts[host])
            guard run.status == status, expectedText.isEmpty || run.output.contains(expectedText)
            else {
                throw HarnessError("\(script): \(run)")
            }
        }

        private static func waitForAllVoters(_ cluster: Cluster) throws {
            for host in cluster.hosts.prefix(3) {
                try MonotonicClock.wait(30, until: "all voters to respond to \(host.name)") {
                    (try? host.api.send(.status))?.quorum.have == 3
                }
            }
        }

        /// Joins two hosts, and checks that the number of voters goes from one to three without
        /// ever being two.
        private static func joinHosts(_ cluster: Cluster) throws {
            let counts = ThreadGroup(1) { [api = cluster.hosts[0].api] _ in
                var seen: Set<Int?> = []
                try? MonotonicClock.wait(60, every: 0.01, until: "three voters") {
                    seen.insert(try api.send(.listHosts).hosts.count { $0.isVoter == true })
                    return seen.contains(3)
                }
                return seen
            }
            for host in 1...2 {
                try Self.runShell("holdfast invite > used", at: 0, cluster)
                try Self.runShell("holdfast join < used", at: host, cluster)
            }
            #expect(counts.join() == [[1, 3]])
            try Self.waitForAllVoters(cluster)
        }

        /// Checks that invalid invitations are rejected, and that a valid one survives an
        /// interception and a crash of the joining host.
        private static func tryBadInvitations(_ cluster: Cluster) throws {
            let (first, last) = (cluster.hosts[0], cluster.hosts[3])
            let good = try first.api.send(.invite).invitation
            let wrong = [
                "$(cat used)": "already used by h3",
                try first.api.send(EndpointRequest(.invite).with(.invitedHost, text: "h9"))
                    .invitation: "named h9",
                try first.api.send(EndpointRequest(.invite).with(.validity, .milliseconds(1)))
                    .invitation: "the invitation expired",
                good.dropLast() + (good.last == "a" ? "b" : "a"): "incomplete or mistyped",
            ]
            for (text, expectedText) in wrong {
                try Self.runShell(
                    "sleep 0.1; holdfast join <<< \(text)", at: 3, cluster, status: 77,
                    expecting: expectedText)
            }
            try Self.runShell(
                """
                mkfifo back
                openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=x -keyout own -out own
                timeout 30 openssl s_server -quiet -accept 7000 -cert own -Verify 1 <>back > >(
                    head -c 1 >first; cat first - | timeout 30 openssl s_client -quiet -connect \(first.address) -cert own >back
                ) &
                trap "kill $!" EXIT
                for try in $(seq 200); do grep -qs :1B58 /proc/net/tcp* && break; sleep 0.05; done
                holdfast join --via 127.0.0.1:7000 <<< \(good)
                """, at: 3, cluster, status: 77, expecting: "was intercepted")
            try Self.runShell("holdfast events", at: 0, cluster, expecting: "rejected a join")
            #expect(try first.api.send(.listVoters).hosts == ["h1", "h2", "h3"])
            let joiner = ThreadGroup(1) { [api = last.api] _ in
                _ = try? api.send(EndpointRequest(.join).with(.invitation, text: good))
            }
            MonotonicClock.sleep(0.01)
            last.killAgent()
            _ = joiner.join()
            try last.startAgent()
            try last.waitUntilResponding()
            if try last.api.send(.status).clusterID == nil {
                try last.api.send(EndpointRequest(.join).with(.invitation, text: good))
            }
            try cluster.waitUntilServing()
        }

        /// Checks that a peer is rejected if it has the wrong key or the key of a removed host,
        /// even if it resumes a saved TLS session.
        private static func tryBadKeys(_ cluster: Cluster) throws {
            let (first, last) = (cluster.hosts[0], cluster.hosts[3])
            let key = try #require(first.api.send(.listHosts).hosts.last?.key).filter(\.isHexDigit)
            var hello = ByteWriter()
            for byte in "HOLDFAST\u{3}\012345678".utf8 { hello.write(byte) }
            for half in [key.suffix(16), key.prefix(16)] {
                hello.write(UInt64(half, radix: 16) ?? 0)
            }
            for byte in "\u{2}h4\u{2}h1\u{E}\0\(last.address)".utf8 { hello.write(byte) }
            hello.write(CRC32C.of(hello.bytes))
            try Data([UInt8(hello.bytes.count), 0, 0, 0] + hello.bytes)
                .write(to: URL(filePath: cluster.scratch.path + "/greeting"))
            last.kill()
            try Self.runShell(
                "cp h4/data/key old; openssl req -x509 -key old -subj /CN=x >> old", at: 3, cluster)
            func sendHello(_ options: String, verdict: Int) throws {
                // An accepted connection stays open until the timeout. A rejected one is closed.
                try Self.runShell(
                    "timeout \(verdict == 0 ? 3 : 20) openssl s_client -quiet -connect \(first.address) \(options) "
                        + "<greeting >answer; echo stays=$(($? == 124)) $(od -An -j14 -N1 -tu1 answer)",
                    at: 3, cluster, expecting: "stays=\(verdict == 0 ? 1 : 0) \(verdict)\n")
            }
            try sendHello("-cert own", verdict: 6)
            try sendHello("-cert old -sess_out session", verdict: 0)
            try Self.runShell("holdfast remove h4", at: 0, cluster)
            try MonotonicClock.wait(30, until: "its session to be refused") {
                (try? sendHello("-cert old -sess_in session", verdict: 5)) != nil
            }
            try sendHello("-cert old", verdict: 5)
        }

        /// Sets one host's clock to 1970 and another's three years ahead, and checks that both
        /// reconnect after a restart.
        private static func skewClocks(_ cluster: Cluster) throws {
            let hosts = cluster.hosts[1...2]
            let offsets: [Int64] = [-Int64(time(nil)), 3 * 365 * 86_400]
            for (host, offset) in zip(hosts, offsets) {
                host.clock = try SteppedClock(host.name, in: cluster.scratch)
                try host.clock?.step(toSeconds: offset)
            }
            let start = MonotonicClock.now()
            for host in hosts {
                host.killAgent()
                try host.startAgent()
            }
            try Self.waitForAllVoters(cluster)
            TimingReport.record(
                "two agents start with wrong clocks → all are connected",
                MonotonicClock.now() - start)
        }

        /// Checks that the cluster reconnects by itself when one address changes.
        ///
        /// When all addresses change, each host but one needs a `holdfast reach`.
        private static func changeAddresses(_ cluster: Cluster) throws {
            func move(_ hosts: ArraySlice<TestHost>, to network: UInt8) throws {
                for host in hosts { host.killAgent() }
                for host in hosts {
                    try host.namespace?.move(to: network)
                    try TestFile.write(cluster.configuration(of: host), to: host.configurationPath)
                    try host.startAgent()
                    try host.waitUntilResponding()
                }
            }
            try move(cluster.hosts[1...1], to: 1)
            try Self.waitForAllVoters(cluster)
            try move(cluster.hosts[0...2], to: 2)
            try MonotonicClock.wait(20, until: "the recorder to be frozen") {
                var log = cluster.recorder("w").log
                log.readNewLines()
                return MonotonicClock.now() - (log.newest?.lastSeconds ?? 0) > 0.5
            }
            for host in 1...2 {
                try Self.runShell("holdfast reach \(cluster.hosts[0].address)", at: host, cluster)
            }
            try Self.waitForAllVoters(cluster)
        }
    }
}
