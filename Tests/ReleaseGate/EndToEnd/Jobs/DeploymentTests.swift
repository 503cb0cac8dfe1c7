import Glibc
import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Deployments of migrations and pools", .timeLimit(.minutes(3)))
    struct DeploymentTests {
        private static func write(_ jobs: String, _ cluster: Cluster) throws {
            try cluster.expectCommand("cat > jobs.yaml <<'END'\nversion: 1\njobs:\n\(jobs)\nEND")
        }

        @Test(
            "C17: After a failed migration, the old revisions restart, and a rollback repeats nothing"
        )
        func failedMigration() throws {
            try Cluster.runFormed { cluster in
                let log = cluster.scratch.path + "/migrations"
                func release(_ version: Int, exit status: Int) throws {
                    try Self.write(
                        """
                          migrate: {shell: 'sleep 1; echo \(version) >> \(log); exit \(status)', restart: never}
                          api: {command: [sleep, '1000'], depends_on: migrate}
                          web: {command: [sleep, '100\(version)'], depends_on: api}
                          report: {shell: echo \(version), depends_on: migrate, schedule: {every: 30d}}
                        """, cluster)
                }
                try release(1, exit: 0)
                try cluster.expectCommand(
                    ": > migrations; chmod 666 migrations; holdfast apply jobs.yaml")
                let web = try cluster.waitUntilRunning("web")
                try release(2, exit: 1)
                for _ in 0..<2 {
                    try cluster.expectCommand(
                        "holdfast apply jobs.yaml", status: 1, prints: "deferred",
                        "2 jobs were not applied")
                }
                #expect(try cluster.waitUntilRunning("web").token == web.token)
                try cluster.expectCommand(
                    "holdfast move api && holdfast restart api web && holdfast run-now report --wait"
                )
                try cluster.expectCommand("holdfast undo migrate", prints: "is not run again")
                try release(3, exit: 1)
                try cluster.expectCommand(
                    "holdfast apply jobs.yaml --auto-revert", status: 1, prints: "reverted")
                try cluster.expectCommand("holdfast ps --failed")
                for version in [4, 1] {
                    try release(version, exit: 0)
                    try cluster.expectCommand(
                        "holdfast apply jobs.yaml && holdfast get web", prints: "100\(version)")
                }
                try cluster.expectCommand("echo $(cat migrations).", prints: "1 2 2 3 4 1.")
                try release(5, exit: 0)
                try cluster.expectCommand(
                    "sed -i \"s/sleep, '1005'/'false'/\" jobs.yaml; holdfast apply jobs.yaml --auto-revert 2>&1",
                    status: 1, prints: "migrate has run, which no revert takes back")
            }
        }

        @Test("A pool changes one instance at a time, stops at a failure, and loses its surplus")
        func pool() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                func release(_ script: String, instances: Int) throws {
                    try Self.write("  w@: {shell: '\(script)', instances: \(instances)}", cluster)
                }
                let apply = "holdfast apply jobs.yaml --min-healthy-time 1s"
                let service = "test -e \(cluster.scratch.path)/bad && exit 1; exec sleep 1000"
                try release(service, instances: 3)
                try cluster.expectCommand(apply)
                let second = try cluster.waitUntilRunning("w@2")
                try release("sleep 0.2; exit 1", instances: 3)
                for _ in 0..<2 {
                    try cluster.expectCommand(apply, status: 1, prints: "because w@1 has failed")
                }
                try cluster.expectCommand(
                    "holdfast undo w@", prints: "w@2 keeps revision")
                try cluster.expectCommand(
                    "touch bad; HOLDFAST_MIN_HEALTHY_TIME=1s holdfast restart w@ --timeout 3s || echo status $?",
                    prints: "did not restart w@2, w@3")
                #expect(try cluster.waitUntilRunning("w@2").token == second.token)
                try cluster.expectCommand(
                    "rm bad; holdfast restart 'w*'", prints: "w@1 h1", "w@3 h1")
                try cluster.expectCommand("holdfast stop w@1 nope", status: 4)
                try cluster.expectCommand("holdfast stop w@ && holdfast start w@", prints: "w@2 h1")
                try cluster.expectCommand("holdfast signal w@1 w@3 CONT", prints: "w@3 h1")
                try release(service, instances: 1)
                try cluster.expectCommand(
                    "holdfast diff jobs.yaml", status: 2, prints: "w@3  (deleted)")
                try cluster.expectCommand(apply, prints: "2 jobs deleted")
            }
        }

        @Test(
            "A late failure stops the rollout of a pool, and undo spares the instances that it did not reach"
        )
        func partialRollout() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                func release(_ shell: String) throws {
                    try TestFile.write(
                        "version: 1\njobs: {x@: {shell: '\(shell)', instances: 3}}\n",
                        to: cluster.scratch.path + "/jobs.yaml")
                }
                let (apply, path) = (
                    "holdfast apply jobs.yaml --min-healthy-time", cluster.scratch.path
                )
                for seconds in [901, 902] {
                    try release("exec sleep \(seconds).%i")
                    try cluster.expectCommand("\(apply) 1s")
                }
                // The first instance fails as soon as the second one has started.
                try release(
                    "cd \(path); mkdir first || { touch second; exec sleep 903; }; "
                        + "until test -e second; do sleep 0.1; done; exit 1")
                try cluster.expectCommand(
                    "\(apply) 2s", status: 1, prints: "not applied, because x@1 has failed")
                try cluster.expectCommand("holdfast get x@3", prints: "sleep 902")
                try cluster.expectCommand("holdfast undo x@ --to 2")

                try release("exec sleep 904.%i")
                try cluster.expectCommand(
                    """
                    \(apply) 1h & until holdfast get x@1 | grep -q 904; do sleep 0.1; done
                    kill $!; until holdfast whereis x@1; do sleep 0.1; done
                    holdfast undo x@ && test $(holdfast get x@ | grep -c 'sleep 902') = 3
                    """, prints: "x@3 keeps revision")
            }
        }

        @Test(
            "C34: A pool keeps serving and ends on one release, whatever is killed during its deployment",
            .timeLimit(.minutes(8)))
        func interruptedDeployments() throws {
            try Cluster.runFormed(.init(hasPorts: true)) { cluster in
                let (peer, ports) = (TestPrograms.peer, Int.random(in: 1000..<1199))
                func release(_ name: String, isGood: Bool) throws {
                    let shell = "sleep 0.3; " + (isGood ? "exec \(peer) serve" : "exit 1")
                    try Self.write(
                        "  w@: {shell: '\(shell) # \(name)', instances: 3, port: \(ports)%i, "
                            + "hosts: {spread: host}}",
                        cluster)
                }
                let apply = "holdfast apply jobs.yaml --auto-revert --min-healthy-time 1s"
                try release("first", isGood: true)
                try cluster.expectCommand(apply)
                // Like a load balancer, the client tries each instance on each host. It starts no program,
                // because that can take longer than its timeout.
                let client = try cluster.startShell(
                    """
                    for round in $(seq 5000); do
                        test -e enough -a $round -gt 51 && break
                        for target in 127.0.0.{1,2,3}/\(ports){1,2,3} none; do
                            test "$target" = none && { echo "failed with $(tail -n 1 jobs.yaml)"; break; }
                            read -r -t 0.5 token 2> /dev/null < /dev/tcp/$target && { echo ok; break; }
                        done
                        sleep 0.1
                    done
                    """, output: "client.log")
                defer { client.kill() }

                let (controller, accepting, observer) = (
                    cluster.hosts[0], cluster.hosts[1], cluster.hosts[2]
                )
                var good = "first"
                for victim in ["command", "agent", "controller"] {
                    for isGood in [true, false] {
                        let name = "\(isGood ? "good" : "bad")-\(victim)"
                        try release(name, isGood: isGood)
                        let command = try cluster.startShell(
                            "exec \(apply)", at: accepting, output: name)
                        defer { command.kill() }
                        try cluster.retryUntilSuccess(
                            "holdfast events | grep -q 'deployment .*in progress' && holdfast get w@ | grep \(name)",
                            at: observer)
                        switch victim {
                        case "command": command.kill()
                        case "agent": try accepting.restartAgent()
                        default: controller.kill()
                        }
                        if isGood { good = name }
                        try cluster.retryUntilSuccess(
                            "! holdfast status | grep '^deployment' && test $(holdfast get w@ | grep -c \(good)) = 3",
                            at: observer, within: 90)
                        for index in 1...3 {
                            _ = try cluster.waitUntilRunning("w@\(index)", at: observer)
                        }
                        guard victim != "command" else { continue }
                        let output = TestFile.read(cluster.scratch.path + "/" + name)
                        #expect(command.waitForExit(20) == .exited(isGood ? 0 : 1), "\(output)")
                        if victim == "controller" { try controller.start() }
                        try cluster.waitUntilServing(within: 60)
                    }
                }
                try cluster.expectCommand("touch enough; ! holdfast status | grep releases")
                #expect(client.waitForExit(20) == .exited(0))
                let answers = TestFile.read(cluster.scratch.path + "/client.log").split(
                    separator: "\n")
                #expect(answers.count > 50 && Set(answers) == ["ok"], "\(Set(answers))")
            }
        }

        @Test("C35: A deployment sees the end of a migration, and keeps its database until then")
        func slowMigration() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                func release(database: Int, _ script: String) throws {
                    try Self.write(
                        """
                          db: {command: [sleep, '100\(database)']}
                          migrate: {shell: '\(script)', restart: never, depends_on: db}
                          web: {command: [sleep, '1000'], depends_on: migrate}
                        """, cluster)
                }
                let apply = "holdfast apply jobs.yaml --min-healthy-time 500ms"
                try release(database: 1, "true")
                try cluster.expectCommand(apply)
                try release(database: 1, "sleep 3; exit 1")
                try cluster.expectCommand(apply, status: 1, prints: "did not succeed")
                try release(database: 1, "sleep 1000")
                try cluster.expectCommand(apply + " --no-wait")
                let runs = try ["db", "migrate"].map { try cluster.waitUntilRunning($0) }
                try release(database: 2, "true")
                try cluster.expectCommand(
                    apply + " --timeout 2s", status: 1,
                    prints: "its dependent migrate is still running")
                #expect(try cluster.waitUntilRunning("db").token == runs[0].token)
            }
        }

        @Test(
            "C36: A release that no instance has run for its healthy time fails, and spares the pool"
        )
        func unprovenRelease() throws {
            try Cluster.runFormed { cluster in
                let placement = "hosts: {require: {host: h%i}}"
                try Self.write("  w@: {shell: sleep 1000, instances: 2, \(placement)}", cluster)
                try cluster.expectCommand("holdfast apply jobs.yaml")
                let run = try cluster.waitUntilRunning("w@2")
                try Self.write(
                    "  w@: {shell: exit 0, restart: {delay: 2s}, instances: 2, \(placement)}",
                    cluster)
                try cluster.expectCommand(
                    "holdfast apply jobs.yaml --auto-revert --min-healthy-time 3s", status: 1,
                    prints: "unlike the other instances")
                cluster.hosts[0].kill()
                let other = cluster.hosts[1]
                try cluster.retryUntilSuccess("holdfast ps | grep 'no available host'", at: other)
                try Self.write("  w@: {shell: sleep 1001, instances: 1, \(placement)}", cluster)
                try cluster.expectCommand(
                    "holdfast apply jobs.yaml --timeout 2s", at: other, status: 1)
                #expect(try cluster.waitUntilRunning("w@2", at: other).token == run.token)
            }
        }

        @Test("C36: A change that no host could run leaves the service running")
        func changeWithoutHost() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                try Self.write("  w: {command: [sleep, '1000']}", cluster)
                try cluster.expectCommand("holdfast apply jobs.yaml")
                let run = try cluster.waitUntilRunning("w")
                try Self.write(
                    "  w: {command: [sleep, '1000'], hosts: {require: {zone: moon}}}", cluster)
                try cluster.expectCommand(
                    "holdfast diff jobs.yaml 2>&1", status: 2, prints: "cannot apply", "zone=moon")
                try cluster.expectCommand(
                    "holdfast apply jobs.yaml", status: 65, prints: "zone=moon")
                #expect(try cluster.waitUntilRunning("w").token == run.token)
            }
        }

        @Test("C33: Fifty simultaneous applies of different files succeed, on every host")
        func simultaneousApplies() throws {
            try Cluster.runFormed { cluster in
                let sockets = cluster.hosts.map(\.socket).joined(separator: " ")
                try cluster.expectCommand(
                    """
                    sockets=(\(sockets))
                    for n in $(seq 50); do
                        echo "{version: 1, jobs: {job$n: {command: [sleep, '1000']}}}" > $n.yaml
                        holdfast apply $n.yaml --min-healthy-time 1s --socket ${sockets[n % 3]} > $n.log 2>&1 &
                        pids[n]=$!
                    done
                    for n in $(seq 50); do wait ${pids[n]} || { cat $n.log; failed=1; }; done
                    test -z "$failed" && test $(holdfast ps | grep -c ' running ') = 50
                    """)
            }
        }

        @Test("An open deployment, a failed one and a mixed pool are reported everywhere")
        func visibility() throws {
            try Cluster.run(.init(size: 1)) { cluster in
                let http = "127.0.0.1:\(try FreePorts.find(1)[0])"
                try cluster.hosts[0].configure("http", http)
                try cluster.start()
                func release(_ shell: String) throws {
                    try Self.write(
                        """
                          w@: {shell: '\(shell)', instances: 2}
                        cluster_alerts: {on_failure: 'cat >> \(cluster.scratch.path)/mail'}
                        """, cluster)
                }
                try release("exec sleep 901")
                try cluster.expectCommand(
                    ": > mail; chmod 666 mail; holdfast apply jobs.yaml --min-healthy-time 0s")
                try release("until test -e \(cluster.scratch.path)/bad; do sleep 0.1; done; exit 1")
                let command = try cluster.startShell(
                    "exec holdfast apply jobs.yaml --min-healthy-time 1h", output: "apply.log")
                defer { command.kill() }
                try cluster.retryUntilSuccess("holdfast status | grep 'w@1 to stay ready'")
                command.signal(SIGINT)
                #expect(command.waitForExit(10) != nil)
                try cluster.expectCommand(
                    "cat apply.log", prints: "deployment 2 continues", "holdfast undo w@")
                for view in ["ps", "events", "status"].map({ "holdfast \($0)" }) + [
                    "curl -s http://\(http)/metrics"
                ] {
                    try cluster.expectCommand(view + "; true", prints: "w@1 to stay ready")
                }
                try cluster.expectCommand("holdfast restart w@", status: 1, prints: "deployment 2")

                try cluster.retryUntilSuccess("touch bad; grep 'deployment 2.*has failed' mail")
                for view in ["ps", "events", "status"] {
                    try cluster.expectCommand(
                        "holdfast \(view); true", prints: "different releases")
                }
                try cluster.expectCommand(
                    "curl -s http://\(http)/metrics", prints: "holdfast_pools_mixed 1")
                try cluster.expectCommand(
                    "holdfast undo w@ --min-healthy-time 0s && ! holdfast status | grep releases")
            }
        }

        @Test(
            "C17: 'why' explains a tick that has waited for a scheduled dependency, or was missed")
        func scheduledDependency() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                try cluster.apply(
                    """
                      backup: {shell: 'sleep 1; test ! -e \(cluster.scratch.path)/bad', schedule: {every: 4s}}
                      prune: {command: ['true'], depends_on: backup, schedule: {every: 4s}}
                    """)
                try cluster.retryUntilSuccess(
                    "holdfast why prune | grep 'had waited for backup'", within: 20)
                try cluster.retryUntilSuccess(
                    "touch bad; holdfast why prune | grep 'missed.*the tick of backup.*failed'",
                    within: 20)
            }
        }

        @Test(
            "C9: A drain is named while it holds work back, and does not if the other hosts are down"
        )
        func lastResort() throws {
            try Cluster.runFormed { cluster in
                try cluster.expectCommand(
                    "holdfast drain h1 && holdfast drain h2 && holdfast drain h3",
                    prints: "No other host")
                try cluster.apply("  tick: {command: ['true'], schedule: {every: 2s}}")
                try cluster.retryUntilSuccess("holdfast history tick | grep drained", within: 20)
                try cluster.expectCommand(
                    "holdfast ps; holdfast status; true", prints: "hosts that are up are drained",
                    "holdfast undrain h1")
                try cluster.expectCommand(
                    "holdfast lock a -- true || echo refused", prints: "refused")
                cluster.hosts[2].guardProcess?.signal(15)
                try cluster.expectCommand("holdfast undrain h3")
                try cluster.retryUntilSuccess(
                    "holdfast history tick | grep -E ' h[12] '", within: 30)
                try cluster.retryUntilSuccess("holdfast lock a -- true", within: 10)
            }
        }
    }
}
