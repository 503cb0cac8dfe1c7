import HoldfastAPI
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Reporting of failures that are easy to miss", .timeLimit(.minutes(4)))
    struct FailureReportingTests {
        private static func applyCommand(_ job: String) -> String {
            "echo \"{version: 1, jobs: {\(job)}}\" | holdfast apply -"
        }

        @Test(
            "apply names a bad interpreter, fails again if repeated, and accepts a short run"
        )
        func rolloutFailures() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.expectCommand(
                    "printf '#!/no/ruby\\n' > a; printf '#!/bin/sh\\r\\n' > b; chmod +x a b")
                let broken = Self.applyCommand(
                    "a: {command: [$PWD/a], restart: never}, b: {command: [$PWD/b], restart: never}"
                )
                try cluster.expectCommand(
                    broken, status: 1, prints: "needs the interpreter '/no/ruby'", "carriage return"
                )
                try cluster.expectCommand(broken, status: 1, prints: "was still not running")
                try cluster.expectCommand(
                    Self.applyCommand("short: {shell: 'true', restart: {delay: 2s}}"))
                let many =
                    "(echo 'version: 1\njobs:'; seq -f '  j%.0f: {shell: id, schedule: {cron: H 2 * * *, timezone: Europe/Berlin}}' 300) | holdfast check -"
                let notes = try cluster.expectCommand(many, prints: "299 more like this").split(
                    separator: "\n")
                let tickCount = notes.count { $0.contains("runs next on") }
                #expect(tickCount == 20 && notes.count - tickCount <= 4)
                #expect(
                    try cluster.expectCommand(many + " --all-notes").split(separator: "\n").count
                        > 300)
            }
        }

        @Test("Every view agrees on a failed scheduled run, and none counts its alert as a job")
        func oneDefinition() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.apply(
                    """
                      report: {shell: exit 1, schedule: {cron: "@yearly"}, on_failure: "true"}
                      other: {shell: id, schedule: {cron: "@yearly"}}
                    """)
                try cluster.expectCommand("holdfast run-now report")
                try cluster.retryUntilSuccess("holdfast ps 'alerts/*' | grep finished", within: 60)
                let failed = try cluster.expectCommand("holdfast ps --failed", status: 1)
                #expect(failed.contains("report  failed") && !failed.contains("other"))
                try cluster.expectCommand("holdfast ps --state failed", prints: "report  failed")
                #expect(
                    try !cluster.expectCommand("holdfast ps --state scheduled").contains("report"))
                #expect(try !cluster.expectCommand("holdfast ps").contains("alerts/"))
                try cluster.expectCommand(
                    "holdfast status | grep -x 'jobs  *1 scheduled, 1 failed'")
                try cluster.expectCommand(
                    "holdfast show report", status: 1, prints: "failed (scheduled)")
                // Nothing but a delivery can be hidden by its name.
                try cluster.expectCommand(
                    "holdfast run alerts/mine -- sleep 60", status: 65, prints: "reserved")
                try cluster.expectCommand(
                    "holdfast lock alerts/mine -- holdfast ps", prints: "alerts/mine")
            }
        }

        @Test("A leftover process that blocks a schedule is reported, named, and can be ended")
        func leftoverBlocksSchedule() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                let scratch = cluster.scratch.path
                try cluster.apply(
                    """
                      backup:
                        shell: 'if mkdir \(scratch)/once; then sleep 1000 & fi'
                        schedule: {every: 1s, history_limit: 2}
                        on_failure: cat > \(scratch)/mail
                    """)
                try cluster.retryUntilSuccess("grep skipped \(scratch)/mail", within: 60)
                try cluster.expectCommand("holdfast status", prints: "job 'backup': overdue")
                try cluster.expectCommand("holdfast ps --failed", status: 1, prints: "overdue")
                try cluster.expectCommand(
                    "holdfast why backup", status: 1, prints: "sleep (pid", "leftovers: stop",
                    "holdfast stop backup --keep-schedule")
                try cluster.expectCommand("holdfast stop backup --keep-schedule")
                try cluster.retryUntilSuccess(
                    "test $(holdfast history backup | wc -l) -gt 7", within: 60)
                try cluster.retryUntilSuccess("holdfast ps --failed", within: 60)
                // The skipped ticks have left the job's record by now.
                try cluster.expectCommand("holdfast history backup", prints: "skipped")
                try cluster.expectCommand("holdfast timers --verify", prints: "skipped")
            }
        }

        @Test("An overdue job, a missing directory and a moved log file are reported")
        func missingRunsAndFiles() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.apply(
                    """
                      yearly: {shell: id, schedule: {cron: 0 3 1 1 *, timezone: Asia/Kathmandu}, expect: 1s}
                      homeless: {shell: id, directory: /nope, on_failure: cat > \(cluster.scratch.path)/mail}
                      web: {shell: 'echo hello; sleep 1000'}
                    """)
                try cluster.retryUntilSuccess(
                    "grep 'cannot change to its directory' mail && holdfast logs web | grep hello")
                try cluster.expectCommand(
                    "holdfast ps --failed yearly", status: 1,
                    prints: "no successful run for more than 1s")
                try cluster.expectCommand("holdfast resume yearly", prints: "03:00")
                try cluster.expectCommand(
                    "holdfast stop yearly && holdfast resume yearly", prints: "the job is stopped")
                try cluster.expectCommand(
                    "mv h1/logs/web.log old; holdfast logs web", prints: "moved or deleted")
            }
        }

        @Test("A job that does not listen, has no host or user, or never starts is reported")
        func jobsThatNeverServe() throws {
            try Cluster.runFormed(.init(hasPorts: true)) { cluster in
                let (port, alertHook) = (
                    Int.random(in: 10_000..<11_990), "on_failure: cat >> $PWD/mail"
                )
                try cluster.expectCommand(
                    Self.applyCommand(
                        "deaf: {shell: 'sleep 1000 # \\$PORT', port: {listen: \(port), timeout: 2s}, \(alertHook)}"
                    ) + " --timeout 4s",
                    status: 1, prints: "failed to start on h", "not ready")
                try cluster.expectCommand(
                    Self.applyCommand(
                        "nowhere: {shell: id, schedule: {every: 1s}, hosts: {require: {host: h9}}}")
                        + " --timeout 2s", status: 1, prints: "no available host matches")
                try cluster.expectCommand(
                    Self.applyCommand("typo: {command: [/opt/nope], schedule: {cron: 0 3 1 1 *}}"),
                    status: 65, prints: "'/opt/nope' does not exist")
                try cluster.expectCommand(
                    Self.applyCommand(
                        "idle: {shell: id, start: on-demand, expect: 1s, \(alertHook)}, stranger: {shell: id, user: no-such-user, on_failure: cat > $PWD/other}"
                    ) + " --no-wait")
                try cluster.retryUntilSuccess(
                    "holdfast ps --failed | grep '^nowhere'", at: cluster.hosts[1])
                try cluster.expectCommand(
                    "holdfast why nowhere; :", prints: "a scheduled run is due")
                try cluster.retryUntilSuccess(
                    "grep '^deaf: not ready' mail && grep '^idle: not started for' mail && grep 'unknown user' other",
                    within: 120)
            }
        }

        @Test(
            "undo restores changed and pruned jobs, and diff predicts which jobs restart"
        )
        func undoAndDiff() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                func file(_ number: Int, _ more: String = "") -> String {
                    "echo '{version: 1, jobs: {web: {shell: sleep 100\(number)\(more)}}}' | holdfast"
                }
                for number in 1...7 {
                    try cluster.expectCommand(file(number) + " apply --no-wait --set web -")
                }
                try cluster.expectCommand("holdfast get web --revision 2", prints: "sleep 1002")
                try cluster.expectCommand(
                    "holdfast get web --revision 8", status: 4, prints: "cannot find revision 8")
                try cluster.expectCommand(
                    "holdfast undo web --to 6 && holdfast get web", prints: "sleep 1006")
                try cluster.expectCommand(
                    file(8) + " diff -", status: 2, prints: "(restarts)", "+ shell: sleep 1008")

                let (location, watched) = (
                    try cluster.expectCommand("holdfast whereis web"), file(6, ", on_failure: id")
                )
                #expect(
                    try !cluster.expectCommand(watched + " diff -", status: 2).contains("restart"))
                try cluster.expectCommand(
                    watched + " apply --yes - && holdfast whereis web", prints: "changed", location)
                try cluster.expectCommand("holdfast show web", prints: "running", "on_failure")

                let prune = Self.applyCommand("other: {shell: sleep 1000}") + " --set web --prune"
                try cluster.expectCommand(
                    prune, status: 64, prints: "  web\n", "nothing was changed")
                try cluster.expectCommand(prune + " --yes", prints: "1 job deleted")
                try cluster.expectCommand("holdfast undo web", status: 1, prints: "beside 'other'")
                try cluster.expectCommand(
                    "holdfast delete other && holdfast undo web && holdfast get web",
                    prints: "sleep 1006", "on_failure")
                #expect(
                    try !cluster.expectCommand("holdfast undo web --to 8 && holdfast get web")
                        .contains("on_failure"))
            }
        }

        @Test("undo and --auto-revert return to the good revision, and nothing cancels a revert")
        func rollbacks() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                func apply(_ jobs: String, _ options: String = "") -> String {
                    "echo '{version: 1, jobs: {\(jobs)}}' | holdfast apply - \(options)"
                }
                try cluster.expectCommand(
                    apply("web: {shell: sleep 1001}", "--min-healthy-time 6s"))
                for status in 1...2 {
                    try cluster.expectCommand(
                        apply("web: {shell: sleep 0.2; exit \(status)}", "--min-healthy-time 2s"),
                        status: 1,
                        prints: "holdfast undo web")
                }
                try cluster.expectCommand(
                    apply("web: {shell: sleep 0.2; exit 2}", "--auto-revert --min-healthy-time 2s"),
                    status: 1,
                    prints: "did not change the job", "holdfast undo web")
                try cluster.expectCommand("holdfast undo web", prints: "revision 1 of web")
                try cluster.expectCommand("holdfast undo web", prints: "nothing changes", "--to")

                let broken =
                    "web: {shell: sleep 1; exit 1}, new: {command: [/no/3]}, "
                    + "once: {shell: exit 1, restart: never}, fine: {shell: sleep 1000}"
                try cluster.expectCommand(
                    apply(broken, "--auto-revert --min-healthy-time 3s"), status: 1,
                    prints: "has failed, and 3 changes were reverted", "once was not reverted")
                try cluster.expectCommand("holdfast get web once", prints: "sleep 1001")
                try cluster.expectCommand("holdfast get fine", status: 4)
                try cluster.expectCommand("holdfast get new", status: 4)
                try cluster.expectCommand(apply("once: {shell: exit 0, restart: never}"))
                let migration = try cluster.expectCommand(
                    apply("once: {shell: exit 2, restart: never}", "--min-healthy-time 30s"),
                    status: 1)
                // A rollback does not repeat a migration that has succeeded.
                #expect(migration.contains("holdfast undo once"))
                try cluster.expectCommand("holdfast undo once", prints: "is not run again")

                // A second deployment is refused while the first still watches the job.
                let slow = apply(
                    "web: {shell: sleep 1002}", "--auto-revert --min-healthy-time 60s")
                try cluster.expectCommand(
                    "(\(slow)) 2>&1 & for i in $(seq 300); do holdfast get web | grep -q 1002 && "
                        + "break; sleep 0.1; done; holdfast whereis web --timeout 30s; sleep 1; "
                        + apply("web: {shell: sleep 1003}")
                        + " 2>&1; holdfast undo web; wait; holdfast get web",
                    prints: "waiting for web to stay ready", "web was undone", "sleep 1001")
            }
        }

        @Test(
            "After a host crash, whereis omits the dead process and logs -f follows the job"
        )
        func commandsAfterHostCrash() throws {
            try Cluster.runFormed { cluster in
                try cluster.apply(
                    "  web: {shell: 'echo on $HOLDFAST_HOST; sleep 1000', hosts: {prefer: {host: h3}}}"
                )
                _ = try cluster.waitUntilRunning("web", preferring: "h3")
                cluster.hosts[2].kill()
                let log = try ChildProcess(
                    [
                        TestPrograms.command, "logs", "-f", "web", "--socket",
                        cluster.hosts[0].socket,
                    ],
                    output: cluster.scratch.path + "/log")
                defer { log.kill() }
                #expect(
                    try !cluster.shell("holdfast whereis web 2>/dev/null").output.contains("h3"))
                try cluster.retryUntilSuccess("grep '^on h[12]' log")
                try cluster.expectCommand(
                    "holdfast drain h2", prints: "Do not shut it down while h3")
            }
        }
    }
}
