import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Queues (C11)", .timeLimit(.minutes(20)))
    struct QueueTests {
        private func declare(_ queues: String, _ cluster: Cluster) throws {
            try cluster.expectCommand(
                "echo '{version: 1, queues: {\(queues)}}' | tee q.yaml | holdfast apply -",
                prints: "accepts tasks")
        }

        @Test("Tasks run by priority and due time, once per key, and survive a crash of all hosts")
        func orderAndDurability() throws {
            try Cluster.runFormed(.init(size: 4)) { cluster in
                let worker = cluster.hosts[3]
                try self.declare(
                    "q: {env: {A: queue, B: queue}, hosts: {require: {host: h4}}}", cluster)
                try cluster.expectCommand(
                    "holdfast get --show-env | holdfast diff - && holdfast stop q")
                for options in [
                    "b", "d --priority=-1", "e --in 1h --priority 9", "c", "a --priority 1", "b",
                    "deleted",
                ] {
                    try cluster.expectCommand(
                        "holdfast queue add q --key \(options) --env B=task --directory . -- sh -c 'printf $HOLDFAST_TASK >> order; echo $A $B'",
                        at: worker)
                }
                try cluster.expectCommand("holdfast queue delete q deleted", at: worker)
                for host in cluster.hosts { host.kill() }
                for host in cluster.hosts { try host.start() }
                try cluster.waitUntilServing()
                try cluster.expectCommand("holdfast start q")
                try cluster.retryUntilSuccess("holdfast queue show q d")
                try cluster.expectCommand("holdfast queue show q e", status: 3, prints: "due ")
                try cluster.expectCommand("holdfast queue retry q e")
                try cluster.retryUntilSuccess(
                    "holdfast queue list | grep 'q  *0  *0  *5'", at: worker)
                try cluster.expectCommand(
                    "holdfast queue add q --key a -- false", prints: "already exists (done)")
                try cluster.expectCommand("holdfast queue show q a", prints: "\nqueue task\n")
                for verb in ["start", "restart", "delete"] {
                    try cluster.expectCommand("holdfast \(verb) .queue/q/1", status: 65)
                }
                #expect(try cluster.expectCommand("cat order") == "abcde")
            }
        }

        @Test("Failed tasks are retried and then reported, and an invalid request adds no task")
        func retriesAndErrors() throws {
            try Cluster.runFormed { cluster in
                try self.declare(
                    "q: {retries: 2, backoff: 100ms, retention: 1s, on_failure: cat > \(cluster.scratch.path)/mail}, slow: {timeout: 1s}",
                    cluster)
                try cluster.expectCommand(
                    "holdfast queue add q --key a --directory . -- sh -c 'echo attempt $HOLDFAST_ATTEMPT; test -e fixed'"
                )
                try cluster.expectCommand("holdfast queue add slow --key a -- sleep 1000")
                try cluster.retryUntilSuccess(
                    "grep 'queue list q --failed' mail && ! holdfast queue list slow --failed")
                try cluster.expectCommand(
                    "cat mail", prints: "task 'a' failed: exited with status 1", "attempt 3")
                try cluster.expectCommand(
                    "holdfast ps --failed", status: 1, prints: "exited with status 1", "timed out")
                try cluster.expectCommand(
                    "touch fixed; holdfast queue retry q --failed", prints: "1 task")
                try cluster.retryUntilSuccess("holdfast queue show q a; [ $? = 4 ]")

                try cluster.expectCommand(
                    "holdfast queue add new -- echo $(printf %040000d 0)", status: 65,
                    prints: "limits are 32768 bytes", "nothing was added")
                try cluster.expectCommand("holdfast queue add a/b -- id", status: 65)
                try cluster.expectCommand(
                    "holdfast run q -- id", status: 65, prints: "in use by a queue")
                try cluster.expectCommand(
                    "holdfast queue add new --create --key a --directory . -- sh -c 'echo $$ > pid; exec sleep 1000'",
                    prints: "created queue")
                try cluster.retryUntilSuccess("test -s pid")
                try cluster.expectCommand(
                    "holdfast queue retry new a", status: 1, prints: "the task is running")
                try cluster.expectCommand("holdfast lock .queue/new/2 -- true", status: 65)
                try cluster.expectCommand("holdfast delete new", prints: "tasks are kept")
                try cluster.expectCommand(
                    "holdfast queue add new -- id", status: 65, prints: "still has tasks")
                try cluster.expectCommand("holdfast queue delete new a")
                try cluster.retryUntilSuccess("holdfast queue show new a; [ $? = 4 ]")
                try cluster.expectCommand("kill -0 $(cat pid)", status: 1)
            }
        }

        @Test(
            "A task that is lost with its host runs again, or is held if delivery is at most once")
        func taskLostWithHost() throws {
            try Cluster.runFormed { cluster in
                let placement = "hosts: {require: {host: h1}}"
                try self.declare(
                    "again: {\(placement)}, once: {delivery: at most once, \(placement)}", cluster)
                for queue in ["again", "once"] {
                    try cluster.expectCommand(
                        "holdfast queue add \(queue) --key a --directory . -- sh -c 'echo $HOLDFAST_TOKEN >> $HOLDFAST_QUEUE; [ $HOLDFAST_ATTEMPT = 2 ] || sleep 1000'"
                    )
                    try cluster.retryUntilSuccess("test -s \(queue)")
                }
                cluster.hosts[0].kill()
                try cluster.retryUntilSuccess(
                    "holdfast queue show once a -n 0 | grep 'a  held'", at: cluster.hosts[1])
                try cluster.crash(cluster.hosts[0])
                try cluster.retryUntilSuccess("holdfast queue show again a")
                try cluster.expectCommand("[ $(wc -l < once) = 1 ] && holdfast queue retry once a")
                try cluster.retryUntilSuccess("holdfast queue show once a")
                try cluster.expectCommand(
                    "sort -cnu once && sort -cnu again && cat once again | wc -l", prints: "4")
            }
        }

        @Test(
            """
            A task that keeps crashing its host is held with an alert, and the advice releases \
            it
            """)
        func poisonTask() throws {
            try Cluster.runFormed { cluster in
                try self.declare(
                    "q: {lost_retries: 1, lost_backoff: 100ms, on_failure: cat > \(cluster.scratch.path)/mail}",
                    cluster)
                try cluster.expectCommand(
                    "holdfast queue add q --key pill --directory . -- sh -c 'echo $HOLDFAST_HOST >> runs; test -e fixed || sleep 1000'"
                )
                // The first run ends in a graceful shutdown, which does not count as a lost run.
                for run in 1...3 {
                    try cluster.retryUntilSuccess("[ $(cat runs | wc -l) = \(run) ]")
                    let name = try cluster.expectCommand("tail -n 1 runs | tr -d '\\n'")
                    let host = try #require(cluster.hosts.first { $0.name == name })
                    if run == 1 { _ = try host.stop() }
                    try cluster.crash(host)
                }
                let advice = "holdfast queue retry q pill"
                try cluster.retryUntilSuccess("grep \"2 runs were lost.*\(advice)\" mail")
                try cluster.expectCommand(
                    "holdfast ps --failed", status: 1, prints: "a task is held",
                    "holdfast queue list q --failed")
                try cluster.expectCommand("holdfast queue list q", prints: "held", advice)
                try cluster.expectCommand(
                    "holdfast queue show q pill -n 0", status: 1, prints: advice)
                try cluster.expectCommand("[ $(wc -l < runs) = 3 ] && touch fixed && \(advice)")
                try cluster.retryUntilSuccess("holdfast queue show q pill -n 0")
            }
        }

        /// `HOLDFAST_TASKS` sets the number of tasks.
        ///
        /// The default is 600, and 10,000 take several minutes.
        @Test("Every task completes and never overlaps itself while hosts are killed at random")
        func tasksSurviveRandomCrashes() throws {
            let count = getenv("HOLDFAST_TASKS").flatMap { Int(String(cString: $0)) } ?? 600
            try Cluster.runFormed { cluster in
                try self.declare(
                    "q: {concurrency: 8, retries: 9, lost_retries: 1000, backoff: 0s, on_quorum_loss: kill}",
                    cluster)
                try cluster.expectCommand("mkdir -m 777 locks; holdfast stop q")
                let (queue, directory, clients) = (
                    try Key("q"), cluster.scratch.path, cluster.hosts.map(\.api)
                )
                let script =
                    "exec 9> locks/$HOLDFAST_TASK; flock -n 9 || touch twice; echo $HOLDFAST_TASK $HOLDFAST_TOKEN >> runs; exec sleep 0.05"
                _ = ThreadGroup(6) { thread in
                    for number in stride(from: thread, to: count, by: 6) {
                        var task = TaskRequest(command: ["sh", "-c", script])
                        (task.key, task.directory) = ("\(number)", directory)
                        _ = (0..<5).first { _ in
                            (try? clients[thread % 3].send(
                                EndpointRequest(.addTask, queue.text, body: task))) != nil
                        }
                    }
                }.join()
                try cluster.expectCommand("holdfast start q")
                var kills = 0
                var generator = TestRandom()
                let start = MonotonicClock.now()
                try MonotonicClock.wait(1000, every: 1.5, until: "all to be done") {
                    let done = (try? clients[0].send(.listQueues))?.queues.first?.done ?? 0
                    guard done < count, done > kills * 150,
                        let host = cluster.hosts.randomElement(using: &generator)
                    else { return done == count }
                    kills += 1
                    try cluster.crash(
                        host, for: .random(in: 0...cluster.leaseSeconds, using: &generator))
                    return false
                }
                let runs = TestFile.read(directory + "/runs").split(separator: "\n").map {
                    $0.split(separator: " ").compactMap { Int($0) }
                }
                TimingReport.record(
                    "\(count) tasks in \(runs.count) runs, \(kills) hosts killed",
                    MonotonicClock.now() - start)
                let tokens = Dictionary(grouping: runs) { "\($0[0])" }.mapValues {
                    $0.map { $0[1] }
                }
                #expect(
                    tokens.count == count && kills > 0 && !TestFile.exists(directory + "/twice"))
                try clients[0].forEachPage(of: EndpointRequest(.listTasks, queue.text)) { tasks in
                    for task in tasks {
                        let (seen, known) = (tokens[task.id] ?? [], task.runs.map { Int($0.token) })
                        #expect(
                            seen == known.filter(seen.contains) && known == Set(known).sorted()
                                && seen.last == known.last)
                        #expect(
                            task.runs.dropLast().allSatisfy {
                                $0.interrupted == true || $0.failed == true
                            })
                    }
                }
            }
        }

        @Test("A task added with --again starts at attempt 1, with a higher token and no expiry")
        func replacedTaskStartsAfresh() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try self.declare("q: {retention: 3s}", cluster)
                try cluster.expectCommand(
                    """
                    set -e
                    for delay in 1ms 5s; do
                        holdfast queue add q --key a --again --in $delay --directory . -- \\
                            sh -c 'echo $HOLDFAST_ATTEMPT >> attempts; echo $HOLDFAST_TOKEN >> tokens'
                        holdfast queue wait q a --timeout 30s
                    done
                    sort --check --numeric-sort --unique tokens
                    echo attempts: $(cat attempts)
                    """, prints: "attempts: 1 1")
            }
        }

        @Test("A pause and a rate limit outlast the dispatcher's host, and a non-voter can wait")
        func pacingSurvivesFailover() throws {
            try Cluster.runFormed(.init(size: 4)) { cluster in
                let worker = cluster.hosts[3]
                try self.declare("q: {concurrency: 4, rate_limit: 3/1h}", cluster)
                func add(_ keys: String) throws {
                    try cluster.expectCommand(
                        "for key in \(keys); do holdfast queue add q --key $key --directory . -- sh -c 'echo >> runs'; done",
                        at: worker)
                }
                try add("a b")
                try cluster.expectCommand("holdfast queue wait q", at: worker, prints: "2 done")
                try cluster.expectCommand("holdfast pause q && holdfast apply q.yaml")
                try add("c d e")
                cluster.hosts[0].kill()
                try cluster.retryUntilSuccess(
                    "holdfast queue show q | grep 'paused until resumed'", at: worker)
                try cluster.expectCommand(
                    "holdfast queue wait q c --timeout 5s", at: worker, status: 3)
                try cluster.expectCommand(
                    "holdfast pause q --for 1s && holdfast queue wait q c", at: worker)
                try cluster.expectCommand(
                    "holdfast queue wait q --timeout 2s", at: worker, status: 3,
                    prints: "2 pending", "rate limit 3/1h reached")
                try cluster.expectCommand("[ $(wc -l < runs) = 3 ]", at: worker)
            }
        }

        @Test("Dependent tasks keep their order across a failure, a retry and a failover (C28)")
        func dependenciesSurviveFailover() throws {
            try Cluster.runFormed(.init(size: 4)) { cluster in
                let worker = cluster.hosts[3]
                try self.declare("q: {concurrency: 4, hosts: {require: {host: h4}}}", cluster)
                for options in ["a --in 1h", "b --after a", "c --after a --after b --priority 9"] {
                    try cluster.expectCommand(
                        "holdfast queue add q --key \(options) --directory . -- sh -c 'sleep 1; printf $HOLDFAST_TASK >> order; test -e fixed'",
                        at: worker)
                }
                try cluster.expectCommand(
                    "holdfast queue retry q a && holdfast queue wait q c", at: worker, status: 1,
                    prints: "waiting for a, b; blocked because task 'a' has failed")
                try cluster.expectCommand(
                    "holdfast queue wait q", at: worker, status: 1, prints: "2 tasks are blocked")
                try cluster.expectCommand(
                    "holdfast queue retry q b", at: worker, prints: "task b is still waiting for a")
                try cluster.expectCommand(
                    "holdfast queue add new --create --after a -- id", status: 4,
                    prints: "the dependency 'a' was never added")
                try cluster.expectCommand(
                    "holdfast queue add new --after a -- id", status: 4, prints: "pass --create")
                try cluster.expectCommand("touch fixed && holdfast queue retry q a", at: worker)
                cluster.hosts[0].kill()
                try cluster.retryUntilSuccess("holdfast queue wait q c --timeout 5s", at: worker)
                #expect(try cluster.expectCommand("cat order", at: worker) == "aabc")
            }
        }

        @Test(
            "P8: A wait for all tasks includes a task that was added during a partition",
            .enabled(if: Privileges.canCreateNetworkNamespaces))
        func waitAfterPartition() throws {
            try Cluster.runFormed(.init(isNetworked: true)) { cluster in
                let stale = cluster.hosts[2]
                try self.declare("q: {}", cluster)
                try cluster.expectCommand("holdfast queue wait q", at: stale, prints: "0 pending")
                try cluster.network.isolate([stale.name])
                // The other hosts stop sending to a host that is down, so it misses the task.
                try MonotonicClock.wait(60, until: "h3 to be down") {
                    try cluster.hosts[0].api.send(.listHosts).hosts.contains { $0.state == .down }
                }
                try cluster.expectCommand("holdfast queue add q --in 1h -- true")
                try cluster.network.heal()
                let status = try MonotonicClock.wait(60, for: "a result of the wait") {
                    let result = try cluster.shell("holdfast queue wait q --timeout 2s", at: stale)
                    return [0, 3].contains(result.status) ? result.status : nil
                }
                #expect(status == 3)
            }
        }

        @Test("Tasks restored from a backup are held until they are retried")
        func restoredTasksAreHeld() throws {
            try Cluster.run(.init(size: 2)) { cluster in
                let (old, new) = (try cluster.startUnjoined(), cluster.hosts[1])
                try cluster.waitUntilServing([old])
                try cluster.expectCommand(
                    "for key in a b; do holdfast queue add q --create --key $key --directory . -- sh -c 'touch begun; test -e b || sleep 1000'; done"
                )
                try cluster.retryUntilSuccess("test -e begun && holdfast backup b")
                old.kill()
                try cluster.expectCommand(
                    "holdfast init new --from b", at: new, prints: "2 unfinished tasks will be held"
                )
                try cluster.expectCommand("holdfast recover --name new", at: new)
                try cluster.retryUntilSuccess(
                    "holdfast queue list | grep -E 'q( +0){4} +2'", at: new)
                try cluster.expectCommand(
                    "holdfast queue retry q --state held", at: new, prints: "2 tasks")
                try cluster.retryUntilSuccess(
                    "holdfast queue show q a --json && holdfast queue show q b",
                    at: new)
            }
        }
    }
}
