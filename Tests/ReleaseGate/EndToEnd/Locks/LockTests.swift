import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests the `holdfast lock` command against a real cluster.
    @Suite("holdfast lock")
    struct LockTests {
        /// A `holdfast lock` command that runs in the background, with its output captured in a
        /// file.
        final class LockProcess {
            let process: ChildProcess
            private let path: String

            init(_ arguments: [String], at host: TestHost, _ cluster: Cluster) throws {
                self.path = cluster.scratch.path + "/lock.\(UInt64.random(in: 0...UInt64.max))"
                self.process = try ChildProcess(
                    [TestPrograms.command, "lock"] + arguments, output: self.path,
                    environment: [
                        "HOLDFAST_SOCKET=\(host.socket)", "HOME=\(cluster.scratch.path)",
                    ])
            }

            var output: String { TestFile.read(self.path) }

            /// Waits up to `limit` seconds for the command to exit and returns its exit status.
            ///
            /// If a signal killed the command, returns 1000 plus the signal number.
            func waitForExit(_ limit: Double = 30) throws -> Int32 {
                switch self.process.waitForExit(limit) {
                case .exited(let status): return status
                case .signalled(let number): return 1000 + number
                case nil: throw HarnessError("the lock command did not exit: \(self.output)")
                }
            }

            func wait(for text: String) throws {
                try MonotonicClock.wait(20, until: "'\(text)'") { self.output.contains(text) }
            }
        }

        /// Waits until no host lists the lock.
        ///
        /// A lock command can exit before the other hosts learn of the release.
        static func waitUntilFree(_ key: String, _ cluster: Cluster) throws {
            try MonotonicClock.wait(10, until: "the lock '\(key)' to be free") {
                cluster.hosts.allSatisfy { host in
                    (try? host.api.send(.listKeys))?.keys.allSatisfy { $0.key != key } ?? false
                }
            }
        }

        @Test("Every host shows an uncontended lock, and only its holder's host archives it")
        func uncontendedEvents() throws {
            try Cluster.runFormed { cluster in
                try cluster.expectCommand("holdfast lock alone -- true")
                for host in cluster.hosts {
                    try cluster.retryUntilSuccess("holdfast events alone | grep released", at: host)
                }
                try cluster.retryUntilSuccess("grep 'unlocked.*alone' h1/logs/events")
                try cluster.expectCommand("! grep alone h2/logs/events h3/logs/events")
            }
        }

        @Test(
            "C4: Ten workers that print under one lock never interleave their output",
            .timeLimit(.minutes(3)))
        func mutualExclusion() throws {
            try Cluster.runFormed { cluster in
                let out = cluster.scratch.path + "/out"
                let workers = try (0..<10).map { digit in
                    try LockProcess(
                        [
                            "digits", "--", "sh", "-c",
                            "for i in 1 2 3 4 5; do printf \(digit) >> \(out); sleep 0.005; done",
                        ], at: cluster.hosts[digit % 3], cluster)
                }
                for worker in workers { try #require(try worker.waitForExit() == 0) }
                let text = TestFile.read(out)
                try #require(text.count == 50)
                let digits = Array(text)
                for block in stride(from: 0, to: 50, by: 5) {
                    #expect(Set(digits[block..<block + 5]).count == 1, "\(text)")
                }
                try Self.waitUntilFree("digits", cluster)
            }
        }

        @Test(
            "lock returns its command's exit status, and a specific status for each error",
            .timeLimit(.minutes(3)))
        func exitStatuses() throws {
            try Cluster.runFormed { cluster in
                let host = cluster.hosts[0]
                func lock(_ arguments: String...) throws -> (Int32, String) {
                    let lockProcess = try LockProcess(arguments, at: host, cluster)
                    return (try lockProcess.waitForExit(), lockProcess.output)
                }
                let result = try lock(
                    "a", "--", "sh", "-c", "echo $HOLDFAST_KEY $HOLDFAST_TOKEN; exit 7")
                #expect(result.0 == 7)
                #expect(result.1.hasPrefix("a "))
                #expect(UInt64(result.1.split(whereSeparator: \.isWhitespace).last ?? "") ?? 0 > 0)
                #expect(try lock("a", "--", "sh", "-c", "kill -TERM $$").0 == 143)
                let ignoring = try ChildProcess(
                    [
                        "/usr/bin/env", "--ignore-signal=CHLD", TestPrograms.command, "lock", "a",
                        "--", "sh", "-c", "exit 7",
                    ], output: cluster.scratch.path + "/ignoring",
                    environment: ["HOLDFAST_SOCKET=\(host.socket)"])
                #expect(ignoring.waitForExit(30) == .exited(7))
                #expect(try lock("a", "--", "/nowhere/at/all").0 == 127)
                #expect(try lock("a").0 == 64)
                #expect(try lock("a", "--pid", "5", "--", "true").0 == 64)
                #expect(try lock("a", "-n", "0", "--", "true").0 == 64)
                #expect(try lock("a", "--on-lost", "explode", "--", "true").0 == 64)
                // This PID is above the kernel's maximum.
                #expect(try lock("a", "--pid", "4194304").0 == 65)
                if let thread = ProcessTable.kernelThread {
                    #expect(try lock("a", "--pid", "\(thread)").0 == 65)
                }
                try cluster.apply("  web: {command: [sleep, '100']}\n")
                #expect(try lock("web", "--", "true").0 == 65)
                try Self.waitUntilFree("a", cluster)
                // If the agent does not respond, the status is 69 (unavailable) and not 75 (busy).
                host.agent?.signal(SIGSTOP)
                defer { host.agent?.signal(SIGCONT) }
                #expect(try lock("a", "--timeout", "500ms", "--", "true").0 == 69)
            }
        }

        @Test(
            "A semaphore admits only -n holders, and others exit with 75 after --timeout",
            .timeLimit(.minutes(3)))
        func permits() throws {
            try Cluster.runFormed { cluster in
                let holders = try (0..<2).map { number in
                    let holder = try LockProcess(
                        ["pool", "-n", "2", "--", "sh", "-c", "echo in; exec sleep 100"],
                        at: cluster.hosts[number], cluster)
                    try holder.wait(for: "in")
                    return holder
                }
                let third = cluster.hosts[2]
                #expect(
                    try LockProcess(
                        ["pool", "-n", "2", "--timeout", "0", "--", "true"], at: third, cluster
                    )
                    .waitForExit() == 75)
                let timedWaiter = try LockProcess(
                    ["pool", "-n", "2", "--timeout", "2s", "--", "true"], at: third, cluster)
                #expect(try timedWaiter.waitForExit() == 75)
                #expect(timedWaiter.output.contains(/on h1, process \d+ of user \S+ on h2 hold it/))
                #expect(
                    try LockProcess(["pool", "-n", "3", "--", "true"], at: third, cluster)
                        .waitForExit() == 65)
                let document = try MonotonicClock.wait(10, for: "the queue to be empty") {
                    let now = try cluster.whereis("pool", at: third)
                    return now.lock?.waiters.isEmpty == true ? now : nil
                }
                #expect(document.state == .locked)
                #expect(document.lock?.holders.count == 2)
                let next = try LockProcess(
                    ["pool", "-n", "2", "--", "echo", "third"], at: third, cluster)
                MonotonicClock.sleep(0.3)
                #expect(next.output == "")
                holders[0].process.signal(SIGTERM)
                #expect(try next.waitForExit() == 0)
                #expect(try holders[0].waitForExit() == 128 + SIGTERM)
                holders[1].process.signal(SIGTERM)
                #expect(try holders[1].waitForExit() == 128 + SIGTERM)
            }
        }

        @Test(
            "A lock is held while any descendant lives, even if the client is killed",
            .timeLimit(.minutes(3)), .enabled(if: Privileges.canCreateCgroups))
        func lockCoversProcessTree() throws {
            try Cluster.runFormed { cluster in
                let host = cluster.hosts[0]
                let markerFile = cluster.scratch.path + "/alive"
                let holder = try LockProcess(
                    [
                        "t", "--", "sh", "-c",
                        "setsid sh -c 'sleep 2; touch \(markerFile)' & echo in; exec sleep 1",
                    ], at: host, cluster)
                try holder.wait(for: "in")
                holder.process.kill()
                let next = try LockProcess(
                    ["t", "--", "sh", "-c", "test -e \(markerFile) && echo after"],
                    at: cluster.hosts[1], cluster)
                #expect(try next.waitForExit() == 0)
                #expect(next.output == "after\n")
            }
        }

        @Test(
            "G13: The command starts in the cgroup that holds its lock, which is removed afterward",
            .timeLimit(.minutes(3)),
            .enabled(if: Privileges.canCreateCgroups && Privileges.canChangeUser))
        func commandStartsInItsCgroup() throws {
            try Cluster.runFormed { cluster in
                let holder = try LockProcess(
                    ["c", "--contain", "cgroup", "--", "grep", "^0::", "/proc/self/cgroup"],
                    at: cluster.hosts[0], cluster)
                try #require(try holder.waitForExit() == 0)
                let path = String(holder.output.dropFirst("0::".count).dropLast())
                let name = try #require(path.split(separator: "/").last)
                #expect(name.hasPrefix("holdfast-lock.client."))
                try MonotonicClock.wait(10, until: "the cgroup to be removed") {
                    ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"].allSatisfy { mount in
                        access(mount + path, F_OK) != 0
                    }
                }
            }
        }

        @Test(
            "A surviving process keeps the lock until --break, unless --leave was given",
            .timeLimit(.minutes(3)), .enabled(if: Privileges.canCreateCgroups))
        func survivingProcessKeepsLock() throws {
            try Cluster.runFormed { cluster in
                let host = cluster.hosts[0]
                let script = "sleep 100 >/dev/null 2>&1 & echo $!; exit 5"
                func run(_ options: [String] = []) throws -> (process: Int32, errors: String) {
                    let lockProcess = try LockProcess(
                        ["l"] + options + ["--", "sh", "-c", script], at: host, cluster)
                    try #require(try lockProcess.waitForExit() == 5)
                    let words = lockProcess.output.split(whereSeparator: \.isWhitespace)
                    return (try #require(words.first.flatMap { Int32($0) }), lockProcess.output)
                }
                // Retry, because the command waits only 250 ms to learn which process still holds
                // the lock.
                let first = try MonotonicClock.wait(30, for: "the surviving process to be reported")
                { () -> Int32? in
                    let (process, output) = try run()
                    if output.contains("process \(process), which the command left running") {
                        return process
                    }
                    kill(process, SIGKILL)
                    return nil
                }
                try MonotonicClock.wait(15, until: "the record to name it") {
                    try cluster.whereis("l", at: cluster.hosts[1]).pid == first
                }
                try MonotonicClock.wait(15, until: "its own command to be shown") {
                    try cluster.whereis("l", at: host).lock?.holders.first?.command == "sleep 100"
                }
                #expect(try cluster.whereis("l", at: host).lock?.holders.first?.uid == getuid())
                let broken = try CompletedCommand.run(
                    ["lock", "l", "--break"], socket: cluster.hosts[2].socket, cluster.scratch)
                #expect(broken.status == 0 && broken.output.contains("process \(first) on h1"))
                #expect(!ProcessTable.isAlive(first))
                let (second, leaveOutput) = try run(["--leave"])
                #expect(!leaveOutput.contains("left running"), "\(leaveOutput)")
                let next = try LockProcess(
                    ["l", "--", "echo", "next"], at: cluster.hosts[1], cluster)
                #expect(try next.waitForExit() == 0)
                #expect(ProcessTable.isAlive(second))
                kill(second, SIGKILL)
                try Self.waitUntilFree("l", cluster)
                let unheld = try CompletedCommand.run(
                    ["lock", "l", "--break"], socket: host.socket, cluster.scratch)
                #expect(unheld.status == 4)
            }
        }

        @Test(
            "A lock is reentrant for processes that the kernel shows to be inside the holder",
            .timeLimit(.minutes(3)))
        func reentrancy() throws {
            try Cluster.runFormed { cluster in
                let command = TestPrograms.command
                let holder = try LockProcess(
                    [
                        "r", "--", "sh", "-c",
                        """
                        echo outer $HOLDFAST_TOKEN
                        env -u HOLDFAST_KEY -u HOLDFAST_TOKEN \(command) lock r --timeout 0 -- \
                        sh -c 'echo inner $HOLDFAST_TOKEN'
                        \(command) lock other -- echo nested
                        \(command) lock r -- sh -c 'kill -9 $$'
                        echo killed $?
                        """,
                    ], at: cluster.hosts[0], cluster)
                #expect(try holder.waitForExit() == 0)
                let lines = holder.output.split(separator: "\n").map {
                    $0.split(separator: " ").map(String.init)
                }
                try #require(lines.map(\.first) == ["outer", "inner", "nested", "killed"])
                #expect(lines[0].last == lines[1].last)
                #expect(lines[3].last == "137")
                // A process outside the holder's process tree cannot enter the lock.
                let otherHolder = try LockProcess(
                    ["r2", "--", "sh", "-c", "echo in; exec sleep 100"], at: cluster.hosts[0],
                    cluster)
                try otherHolder.wait(for: "in")
                let outside = try CompletedCommand.run(
                    ["lock", "r2", "--timeout", "0", "--", "true"], socket: cluster.hosts[0].socket,
                    cluster.scratch)
                #expect(outside.status == 75)
                otherHolder.process.signal(SIGTERM)
                _ = try otherHolder.waitForExit()
            }
        }

        @Test(
            "C29: A nested command keeps the lock after --leave, and its own daemon does not",
            .timeLimit(.minutes(3)), arguments: [[], ["-n", "2"]])
        func nestedCommandKeepsLock(permits: [String]) throws {
            try Cluster.runFormed { cluster in
                let path = cluster.scratch.path
                let nested = ([TestPrograms.command, "lock", "n", "--leave"] + permits)
                    .joined(separator: " ")
                let outer = try LockProcess(
                    ["n", "--leave"] + permits + [
                        "--", "sh", "-c",
                        """
                        \(nested) -- sh -c 'sleep 60 & echo $! >\(path)/daemon
                            for i in $(seq 600); do [ -e \(path)/end ] || sleep 0.1; done' &
                        for i in $(seq 200); do [ -s \(path)/daemon ] || sleep 0.1; done
                        """,
                    ], at: cluster.hosts[0], cluster)
                #expect(try outer.waitForExit() == 0)
                let daemon = try #require(Int32(TestFile.read(path + "/daemon").dropLast()))
                defer { kill(daemon, SIGKILL) }
                func isHeld() throws -> Bool {
                    try cluster.hosts[1].api.send(.listKeys).keys.contains { $0.key == "n" }
                }
                #expect(try isHeld())
                cluster.hosts[0].killAgent()
                try cluster.hosts[0].startAgent()
                try cluster.waitUntilServing()
                MonotonicClock.sleep(1)
                #expect(try isHeld())
                try TestFile.write("", to: path + "/end")
                try MonotonicClock.wait(20, until: "the release") { try !isHeld() }
                #expect(kill(daemon, 0) == 0)
            }
        }

        @Test(
            "C29: Only a later child enters the lock of --pid, and only with the same permits",
            .timeLimit(.minutes(3)))
        func earlierChildWaits() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                let (output, lock) = (
                    cluster.scratch.path + "/out", TestPrograms.command + " lock p"
                )
                let script = """
                    (for i in $(seq 200); do [ -e \(output).held ] || sleep 0.1; done
                     \(lock) --timeout 0 -- true 2>/dev/null; echo earlier $?) &
                    \(lock) --pid $$ >/dev/null
                    touch \(output).held
                    wait
                    \(lock) --timeout 0 -- true; echo later $?
                    \(lock) --timeout 0 --pid $$ >/dev/null; echo again $?
                    \(lock) -n 2 -- true 2>/dev/null; echo permits $?
                    """
                let shell = try ChildProcess(
                    ["/bin/sh", "-c", script], output: output,
                    environment: ["HOLDFAST_SOCKET=\(cluster.hosts[0].socket)"])
                #expect(shell.waitForExit(60) == .exited(0))
                #expect(TestFile.read(output) == "earlier 75\nlater 0\nagain 0\npermits 65\n")
            }
        }

        @Test("With --pid, a running shell holds the lock until it exits", .timeLimit(.minutes(3)))
        func runningProcess() throws {
            try Cluster.runFormed { cluster in
                let output = cluster.scratch.path + "/shell"
                let shell = try ChildProcess(
                    [
                        "/bin/sh", "-c",
                        "echo token $(\(TestPrograms.command) lock p --pid $$); exec sleep 100",
                    ], output: output,
                    environment: ["HOLDFAST_SOCKET=\(cluster.hosts[0].socket)"])
                try MonotonicClock.wait(20, until: "the token") {
                    TestFile.read(output).contains("token ")
                }
                let document = try cluster.whereis("p", at: cluster.hosts[1])
                #expect(document.pid == shell.processID)
                #expect(TestFile.read(output) == "token \(document.token ?? 0)\n")
                let next = try LockProcess(
                    ["p", "--", "echo", "next"], at: cluster.hosts[2], cluster)
                MonotonicClock.sleep(0.3)
                #expect(next.output == "")
                shell.kill()
                #expect(try next.waitForExit() == 0)
                let foreign = try CompletedCommand.run(
                    ["lock", "p", "--pid", "1"], socket: cluster.hosts[0].socket, cluster.scratch)
                #expect(foreign.status == 77)
            }
        }

        @Test(
            "A client in another PID namespace locks for its own processes, and for no others",
            .timeLimit(.minutes(3)), .enabled(if: Privileges.canCreatePIDNamespaces))
        func processNamespace() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                try cluster.hosts[0].configure(
                    "access", "{grants: [{user: root, buckets: {default: write}}]}")
                try cluster.hosts[0].restartAgent()
                try cluster.waitUntilServing()
                let script = """
                    holdfast lock command -- holdfast whereis command
                    setsid -w holdfast lock shell --pid $$ && holdfast kv put n v --while-pid $$
                    holdfast lock other --pid \(getpid()); echo status $?
                    holdfast kv put other v --while-pid \(getpid()); echo status $?
                    curl -sN --unix-socket $HOLDFAST_SOCKET -d '{"timeout": 0.2}' x/v1/locks/shell
                    curl -sN -m 2 --unix-socket $HOLDFAST_SOCKET -d '{"timeout": 1e-6}' x/v1/locks/free
                    echo end; exec sleep 100
                    """
                let output = cluster.scratch.path + "/inside"
                let inside = try ChildProcess(
                    Privileges.pidNamespacePrefix + ["--kill-child", "sh", "-c"]
                        + ["PATH=$(dirname \(TestPrograms.command)):$PATH\n" + script],
                    output: output, environment: ["HOLDFAST_SOCKET=\(cluster.hosts[0].socket)"])
                try cluster.retryUntilSuccess("grep -x end inside")
                let text = TestFile.read(output)
                #expect(text.hasPrefix("h1 ") && text.contains(#""state":"refused""#), "\(text)")
                #expect(text.contains(#""key":"free","state":"held""#), "\(text)")
                #expect(text.split(separator: "\n").count { $0 == "status 65" } == 2, "\(text)")
                try cluster.expectCommand("holdfast kv get n && holdfast lock shell --break")
                #expect(inside.waitForExit(30) != nil)
                try cluster.retryUntilSuccess("! holdfast kv get n")
            }
        }

        @Test(
            "Ctrl-C on a terminal removes a waiter from the queue without running its command",
            .timeLimit(.minutes(3)))
        func interruptWhileWaiting() throws {
            try Cluster.runFormed { cluster in
                let holder = try LockProcess(
                    ["c", "--", "sh", "-c", "echo in; exec sleep 100"], at: cluster.hosts[0],
                    cluster)
                try holder.wait(for: "in")
                // script(1) provides a terminal, which delivers Ctrl-C to both the client and its
                // suspended child.
                let key = cluster.scratch.path + "/key"
                let screen = cluster.scratch.path + "/terminal"
                let terminal = try ChildProcess(
                    [
                        "/bin/sh", "-c",
                        "(until test -e \(key); do sleep 0.05; done; printf '\\003'; sleep 1) | "
                            + "script -qec '\(TestPrograms.command) lock c -- echo never' /dev/null",
                    ], output: screen,
                    environment: ["HOLDFAST_SOCKET=\(cluster.hosts[1].socket)"])
                try MonotonicClock.wait(10, until: "one waiter") {
                    try cluster.whereis("c", at: cluster.hosts[2]).lock?.waiters.count == 1
                }
                try MonotonicClock.wait(10, until: "the waiting message") {
                    TestFile.read(screen).contains("waiting for the lock c: process")
                }
                try TestFile.write("", to: key)
                _ = terminal.waitForExit(20)
                #expect(!TestFile.read(screen).contains("never"))
                try MonotonicClock.wait(10, until: "the queue to be empty") {
                    try cluster.whereis("c", at: cluster.hosts[2]).lock?.waiters.isEmpty == true
                }
                holder.process.signal(SIGTERM)
                _ = try holder.waitForExit()
                try Self.waitUntilFree("c", cluster)
            }
        }

        @Test(
            "G7: Killing the agent preserves the holder and waiters, and grants no lock twice",
            .timeLimit(.minutes(3)))
        func agentKilled() throws {
            try Cluster.runFormed { cluster in
                let host = cluster.hosts[0]
                let end = cluster.scratch.path + "/end"
                let holder = try LockProcess(
                    [
                        "k", "--", "sh", "-c",
                        "echo in; until test -e \(end); do sleep 0.05; done; echo out",
                    ], at: host, cluster)
                try holder.wait(for: "in")
                let localWaiter = try LockProcess(["k", "--", "echo", "here"], at: host, cluster)
                let remoteWaiter = try LockProcess(
                    ["k", "--", "echo", "there"], at: cluster.hosts[1], cluster)
                try MonotonicClock.wait(10, until: "two waiters") {
                    try cluster.whereis("k", at: cluster.hosts[1]).lock?.waiters.count == 2
                }
                let token = try cluster.whereis("k", at: cluster.hosts[1]).token
                host.killAgent()
                MonotonicClock.sleep(0.3)
                try host.startAgent()
                try cluster.waitUntilServing()
                let document = try cluster.whereis("k", at: host)
                #expect(document.token == token)
                #expect(!holder.output.contains("out"))
                #expect(remoteWaiter.output == "")
                try TestFile.write("", to: end)
                #expect(try remoteWaiter.waitForExit() == 0)
                #expect(holder.output.contains("out"))
                #expect(try holder.waitForExit() == 0)
                #expect(try localWaiter.waitForExit() == 0)
            }
        }

        @Test(
            """
            G4: When the guard is killed, the holder dies, its client exits 74, and a waiter \
            acquires
            """,
            .timeLimit(.minutes(3)), arguments: [UserLayout.packaged, .single(nil)])
        func guardKilled(_ users: UserLayout) throws {
            try Cluster.runFormed(.init(users: users)) { cluster in
                let host = cluster.hosts[0]
                let holder = try LockProcess(
                    ["g", "--", "sh", "-c", "echo in $$; sleep 100; echo out"], at: host, cluster)
                try holder.wait(for: "in")
                let number = try #require(
                    Int32(holder.output.split(whereSeparator: \.isWhitespace).last ?? ""))
                // A zombie counts as dead, no matter how late its client reaps it.
                let isAliveCheck = "grep -qs '^State:.[^ZX]' /proc/\(number)/status"
                let next = try LockProcess(
                    ["g", "--", "sh", "-c", "\(isAliveCheck) && echo both; echo next"],
                    at: cluster.hosts[1], cluster)
                host.killGuard()
                try MonotonicClock.wait(5, every: 0.001, until: "the holder to be gone") {
                    !ProcessTable.isAlive(number)
                }
                #expect(try holder.waitForExit() == 74)
                try host.startGuard()
                #expect(try next.waitForExit() == 0)
                #expect(next.output.hasSuffix("next\n") && !next.output.contains("both"))
            }
        }

        @Test(
            "C4, G3: The lock of a dead host passes to the next waiter when its lease expires",
            .timeLimit(.minutes(3)))
        func hostCrash() throws {
            try Cluster.runFormed { cluster in
                let host = cluster.hosts[0]
                let holder = try LockProcess(
                    ["h", "--", "sh", "-c", "echo in; exec sleep 100"], at: host, cluster)
                try holder.wait(for: "in")
                let next = try LockProcess(
                    ["h", "--", "echo", "next"], at: cluster.hosts[1], cluster)
                let third = try LockProcess(
                    ["h", "--", "echo", "third"], at: cluster.hosts[2], cluster)
                try MonotonicClock.wait(10, until: "two waiters") {
                    try cluster.whereis("h", at: cluster.hosts[1]).lock?.waiters.count == 2
                }
                host.kill()
                #expect(try next.waitForExit(cluster.leaseSeconds + 10) == 0)
                #expect(try third.waitForExit() == 0)
                _ = holder.process.waitForExit(5)
            }
        }
    }
}
