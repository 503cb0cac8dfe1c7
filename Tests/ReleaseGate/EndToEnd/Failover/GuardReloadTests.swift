import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Guard reload")
    struct GuardReloadTests {
        @Test(
            "A guard re-executes on SIGHUP without restarting jobs or ending the session (G7)",
            .timed,
            .timeLimit(.minutes(3)), arguments: ["cgroup", "subreaper", "group"])
        func jobSurvivesReloads(_ containment: String) throws {
            try Cluster.runFormed(.init(leaseSeconds: 3, containment: containment)) { cluster in
                var (command, log) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command)}\n")
                let run = try cluster.waitUntilRunning("web")
                let holder = try cluster[run.host ?? ""]
                let other = try #require(cluster.hosts.first { $0.name != holder.name })
                let guardProcess = try #require(holder.guardProcess)
                let epoch = try holder.api.send(.status).session.epoch
                let timing = TimeLimit()
                for count in 1...4 {
                    // Wait longer than the lease, so that the re-executed guard must handle a
                    // renewal.
                    guardProcess.signal(SIGHUP)
                    MonotonicClock.sleep(cluster.leaseSeconds * 1.2)
                    try #require(guardProcess.isAlive)
                    let lines = TestFile.read(holder.guardLog).split(separator: "\n")
                    try #require(lines.count { $0.contains("reloaded the guard") } == count)
                    for host in [holder, other] {
                        let current = try cluster.waitUntilRunning("web", at: host)
                        try #require(current.pid == run.pid)
                        try #require(current.token == run.token)
                        try #require(current.restarts == 0)
                    }
                    let session = try holder.api.send(.status).session
                    try #require(session.epoch == epoch)
                    try #require(session.state == "open")
                }
                log.readNewLines()
                try #require(log.violations == [])
                try #require(log.runs.count == 1)
                // Without renewals, the job would have been frozen from 0.7 to 1.2 times the lease
                // duration.
                timing.expect(
                    log.runs[0].longestGapSeconds, below: cluster.leaseSeconds / 2, "longest pause")
            }
        }
    }
}
