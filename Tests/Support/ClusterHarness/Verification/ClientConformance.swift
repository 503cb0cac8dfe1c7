import Glibc
import TestSupport
import Testing

/// The scenarios that every client library must pass against real hosts.
///
/// An actor is a small program in the client's language, from `Tests/Support/Conformance`. It runs
/// the step in its arguments, prints `error KIND MESSAGE` if that fails, and then prints `end`. It
/// keeps running afterwards, so that its exit cannot release a lock.
///
/// - `count NAME FILE` locks ten times in each of two threads, and logs the tokens to the file.
/// - `hold NAME SECONDS FILE [OPTION]` prints `held TOKEN`, and holds the lock until the file exists
///   or the lock is lost. It then prints `released` or `lost`. With `child` it starts a process, with
///   `permits` the lock has two, and with `lead` it resigns at a drain. With `notify` it is never
///   killed, and with `notify-deaf` it also never releases a lost lock.
/// - `run KEY PROGRAM FIELD SECONDS` runs a job whose field is 8123 in ten threads, each of which prints
///   `process HOST PID TOKEN`. `remove KEY` stops and deletes it.
/// - `connect KEY` prints `answer TEXT`, or `error Reset` if the answer is cut.
///   `tally TEMPLATE TRACE FILE` connects to four keys of the template
///   until the file exists, and logs each answer.
/// - `effects NAME TRACE FILE` adds tasks until the file exists, and logs the argument and the outcome of each.
/// - `repeat VERB COUNT SIZE` repeats `put`, `get` or `lock` for the benchmark.
/// - `states` prints the values under `s/`, and the states of their watch.
/// - `values`, `basics`, `watch`, `lead VALUE FILE`, `observe`, `task ARGUMENT` and `job` use the other
///   functions of a client.
struct ClientConformance {
    /// A running actor.
    private struct Actor {
        let process: ChildProcess
        let output: String

        var lines: [String] { TestFile.read(self.output).split(separator: "\n").map(String.init) }

        /// Waits for a line that begins with `prefix`, and returns the rest of it.
        @discardableResult
        func wait(for prefix: String) throws -> String {
            try MonotonicClock.wait(90, for: "an actor to print '\(prefix)'") {
                let (isAlive, lines) = (self.process.isAlive, self.lines)
                if let line = lines.first(where: { $0.hasPrefix(prefix) }) {
                    return String(line.dropFirst(prefix.count))
                }
                guard isAlive, !lines.contains("end") else {
                    throw HarnessError("an actor ended without printing '\(prefix)': \(lines)")
                }
                return nil
            }
        }

        func number(after word: String) throws -> Int32 {
            try #require(Int32(self.wait(for: word + " ")))
        }

        /// Makes the actor release its lock.
        func stop() throws { try TestFile.write("", to: self.output + ".stop") }
    }

    private let cluster: Cluster
    private let command: [String]
    /// The user of the actors, who has only grants, or `nil` if the test cannot change users.
    var account: TestAccount? = Privileges.canChangeUser ? .nobody : nil

    /// Runs the scenarios for the actor that `command` starts.
    ///
    /// The Swift library's other functions have their own tests, so its actor has only locks, `states` and `run`.
    static func run(_ command: [String], onlyLocks: Bool = false) throws {
        // These deadlines leave seconds for an agent to restart, and for a holder to react.
        let options = Cluster.Options(
            leaseSeconds: 16,
            leaseSettings: [
                "heartbeat: 1s", "soft: 8s", "fence: 12s", "wake_up: 2s", "kill: 1500ms",
            ],
            isNetworked: Privileges.canCreateNetworkNamespaces)
        try Cluster.run(options) { cluster in
            let access = """
                {others: nothing, grants: [{user: bin, locks: [service]}, {user: nobody, \
                buckets: {app: write}, queues: [tasks], sequences: [orders], locks: [app/*], \
                jobs: [counter@*]}]}
                """
            for host in cluster.hosts { try host.configure("access", access) }
            try cluster.start()
            let suite = ClientConformance(cluster: cluster, command: command)
            try suite.contention()
            try suite.refusals()
            try suite.agentRestart()
            try suite.childProcess()
            try suite.semaphore()
            try suite.warnings()
            try suite.forwardedSocket()
            if Self.runs("container", if: Privileges.canCreatePIDNamespaces) {
                try suite.container()
            }
            if !onlyLocks {
                try suite.values()
                try suite.election()
                try suite.tasksAndJobs()
                try suite.sharedKeys(hasPartition: options.isNetworked)
            }
            try suite.laterAgent(onlyLocks: onlyLocks)
            if Self.runs("partition", if: options.isNetworked) { try suite.partition() }
            try suite.silentAgent()
        }
        // The actors must reach the ports of their hosts, so these have no network namespaces.
        try Cluster.runFormed(.init(hasPorts: true)) { cluster in
            try ClientConformance(cluster: cluster, command: command, account: nil).singleProcess()
        }
    }

