import Foundation
import Glibc
import HoldfastAPI
import HoldfastCommand
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Failure alerts")
    struct AlertTests {
        @Test(
            "Simultaneous failures send one alert despite a host crash, and recovery is reported",
            .timeLimit(.minutes(3)))
        func alertSurvivesHostCrash() throws {
            try Cluster.runFormed { cluster in
                let directory = cluster.scratch.path
                // The alert command sleeps for 2 s, so that the test can kill its host while it
                // runs.
                let alertCommand =
                    "'{ echo \"$HOLDFAST_ALERT_ID $HOLDFAST_ALERT_SUBJECT\"; cat; } > "
                    + "\(directory)/new.$$; sleep 2; mv \(directory)/new.$$ \(directory)/told.$$.$HOLDFAST_TOKEN'"
                func job(_ key: String, _ status: Int) -> String {
                    "  \(key): {shell: \"echo out of \(key); exit \(status)\", restart: never, "
                        + "on_failure: \(alertCommand), on_recovery: \(alertCommand)}\n"
                }
                try cluster.apply(job("ink", 3) + job("paper", 4))
                let first = try MonotonicClock.wait(60, for: "the alert command to run") {
                    try cluster.hosts[0].api.send(
                        EndpointRequest(.listKeys).with(.prefix, "alerts/").with(.limit, 10)
                    )
                    .keys.first {
                        $0.state == .running
                    }
                }
                let alertingHost = try #require(cluster.hosts.first { $0.name == first.host })
                alertingHost.kill()
                func messages() -> [String] {
                    let files =
                        (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
                    return files.filter { $0.hasPrefix("told.") }.sorted()
                        .map { TestFile.read("\(directory)/\($0)") }
                }
                try MonotonicClock.wait(60, until: "another host to send the alert") {
                    !messages().isEmpty
                }
                let message = try #require(messages().first)
                #expect(message.contains("FAILED: 2 jobs"), "\(message)")
                #expect(
                    message.contains("ink: exited with status 3")
                        && message.contains("out of paper"))
                try alertingHost.start()
                try cluster.waitUntilServing()
                // If the alert was delivered more than once, all copies have the same ID.
                #expect(Set(messages().map { $0.prefix { $0 != " " } }).count == 1)

                try cluster.apply(job("ink", 0))
                try MonotonicClock.wait(90, until: "the recovery alert") {
                    messages().contains { $0.contains("RESOLVED: ink") }
                }
            }
        }

        @Test(
            "Alerts can be tested and silenced, and each failed task and a lost host send one",
            .timeLimit(.minutes(5)))
        func tasksSilencesAndHosts() throws {
            try Cluster.runFormed { cluster in
                let mail = cluster.scratch.path + "/mail"
                let hook =
                    "'{ echo $HOLDFAST_ALERT_SUBJECT; cat; } "
                    + "| tee -a \(mail) \(mail).$(basename $HOLDFAST_ALERT_ID)'"
                try cluster.expectCommand(
                    """
                    holdfast apply - <<'END'
                    version: 1
                    defaults: {on_failure: \(hook), on_recovery: \(hook)}
                    cluster_alerts: {after: 1s}
                    queues: {pay: {}, broken: {on_failure: 'echo no route; exit 7'}}
                    END
                    """, prints: "reports cluster problems")
                try cluster.expectCommand("holdfast show .cluster", prints: "after: 1s")
                try cluster.expectCommand("holdfast get", prints: "cluster_alerts")
                for command in ["ps", "ps --json", "alert silence '*l*' --for 1s"] {
                    let output = try cluster.shell("holdfast \(command)").output
                    #expect(!output.contains(".cluster"), "\(command): \(output)")
                }
                let jobs = try cluster.hosts[0].api.send(.status).jobs
                #expect(jobs.scheduled == 2, "\(jobs)")
                try cluster.expectCommand(
                    "holdfast alert test pay", prints: "[TEST] FAILED: pay", "succeeded on h")
                try cluster.expectCommand(
                    "holdfast alert test broken", status: 1, prints: "no route", "exited 7")

                try cluster.expectCommand(
                    "holdfast alert silence pay pya --for 1h", status: 4,
                    prints: "nothing was changed")
                try cluster.expectCommand("holdfast alert unsilence pay", status: 1)
                try cluster.expectCommand(
                    "holdfast pause .cluster", status: 65, prints: "holdfast alert silence .cluster"
                )
                try cluster.expectCommand(
                    "holdfast alert silence '.cluster/*/h2' --for 1h",
                    prints: ".cluster/host-down/h2 is silenced", ".cluster/disk-full/h2 is")

                try cluster.expectCommand("holdfast alert silence 'p*' --for 1h --note upgrade")
                try cluster.expectCommand("holdfast show pay", prints: "silenced", "upgrade")
                for queue in ["pay", "broken"] {
                    try cluster.expectCommand("holdfast queue add \(queue) --key first -- false")
                }
                try cluster.retryUntilSuccess("holdfast status | grep alert-undelivered")
                try cluster.expectCommand(
                    "holdfast alert list", status: 1, prints: "silenced", "FAILED: broken")
                try cluster.expectCommand("! grep first mail && holdfast alert unsilence pay")
                try cluster.retryUntilSuccess("grep \"task 'first'\" mail")
                try cluster.expectCommand(
                    "holdfast events --json | grep -E '\"key\": ?\"alerts/'", status: 1)
                try cluster.expectCommand("holdfast queue add pay --key second -- false")
                try cluster.retryUntilSuccess("grep \"task 'second'\" mail", within: 90)

                // A delivery whose host fails before its outcome is stored would be repeated.
                try MonotonicClock.wait(60, until: "the deliveries to finish") {
                    try cluster.hosts[0].api.send(
                        EndpointRequest(.listKeys).with(.prefix, "alerts/")
                    ).keys.allSatisfy {
                        $0.phase == .finished
                            || !TestFile.exists("\(mail).\($0.key.dropFirst("alerts/".count))")
                    }
                }
                cluster.hosts[2].kill()
                try cluster.retryUntilSuccess("grep 'host h3 is down' mail", within: 90)
                try cluster.hosts[2].start()
                try cluster.retryUntilSuccess("grep 'host-down/h3: recovered' mail", within: 90)
                for text in ["task 'first'", "task 'second'", "host h3 is down"] {
                    try cluster.expectCommand("[ $(grep -c \"\(text)\" mail) = 1 ]")
                }
            }
        }

        /// Defines cluster alerts whose messages are appended to the file `mail`.
        private func defineClusterAlerts(_ cluster: Cluster) throws {
            let hook = "'cat >> \(cluster.scratch.path)/mail'"
            try cluster.expectCommand(
                """
                holdfast apply - <<'END'
                version: 1
                cluster_alerts: {after: 1s, on_failure: \(hook), on_recovery: \(hook)}
                END
                """)
        }

        @Test(
            "A disk that fills suddenly is reported, whether or not a write fails first",
            .enabled(if: Privileges.canChangeUser), .timeLimit(.minutes(5)),
            arguments: [false, true])
        func fullDisk(isWriting: Bool) throws {
            try Cluster.run { cluster in
                let host = cluster.hosts[2]
                let data = host.directory + "/data"
                mkdir(data, 0o700)
                try #require(mount("tmpfs", data, "tmpfs", 0, "size=16m") == 0)
                try TestAccount.agent.takeOwnership(of: data)
                defer {
                    host.kill()
                    umount2(data, Int32(MNT_DETACH))
                }
                try cluster.start()
                try self.defineClusterAlerts(cluster)

                // The write would be refused once the host has reported its shortage.
                try host.exhaustDisk {
                    if isWriting {
                        try cluster.expectCommand("holdfast kv put big \"$(seq 5000)\"")
                    }
                }
                if isWriting {
                    try cluster.retryUntilSuccess("grep 'waiting for space' \(host.agentLog)")
                }
                try cluster.retryUntilSuccess(
                    "grep 'disk-full/h3: on h3, the disk is full' mail", within: 90)
                unlink(data + "/ballast")
                try cluster.retryUntilSuccess("grep 'disk-full/h3: recovered' mail", within: 90)
            }
        }

        @Test(
            "A stalled disk is reported as slow, although its host cannot write",
            .enabled(if: Privileges.canStallDisks), .timeLimit(.minutes(3)))
        func stalledDisk() throws {
            try Cluster.runFormed(.init(hasStallingDisks: true)) { cluster in
                try self.defineClusterAlerts(cluster)
                let disk = try #require(cluster.hosts[2].disk)
                try disk.stall()
                defer { disk.resume() }
                try cluster.expectCommand("holdfast kv put key value")
                try cluster.retryUntilSuccess(
                    "grep 'disk-slow/h3: on h3, disk writes are stalled' mail", within: 90)
            }
        }
    }
}
