import Foundation
import HoldfastAPI
import HoldfastCommand
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests the hints of `holdfast status`.
    ///
    /// Each test causes a problem, reads the hint, and follows it until the cluster is healthy.
    @Suite("Status advice", .timeLimit(.minutes(4)))
    struct StatusAdviceTests {
        @Test(
            "After two of three voters are rolled back, status leads through a recovery")
        func rolledBackMajority() throws {
            try Cluster.runFormed { cluster in
                let (first, others) = (cluster.hosts[0], Array(cluster.hosts[1...]))
                let snapshots = try others.map { try cluster.snapshot($0) }
                try cluster.writeValues()
                for host in cluster.hosts { host.kill() }
                for snapshot in snapshots { try snapshot.restore() }
                for host in cluster.hosts { try host.start() }

                let recover = "holdfast recover --lost h2,h3"
                for host in cluster.hosts {
                    try cluster.wait(for: .noQuorum, at: host, naming: recover, "holdfast leave")
                }
                try cluster.expectCommand(
                    "holdfast status", status: 69, prints: "the quorum cannot return")
                for host in others { host.killAgent() }
                try cluster.retryUntilSuccess(recover + " --name test")
                for host in others {
                    try host.startAgent()
                    try cluster.wait(for: .removed, at: host, naming: "holdfast leave")
                    try cluster.expectCommand(
                        "holdfast ps", at: host, status: 69, prints: "was removed")
                    try cluster.wait(for: .lostHostRunning, at: first, naming: "holdfast leave")
                    try cluster.expectCommand("holdfast leave", at: host)
                    try cluster.rejoin(host, through: first)
                }
                try cluster.requireHealth(voters: 3)
                try cluster.expectCommand("holdfast kv get key5", prints: "value")
            }
        }

        @Test("Every host reports a rolled-back voter until that voter leaves and rejoins")
        func rolledBackVoter() throws {
            try Cluster.runFormed { cluster in
                let third = cluster.hosts[2]
                let snapshot = try cluster.snapshot(third)
                try cluster.writeValues()
                third.kill()
                try snapshot.restore()
                try third.start()
                for host in cluster.hosts {
                    try cluster.wait(for: .voterRolledBack, at: host, naming: "holdfast leave")
                }
                try cluster.retryUntilSuccess(
                    "holdfast status | grep 'no further host failure is tolerated'")
                try cluster.expectCommand(
                    "holdfast status", status: 1, prints: "degraded: voter-rolled-back")
                try cluster.retryUntilSuccess("holdfast leave", at: third)
                try cluster.rejoin(third, through: cluster.hosts[0])
                try cluster.requireHealth(voters: 3)
            }
        }

        @Test(
            "After a recovery on both sides of a partition, both sides report a split brain",
            .enabled(if: Privileges.canCreateNetworkNamespaces))
        func splitBrain() throws {
            try Cluster.runFormed(.init(isNetworked: true)) { cluster in
                let (first, second) = (cluster.hosts[0], cluster.hosts[1])
                cluster.hosts[2].kill()
                try cluster.network.cut("h1", "h2")
                for (host, lost) in [(first, "h2,h3"), (second, "h1,h3")] {
                    let recover = "holdfast recover --lost \(lost)"
                    try cluster.wait(for: .noQuorum, at: host, naming: recover)
                    try cluster.retryUntilSuccess(recover + " --name test", at: host)
                }
                try cluster.waitUntilServing([first, second])
                // Wait until each side has removed the other before healing the partition.
                for host in [first, second] {
                    try cluster.retryUntilSuccess(
                        "[ $(holdfast hosts | grep -c removed) = 2 ]", at: host)
                }
                try cluster.network.heal()
                let destroy = "holdfast leave --destroy test"
                for host in [first, second] {
                    try cluster.wait(for: .splitBrain, at: host, naming: destroy)
                }
                try cluster.expectCommand("holdfast status", status: 1, prints: "split brain")
                try cluster.expectCommand("holdfast doctor", status: 1, prints: "split brain")
                try cluster.expectCommand(destroy, at: second)
                try cluster.rejoin(second, through: first)
                try cluster.requireHealth([first, second], voters: 1)
            }
        }

        @Test("status, hosts and doctor warn when the cluster can tolerate no failure")
        func faultTolerance() throws {
            try Cluster.runFormed { cluster in
                let (first, third) = (cluster.hosts[0], cluster.hosts[2])
                let commands = ["holdfast status", "holdfast hosts", "holdfast doctor"]
                func expectWarning(_ text: String) throws {
                    for command in commands {
                        try cluster.retryUntilSuccess(
                            "\(command) 2>&1 | grep \"failure is tolerated.*\(text)\"")
                    }
                }
                func expectNoWarning() throws {
                    try cluster.requireHealth(voters: 3)
                    for command in commands {
                        #expect(try !cluster.shell(command).output.contains("is tolerated"))
                    }
                }
                try expectNoWarning()
                try cluster.expectCommand(
                    "holdfast voters 1", prints: "is tolerated", "'holdfast voters 3'")
                try cluster.retryUntilSuccess("holdfast voters 3")

                try third.wipe()
                try expectWarning("'holdfast join --in-place-of h3'")
                try cluster.rejoin(third, through: first, options: "--in-place-of h3")
                try expectNoWarning()

                try third.wipe()
                try expectWarning("'holdfast join --in-place-of h3'")
                try cluster.expectCommand(
                    "holdfast remove h3", prints: "is tolerated", "join --in-place-of")
                try expectWarning("join --in-place-of")
                try cluster.rejoin(third, through: first)
                try expectNoWarning()

                try cluster.expectCommand(
                    "holdfast leave", at: third, prints: "is tolerated", "join --in-place-of")
            }
        }

        @Test("The warning suggests a non-voter, and a removed host explains why ps fails")
        func nonVoterAndRemovedHost() throws {
            try Cluster.runFormed(.init(size: 4, voterCount: 3, leaseSeconds: 3)) { cluster in
                let third = cluster.hosts[2]
                third.kill()
                try cluster.retryUntilSuccess(
                    "holdfast status | grep \"'holdfast voters 3'.* h4.* 5m\"")
                try cluster.retryUntilSuccess("holdfast voters 3")
                try cluster.requireHealth([cluster.hosts[0]], voters: 3)
                try cluster.expectCommand("holdfast remove h3")
                try third.start()
                try cluster.wait(for: .removed, at: third)
                try cluster.expectCommand(
                    "holdfast ps", at: third, status: 69, prints: "was removed from test")
            }
        }

        @Test("A host that uses its key from before a rekey explains how to rejoin")
        func rejectedKey() throws {
            try Cluster.runFormed(.init(leaseSeconds: 3)) { cluster in
                let third = cluster.hosts[2]
                let key = third.dataPath + "/key"
                try cluster.expectCommand(
                    "cp \(key) old && holdfast rekey && cp \(key) new", at: third)
                func useOldKey() throws {
                    try third.stopAgent()
                    try cluster.expectCommand("cat old > \(key)")
                    try third.startAgent()
                    try cluster.wait(
                        for: .keyRefused, at: third, naming: "holdfast join --in-place-of h3")
                    #expect(try third.api.send(.status).problems.map(\.kind) == [.keyRefused])
                }
                try useOldKey()
                try cluster.expectCommand("cat new > \(key)")
                try third.restartAgent()
                try cluster.requireHealth([third], voters: 3)

                try useOldKey()
                _ = try third.stop()
                try cluster.expectCommand(
                    "holdfastd --config \(third.configurationPath) --reset-data")
                try cluster.rejoin(third, through: cluster.hosts[0], options: "--in-place-of h3")
                try cluster.requireHealth([third], voters: 3)
            }
        }

        @Test(
            "A job that cannot be killed is reported until its file system responds",
            .enabled(if: Privileges.canStallDisks))
        func stuckJob() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                let host = cluster.hosts[0]
                let disk = try StallingDisk("job", in: cluster.scratch)
                defer { disk.remove() }
                try cluster.expectCommand("chmod 777 \(disk.path)")
                try disk.stall()
                try cluster.apply("  web: {command: [touch, \(disk.path)/f], stop: {grace: 100ms}}")
                let pid = try #require(try cluster.waitUntilRunning("web").pid)
                try cluster.retryUntilSuccess(
                    "ps -eo stat,pid,wchan:32,comm | grep -E '^D\\S* +\(pid) '")
                try cluster.expectCommand("timeout 1 holdfast stop web || true")
                try cluster.wait(for: .jobStuck, naming: "ps -eo stat,pid,wchan:32,comm")
                try host.restartAgent()
                try cluster.retryUntilSuccess(
                    "holdfast status | grep 'processes of web were killed'")
                disk.resume()
                try cluster.requireHealth(voters: 1)
            }
        }

        @Test("A restored backup keeps the delay for replacing a voter")
        func restoredSettings() throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 3)) { cluster in
                try cluster.expectCommand(
                    "holdfast voters --replace-after 30m && holdfast backup backup")
                try cluster.hosts[0].wipe()
                try cluster.hosts[0].start()
                try cluster.hosts[0].waitUntilResponding()
                try cluster.expectCommand("holdfast init test --from backup")
                try cluster.expectCommand("holdfast voters --json", prints: "1800")
            }
        }

        @Test("status, ps and audit report schedules that are blocked because a clock was ahead")
        func clockWasAhead() throws {
            try Cluster.run(.init(size: 1)) { cluster in
                let clock = try SteppedClock("h1", in: cluster.scratch)
                cluster.hosts[0].clock = clock
                try cluster.start()
                let ticks = cluster.scratch.path + "/ticks"
                let job = "  tick: {shell: echo $HOLDFAST_TICK >> \(ticks), schedule: {every: 1s}}"
                try cluster.apply(job)
                try cluster.retryUntilSuccess("[ -s ticks ]")
                try clock.step(toSeconds: 2 * 365 * 86_400)
                try cluster.retryUntilSuccess("[ $(cut -c1-4 ticks | uniq | wc -l) -gt 1 ]")
                try clock.step(toSeconds: 0)

                try cluster.wait(for: .scheduleBlocked, naming: "holdfast resume tick")
                try cluster.expectCommand("holdfast status", status: 1)
                #expect(try cluster.shell("holdfast ps --failed").output.contains("was set back"))
                try cluster.expectCommand(
                    "holdfast timers --verify", status: 1, prints: "was set back")
                try cluster.expectCommand("rm ticks && holdfast resume tick")
                try cluster.retryUntilSuccess("[ -s ticks ]")
                try cluster.requireHealth(voters: 1)
            }
        }

        @Test("Other hosts report the wrong clock of one host")
        func wrongClock() throws {
            try Cluster.run { cluster in
                let clock = try SteppedClock("h3", in: cluster.scratch)
                cluster.hosts[2].clock = clock
                try cluster.start()
                try cluster.apply("  tick: {command: ['true'], schedule: {every: 1h}}")
                try clock.step(toSeconds: 3600)
                try cluster.retryUntilSuccess(
                    "holdfast status | grep 'the clock of h3 is 1h ahead'")
                try clock.step(toSeconds: 0)
                try cluster.retryUntilSuccess("! holdfast status | grep 'the clock of'")
            }
        }

        @Test(
            "A stalled, slow or full disk is reported until it is fixed",
            .enabled(if: Privileges.canStallDisks))
        func diskProblems() throws {
            try Cluster.runFormed(.init(size: 1, hasStallingDisks: true)) { cluster in
                let host = cluster.hosts[0]
                let disk = try #require(host.disk)
                try disk.stall()
                try cluster.expectCommand("holdfast kv put key value --timeout 1s || true")
                try cluster.wait(for: .diskStalled)
                #expect(try cluster.shell("holdfast status").status != 0)
                disk.resume()
                try cluster.retryUntilSuccess("holdfast status | grep -E 'write took [0-9]'")
                try cluster.retryUntilSuccess("holdfast kv put other value")
                try cluster.requireHealth(voters: 1)

                let filler = disk.path + "/filler"
                try cluster.expectCommand("head -c 64M /dev/zero > \(filler) || true")
                try cluster.wait(for: .diskFull)
                try cluster.expectCommand("holdfast status", status: 1, prints: disk.path)
                try cluster.expectCommand("rm \(filler)")
                try cluster.requireHealth(voters: 1)
            }
        }

        @Test("A job that keeps killing its guard is reported until it is stopped")
        func jobKillsGuard() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                let host = cluster.hosts[0]
                try cluster.apply("  web: {command: [sleep, '1000']}")
                var token: UInt64 = 0
                for _ in 0..<3 {
                    token = try #require(try cluster.waitUntilRunning("web", above: token).token)
                    host.killGuard()
                    try host.startGuard()
                }
                try cluster.wait(for: .jobKeepsLosingHost, naming: "holdfast stop web")
                try cluster.retryUntilSuccess("holdfast stop web")
                try cluster.requireHealth(voters: 1)
            }
        }

        @Test("A crashing agent and a missing guard are reported until they are restarted")
        func crashingAgentAndMissingGuard() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                let host = cluster.hosts[0]
                for _ in 0..<3 {
                    host.killAgent()
                    try host.startAgent()
                    try host.waitUntilResponding()
                }
                try cluster.wait(for: .agentCrashing, naming: "journalctl -u holdfast-agent")
                try cluster.requireHealth(voters: 1)

                host.killGuard()
                try cluster.wait(for: .noGuard, naming: "systemctl start holdfast")
                #expect(try cluster.shell("holdfast status").status != 0)
                try host.startGuard()
                try cluster.requireHealth(voters: 1)
            }
        }
    }
}