    /// Returns `isPossible`, and reports a scenario that is not like a skipped test.
    private static func runs(_ scenario: String, if isPossible: Bool) -> Bool {
        let line = "- Test \"Client scenario: \(scenario)\" skipped: requires namespaces\n"
        if !isPossible { write(STDERR_FILENO, line, line.utf8.count) }
        return isPossible
    }

    /// Starts an actor on the host with this index.
    ///
    /// `STOP` stands for the file that stops it.
    private func start(
        _ step: String, at index: Int = 0, prefix: [String] = [], socket: String? = nil
    )
        throws -> Actor
    {
        let host = self.cluster.hosts[index]
        let output = self.cluster.scratch.path + "/actor.\(UInt64.random(in: 0...UInt64.max))"
        let words = step.split(separator: " ").map { $0 == "STOP" ? output + ".stop" : String($0) }
        let process = try ChildProcess(
            prefix + (self.account?.commandPrefix ?? []) + self.command + words, output: output,
            environment: ["HOLDFAST_SOCKET=\(socket ?? host.socket)"])
        return Actor(process: process, output: output)
    }

    private func waitForWaiter(of name: String) throws {
        try MonotonicClock.wait(60, until: "a process to wait for '\(name)'") {
            (try? self.cluster.whereis(name, at: self.cluster.hosts[0]))?.lock?.waiters.count == 1
        }
    }

    private func contention() throws {
        let trace = self.cluster.scratch.path + "/trace"
        try TestFile.write("", to: trace)
        chmod(trace, 0o666)
        let actors = try (0..<3).map { try self.start("count app/count \(trace)", at: $0) }
        for actor in actors { try actor.wait(for: "end") }
        let lines = TestFile.read(trace).split(separator: "\n").map(String.init)
        let tokens = Set(lines.compactMap { UInt64($0.dropFirst("enter ".count)) }).sorted()
        #expect(tokens.count == 60)
        #expect(lines == tokens.flatMap { ["enter \($0)", "leave \($0)"] })
    }

    private func refusals() throws {
        let holder = try self.start("hold app/busy 60 STOP")
        try holder.wait(for: "held")
        let late = try ["0", "0.5"].map { try self.start("hold app/busy \($0) STOP", at: 1) }
        for actor in late { try actor.wait(for: "error Busy") }
        try holder.stop()
        try holder.wait(for: "released")
        // The requests that timed out must not get the lock now.
        try self.start("hold app/busy 60 STOP", at: 2).wait(for: "held")
        try self.start("hold app/busy 60 STOP", socket: "/nonexistent").wait(
            for: "error Unreachable")
        guard self.account != nil else { return }
        let denial = try self.start("hold other 60 STOP").wait(for: "error PermissionDenied")
        #expect(denial.contains("{user: nobody, locks: [other]}"))
        try self.start("run app/job /bin/true port 60").wait(for: "error PermissionDenied")
    }

