import Foundation
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests which invitations admit a host to a cluster and which are rejected.
    @Suite("Invitations")
    struct InvitationTests {
        @Test(
            """
            An invitation is limited to its host, uses, lifetime and cluster, and rejections say \
            why
            """,
            .timeLimit(.minutes(3)))
        func invalidInvitations() throws {
            try Cluster.run(Cluster.Options(size: 4)) { cluster in
                let first = try cluster.startUnjoined()
                let (second, third) = (cluster.hosts[1], cluster.hosts[2])
                try cluster.hosts[3].api.send(
                    EndpointRequest(.createCluster).with(.newClusterName, "other"))
                func rejectionReason(_ body: () throws -> MembershipDocument) -> String {
                    let failure = #expect(throws: APIFailure.self) { _ = try body() }
                    #expect(failure?.exitStatus == .notPermitted)
                    return failure?.why ?? ""
                }
                let used = try first.api.send(.invite).invitation
                #expect(
                    try second.api.send(EndpointRequest(.join).with(.invitation, text: used)).hosts
                        == ["h1", "h2"])
                #expect(
                    rejectionReason {
                        try third.api.send(EndpointRequest(.join).with(.invitation, text: used))
                    }.contains("already used by h2 at "))
                let named = try first.api.send(
                    EndpointRequest(.invite).with(.invitedHost, text: "h9")
                ).invitation
                #expect(
                    rejectionReason {
                        try third.api.send(EndpointRequest(.join).with(.invitation, text: named))
                    }.contains("for a host named h9"))
                let short = try first.api.send(
                    EndpointRequest(.invite).with(.validity, .milliseconds(100))
                ).invitation
                MonotonicClock.sleep(0.3)
                #expect(
                    rejectionReason {
                        try third.api.send(EndpointRequest(.join).with(.invitation, text: short))
                    }.contains(
                        "the invitation expired at "))
                let good = try first.api.send(.invite).invitation
                let wrong = good.dropLast() + (good.last == "a" ? "b" : "a")
                #expect(
                    rejectionReason {
                        try third.api.send(
                            EndpointRequest(.join).with(.invitation, text: String(wrong)))
                    }.contains("mistyped"))
                let elsewhere = cluster.hosts[3].address
                #expect(
                    rejectionReason {
                        try third.api.send(
                            EndpointRequest(.join).with(.invitation, text: good).with(
                                .memberAddress, text: elsewhere))
                    }
                    .contains("the host at \(elsewhere) does not know this invitation"))
                #expect(
                    rejectionReason {
                        try third.api.send(
                            EndpointRequest(.join).with(.memberAddress, text: first.address))
                    }.contains(
                        "needs an invitation"))
                let events = try first.api.send(.listEvents).events
                #expect(
                    events.contains {
                        $0.text.contains("rejected a join")
                            && $0.text.contains("already used by h2")
                    })
                #expect(try third.api.send(.status).clusterID == nil)
                #expect(try first.api.send(.listVoters).hosts == ["h1", "h2"])
                // None of the rejected attempts consumed the valid invitation.
                #expect(
                    try third.api.send(EndpointRequest(.join).with(.invitation, text: good)).voters
                        == ["h1", "h2", "h3"])
            }
        }

        @Test(
            "A wrong clock neither revives an expired invitation nor expires a valid one",
            .timeLimit(.minutes(3)))
        func wrongClock() throws {
            try Cluster.run(Cluster.Options(size: 4)) { cluster in
                let (first, second, last) = (
                    try cluster.startUnjoined(), cluster.hosts[1], cluster.hosts[3]
                )
                for host in cluster.hosts[1...2] { try host.join(first) }
                second.clock = try SteppedClock(second.name, in: cluster.scratch)
                try second.clock?.step(toSeconds: -50 * 365 * 86_400)
                second.killAgent()
                try second.startAgent()
                try cluster.waitUntilServing(Array(cluster.hosts.prefix(3)))
                try MonotonicClock.wait(30, until: "all voters to respond") {
                    try second.api.send(.status).quorum.have == 3
                }
                let short = try first.api.send(
                    EndpointRequest(.invite).with(.validity, .milliseconds(1))
                ).invitation
                try cluster.expectCommand(
                    "sleep 1; holdfast join --via \(second.address) <<< \(short)", at: last,
                    status: 77,
                    prints: "the invitation expired")
                try last.api.send(
                    EndpointRequest(.join).with(
                        .invitation, text: second.api.send(.invite).invitation
                    ).with(.memberAddress, text: first.address))
            }
        }

        @Test(
            "A failed join keeps its invitation valid, and a replaced host cannot reuse its own",
            .timeLimit(.minutes(3)))
        func invitationReuse() throws {
            try Cluster.run(Cluster.Options(size: 5)) { cluster in
                let (first, old, new) = (
                    try cluster.startUnjoined(), cluster.hosts[3], cluster.hosts[4]
                )
                for host in cluster.hosts[1...2] { try host.join(first) }
                try cluster.expectCommand("holdfast invite > first; holdfast invite > second")
                try cluster.expectCommand("holdfast join < first", at: old)
                new.kill()
                try TestFile.write(
                    cluster.configuration(of: new, name: old.name), to: new.configurationPath)
                try FileManager.default.removeItem(atPath: new.dataPath)
                try new.start()
                try new.waitUntilResponding()
                try cluster.expectCommand("holdfast join < second", at: new, status: 78)
                old.kill()
                try cluster.retryUntilSuccess("holdfast join --in-place-of h4 < second", at: new)
                try cluster.expectCommand("holdfast remove h4")
                try old.start()
                try old.waitUntilResponding()
                try cluster.expectCommand(
                    "holdfast join < first", at: old, status: 77, prints: "removed")

                try cluster.expectCommand("holdfast invite > third")
                for host in cluster.hosts[1...2] { host.kill() }
                try cluster.expectCommand(
                    "holdfast join --via \(first.address) < third", at: old, status: 69,
                    prints: "has no quorum")
            }
        }

        @Test(
            "All invitations are revoked on request, and whenever a member departs",
            .timeLimit(.minutes(4)))
        func revocation() throws {
            try Cluster.run(Cluster.Options(size: 6)) { cluster in
                let (first, hosts) = (try cluster.startUnjoined(), cluster.hosts)
                for host in hosts[1...3] { try host.join(first) }
                func expectRevocation(by command: String, at host: TestHost) throws {
                    try cluster.expectCommand("holdfast invite --uses 9 > open", at: first)
                    try cluster.retryUntilSuccess("\(command) > said", at: host)
                    try cluster.expectCommand("cat said", prints: "invitations were revoked")
                    try cluster.expectCommand(
                        "holdfast join < open", at: hosts[5], status: 77, prints: "was revoked")
                }
                try expectRevocation(by: "holdfast invite --revoke", at: hosts[3])
                hosts[3].kill()
                try cluster.expectCommand("holdfast invite --in-place-of h4 > replacement")
                try expectRevocation(by: "holdfast join < replacement", at: hosts[4])
                try expectRevocation(by: "holdfast leave", at: hosts[4])
                try expectRevocation(by: "holdfast remove h3", at: first)
                try cluster.expectCommand("holdfast invite > new", at: hosts[1])
                try cluster.expectCommand("holdfast join < new", at: hosts[5])
            }
        }

        @Test(
            "A man-in-the-middle is detected, and the invitation still works afterward",
            .timeLimit(.minutes(3)))
        func manInTheMiddle() throws {
            try Cluster.run(Cluster.Options(size: 2)) { cluster in
                let (first, second) = (try cluster.startUnjoined(), cluster.hosts[1])
                let invitation = try first.api.send(.invite).invitation
                let port = try FreePorts.find(1)[0]
                // The relay forwards all data over its own TLS connections. It connects to the host
                // only after the first byte arrives, because a host gives an unauthenticated peer
                // two seconds to send data.
                let directory = cluster.scratch.path
                let script = """
                    cd \(directory) && mkfifo back &&
                    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
                      -subj /CN=holdfast -keyout evil.key -out evil.pem 2>/dev/null &&
                    openssl s_server -quiet -accept \(port) -cert evil.pem -key evil.key -Verify 1 \
                      <>back | { head -c 1 >first; cat first - | openssl s_client -quiet \
                      -connect \(first.address) -cert evil.pem -key evil.key >back; }
                    """
                let relay = try ChildProcess(
                    ["/bin/sh", "-c", script], output: directory + "/relay.log")
                defer {
                    for number in ProcessTable.find(containing: "evil.pem") {
                        Glibc.kill(number, SIGKILL)
                    }
                    relay.kill()
                }
                let number = String(port, radix: 16)
                try cluster.retryUntilSuccess("grep -qsi ':\(number) 0*:0000 0A' /proc/net/tcp*")
                let failure = #expect(throws: APIFailure.self) {
                    try second.api.send(
                        EndpointRequest(.join).with(.invitation, text: invitation).with(
                            .memberAddress, text: "127.0.0.1:\(port)"))
                }
                #expect(failure?.exitStatus == .notPermitted)
                #expect(failure?.why.contains("was intercepted") == true)
                #expect(try first.api.send(.listVoters).hosts == ["h1"])
                #expect(
                    try second.api.send(EndpointRequest(.join).with(.invitation, text: invitation))
                        .hosts == ["h1", "h2"])
            }
        }

        @Test(
            "A host that is killed while joining can join with the same invitation",
            .timeLimit(.minutes(3)))
        func crashDuringJoin() throws {
            try Cluster.run(Cluster.Options(size: 2)) { cluster in
                let (first, second) = (try cluster.startUnjoined(), cluster.hosts[1])
                let invitation = try first.api.send(.invite).invitation
                let client = second.api
                for delay in [0.0, 0.002, 0.005, 0.01, 0.02] {
                    let joiner = ThreadGroup(1) { _ in
                        (try? client.send(
                            EndpointRequest(.join).with(.invitation, text: invitation))) != nil
                    }
                    MonotonicClock.sleep(delay)
                    second.killAgent()
                    _ = joiner.join()
                    try second.startAgent()
                    try second.waitUntilResponding()
                }
                if try second.api.send(.status).clusterID == nil {
                    try second.api.send(EndpointRequest(.join).with(.invitation, text: invitation))
                }
                try cluster.waitUntilServing()
                #expect(try first.api.send(.listVoters).hosts == ["h1", "h2"])
            }
        }

        @Test(
            "Many hosts join concurrently with one invitation, and the voters do not change",
            .timeLimit(.minutes(4)))
        func concurrentJoins() throws {
            // `HOLDFAST_GUESTS=50` needs an otherwise idle machine, and so do 20 unoptimized agents.
            let count =
                getenv("HOLDFAST_GUESTS").flatMap { Int(String(cString: $0)) }
                ?? (ReleaseGate.enforcesLimits ? 20 : 6)
            // Network namespaces are opt-in, because this many hosts exceed the default size of the
            // kernel's neighbor table.
            try Cluster.run(
                Cluster.Options(
                    size: count + 3, leaseSeconds: 6,
                    isNetworked: getenv("HOLDFAST_NETWORKED") != nil)
            ) { cluster in
                let first = try cluster.startUnjoined()
                for host in cluster.hosts[1...2] { try host.join(first) }
                func voterChangeCount() throws -> Int {
                    try first.api.send(.listEvents).events.count { $0.kind == "voters-changed" }
                }
                var jobs = try RecordedJobs(cluster, ["w"], on: first)
                let before = try voterChangeCount()
                let invitation = try first.api.send(EndpointRequest(.invite).with(.uses, count))
                    .invitation
                let start = MonotonicClock.now()
                let clients = cluster.hosts.dropFirst(3).map(\.api)
                let joiners = ThreadGroup(clients.count) { number in
                    do {
                        try clients[number].send(
                            EndpointRequest(.join).with(.invitation, text: invitation))
                        return ""
                    } catch {
                        return "\(error)"
                    }
                }
                #expect(joiners.join() == [String](repeating: "", count: count))
                TimingReport.record("\(count) hosts join at once", MonotonicClock.now() - start)
                let members = try first.api.send(.listVoters)
                #expect(members.hosts.count == count + 3 && members.voters.count == 3)
                #expect(try voterChangeCount() == before)
                try jobs.waitUntilActive(within: 30)
            }
        }
    }
}
