import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Stress-tests one lock with many contenders on three hosts, while clients and agents are
    /// killed at random.
    ///
    /// Each round increments a counter in a file non-atomically, so overlapping holders would lose
    /// an update. A round logs a line when it starts and when it ends, which identifies the rounds
    /// that were killed. `HOLDFAST_LOCK_ROUNDS` sets the number of rounds. The default is 60,
    /// because 10,000 take a long time.
    @Suite("Lock stress test")
    struct LockStressTests {
        private static let rounds =
            getenv("HOLDFAST_LOCK_ROUNDS").flatMap { Int(String(cString: $0)) } ?? 60

        @Test(
            "C4, C8: Each round increments the counter by exactly one, and tokens increase",
            .timeLimit(.minutes(60)))
        func noLostIncrement() throws {
            try Cluster.runFormed { cluster in
                var generator = TestRandom()
                let directory = cluster.scratch.path
                let counterFile = directory + "/recorder"
                let log = directory + "/log"
                try TestFile.write("0", to: counterFile)
                let script = """
                    echo begin $HOLDFAST_TOKEN >> \(log)
                    n=$(cat \(counterFile)); sleep 0.00$((n % 7)); echo $((n + 1)) > \(counterFile).$$
                    mv \(counterFile).$$ \(counterFile); echo end $HOLDFAST_TOKEN $((n + 1)) >> \(log)
                    """
                let start = MonotonicClock.now()
                var started = 0
                var running: [ChildProcess] = []
                // Limit the number of kills, so that enough rounds complete even on a slow machine.
                var (victims, kills) = (Self.rounds / 4, max(1, Self.rounds / 30))
                let concurrency = min(50, max(8, Self.rounds / 4))
                while started < Self.rounds || !running.isEmpty {
                    try #require(
                        MonotonicClock.now() - start < 120 + Double(Self.rounds),
                        "seed \(generator.seed): \(running.count) do not end")
                    running.removeAll { !$0.isAlive }
                    while running.count < concurrency, started < Self.rounds {
                        let host = cluster.hosts[started % 3]
                        running.append(
                            try ChildProcess(
                                [
                                    TestPrograms.command, "lock", "torture", "--", "sh", "-c",
                                    script,
                                ],
                                output: directory + "/out",
                                environment: ["HOLDFAST_SOCKET=\(host.socket)"]))
                        started += 1
                    }
                    if generator.next() % 10 == 0, victims > 0,
                        let victim = running.randomElement(using: &generator)
                    {
                        victims -= 1
                        // Either kill only the client, or interrupt its whole process group as
                        // Ctrl-C does.
                        if generator.next() % 2 == 0 {
                            victim.signal(SIGKILL)
                        } else {
                            kill(-victim.processID, SIGINT)
                        }
                    }
                    if generator.next() % 100 == 0, kills > 0 {
                        kills -= 1
                        let host = cluster.hosts[Int(generator.next() % 3)]
                        host.killAgent()
                        try host.startAgent()
                    }
                    MonotonicClock.sleep(0.02)
                }
                try MonotonicClock.wait(30, until: "the lock to be free") {
                    let keys = try? cluster.hosts[0].api.send(.listKeys).keys
                    return keys?.contains { $0.key == "torture" } == false
                }
                try Self.verifyLog(
                    TestFile.read(log), finalCounter: TestFile.read(counterFile),
                    seed: generator.seed)
                TimingReport.record("\(Self.rounds) rounds", MonotonicClock.now() - start)
            }
        }

        /// Checks that rounds never overlapped and that each completed round incremented the
        /// counter by exactly one.
        ///
        /// A killed round may or may not have written the counter, so each one allows one
        /// additional increment.
        private static func verifyLog(_ log: String, finalCounter: String, seed: UInt64) throws {
            var last = 0
            var token: UInt64 = 0
            var ended = 0
            var hasEnded = true
            var killed = 0
            for line in log.split(separator: "\n") {
                let fields = line.split(separator: " ")
                let lineToken = try #require(UInt64(fields[1]))
                if fields[0] == "begin" {
                    #expect(lineToken > token, "seed \(seed): \(line) after token \(token)")
                    if !hasEnded { killed += 1 }
                    (token, hasEnded) = (lineToken, false)
                    continue
                }
                let number = try #require(Int(fields[2]))
                #expect(
                    lineToken == token && !hasEnded, "seed \(seed): \(line) while \(token) held")
                #expect(
                    (last + 1...last + 1 + killed).contains(number),
                    "seed \(seed): \(line) after \(last) and \(killed) that were killed")
                (last, killed, hasEnded) = (number, 0, true)
                ended += 1
            }
            if !hasEnded { killed += 1 }
            let final = try #require(Int(finalCounter.split(separator: "\n").first ?? ""))
            #expect(
                (last...last + killed).contains(final),
                "seed \(seed): \(final) is written, and \(last) was logged")
            #expect(ended > Self.rounds / 3, "seed \(seed): only \(ended) rounds completed")
            print("figure: \(Self.rounds) rounds begun, \(ended) ended, \(final) counted")
        }
    }
}