    /// Lets 30 callers ask for the process of one key at once, before and after the loss of its host.
    private func singleProcess() throws {
        let (program, starts) = (
            self.cluster.scratch.path + "/worker", self.cluster.scratch.path + "/starts"
        )
        try TestFile.write(
            """
            #!/usr/bin/python3 -S
            import os, socket
            print(os.getpid(), file=open("\(starts)", "a"), flush=True)
            server = socket.create_server(("127.0.0.1", int(os.environ["PORT"])))
            while True:
                try: server.accept()[0].sendall(b"%d" % os.getpid())
                except OSError: pass
            """, to: program)
        chmod(program, 0o755)
        func locate(from hosts: [Int]) throws -> (host: String, pid: String, token: UInt64) {
            let actors = try hosts.map { try self.start("run one \(program) port 60", at: $0) }
            for actor in actors { try actor.wait(for: "end") }
            let lines = actors.flatMap { $0.lines.dropLast() }
            try #require(lines.count == 30 && Set(lines).count == 1, "\(lines)")
            let words = lines[0].split(separator: " ").map(String.init)
            return (words[1], words[2], UInt64(words[3]) ?? 0)
        }
        #expect(
            try self.start("run one \(program) prot 60").wait(for: "error InvalidRequest").contains(
                "'prot'"))
        let first = try locate(from: [0, 1, 2])
        let others = self.cluster.hosts.indices.filter { self.cluster.hosts[$0].name != first.host }
        self.cluster.hosts.first { $0.name == first.host }?.kill()
        let second = try locate(from: others + [others[0]])
        #expect(second.host != first.host && second.token > first.token)
        #expect(TestFile.read(starts) == "\(first.pid)\n\(second.pid)\n")
        try self.start("remove one", at: others[0]).wait(for: "removed")
        try self.start("run broken /bin/false port 2", at: others[0]).wait(for: "error NotReady")
    }

    /// Callers on all hosts count on the keys of a template, while its processes and hosts are disturbed.
    private func sharedKeys(hasPartition: Bool) throws {
        let directory = self.cluster.scratch.path + "/counters"
        let (program, trace) = (directory + "/counter", directory + "/trace")
        mkdir(directory, 0o777)
        chmod(directory, 0o777)
        // A second process of a key would repeat a count, because each reads the file only once.
        try TestFile.write(
            """
            #!/usr/bin/python3 -S
            import os, socket
            key = os.environ["HOLDFAST_KEY"]
            file = os.open("\(directory)/" + key, os.O_RDWR | os.O_CREAT)
            count = int(os.read(file, 20) or 0)
            server = socket.create_server(("127.0.0.1", int(os.environ["PORT"])))
            while True:
                with server.accept()[0] as client:
                    count += 1
                    os.pwrite(file, b"%d" % count, 0)
                    try: client.sendall(f"{key} {count}".encode())
                    except OSError: pass
                    if key == "counter@cut": os.kill(os.getpid(), 9)
            """, to: program)
        try TestFile.write("", to: trace)
        chmod(program, 0o755)
        chmod(trace, 0o666)
        let jobs = """
              counter@: {command: [\(program)], max_instances: 5, port: {idle_timeout: 1s}}
              other@: {command: [\(program)], max_instances: 5, port: {}}
            """
        try self.cluster.apply(jobs)
        if self.account != nil {
            try self.start("connect other@1").wait(for: "error PermissionDenied")
        }
        try self.start("connect counter@../1").wait(for: "error InvalidRequest")
        try self.start("connect counter@cut").wait(for: "error Reset")
        try self.cluster.expectCommand("holdfast stop counter@9")
        try self.start("connect counter@9", at: 1).wait(for: "error Conflict")
        let callers = try self.cluster.hosts.indices.map {
            try self.start("tally counter@ \(trace) STOP", at: $0)
        }
        func answers() -> [[Substring]] {
            TestFile.read(trace).split(separator: "\n").map { $0.split(separator: " ") }
        }
        func awaitAnswers() throws {
            let count = answers().count
            try MonotonicClock.wait(120, until: "more answers") { answers().count >= count + 20 }
        }
        for command in [
            "holdfast signal counter@1 KILL; holdfast signal counter@2 KILL; true",
            "holdfast stop counter@1 && holdfast start counter@1",
            "holdfast delete counter@2; true",
            "holdfast restart counter@", "holdfast stop counter@ && holdfast start counter@",
        ] {
            try awaitAnswers()
            try self.cluster.expectCommand(command)
        }
        if hasPartition {
            try self.cluster.network.isolate([self.cluster.hosts[2].name])
            try self.cluster.retryUntilSuccess("holdfast restart counter@")
            try awaitAnswers()
            try self.cluster.network.heal()
            try self.cluster.waitUntilServing()
        }
        try awaitAnswers()
        for caller in callers { try caller.stop() }
        for caller in callers { try caller.wait(for: "end") }
        // Each line has the key, the times of the call and its end, and the answer's key and count.
        let calls = answers().map { (key: $0[0], other: $0[3], numbers: $0.compactMap { Int($0) }) }
        for (index, call) in calls.enumerated() {
            #expect(call.other == call.key)
            for earlier in calls[..<index] where earlier.key == call.key {
                let isLater = call.numbers[0] > earlier.numbers[1]
                #expect(
                    isLater
                        ? call.numbers[2] > earlier.numbers[2]
                        : call.numbers[2] != earlier.numbers[2],
                    "\(call) after \(earlier)")
            }
        }
        try self.cluster.expectCommand(
            "holdfast delete counter@ && holdfast delete other@ counter@9 --yes")
    }

    private func agentRestart() throws {
        let holder = try self.start("hold app/restart 60 STOP", at: 1)
        let token = try holder.number(after: "held")
        let waiter = try self.start("hold app/restart 200 STOP", at: 2)
        try self.waitForWaiter(of: "app/restart")
        for host in self.cluster.hosts.dropFirst() {
            try host.restartAgent()
            try self.cluster.waitUntilServing()
        }
        try self.start("hold app/restart 0 STOP").wait(for: "error Busy")
        #expect(holder.lines == ["held \(token)"] && waiter.lines == [])
        // The release is sent while the agent is down.
        self.cluster.hosts[1].killAgent()
        try holder.stop()
        try self.cluster.hosts[1].startAgent()
        try holder.wait(for: "released")
        #expect(try waiter.number(after: "held") > token)
        #expect(holder.process.isAlive)
    }

    private func childProcess() throws {
        let first = try self.start("hold app/child 60 STOP child")
        let survivor = try first.number(after: "child")
        defer { kill(survivor, SIGKILL) }
        try first.stop()
        let second = try self.start("hold app/child 60 STOP child", at: 1)
        let victim = try second.number(after: "child")
        try self.cluster.expectCommand("holdfast lock app/child --break")
        try second.wait(for: "lost")
        try self.start("hold app/child 60 STOP").wait(for: "held")
        #expect(ProcessTable.isAlive(survivor) && !ProcessTable.isAlive(victim))
    }

    private func container() throws {
        let holder = try self.start(
            "hold app/inside 60 STOP", prefix: Privileges.pidNamespacePrefix + ["--kill-child"])
        try holder.wait(for: "held")
        try self.start("hold app/inside 0 STOP", at: 1).wait(for: "error Busy")
        try self.cluster.expectCommand("holdfast lock app/inside --break")
        try holder.wait(for: "lost")
    }

    private func semaphore() throws {
        let holders = try (0..<2).map { try self.start("hold app/pool 60 STOP permits", at: $0) }
        for holder in holders { try holder.wait(for: "held") }
        try self.start("hold app/pool 0 STOP permits").wait(for: "error Busy")
        for holder in holders { try holder.stop() }
    }

    /// Breaks the lock of a holder that is never killed, and drains the host of a leader.
    private func warnings() throws {
        let deaf = try self.start("hold app/deaf 60 STOP notify-deaf", at: 1)
        try deaf.wait(for: "held")
        #expect(!TestFile.read("/proc/\(deaf.process.processID)/cgroup").contains("holdfast-lock"))
        try self.cluster.expectCommand("holdfast lock app/deaf --break")
        try deaf.wait(for: "lost")
        let leader = try self.start("hold app/deaf 60 STOP lead", at: 2)
        try leader.wait(for: "held")
        try self.cluster.expectCommand("holdfast drain h3")
        #expect(try leader.wait(for: "error LockLost").contains("draining"))
        try self.cluster.expectCommand("holdfast undrain h3")
        #expect(deaf.process.isAlive && leader.process.isAlive)
    }

    private func forwardedSocket() throws {
        let refusal = try self.proxied("forwards").start("hold app/forwarded 60 STOP")
        #expect(try refusal.wait(for: "error Conflict").contains("SSH tunnel"))
    }

    /// Stops an agent, which its clients must notice by themselves.
    private func silentAgent() throws {
        let holder = try self.start("hold app/silent 60 STOP notify", at: 1)
        let token = try holder.number(after: "held")
        let shifted =
            Self.runs(
                "shifted clock", if: Privileges.canRun("unshare --time --boottime=1 --fork true"))
            ? ["/usr/bin/unshare", "--time", "--boottime=9999", "--kill-child"] : []
        let other = try self.start("hold app/shifted 60 STOP notify", at: 1, prefix: shifted)
        let paused = try self.start("hold app/paused 60 STOP notify", at: 1)
        for actor in [other, paused] { try actor.wait(for: "held") }
        paused.process.signal(SIGSTOP)
        // Renewals pile up for the paused holder.
        sleep(1)
        #expect(other.lines.count == 1)
        let waiter = try self.start("hold app/silent 200 STOP")
        try self.waitForWaiter(of: "app/silent")
        let watcher = try self.start("states", at: 1)
        try watcher.wait(for: "current")
        self.cluster.hosts[1].agent?.signal(SIGSTOP)
        defer { self.cluster.hosts[1].agent?.signal(SIGCONT) }
        #expect(try waiter.number(after: "held") > token)
        #expect(holder.lines.contains("lost"), "the holder did not stop before the lock passed on")
        try paused.stop()
        paused.process.signal(SIGCONT)
        for actor in [holder, other, paused] { try actor.wait(for: "error LockLost") }
        try watcher.wait(for: "stale")
        try self.cluster.expectCommand("holdfast kv put s/late 1 --bucket app")
        self.cluster.hosts[1].agent?.signal(SIGCONT)
        try watcher.wait(for: "s/late=1")
    }

    private func values() throws {
        let actor = try self.start("values")
        try actor.wait(for: "end")
        #expect(
            actor.lines == Array(repeating: "conflict", count: 4) + ["deleted True False", "end"])

        let basics = try self.start("basics")
        try basics.wait(for: "end")
        #expect(basics.lines == ["b/1 b/2", "1 2", "end"])
        basics.process.kill()
        try self.cluster.retryUntilSuccess("! holdfast kv get b/2 --bucket app")
        try self.cluster.expectCommand("holdfast kv get b/1 --bucket app")

        func change(_ words: String) throws {
            try self.cluster.expectCommand("holdfast kv \(words) --bucket app")
        }
        for key in ["w/kept", "w/deleted", "other"] { try change("put \(key) 1") }
        let watcher = try self.start("watch", at: 2)
        try change("put w/changed 1")
        try watcher.wait(for: "w/changed=1")
        // These changes fall into the gap between two agents.
        self.cluster.hosts[2].killAgent()
        try change("delete w/deleted")
        try change("put w/changed 2 --replace")
        try self.cluster.hosts[2].startAgent()
        let expected = ["w/changed=1", "w/changed=2", "w/deleted=1", "w/deleted=gone", "w/kept=1"]
        for line in expected { try watcher.wait(for: line) }
        #expect(watcher.lines.sorted() == expected)
        try self.cluster.waitUntilServing()
    }

    private func election() throws {
        let observer = try self.start("observe", at: 2)
        try observer.wait(for: "leader=gone")
        let first = try self.start("lead first STOP")
        try observer.wait(for: "leader=first")
        let second = try self.start("lead second STOP", at: 1)
        try self.waitForWaiter(of: "app/leader")
        try first.stop()
        try observer.wait(for: "leader=second")
        second.process.kill()
        try MonotonicClock.wait(60, until: "the value of the dead leader to be deleted") {
            observer.lines.last == "leader=gone"
        }
    }

    private func tasksAndJobs() throws {
        let directory = self.cluster.scratch.path
        try TestFile.write(
            """
            version: 1
            queues:
              tasks: {shell: 'echo "$1" >> ran; test -n "$1"', directory: \(directory)}
            jobs:
              service: {command: \(self.command + ["job"]), ready: notify}
            """, to: directory + "/jobs.yaml")
        try self.cluster.expectCommand("holdfast apply jobs.yaml")
        try self.start("task $(id)").wait(for: "done 0 failed 1")
        #expect(TestFile.read(directory + "/ran") == "$(id)\n\n")
        let token = try #require(self.cluster.waitUntilRunning("service", within: 60).token)
        try self.cluster.retryUntilSuccess("holdfast logs service | grep 'found \(token)$'")
    }

    /// Returns a suite whose actors use a proxy, in one of the modes of `later-agent`.
    private func proxied(_ mode: String) -> ClientConformance {
        let directory = self.cluster.scratch.path + "/proxies"
        mkdir(directory, 0o777)
        chmod(directory, 0o777)
        let proxy = ["/usr/bin/env", "TMPDIR=\(directory)", TestPrograms.laterAgent, mode]
        return ClientConformance(cluster: self.cluster, command: proxy + self.command)
    }

    /// Repeats some steps through a proxy that adds unknown fields and updates to the responses.
    private func laterAgent(onlyLocks: Bool) throws {
        let suite = self.proxied("fields")
        let holder = try suite.start("hold app/later 60 STOP")
        let token = try holder.number(after: "held")
        try suite.start("hold app/later 0 STOP").wait(for: "error Busy")
        try holder.stop()
        try holder.wait(for: "end")
        #expect(holder.lines == ["held \(token)", "released", "end"])
        guard !onlyLocks else { return }
        let watcher = try suite.start("watch")
        try self.cluster.expectCommand("holdfast kv put w/later 1 --bucket app")
        try watcher.wait(for: "w/later=1")
        try suite.start("task $(id)").wait(for: "done 0 failed 1")
    }

    private func partition() throws {
        let holder = try self.start("hold app/partition 60 STOP", at: 2)
        let token = try holder.number(after: "held")
        let waiter = try self.start("hold app/partition 200 STOP")
        try self.waitForWaiter(of: "app/partition")
        let finisher = try self.start("hold app/finished 60 STOP", at: 2)
        let deaf = try self.start("hold app/server 60 STOP notify-deaf", at: 2)
        for actor in [finisher, deaf] { try actor.wait(for: "held") }
        try self.cluster.expectCommand("holdfast kv put s/a 1 --bucket app")
        try self.cluster.retryUntilSuccess(
            "holdfast kv get s/a --bucket app --stale --socket \(self.cluster.hosts[2].socket)")
        let watcher = try self.start("states", at: 2)
        try watcher.wait(for: "current")
        try self.cluster.network.isolate([self.cluster.hosts[2].name])
        try finisher.stop()
        #expect(try waiter.number(after: "held") > token)
        #expect(holder.lines.contains("lost"), "the holder was not told before the lock passed on")
        try holder.wait(for: "error LockLost")
        #expect(holder.process.isAlive, "a holder that releases in time must survive")
        try finisher.wait(for: "released")
        try self.start("hold app/server 60 STOP").wait(for: "held")
        #expect(deaf.lines.contains("lost") && deaf.process.isAlive)
        try watcher.wait(for: "stale")
        try self.cluster.expectCommand("holdfast kv put s/a 2 --replace --bucket app")
        try self.cluster.network.heal()
        try MonotonicClock.wait(60, until: "the watch to be current again") {
            watcher.lines.last == "current"
        }
        #expect(watcher.lines.prefix(3) == ["s/a=1", "current", "stale"])
        #expect(watcher.lines.dropLast().contains("s/a=2"), "\(watcher.lines)")
        try self.cluster.waitUntilServing()
    }
}
