import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastRecords
import Synchronization
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Joining and leaving")
    struct MembershipTests {
        @Test("A host that leaves while it acquires a lease can start another cluster")
        func leaveWhileOpeningSession() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                let host = cluster.hosts[0]
                host.kill()
                try host.start()
                try cluster.retryUntilSuccess("holdfast events | grep 'previous lease'")
                // The stopped guard cannot confirm the next lease.
                let guardID = try #require(host.guardProcess).processID
                try cluster.expectCommand("kill -STOP \(guardID)")
                try cluster.retryUntilSuccess("holdfast events | grep 'lease 2 acquired'")
                try cluster.expectCommand(
                    "(sleep 1; kill -CONT \(guardID)) & holdfast leave --destroy test && wait")
                try cluster.expectCommand("holdfast init next && holdfast run web -- sleep 1000")
            }
        }

        @Test(
            "M22: A stopped guard makes leave fail in time, and the host stays",
            .timeLimit(.minutes(3)))
        func leaveWithStoppedGuard() throws {
            try Cluster.runFormed { cluster in
                let guardID = try #require(cluster.hosts[0].guardProcess).processID
                try cluster.expectCommand(
                    """
                    holdfast drain h1 --for 1h; kill -STOP \(guardID)
                    holdfast leave >leave.out 2>&1 & sleep 2
                    holdfast leave --destroy test 2>&1 | grep 'is in progress' &&
                        holdfast remove h2 2>&1 | grep 'is in progress'
                    refused=$?
                    wait $!; status=$?
                    kill -CONT \(guardID); cat leave.out
                    [[ $refused == 0 && $status == 75 ]]
                    """, prints: "the guard has not confirmed")
                try cluster.expectCommand(
                    "holdfast hosts | grep '^h1.*draining.*until' && holdfast undrain h1")
                try cluster.apply("  web: {shell: sleep 1000, hosts: {require: {host: h1}}}")
                #expect(try cluster.waitUntilRunning("web").host == "h1")
            }
        }

        @Test(
            "M22: A guard that was away during leave gives up its session", .timeLimit(.minutes(3)))
        func leaveWithoutGuard() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                let guardID = try #require(cluster.hosts[0].guardProcess).processID
                try cluster.expectCommand("kill -STOP \(guardID)")
                try cluster.hosts[0].restartAgent()
                try cluster.expectCommand(
                    "holdfast leave --destroy test; status=$?; kill -CONT \(guardID); exit $status")
                try cluster.expectCommand(
                    "sleep 1; holdfast init next && holdfast run web -- sleep 1000")
            }
        }

        @Test("Simultaneous leave commands on one host all get the result", .timeLimit(.minutes(3)))
        func simultaneousLeaves() throws {
            try Cluster.runFormed(Cluster.Options(size: 4)) { cluster in
                // The commands overlap while the job stops.
                try cluster.apply(
                    "  web: {shell: 'trap \"\" TERM; echo set; sleep 1000', stop: {grace: 8s}}\n")
                let holder = try cluster[cluster.waitUntilRunning("web").host ?? ""]
                try cluster.retryUntilSuccess("holdfast logs web | grep -w set")
                try cluster.expectCommand(
                    """
                    for i in 1 2 3 4; do { holdfast leave 2>&1 && echo succeeded; } & done |
                        awk '{ print } /succeeded/ { count++ } END { exit count != 4 }'
                    """, at: holder)
            }
        }

        @Test(
            "A leaving host hands over its job and its vote, and can join again (M11)",
            .timeLimit(.minutes(3)))
        func leaveAndRejoin() throws {
            try Cluster.runFormed(Cluster.Options(size: 4)) { cluster in
                var (command, log) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command)}\n")
                let run = try cluster.waitUntilRunning("web")
                let holder = try cluster[run.host ?? ""]
                let other = try #require(cluster.hosts.first { $0.name != holder.name })
                try log.wait(for: run.token)

                let start = MonotonicClock.now()
                try holder.api.send(.leave)
                let next = try cluster.waitUntilRunning("web", above: run.token ?? 0, at: other)
                try log.wait(for: next.token)
                TimingReport.record(
                    "leave → job runs on another host", (log.newest?.firstSeconds ?? 0) - start)
                #expect(next.host != holder.name)
                let remaining = try other.api.send(.listVoters)
                #expect(remaining.voters.count == 3 && !remaining.hosts.contains(holder.name))

                try MonotonicClock.wait(10, until: "\(holder.name) to leave the cluster") {
                    guard let status = try? holder.api.send(.status) else { return false }
                    return status.clusterID == nil
                }
                let rejoined = try holder.join(other)
                #expect(rejoined.hosts.count == 4 && rejoined.voters == remaining.voters)
                try cluster.waitUntilServing()
                log.readNewLines()
                try #require(log.violations == [])
                try #require(log.runs.count == 2)
            }
        }

        @Test(
            """
            After all voters are replaced, an offline host can rejoin and a removed host can \
            leave
            """,
            .timeLimit(.minutes(4)))
        func offlineHostsAfterReplacingAllVoters() throws {
            try Cluster.runFormed(Cluster.Options(size: 5, voterCount: 3)) { cluster in
                let (fourth, fifth) = (cluster.hosts[3], cluster.hosts[4])
                fourth.kill()
                fifth.kill()
                var others: [TestHost] = []
                defer { for host in others { host.destroy() } }
                var member = cluster.hosts[0]
                for (index, host) in cluster.hosts.prefix(3).enumerated() {
                    let other = try TestHost(
                        "n\(index)", in: cluster.scratch, port: FreePorts.find(1)[0])
                    others.append(other)
                    try TestFile.write(
                        cluster.configuration(of: other), to: other.configurationPath)
                    try other.start()
                    try other.waitUntilResponding()
                    if index == 0 { member = cluster.hosts[1] }
                    host.kill()
                    MonotonicClock.sleep(cluster.leaseSeconds + 1)
                    try other.join(member, replacing: host.name)
                    member = other
                }
                try others[0].api.send(EndpointRequest(.removeHost, fifth.name))

                try fourth.start()
                try fourth.waitUntilResponding()
                MonotonicClock.sleep(2)
                let rejoined = try fourth.join(member)
                #expect(rejoined.voters == ["n0", "n1", "n2"])
                try cluster.waitUntilServing([fourth])

                try fifth.start()
                try fifth.waitUntilResponding()
                let refused = #expect(throws: APIFailure.self) { try fifth.join(member) }
                #expect(refused?.next == "run 'holdfast leave', then join again")
                try fifth.api.send(.leave)
                try MonotonicClock.wait(10, until: "h5 to leave the cluster") {
                    guard let status = try? fifth.api.send(.status) else { return false }
                    return status.clusterID == nil
                }
                #expect(try fifth.join(member).hosts.contains("h5"))
            }
        }

        @Test(
            "With one of three voters down, only the unreachable voter can be removed",
            .timeLimit(.minutes(3)))
        func removalPreservesQuorum() throws {
            try Cluster.runFormed { cluster in
                let (first, third) = (cluster.hosts[0], cluster.hosts[2])
                try cluster.apply("  web: {shell: sleep 1000, hosts: {prefer: {host: h3}}}")
                let old = try cluster.waitUntilRunning("web", preferring: "h3")
                third.kill()
                MonotonicClock.sleep(cluster.leaseSeconds)
                let refused = #expect(throws: APIFailure.self) {
                    try first.api.send(EndpointRequest(.removeHost, "h2"))
                }
                #expect(refused?.exitStatus == .temporary)
                #expect(refused?.summary == "cannot remove h2")
                #expect(
                    refused?.why
                        == "h3 is unreachable, so without h2 only 1 of 3 voters would be "
                        + "reachable, which is not a quorum")
                #expect(try first.api.send(.listVoters).hosts == ["h1", "h2", "h3"])

                try cluster.expectCommand(
                    "holdfast drain h2", prints: "Do not shut it down while h3")

                #expect(
                    try first.api.send(EndpointRequest(.removeHost, "h3")).hosts == ["h1", "h2"])
                // h2 may have claimed the job before it was drained, and may not have released it
                // yet.
                try MonotonicClock.wait(30, until: "'web' to run on h1") {
                    try cluster.waitUntilRunning("web", above: old.token ?? 0).host == "h1"
                }
                try third.start()
                try MonotonicClock.wait(20, until: "h3 to say that it was removed") {
                    (try? third.api.send(.status))?.summary.contains("was removed from test")
                        == true
                }
                // R1: A host that rejects the connection has responded, so it does not count as
                // lost.
                try cluster.retryUntilSuccess(
                    "holdfast recover --lost h1,h2 --name test 2>&1 | grep \"is not lost\"",
                    at: third,
                    within: 20)
                let leaveResult = try CompletedCommand.run(
                    ["leave"], socket: third.socket, cluster.scratch)
                #expect(
                    leaveResult.status == 0 && leaveResult.output.hasPrefix("h3 has left test"))
                #expect(try third.join(first).voters == ["h1", "h2", "h3"])
            }
        }

        @Test(
            "No write is lost while the number of voters changes between three and one (M5, M7)",
            .timeLimit(.minutes(3)))
        func writesSurviveVoterChanges() throws {
            try Cluster.runFormed { cluster in
                let isFinished = Mutex(false)
                let clients = cluster.hosts.map(\.api)
                let writers = ThreadGroup(3) { number in
                    var written: [String] = []
                    var count = 0
                    while !isFinished.withLock({ $0 }) {
                        count += 1
                        let key = "v\(number)-\(count)"
                        guard let entry = try? EntryID(key: Key(key)),
                            (try? clients[number].send(
                                EndpointRequest(
                                    .putEntry, entry.bucket.text, entry.key.text,
                                    body: EntryPutRequest(text: key))))?.won
                                == true
                        else { continue }
                        written.append(key)
                    }
                    return written
                }
                for voterCount in [1, 3, 1, 3] {
                    #expect(
                        try clients[1].send(
                            EndpointRequest(.setVoterCount).with(.voterCount, voterCount)
                        ).voters.count == voterCount)
                    MonotonicClock.sleep(0.5)
                }
                isFinished.withLock { $0 = true }
                let written = writers.join().flatMap(\.self)
                #expect(written.count > 50)
                for (index, key) in written.enumerated() {
                    let entry = try EntryID(key: Key(key))
                    #expect(
                        try clients[index % 3].send(
                            EndpointRequest(.getEntry, entry.bucket.text, entry.key.text)
                        ).text == key)
                }
            }
        }
    }
}
