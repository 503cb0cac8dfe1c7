import Foundation
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Hardened hosts", .enabled(if: Privileges.canChangeUser, "needs the packaged layout"))
    struct HardenedHostTests {
        private static let settings = [
            ("users", "[bin, man, root, daemon]"),
            ("access", "{others: nothing, operators: sys, group: man}"),
        ]
        private static let operatorPrefix =
            "setpriv --reuid 65533 --regid 65533 --groups 3 holdfast"

        /// Starts three hosts that allow only the programs in the directory `app`.
        private static func start(_ cluster: Cluster, app: String) throws {
            try cluster.expectCommand(
                "install -d \(app) && install -t \(app) /bin/{sleep,false,echo,tee,test} "
                    + "\(TestPrograms.peer) && ln -s /bin/sh \(app)/link")
            for host in cluster.hosts {
                for (field, value) in Self.settings { try host.configure(field, value) }
                try host.configure("allow", "{directories: [\(app)], root: false, shell: false}")
            }
            try cluster.start()
        }

        @Test(
            "An operator can use every feature, but cannot exceed the host's restrictions",
            .timeLimit(.minutes(5)))
        func operatorUsesAllFeatures() throws {
            try Cluster.run(.init(hasPorts: true)) { cluster in
                let (scratch, app) = (cluster.scratch.path, cluster.scratch.path + "/app")
                let (asOperator, port) = (Self.operatorPrefix, Int.random(in: 10_000..<11_990))
                try Self.start(cluster, app: app)
                try TestFile.write(
                    """
                    version: 1
                    jobs:
                      web: {command: [\(app)/peer, serve], port: \(port), start: on-demand}
                      local: {command: [\(app)/peer, serve, \(scratch)/a.sock], socket: {path: \(scratch)/a.sock, mode: 0666}}
                      worker:
                        command: [\(app)/sleep, "1000"]
                        directory: \(app)
                        nice: 5
                        number: {of: workers, renumbered: [\(app)/echo, renumbered]}
                        hosts: {require: {host: h3}}
                      roamer: {command: [\(app)/sleep, "1000"]}
                      nightly: {command: [\(app)/echo, ticked], schedule: {cron: "0 3 * * *"}}
                      flaky:
                        command: [\(app)/test, -e, \(scratch)/fixed]
                        restart: never
                        on_failure: [\(app)/tee, \(scratch)/failure]
                        on_recovery: [\(app)/tee, \(scratch)/recovery]
                      rooted:
                        command: [\(app)/echo]
                        user: root
                        restart: never
                        on_failure: [\(app)/tee, \(scratch)/refusal]
                    queues:
                      q: {}

                    """, to: scratch + "/jobs.yaml")
                try cluster.expectCommand("\(asOperator) apply --no-wait jobs.yaml", status: 77)
                try cluster.expectCommand(
                    "sed '/^  rooted:/,/refusal/d' jobs.yaml > own.yaml; "
                        + "sed -n '1,2p; /^  rooted:/,/refusal/p' jobs.yaml > root.yaml")
                try cluster.expectCommand("holdfast apply --no-wait own.yaml root.yaml")
                try cluster.expectCommand("\(asOperator) apply --no-wait own.yaml")

                for key in ["web", "local"] {
                    try cluster.retryUntilSuccess(
                        "echo hello | \(asOperator) connect \(key) | grep hello")
                }
                try cluster.expectCommand("\(asOperator) run-now nightly")
                try cluster.retryUntilSuccess("\(asOperator) logs nightly | grep ticked")
                try cluster.expectCommand(
                    "\(asOperator) queue add q --key t --directory / -- \(app)/echo task")
                try cluster.retryUntilSuccess("\(asOperator) queue show q t")
                try cluster.expectCommand(
                    "echo line | \(asOperator) each --directory / -- \(app)/echo got",
                    prints: "got line")
                try cluster.expectCommand(
                    "\(asOperator) kv put k v && \(asOperator) kv get k && \(asOperator) seq next ids"
                )
                try cluster.expectCommand(
                    "\(asOperator) lock deploy -- echo locked", prints: "locked")
                try cluster.expectCommand(
                    "setsid sleep 20 >/dev/null 2>&1 & holdfast lock l --pid $! && kill $!")
                try Self.checkRejections(cluster, app: app)

                try cluster.retryUntilSuccess(
                    "grep 'flaky: exited with status 1' failure && grep 'as root' refusal")
                try cluster.expectCommand("touch fixed; \(asOperator) restart flaky; true")

                // The restarted agent adopts the running job, and the guard reloads the
                // configuration.
                let worker = try cluster.waitUntilRunning("worker")
                try cluster.hosts[2].restartAgent()
                try cluster.expectCommand(
                    "grep -z HOLDFAST_NUMBER= /proc/\(worker.pid ?? 0)/environ")
                try cluster.retryUntilSuccess("grep flaky recovery")

                let before = try cluster.waitUntilRunning("roamer")
                let other = try #require(cluster.hosts.first { $0.name != before.host })
                _ = try cluster[try #require(before.host)].stop()
                _ = try cluster.waitUntilRunning("roamer", above: before.token ?? 0, at: other)
            }
        }

        private static func checkRejections(_ cluster: Cluster, app: String) throws {
            let asOperator = Self.operatorPrefix
            let attempts = [
                ("--user daemon -- \(app)/echo", "runs holdfastd"),
                ("--user man -- \(app)/echo", "in group 'man'"),
                ("--group man -- \(app)/echo", "is not in group"),
                ("--user 65533 -- \(app)/echo", "not allowed by 'users'"),
                ("--env LD_PRELOAD=x -- \(app)/echo", "environment not allowed"),
                ("--env HOME=/tmp -- \(app)/echo", "environment not allowed"),
                ("-- /bin/echo", "outside this host's 'allow.directories'"),
                ("-- \(app)/link -c id", "'allow.shell'"),
            ]
            for (index, (arguments, reason)) in attempts.enumerated() {
                let run = "run no\(index) --restart never \(arguments)"
                if index < 4 {
                    // Another host's configuration might allow these jobs, so an operator's request
                    // is rejected before it is stored.
                    try cluster.expectCommand("cd \(app); \(asOperator) \(run)", status: 77)
                    _ = try cluster.shell("cd \(app); holdfast \(run)")
                } else {
                    _ = try cluster.shell("cd \(app); \(asOperator) \(run)")
                }
                try cluster.retryUntilSuccess(
                    "\(asOperator) show no\(index) | tr -s ' \\n' ' ' | grep -F \"\(reason)\"")
            }
            try cluster.expectCommand("\(asOperator) invite >/dev/null", status: 77)
            let user = "setpriv --reuid 65532 --regid 65532"
            try cluster.expectCommand("\(user) --clear-groups holdfast ps", status: 77)
            // The agent is not a member of this group, so it cannot make the group own its socket.
            try cluster.expectCommand(
                "\(user) --groups man holdfast invite >/dev/null && holdfast backup backup")
        }
    }
}