extension Cluster {
    /// Waits until a host reports a problem of the given kind whose hint quotes all of `commands`.
    func wait(
        for kind: FindingDocument.Kind, at host: TestHost? = nil, naming commands: String...
    ) throws {
        let host = host ?? self.hosts[0]
        var problems: [FindingDocument] = []
        do {
            try MonotonicClock.wait(40, until: "a problem") {
                problems = (try? host.api.send(.status))?.problems ?? []
                return problems.contains { problem in
                    problem.kind == kind
                        && commands.allSatisfy { problem.hint?.contains("'\($0)'") == true }
                }
            }
        } catch {
            throw HarnessError("\(host.name) reports \(problems), not \(kind) with \(commands)")
        }
    }

    /// Waits until each host serves requests, reaches all `voters` voters, accepts a write and
    /// reports no problem.
    ///
    /// An agent that reports repeated crashes, because the test killed it, is first restarted
    /// cleanly, as its hint advises.
    fileprivate func requireHealth(_ hosts: [TestHost]? = nil, voters: Int) throws {
        for host in hosts ?? self.hosts {
            try host.waitUntilResponding()
            if try host.api.send(.status).problems.contains(where: { $0.kind == .agentCrashing }) {
                try host.stopAgent()
                try host.startAgent()
            }
            try self.waitUntilServing([host])
            try self.retryUntilSuccess(
                "holdfast status | grep '^quorum: \(voters) of \(voters);'", at: host)
            try self.retryUntilSuccess(
                "holdfast status && holdfast kv put probe-$RANDOM value", at: host)
        }
    }

    fileprivate func rejoin(_ host: TestHost, through member: TestHost, options: String = "") throws
    {
        try host.start()
        try host.waitUntilResponding()
        try self.retryUntilSuccess("holdfast invite > invitation", at: member)
        try self.retryUntilSuccess("holdfast join \(options) < invitation", at: host)
    }

    fileprivate func snapshot(_ host: TestHost) throws -> StoreSnapshot {
        try host.stopAgent()
        let snapshot = try StoreSnapshot(of: host)
        try host.startAgent()
        try self.waitUntilServing()
        try self.waitUntilAllVotersRespond()
        return snapshot
    }

    /// Writes values for long enough that each voter persists the watermarks of the other voters'
    /// disks (D4).
    fileprivate func writeValues() throws {
        try self.expectCommand(
            "for n in 1 2 3 4 5; do holdfast kv put key$n value; sleep 0.5; done")
    }
}
