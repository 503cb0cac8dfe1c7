import Foundation
import Glibc
import HoldfastAPI
import HoldfastCommand
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests the advice that the agent prints when it cannot start.
    ///
    /// Each test breaks a host, reads the agent's error, and follows the advice.
    @Suite("Startup advice", .enabled(if: Privileges.canChangeUser), .timeLimit(.minutes(4)))
    struct DataDirectoryAdviceTests {
        /// A way to make a single host fail at startup, with the expected advice and the repair.
        ///
        /// The scripts run as root in the host's directory, which contains a backup file named
        /// `backup`.
        struct StartupFailure: Sendable, CustomTestStringConvertible {
            var testDescription: String
            var damage: String
            /// A substring that the agent's error message must contain.
            var advice: String
            /// The shell script that follows the advice.
            ///
            /// In it, `advised WORD` runs the first command in the advice that contains `WORD`.
            var repair: String
            /// The shell script that follows the rest of the advice once the agent is running.
            var finish = ""

            init(
                _ name: String, damage: String, advice: String, repair: String, finish: String = ""
            ) {
                (self.testDescription, self.damage, self.advice) = (name, damage, advice)
                (self.repair, self.finish) = (repair, finish)
            }
        }

        private static let moveDataDirectory = "cp -a data new; rm -r data; mv new data"
        private static let restoreBackup =
            "holdfast init test --from backup && holdfast recover --name test"

        /// Returns a shell command that runs an SQL statement on the store without checkpointing
        /// its write-ahead log.
        private static func sql(_ statement: String) -> String {
            "sqlite3 data/store.db '.dbconfig no_ckpt_on_close on' "
                + "'PRAGMA locking_mode = EXCLUSIVE' \"\(statement)\" | tail -n 1"
        }

        static let cases = [
            // Resetting the version number simulates installing the release that wrote the store.
            StartupFailure(
                "unknown store format",
                damage: Self.sql("PRAGMA user_version") + " > format; "
                    + Self.sql("PRAGMA user_version = 999"),
                advice: "run the version of holdfastd that wrote it",
                repair: Self.sql("PRAGMA user_version = $(cat format)")),
            StartupFailure(
                "file in the path of 'data'",
                damage: "echo 'data: holdfast.yaml/data' >> holdfast.yaml",
                advice: "correct 'data'", repair: "sed -i '$d' holdfast.yaml"),
            StartupFailure(
                "moved directory", damage: Self.moveDataDirectory, advice: "--adopt-data",
                repair: "advised adopt-data"),
            StartupFailure(
                "directory copied without its owner",
                damage: "cp -r data new; rm -r data; mv new data", advice: "chown -R",
                repair: "advised chown; holdfastd --config holdfast.yaml --adopt-data"),
            // The used part of a preallocated log ends at its last byte that is not zero.
            StartupFailure(
                "lost end of the log",
                damage: """
                    used=$(cmp -l data/store.db-wal /dev/zero 2>&- | awk 'END { print $1 }')
                    truncate -s $((used - 9000)) data/store.db-wal
                    """,
                advice: "--adopt-data", repair: "advised adopt-data"),
            StartupFailure(
                "missing log, put back", damage: "mv data/store.db-wal .",
                advice: "put store.db-wal back", repair: "mv store.db-wal data"),
            StartupFailure(
                "missing log, restored from a backup", damage: "rm data/store.db-wal",
                advice: "init NAME --from", repair: "advised reset-data; test -s data/old-*/key",
                finish: Self.restoreBackup),
            StartupFailure(
                "damaged store, restored from a file backup",
                damage: "cp -a data files; : > data/store.db", advice: "from a file backup",
                repair: "rm -r data; mv files data; advised adopt-data"),
            StartupFailure(
                "foreign file", damage: "yes | head -c 9000 > data/store.db; : > data/store.db-wal",
                advice: "init NAME --from", repair: "advised reset-data", finish: Self.restoreBackup
            ),
            StartupFailure(
                "damaged key", damage: "echo > data/key", advice: "delete it",
                repair: "rm data/key",
                finish: """
                    timeout 20 sh -c 'until holdfast status | grep "holdfast rekey"; do sleep 0.1; done'
                    holdfast rekey
                    """),
            StartupFailure(
                "changed name", damage: "sed -i 's/^name: h1/name: h9/' holdfast.yaml",
                advice: "set 'name: h1'", repair: "sed -i 's/^name: h9/name: h1/' holdfast.yaml"),
            StartupFailure(
                "disk not mounted",
                damage: "mkdir away; mv data away; echo 'data: disk/data' >> holdfast.yaml",
                advice: "mount its disk", repair: "mv away disk; chmod 755 disk"),
            StartupFailure(
                "missing directory of a new host",
                damage: "mkdir -m 755 disk; echo 'data: disk/data' >> holdfast.yaml",
                advice: "install -d", repair: "advised install", finish: Self.restoreBackup),
            StartupFailure(
                "log directory", damage: "chown root logs", advice: "directory writable by user",
                repair: "chown daemon logs"),
            StartupFailure(
                "unreadable file", damage: "chmod 600 holdfast.yaml", advice: "readable file",
                repair: "chmod 644 holdfast.yaml"),
            StartupFailure(
                "public address in 'listen'",
                damage: "sed -i 's/^listen: [0-9.]*/listen: 203.0.113.1/' holdfast.yaml",
                advice: "set 'listen: 0.0.0.0:7411'",
                repair: """
                    sed -i 's/^listen/advertise/' holdfast.yaml
                    echo 'listen: 0.0.0.0:7411' >> holdfast.yaml
                    """),
            StartupFailure(
                "port in use",
                damage: """
                    sed -i 's/^listen: [0-9.]*/listen: 127.0.0.1/' holdfast.yaml
                    PORT=7411 HOLDFAST_TOKEN=1 timeout 30 $peer serve > /dev/null &
                    echo $! > pid
                    timeout 20 sh -c "until $peer ask 1 7411; do sleep 0.1; done"
                    """, advice: "stop that process",
                repair: "kill $(cat pid); timeout 20 sh -c \"while $peer ask 1 7411; do :; done\""),
            StartupFailure(
                "privileged port", damage: "sed -i 's/:7411/:741/' holdfast.yaml",
                advice: "port above 1023", repair: "sed -i 's/:741/:7412/' holdfast.yaml"),
            StartupFailure(
                "socket", damage: "echo 'socket: guard/api.sock' >> holdfast.yaml",
                advice: "another 'socket' path",
                repair: "sed -i 's,guard/api.sock,holdfast.sock,' holdfast.yaml"),
        ]

        private static let singleHostOptions = Cluster.Options(
            size: 1, leaseSeconds: 3, isNetworked: true)

        @Test(
            "Following the advice for a single host yields a working cluster with its data",
            .enabled(if: Privileges.canCreateNetworkNamespaces, Privileges.networkRequirement),
            arguments: Self.cases
        )
        func singleHost(_ failure: StartupFailure) throws {
            try Cluster.runFormed(Self.singleHostOptions) { cluster in
                let host = cluster.hosts[0]
                try Self.run(
                    """
                    holdfast kv put precious gold; holdfast backup backup
                    for key in a b c; do holdfast kv put $key expendable; done
                    """, on: host, cluster)
                _ = try host.stop()
                // With its last good configuration, the agent would start in several of the cases.
                try Self.run(
                    "rm holdfast.yaml.last-good; echo >> holdfast.yaml; " + failure.damage,
                    on: host, cluster)
                try Self.expectStartupFailure(of: host, containing: failure.advice)
                try Self.run(failure.repair, on: host, cluster)
                try host.start()
                try host.waitUntilResponding()
                try Self.run(failure.finish, on: host, cluster)
                try cluster.waitUntilServing()
                try cluster.retryUntilSuccess("holdfast kv get precious | grep gold", within: 20)
            }
        }

        @Test("The agent explains a thread limit, and a copied directory that is in no cluster")
        func threadLimitAndUnclusteredCopy() throws {
            try Cluster.run(.init(size: 1, leaseSeconds: 3)) { cluster in
                let host = cluster.hosts[0]
                let wrapper = #"#!/bin/sh\nexec prlimit --nproc=4 \#(TestPrograms.agent) "$@"\n"#
                try Self.run("printf '\(wrapper)' > limited; chmod 755 limited", on: host, cluster)
                host.programs.agent = host.directory + "/limited"
                try Self.expectStartupFailure(of: host, containing: "hint: raise the process limit")
                host.programs.agent = TestPrograms.agent
                try host.restartAgent()
                try host.stopAgent()
                try Self.run(Self.moveDataDirectory, on: host, cluster)
                try Self.expectStartupFailure(of: host, containing: "does not belong to a cluster")
                try Self.run("advised reset-data", on: host, cluster)
                try cluster.start()
            }
        }

        @Test(
            "The agent explains a full disk and I/O errors, and starts after the repair",
            .enabled(if: Privileges.canStallDisks, Privileges.diskRequirement))
        func diskErrors() throws {
            try Cluster.run(.init(size: 1, leaseSeconds: 3, hasStallingDisks: true)) { cluster in
                let host = cluster.hosts[0]
                let disk = try #require(host.disk)
                try cluster.expectCommand("head -c 64M /dev/zero > \(disk.path)/filler || true")
                try host.startAgent()
                try cluster.retryUntilSuccess("grep 'free some space' \(host.agentLog)")
                try cluster.expectCommand("rm \(disk.path)/filler")
                try cluster.retryUntilSuccess("grep ' serving ' \(host.agentLog)")
                host.killAgent()
                try cluster.start()
                try cluster.expectCommand("holdfast kv put precious gold")
                _ = try host.stop()
                try disk.fail()
                try Self.expectStartupFailure(
                    of: host, containing: "check the disk and the kernel log")
                try disk.remount()
                try host.start()
                try cluster.retryUntilSuccess("holdfast kv get precious | grep gold", within: 20)
            }
        }

        @Test("Started by root, the agent runs as the owner of its data, and obeys no planted path")
        func startedByRoot() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                let host = cluster.hosts[0]
                host.killAgent()
                let start = "\(TestPrograms.agent) --config \(host.configurationPath)"
                try cluster.expectCommand(
                    "\(start) 2>/dev/null & for i in $(seq 200); do holdfast status >/dev/null 2>&1 && break; "
                        + "sleep 0.1; done; ps -o user= $!; kill $!; wait",
                    prints: TestAccount.agent.name)
                try cluster.expectCommand(
                    "mkdir -m 777 other && printf ../../other >\(host.dataPath)/left && "
                        + "! timeout 20 \(start) && rmdir other && rm \(host.dataPath)/left")
            }
        }

        @Test("A copied data directory can be adopted only after the original has stopped (R9)")
        func runningOriginal() throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 3)) { cluster in
                let host = cluster.hosts[0]
                try cluster.expectCommand("holdfast kv put precious gold")
                try host.stopAgent()
                try Self.run("cp -a data copy", on: host, cluster)
                try host.restartAgent()
                try host.configure("data", "copy")
                let adopt = "holdfastd --config \(host.configurationPath) --adopt-data"
                try cluster.expectCommand(
                    "setpriv --reuid nobody \(adopt)", status: 77, prints: "as root")
                try cluster.expectCommand(
                    adopt, status: 75, prints: "another copy of h1 is running at \(host.address)",
                    "stop its guard and agent")
                _ = try host.stop()
                try cluster.expectCommand(adopt)
                try host.start()
                try cluster.retryUntilSuccess("holdfast kv get precious | grep gold", within: 20)
            }
        }

        @Test("Adopting an old copy of a single host raises tokens and repeats no task (R9)")
        func oldCopy() throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 3)) { cluster in
                let host = cluster.hosts[0]
                try cluster.apply("  web: {command: [sleep, '1000']}\n")
                try Self.run(
                    """
                    echo '{version: 1, queues: {pay: {delivery: at most once}}}' | holdfast apply -
                    holdfast queue add pay --create --in 2s -- sh -c 'echo paid >> \(cluster.scratch.path)/paid'
                    """, on: host, cluster)
                host.killAgent()
                try Self.run("cp -a data files; test ! -e ../paid", on: host, cluster)
                try host.restartAgent()
                try cluster.retryUntilSuccess("test -s paid", within: 30)
                // The same copy is restored twice. The guard keeps running the job during each
                // restore.
                for _ in 0..<2 {
                    let before = try cluster.waitUntilRunning("web")
                    host.killAgent()
                    try Self.run("mv data gone; cp -a files data; rm -r gone", on: host, cluster)
                    try Self.expectStartupFailure(of: host, containing: "--adopt-data")
                    try Self.run(
                        """
                        advised adopt-data > report
                        grep 'unfinished task will be held' report
                        test -z "$(find data ! -user daemon)"
                        """, on: host, cluster)
                    try host.startAgent()
                    _ = try cluster.waitUntilRunning("web", above: before.token ?? 0, within: 30)
                    #expect(!ProcessTable.isAlive(before.pid ?? 0))
                }
                MonotonicClock.sleep(1)
                #expect(TestFile.read(cluster.scratch.path + "/paid") == "paid\n")
            }
        }

        @Test(
            "Once most stores are deleted, writes fail and a backup saves the data (D5)",
            arguments: [1, 3])
        func deletedStores(size: Int) throws {
            try Cluster.runFormed(.init(size: size, leaseSeconds: 3)) { cluster in
                let (first, last) = (cluster.hosts[0], cluster.hosts[size - 1])
                try cluster.apply("  web: {command: [sleep, '1000']}\n")
                let run = try cluster.waitUntilRunning("web")
                for host in cluster.hosts.prefix(size / 2 + 1) {
                    try cluster.expectCommand("holdfast kv put --replace precious \(host.name)")
                    try Self.run("rm -rf data/*", on: host, cluster)
                    try cluster.retryUntilSuccess("holdfast status | grep 'was deleted'", at: host)
                    // The report reaches the other hosts within a second.
                    MonotonicClock.sleep(1)
                }
                try cluster.retryUntilSuccess(
                    "holdfast kv put --replace a b; test $? = 75", at: last)
                try cluster.expectCommand(
                    "holdfast kv put c d --no-quorum retry --timeout 5s 2>&1 | grep '; retrying'",
                    at: last, prints: "unmounted")
                try cluster.expectCommand("holdfast lock l -- true", status: 75, prints: "backup")
                try cluster.expectCommand("holdfast rekey", status: 74, prints: "is mounted")
                try Self.run("holdfast backup backup", on: first, cluster)
                #expect(try cluster.waitUntilRunning("web").pid == run.pid)

                for host in cluster.hosts { _ = try host.stop() }
                try first.start()
                try first.waitUntilResponding()
                try Self.run(Self.restoreBackup, on: first, cluster)
                try cluster.retryUntilSuccess(
                    "holdfast kv get precious | grep h\(size / 2 + 1)", within: 20)
            }
        }

        @Test("A moved member rejoins, and a cluster continues after all its directories moved")
        func movedMembers() throws {
            try Cluster.runFormed { cluster in
                let (first, last) = (cluster.hosts[0], cluster.hosts[2])
                try cluster.expectCommand("holdfast kv put precious gold")
                _ = try last.stop()
                try Self.run(Self.moveDataDirectory, on: last, cluster)
                try Self.expectStartupFailure(
                    of: last, containing: "holdfast join --in-place-of h3")
                let lines = TestFile.read(last.directory + "/advice").split(separator: "\n")
                #expect(lines.count == 6 && lines.dropFirst().allSatisfy { $0.hasPrefix("hint: ") })
                let adopt = "holdfastd --config \(last.configurationPath) --adopt-data"
                try cluster.expectCommand(adopt, status: 78, prints: "also has the hosts h1, h2")
                try cluster.expectCommand(
                    adopt + " --lost h1,h2", status: 75, prints: "is running at")
                // The command exits during the handshake with the other host, which must not crash it.
                try cluster.expectCommand(
                    "for i in $(seq 150); do \(adopt) --lost h1,h2 2>/dev/null; [ $? = 75 ] || exit 1; done"
                )
                try Self.run("advised reset-data", on: last, cluster)
                try last.start()
                try cluster.expectCommand("holdfast invite > invitation")
                try cluster.retryUntilSuccess(
                    "holdfast join --in-place-of h3 < invitation", at: last)
                try cluster.waitUntilServing()

                for host in cluster.hosts { host.kill() }
                for host in cluster.hosts {
                    try Self.run(Self.moveDataDirectory, on: host, cluster)
                }
                try Self.expectStartupFailure(of: first, containing: "--adopt-data --lost h2,h3")
                try Self.run("advised adopt-data", on: first, cluster)
                try first.start()
                try cluster.waitUntilServing([first])
                try cluster.expectCommand("holdfast kv get precious", prints: "gold")
            }
        }

        @Test("The only voter of two hosts rejoins after the other host has recovered the cluster")
        func onlyVoter() throws {
            try Cluster.runFormed(.init(size: 2, leaseSeconds: 3)) { cluster in
                let (first, second) = (cluster.hosts[0], cluster.hosts[1])
                try cluster.expectCommand("holdfast kv put precious gold")
                try cluster.retryUntilSuccess(
                    "holdfast kv get precious --stale | grep gold", at: second)
                // The replica is written asynchronously.
                MonotonicClock.sleep(cluster.leaseSeconds)
                _ = try first.stop()
                try Self.run("yes | head -c 9000 > data/key", on: first, cluster)
                try Self.expectStartupFailure(of: first, containing: "holdfast recover --lost h1")
                try Self.run("advised reset-data", on: first, cluster)
                try first.start()
                try cluster.retryUntilSuccess(
                    "holdfast recover --lost h1 --name test", at: second, within: 30)
                try cluster.retryUntilSuccess(
                    "holdfast invite > invitation", at: second, within: 30)
                try cluster.retryUntilSuccess("holdfast join < invitation", within: 30)
                try cluster.expectCommand("holdfast kv get precious", prints: "gold")
            }
        }

        @Test("A host keeps its name when the hostname changes, but a clone does not inherit it")
        func hostnameChange() throws {
            try Cluster.run(.init(size: 1, leaseSeconds: 3)) { cluster in
                let host = cluster.hosts[0]
                func boot(as name: String, machineID: Character) throws {
                    let file = host.directory + "/machine-id"
                    try TestFile.write(String(repeating: machineID, count: 32) + "\n", to: file)
                    host.machineSetup = "hostname \(name); mount --bind \(file) /etc/machine-id"
                    host.killAgent()
                }
                func name() throws -> String {
                    try host.restartAgent()
                    return try host.api.send(.status).host
                }
                try host.configure("name", nil)
                try host.startGuard()
                try boot(as: "image", machineID: "a")
                #expect(try name() == "image")
                // Until the host is in a cluster, its name follows the hostname.
                try boot(as: "web1", machineID: "a")
                #expect(try name() == "web1")
                try cluster.expectCommand("holdfast init test && holdfast kv put precious gold")
                for hostname in ["web1-new", "localhost"] {
                    try boot(as: hostname, machineID: "a")
                    #expect(try name() == "web1")
                }

                try boot(as: "web2", machineID: "b")
                try Self.expectStartupFailure(of: host, containing: "if it is a clone")
                try host.configure("name", "web1")
                #expect(try name() == "web1")
                try cluster.retryUntilSuccess("holdfast kv get precious | grep gold", within: 20)
            }
        }

        @Test("The agent explains a read-only data directory and a guard left from before a reset")
        func readOnlyDirectoryAndStaleGuard() throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 3)) { cluster in
                let host = cluster.hosts[0]
                let reset = "holdfastd --config \(host.configurationPath) --reset-data"
                try cluster.expectCommand(reset, status: 75, prints: "in use by process")
                host.killAgent()
                host.machineSetup = "mount --bind -o ro \(host.dataPath) \(host.dataPath)"
                try Self.expectStartupFailure(
                    of: host, containing: "ReadWritePaths=\(host.dataPath)")
                host.machineSetup = nil
                try host.restartAgent()
                try cluster.waitUntilServing()

                // An agent outside a cluster ends an earlier session by itself if that has no runs.
                try cluster.expectCommand("holdfast run job -- sleep 1000")
                host.killAgent()
                try cluster.expectCommand(reset)
                try host.restartAgent()
                _ = try cluster.shell("holdfast init other")
                #expect(host.agent?.waitForExit(20) == .exited(78))
                #expect(TestFile.read(host.agentLog).contains("stop holdfast-guard"))
                _ = try host.stop()
                try host.start()
                try cluster.waitUntilServing()
            }
        }

        /// Starts the agent and requires it to fail with a message that contains `advice`.
        ///
        /// Saves the message for the shell function `advised`.
        private static func expectStartupFailure(of host: TestHost, containing advice: String)
            throws
        {
            let offset = TestFile.size(host.agentLog)
            try host.startAgent()
            let end = host.agent?.waitForExit(20)
            let log = TestFile.read(host.agentLog, from: offset)
            try #require(end != nil && end != .exited(0) && log.contains(advice), "\(log)")
            try TestFile.write(log, to: host.directory + "/advice")
        }

        private static func run(_ script: String, on host: TestHost, _ cluster: Cluster) throws {
            let advised = #"""
                advised() {
                    command=$(grep -oP "run '\K[^']*$1[^']*" advice | head -n 1)
                    test -n "$command" && $command
                }
                """#
            let run = try cluster.shell(
                "set -e; peer=\(TestPrograms.peer); cd \(host.directory)\n\(advised)\n\(script)",
                at: host)
            try #require(run.status == 0, "\(script): \(run.output)")
        }
    }
}
