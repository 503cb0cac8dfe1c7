import Glibc
import HoldfastAPI
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Moves and dependencies", .timeLimit(.minutes(3)))
    struct MoveAndDependencyTests {
        @Test("A job leaves a host on which it fails, and moves by hand (C9, C15)")
        func moves() throws {
            try Cluster.runFormed { cluster in
                let onH3 = "shell: 'test $HOLDFAST_HOST = h3 || exit 1; echo done'"
                let hook = "pre_start: 'test $HOLDFAST_HOST != h1'"
                try cluster.apply(
                    """
                      picky:
                        shell: test $HOLDFAST_HOST = h3 || exit 1; exec sleep 1000
                        restart: {delay: 50ms, limit: 2 in 1m}
                        hosts: {prefer: {host: h1}}
                      web: {command: [sleep, '1000'], \(hook), hosts: {prefer: {host: h1}}}
                      once: {shell: exit 3, \(hook), success_codes: [3], restart: never, hosts: {prefer: {host: h1}}}
                      tick: {\(onH3), schedule: {cron: 0 3 1 1 *, retries: {count: 2, delay: 50ms}}}
                      pinned: {command: [sleep, '1000'], hosts: {require: {host: h2}}}
                    """)
                try cluster.retryUntilSuccess(
                    "holdfast run-now tick; holdfast logs tick | grep done", within: 20)
                try cluster.retryUntilSuccess("holdfast whereis picky | grep h3", within: 20)
                try #require(try cluster.waitUntilRunning("web").host != "h1")
                let once = try cluster.wait("once", for: .finished).last
                #expect(once?.code == 3 && once?.failed == false && once?.host != "h1")
                try cluster.expectCommand(
                    "holdfast events", prints: "because it failed to start on h1")

                try cluster.expectCommand(
                    "holdfast move web h2 && holdfast move web", prints: "h2 ", "h3 ")
                try cluster.expectCommand(
                    "holdfast move web h1", status: 1, prints: "failed on h1", "pre_start")
                try #require(try cluster.waitUntilRunning("web").host != "h1")
                try cluster.expectCommand("holdfast drain h1 && holdfast stop picky")
                let refusals = [
                    ("web h1", "h1 is drained"), ("web h9", "not a member"),
                    ("picky", "is stopped"),
                    ("pinned h3", "choose one of: h2"), ("pinned", "no other available host"),
                    ("tick", "scheduled job"), ("once", "at most once"),
                ]
                for (arguments, reason) in refusals {
                    try cluster.expectCommand(
                        "holdfast move \(arguments)", status: 65, prints: reason)
                }
                try cluster.expectCommand("holdfast move wbe", status: 4)
                try cluster.expectCommand("holdfast events", prints: "move to h1 by")
                try cluster.expectCommand("holdfast run a --attach -- /nope", status: 127)
            }
        }

        @Test("C17: A dependency that has succeeded stays satisfied after a failed run")
        func successIsKept() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                try cluster.apply(
                    """
                      nightly: {shell: 'test ! -e \(cluster.scratch.path)/bad', schedule: {every: 30d}}
                      web: {command: [sleep, '1000'], depends_on: nightly, type: service}
                    """)
                try cluster.expectCommand("holdfast ps web", prints: "a scheduled run of nightly")
                try cluster.expectCommand(
                    "holdfast run-now nightly --wait && holdfast whereis web --timeout 20s")
                try cluster.expectCommand("touch bad; holdfast run-now nightly --wait", status: 1)
                try cluster.expectCommand("holdfast restart web --timeout 20s")
                let release =
                    "{version: 1, jobs: {nightly: {shell: id, schedule: {every: 30d}}, "
                    + "web: {command: [sleep, 900], depends_on: nightly, type: service}}}"
                try cluster.expectCommand("echo '\(release)' | holdfast apply -")
                try cluster.expectCommand(
                    "echo '\(release)' | sed 's/nightly/weekly/g; s/ 9/ 99/' | holdfast apply -",
                    status: 65, prints: "by itself first")
            }
        }

        @Test("G27: A shutdown stops dependents first, and they wait for the next ready run (C16)")
        func shutdownOrder() throws {
            try Cluster.runFormed { cluster in
                let folder = cluster.scratch.path
                func service(_ name: String, stopsIn seconds: Double) -> String {
                    "shell: 'trap \"echo stop-\(name) >> \(folder)/order; sleep \(seconds); "
                        + "echo -\(name) >> \(folder)/order; exit\" TERM; "
                        + "echo +\(name) >> \(folder)/order; sleep 1000 & wait', "
                        + "hosts: {prefer: {host: h2}}, ready: {after: 500ms}"
                }
                try cluster.expectCommand(": > order; chmod 666 order")
                try cluster.apply("  db: {\(service("db", stopsIn: 2))}")
                // The dependency is added while both jobs run.
                for dependencies in ["[]", "[db]"] {
                    try cluster.apply(
                        """
                          app: {\(service("app", stopsIn: 0.5)), depends_on: \(dependencies)}
                        """)
                    for key in ["db", "app"] {
                        _ = try cluster.waitUntilRunning(key, preferring: "h2")
                    }
                }
                try cluster.expectCommand("sleep 0.5; : > order")
                cluster.hosts[1].guardProcess?.signal(SIGTERM)
                try cluster.retryUntilSuccess("grep +app order", within: 30)
                try cluster.expectCommand(
                    "xargs < order", prints: "stop-app -app stop-db -db +db +app")
            }
        }

        @Test("A running job that could not start again is reported, and no command interrupts it")
        func blockedRestart() throws {
            try Cluster.runFormed(Cluster.Options(size: 4)) { cluster in
                try cluster.apply(
                    """
                      db: {command: [sleep, '1000']}
                      app: {command: [sleep, '1000'], depends_on: db}
                    """)
                let token = try cluster.waitUntilRunning("app").token
                let nonVoter = cluster.hosts[3]
                try cluster.expectCommand(
                    "holdfast stop db", at: nonVoter, prints: "app depends on db")
                let reason = "could not start again, because it would be waiting for db"
                let changed = "{version: 1, jobs: {app: {command: [sleep, 9], depends_on: db}}}"
                let commands: [(String, Int32)] = [
                    ("holdfast status", 0), ("holdfast restart app", 65), ("holdfast move app", 65),
                    ("holdfast drill app --yes", 3), ("echo '\(changed)' | holdfast apply -", 65),
                ]
                for host in [cluster.hosts[0], nonVoter] {
                    for (command, status) in commands {
                        try cluster.expectCommand(command, at: host, status: status, prints: reason)
                    }
                }
                try cluster.expectCommand("holdfast delete db", prints: "app depends on db")
                #expect(try cluster.waitUntilRunning("app").token == token)
            }
        }

        @Test("Jobs start in the order of depends_on, and drain and stop reverse it (C17, C18)")
        func dependencies() throws {
            try Cluster.runFormed { cluster in
                let folder = cluster.scratch.path
                func service(_ name: String) -> String {
                    "shell: 'trap \"sleep 0.3; echo -\(name) >> \(folder)/order; exit\" TERM; "
                        + "echo +\(name) >> \(folder)/order; sleep 1000 & wait', "
                        + "hosts: {prefer: {host: h2}}"
                }
                func expectOrder(_ expected: String) throws {
                    let order = try cluster.expectCommand("xargs < order; : > order")
                    #expect(order.split(separator: "\n").first == expected[...])
                }
                try cluster.expectCommand(": > order; chmod 666 order")
                try cluster.apply(
                    """
                      app: {\(service("app")), depends_on: [migrate, db], ready: {after: 500ms}}
                      db: {\(service("db")), start: on-demand, ready: {command: [test, -e, \(folder)/up]}}
                      migrate: {shell: 'echo migrate >> \(folder)/order', restart: never, depends_on: [db]}
                    """)
                _ = try cluster.wait("db", for: .starting)
                try cluster.expectCommand("holdfast ps app", prints: "waiting for db")
                try cluster.expectCommand("touch up; holdfast whereis app --timeout 20s")
                try expectOrder("+db migrate +app")

                try cluster.expectCommand("holdfast move db h2 && holdfast move app h2; : > order")
                try cluster.expectCommand("holdfast drain h2 --timeout 30s", prints: "h2 is empty")
                for key in ["app", "db"] {
                    #expect(try cluster.whereis(key, at: cluster.hosts[0]).state == .running)
                }
                try expectOrder("-app +app -db +db")
                try cluster.expectCommand("holdfast stop db app")
                try expectOrder("-app -db")
            }
        }

        @Test("A drain onto a broken host keeps a pool up and fails, and succeeds after the repair")
        func drainOntoBrokenHost() throws {
            try Cluster.runFormed { cluster in
                try cluster.expectCommand("touch ok.h1; holdfast drain h2 && holdfast drain h3")
                try cluster.apply(
                    """
                      web@:
                        command: [sleep, '1000']
                        instances: 2
                        pre_start: 'test -e \(cluster.scratch.path)/ok.$HOLDFAST_HOST'
                    """)
                _ = try cluster.waitUntilRunning("web@1")
                let kept = try cluster.waitUntilRunning("web@2")
                try cluster.expectCommand(
                    "holdfast whereis web@", status: 4, prints: "such as 'web@1'")
                try cluster.expectCommand("holdfast drain h1", prints: "'web@1' stays on h1")
                try cluster.expectCommand(
                    "holdfast undrain h2", status: 1, prints: "failed on h2", "pre_start")
                #expect(try cluster.waitUntilRunning("web@1").host == "h1")
                #expect(try cluster.waitUntilRunning("web@2").token == kept.token)
                try cluster.expectCommand(
                    "touch ok.h2; holdfast drain h1 --timeout 1m", prints: "h1 is empty")
            }
        }

        @Test(
            "A drain that is taken back fails, and one whose host dies waits for every service",
            arguments: [false, true])
        func interruptedDrain(hostDies: Bool) throws {
            try Cluster.runFormed { cluster in
                try cluster.expectCommand("holdfast drain h1 && holdfast drain h2")
                try cluster.apply("  web@: {command: [sleep, '1000'], instances: 3}")
                for key in ["web@1", "web@2", "web@3"] { _ = try cluster.waitUntilRunning(key) }
                try cluster.expectCommand(
                    """
                    holdfast undrain h1 && holdfast undrain h2
                    (holdfast drain h3; echo "status $?") > said 2>&1 &
                    """)
                try cluster.retryUntilSuccess("holdfast whereis web@1 | grep '^h[12]'")
                if hostDies {
                    cluster.hosts[2].kill()
                } else {
                    try cluster.expectCommand("holdfast undrain h3")
                }
                try cluster.retryUntilSuccess("grep '^status' said")
                try cluster.expectCommand(
                    "cat said", prints: hostDies ? "status 0" : "still runs on h3")
                let last = try cluster.whereis("web@3", at: cluster.hosts[0])
                #expect(last.works == true && (last.host == "h3") == !hostDies)
            }
        }

        @Test("C17: A tick that waits for a failed one is shown as waiting")
        func waitingTick() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                try cluster.apply(
                    """
                      backup: {shell: exit 1, schedule: {every: 5s}}
                      prune: {shell: id, schedule: {every: 5s}, depends_on: backup}
                    """)
                try cluster.retryUntilSuccess(
                    "holdfast ps prune > said; grep 'latest tick did not succeed' said")
                #expect(!(try cluster.expectCommand("cat said")).contains(" failed "))
            }
        }
    }
}
