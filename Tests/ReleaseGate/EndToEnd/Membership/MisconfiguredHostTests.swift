import Foundation
import HoldfastAPI
import HoldfastCommand
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests that a host with a wrong identity, data directory or configuration fails with a clear
    /// error and does not harm the cluster.
    @Suite("Misconfigured hosts")
    struct MisconfiguredHostTests {
        @Test(
            "A second host with the same name is rejected, and the first is unaffected (M4, S12)",
            .timeLimit(.minutes(3)))
        func duplicateHostName() throws {
            try Cluster.runFormed(Cluster.Options(leaseSeconds: 3)) { cluster in
                var (command, log) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command), hosts: {require: {zone: z1}}}\n")
                let run = try cluster.waitUntilRunning("web")
                let first = cluster.hosts[0]
                let port = try FreePorts.find(1)[0]
                let twin = try TestHost("twin", in: cluster.scratch, port: port)
                defer { twin.destroy() }
                let text = cluster.configuration(of: first).replacing(
                    ":\(first.port)", with: ":\(port)")
                try TestFile.write(text, to: twin.configurationPath)
                try twin.start()
                try twin.waitUntilResponding()
                let other = cluster.hosts[1]
                let joinFailure = #expect(throws: APIFailure.self) { try twin.join(other) }
                #expect(joinFailure?.why.contains("test already has a host named h1") == true)
                let replaceFailure = #expect(throws: APIFailure.self) {
                    try twin.join(other, replacing: "h1")
                }
                #expect(replaceFailure?.exitStatus == .temporary)
                #expect(try twin.api.send(.status).clusterID == nil)
                MonotonicClock.sleep(cluster.leaseSeconds * 2)
                let after = try cluster.waitUntilRunning("web", at: cluster.hosts[1])
                try #require(after.token == run.token)
                try #require(after.pid == run.pid)
                try MonotonicClock.wait(5, until: "the job to make progress") {
                    log.readNewLines()
                    return MonotonicClock.now() - (log.newest?.lastSeconds ?? 0) < 0.5
                }
                try #require(log.violations == [])
                try #require(log.runs.count == 1)
            }
        }

        @Test("A host of another cluster is rejected (M1)", .timeLimit(.minutes(3)))
        func otherCluster() throws {
            try Cluster.runFormed { cluster in
                try cluster.apply("  web: {command: [sleep, '1000']}\n")
                let run = try cluster.waitUntilRunning("web")
                let holder = try cluster[run.host ?? ""]
                let stray = try #require(cluster.hosts.last { $0.name != holder.name })
                _ = try stray.stop()
                try FileManager.default.removeItem(atPath: stray.directory + "/data")
                try stray.start()
                try stray.waitUntilResponding()
                try stray.api.send(EndpointRequest(.createCluster).with(.newClusterName, "other"))
                let others = cluster.hosts.filter { $0.name != stray.name }
                let refused = #expect(throws: APIFailure.self) {
                    try stray.join(others[0])
                }
                #expect(refused?.exitStatus == .configuration)
                #expect(refused?.why == "this host is in a different cluster from test")
                MonotonicClock.sleep(cluster.leaseSeconds * 2)
                #expect(try stray.api.send(.listVoters).hosts == [stray.name])
                try cluster.waitUntilServing(others)
                try #require(try cluster.whereis("web", at: others[0]).pid == run.pid)
            }
        }

        @Test(
            "A busy, foreign, copied or inaccessible data directory is rejected by name (M4)",
            .timeLimit(.minutes(3)))
        func invalidDataDirectories() throws {
            try Cluster.runFormed { cluster in
                let (first, second) = (cluster.hosts[0], cluster.hosts[1])
                func startupFailure(_ data: String) throws -> (ChildProcess.Termination?, String) {
                    let host = try TestHost(
                        "x\(UInt32.random(in: 0...9_999_999))", in: cluster.scratch, port: 1)
                    let text = cluster.configuration(of: second, appending: "data: \(data)")
                    try TestFile.write(text, to: host.configurationPath)
                    try host.startAgent()
                    let end = host.agent?.waitForExit(10)
                    host.destroy()
                    return (end, TestFile.read(host.agentLog))
                }
                var (end, agentLog) = try startupFailure(first.directory + "/data")
                #expect(end == .exited(75))
                #expect(agentLog.contains("in use by process \(first.agent?.processID ?? 0)"))

                _ = try first.stop()
                (end, agentLog) = try startupFailure(first.directory + "/data")
                #expect(end == .exited(78))
                #expect(agentLog.contains("it belongs to host h1, but this host is h2"))

                _ = try second.stop()
                let copy = second.directory + "/copy"
                try cluster.expectCommand("cp -a \(second.dataPath) \(copy)")
                (end, agentLog) = try startupFailure(copy)
                #expect(end == .exited(78))
                #expect(agentLog.contains(copy) && agentLog.contains("it was copied"))

                (end, agentLog) = try startupFailure(second.configurationPath + "/data")
                #expect(end == .exited(73))
                #expect(agentLog.contains(second.configurationPath + "/data"))

                (end, agentLog) = try startupFailure("/proc/data")
                #expect(end != .exited(0) && end != nil)
                #expect(agentLog.contains("/proc/data"))
            }
        }

        @Test(
            "An invalid configuration file starts nothing, and the error gives the location",
            .timeLimit(.minutes(3)),
            arguments: [
                (
                    "lease: {term: 2s, fence: 1.9s}",
                    "fence + wake_up + kill ≤ term × (1 − ρ) / (1 + ρ)"
                ),
                ("lease: {term: 100ms}", "term must be 1s to 10m"),
                ("listen: 127.0.0.1", "the port is missing"),
                ("lissen: 127.0.0.1:7411", "did you mean 'listen'"),
                ("cluster: {size: 3}", "holdfast init NAME"),
                ("users: [1, 1]", "given twice"),
            ])
        func invalidConfiguration(line: String, message: String) throws {
            try Cluster.run(Cluster.Options(size: 1)) { cluster in
                let host = cluster.hosts[0]
                let field = line.prefix { $0 != ":" }
                var lines = ["name: h1"]
                lines.removeAll { $0.hasPrefix(field + ":") }
                try TestFile.write(
                    (lines + [line]).joined(separator: "\n") + "\n", to: host.configurationPath)
                try host.startAgent()
                try #require(host.agent?.waitForExit(10) == .exited(78))
                let agentLog = TestFile.read(host.agentLog)
                #expect(agentLog.contains("\(host.configurationPath):"), "\(agentLog)")
                #expect(agentLog.contains(message), "\(agentLog)")
                #expect(!TestFile.exists(host.directory + "/data"))
                #expect(!TestFile.exists(host.socket))
            }
        }

        @Test(
            "After a failed write the agent waits for space, and a job moves or keeps running (D2)",
            .enabled(if: Privileges.canChangeUser), .timeLimit(.minutes(3)),
            arguments: [false, true])
        func fullDisk(canMove: Bool) throws {
            try Cluster.run(Cluster.Options(leaseSeconds: 4)) { cluster in
                let host = cluster.hosts[0]
                let data = host.directory + "/data"
                mkdir(data, 0o700)
                guard mount("tmpfs", data, "tmpfs", 0, "size=1m") == 0 else {
                    throw HarnessError("cannot mount a small disk: \(errno)")
                }
                try TestAccount.agent.takeOwnership(of: data)
                defer {
                    host.kill()
                    umount2(data, Int32(MNT_DETACH))
                }
                try cluster.start()
                var (command, log) = cluster.recorder("web")
                let rule = canMove ? "prefer" : "require"
                try cluster.apply("  web: {command: \(command), hosts: {\(rule): {zone: z1}}}\n")
                let run = try cluster.waitUntilRunning("web", preferring: host.name)

                // The writes would be refused once the host has reported its shortage.
                try host.exhaustDisk {
                    try cluster.expectCommand(
                        "for key in a b c; do holdfast kv put $key \"$(seq 12000)\"; done",
                        at: cluster.hosts[1])
                }
                let agent = try #require(host.agent)
                try MonotonicClock.wait(20, until: "the write to fail") {
                    TestFile.read(host.agentLog).contains("waiting for space")
                }
                let ended = MonotonicClock.now()
                try #require(ProcessTable.isAlive(run.pid ?? 0))
                log.readNewLines()
                try #require(ended - (log.newest?.lastSeconds ?? 0) < 1)
                let agentLog = TestFile.read(host.agentLog)
                #expect(
                    agentLog.contains(data) && agentLog.contains("free some space"),
                    "\(agentLog.suffix(600))")
                // The heartbeats stop after 10 s only if another host can run the job (S11, D6).
                MonotonicClock.sleep(12 + cluster.leaseSeconds)
                log.readNewLines()
                if canMove {
                    let next = try cluster.waitUntilRunning(
                        "web", above: run.token ?? 0, at: cluster.hosts[1])
                    #expect(next.host != host.name)
                    log.readNewLines()
                } else {
                    #expect(log.newest?.lastSeconds ?? 0 > ended + 10 + cluster.leaseSeconds)
                }
                try #require(log.violations == [])

                // An agent that starts on the full disk waits too.
                try #require(agent.isAlive)
                host.killAgent()
                try host.startAgent()
                #expect(host.agent?.waitForExit(3) == nil)
                unlink(data + "/ballast")
                _ = try cluster.waitUntilRunning("web", at: cluster.hosts[1])
                log.readNewLines()
                try #require(log.violations == [])
            }
        }
    }
}
