import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Runs by hand, chains and maintenance windows", .timeLimit(.minutes(4)))
    struct ByHandTests {
        @Test("C7: A past tick runs with its time and arguments, and its result is reported")
        func pastTicks() throws {
            try Cluster.runFormed(.init(size: 4, voterCount: 3)) { cluster in
                try cluster.apply(
                    """
                      report:
                        shell: echo "tick $HOLDFAST_TICK [$*]"; sleep 0.3; test "$1" != bad
                        schedule: {cron: 30 4 1 1 *, timezone: UTC}
                      plain: {shell: date, schedule: '@yearly'}
                    """)
                let run = "holdfast run-now report --at"
                try cluster.expectCommand(
                    "\(run) '2024-01-01 04:30' -- 'a b' -n 2>&1 >/dev/null", at: cluster.hosts[3],
                    prints: "tick 2024-01-01T04:30:00", "[a b -n]")
                try cluster.expectCommand(
                    "for y in 1 2 3; do \(run) \"202$y-01-01 04:30\" & done; wait",
                    prints: "tick 2021", "tick 2022", "tick 2023")
                try cluster.expectCommand("holdfast run-now report -- bad", status: 1)
                try cluster.expectCommand("! holdfast ps report | grep failed && holdfast status")
                try cluster.expectCommand("holdfast history report", prints: "backfill")
                try cluster.expectCommand(
                    "\(run) '2024-01-01 04:31'", status: 65, prints: "2024-01-01")
                try cluster.expectCommand("\(run) '2999-01-01 04:30'", status: 65)
                try cluster.expectCommand("holdfast run-now plain -- --dry-run", status: 65)
                try cluster.expectCommand(
                    "holdfast run-now plain --at '2024-01-01 00:00'", status: 65,
                    prints: "backfill: true")
                try cluster.expectCommand(
                    "holdfast restart plain", status: 65, prints: "--keep-schedule")
            }
        }

        @Test(
            "G24: An operator's arguments do not run as root",
            .enabled(if: Privileges.canChangeUser, "needs the packaged layout"))
        func operatorArguments() throws {
            try Cluster.run(.init(size: 1)) { cluster in
                try cluster.hosts[0].configure("users", "[root]")
                try cluster.hosts[0].configure("access", "{operators: sys}")
                try cluster.start()
                try cluster.apply(
                    "  rooted: {command: [id, -un], user: root, schedule: {cron: '@yearly', timezone: UTC, backfill: true}}"
                )
                let run = "setpriv --reuid 65533 --regid 65533 --groups 3 holdfast run-now rooted"
                try cluster.expectCommand("\(run) --at '2024-01-01 00:00'")
                try cluster.expectCommand("\(run) -- daemon", status: 77)
                try cluster.expectCommand("holdfast run-now rooted -- daemon", prints: "daemon")
            }
        }

        @Test("The dashboard's button repeats a tick that has failed")
        func button() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.apply(
                    "  job: {shell: 'echo $HOLDFAST_TICK >> \(cluster.scratch.path)/ticks; false', schedule: {every: 2s}}"
                )
                try cluster.retryUntilSuccess("holdfast history job | grep 'exited 1'")
                try cluster.expectCommand("holdfast pause job")
                try cluster.expectCommand(
                    UITests.script(
                        #"""
                        tick=$(get 'job?key=job' | grep -B3 run-tick | grep -om1 'name="detail" value="[^"]*' | cut -d '"' -f 4)
                        press run-tick job "$(echo "$tick" | sed 's/+/%2B/')"
                        """#), prints: "Requested a run")
                try cluster.retryUntilSuccess("sort ticks | uniq -d | grep .", within: 20)
            }
        }

        @Test("C9, C17: A chain stays on its host, and 'drain' waits for all of it")
        func chain() throws {
            try Cluster.runFormed { cluster in
                let log = "\(cluster.scratch.path)/log"
                try cluster.apply(
                    """
                      dump:
                        shell: echo $HOLDFAST_HOST > \(log); sleep 3
                        schedule: {every: 12s}
                      upload:
                        shell: sleep 1; echo $HOLDFAST_HOST >> \(log)
                        schedule: {after: dump}
                    """)
                try cluster.retryUntilSuccess("test -s log")
                try cluster.expectCommand(
                    "h=$(cat log); holdfast drain $h && test \"$(cat log | xargs)\" = \"$h $h\"")
            }
        }

        @Test("C40: Closing a window leaves what was paused or stopped by name")
        func window() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                let jobs = """
                      web: {command: [sleep, '600']}
                      old: {command: [sleep, '601']}
                      report: {shell: id, schedule: '@yearly'}
                      broken: {shell: id -u, schedule: '@yearly'}

                    """
                try cluster.apply(jobs)
                try cluster.expectCommand(
                    "holdfast stop old && holdfast pause broken && holdfast pause '*' "
                        + "&& holdfast whereis web && holdfast stop '*'")
                try cluster.apply("  new: {shell: id -g, schedule: '@yearly'}")
                try cluster.hosts[0].restartAgent()
                try cluster.waitUntilServing()
                try cluster.expectCommand("holdfast status; true", prints: "maintenance")
                try cluster.expectCommand("holdfast timers | grep '^new .*stopped'")
                try cluster.expectCommand("holdfast start '*'", prints: "old")
                try cluster.expectCommand("holdfast resume '*'", prints: "broken")
                try cluster.retryUntilSuccess(
                    "holdfast resume '*' | grep \"'report' is not paused\"")
                try cluster.expectCommand(
                    "holdfast whereis web --timeout 20s && holdfast ps old | grep stopped "
                        + "&& test \"$(holdfast timers | grep paused | cut -d ' ' -f 1)\" = broken "
                        + "&& ! holdfast status | grep maintenance")
            }
        }

        @Test("'run --like' has the job's directory, variables and host")
        func like() throws {
            try Cluster.runFormed { cluster in
                try cluster.expectCommand("echo SECRET=s3 > app.env")
                try cluster.apply(
                    """
                      web:
                        command: [sleep, '600']
                        directory: /usr
                        env: {MODE: live}
                        env_file: \(cluster.scratch.path)/app.env
                    """)
                let host = try cluster.waitUntilRunning("web").host ?? ""
                try cluster.expectCommand(
                    "holdfast run fix --like web --attach -- "
                        + "sh -c 'echo $PWD $MODE $SECRET $HOLDFAST_HOST'",
                    prints: "/usr live s3 \(host)")
                try cluster.expectCommand("holdfast run fix --like wbe -- id", status: 4)
            }
        }
    }
}
