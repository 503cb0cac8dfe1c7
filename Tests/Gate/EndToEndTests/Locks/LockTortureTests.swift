import Glibc
import HoldfastAPI
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Three hosts, many contenders for one lock, kills and interrupts at random.
    ///
    /// Each round reads a number from a file, waits a moment, and writes the next, without any atomic
    /// operation: two at once would lose one. Who is killed in between is told by a line that says
    /// it began. `HOLDFAST_LOCK_ROUNDS` sets how many; 10,000 take long.
    @Suite("Lock torture")
    struct LockTortureTests {
        private static let rounds =
            getenv("HOLDFAST_LOCK_ROUNDS").flatMap { Int(String(cString: $0)) } ?? 60

        @Test(
            "C4, C8: every round counts exactly one further than the one before it, and tokens rise",
            .timeLimit(.minutes(60)))
        func noLostIncrement() throws {
            try Cluster.runFormed { cluster in
                var chance = Chance()
                let folder = cluster.scratch.path
                let witness = folder + "/witness"
                let log = folder + "/log"
                try TestFile.write("0", to: witness)
                let script = """
                    echo begin $HOLDFAST_TOKEN >> \(log)
                    n=$(cat \(witness)); sleep 0.00$((n % 7)); echo $((n + 1)) > \(witness).$$
                    mv \(witness).$$ \(witness); echo end $HOLDFAST_TOKEN $((n + 1)) >> \(log)
                    """
                let start = Instant.now()
                var begun = 0
                var running: [ChildProcess] = []
                // However slowly the rounds go by, enough of them come to their end.
                var (victims, kills) = (Self.rounds / 4, max(1, Self.rounds / 30))
                let width = min(50, max(8, Self.rounds / 4))
                while begun < Self.rounds || !running.isEmpty {
                    try #require(
                        Instant.now() - start < 120 + Double(Self.rounds),
                        "seed \(chance.seed): \(running.count) do not end")
                    running.removeAll { !$0.isAlive }
                    while running.count < width, begun < Self.rounds {
                        let host = cluster.hosts[begun % 3]
                        running.append(
                            try ChildProcess(
                                [Programs.command, "lock", "torture", "--", "sh", "-c", script],
                                output: folder + "/out",
                                environment: ["HOLDFAST_SOCKET=\(host.socket)"]))
                        begun += 1
                    }
                    if chance.next() % 10 == 0, victims > 0,
                        let victim = running.randomElement(using: &chance)
                    {
                        victims -= 1
                        // The client alone, or its whole process group: an interrupt.
                        if chance.next() % 2 == 0 {
                            victim.signal(SIGKILL)
                        } else {
                            kill(-victim.processID, SIGINT)
                        }
                    }
                    if chance.next() % 100 == 0, kills > 0 {
                        kills -= 1
                        let host = cluster.hosts[Int(chance.next() % 3)]
                        host.killAgent()
                        try host.startAgent()
                    }
                    Instant.pause(0.02)
                }
                try Instant.wait(30, until: "the lock to be free") {
                    let keys = try? cluster.hosts[0].api.keys().keys
                    return keys?.contains { $0.key == "torture" } == false
                }
                try Self.judge(
                    TestFile.read(log), written: TestFile.read(witness), seed: chance.seed)
                Figure.tell("\(Self.rounds) rounds", Instant.now() - start)
            }
        }

        /// Every round that ended wrote exactly one more than what was there, and began after the
        /// round before it had ended or been killed.
        ///
        /// What was there is what the last one left that ended, and one more for each that was killed
        /// since then and had got as far as its write.
        private static func judge(_ log: String, written: String, seed: UInt64) throws {
            var last = 0
            var token: UInt64 = 0
            var ended = 0
            var hasEnded = true
            var killed = 0
            for line in log.split(separator: "\n") {
                let words = line.split(separator: " ")
                let found = try #require(UInt64(words[1]))
                if words[0] == "begin" {
                    #expect(found > token, "seed \(seed): \(line) after token \(token)")
                    if !hasEnded { killed += 1 }
                    (token, hasEnded) = (found, false)
                    continue
                }
                let number = try #require(Int(words[2]))
                #expect(found == token && !hasEnded, "seed \(seed): \(line) while \(token) held")
                #expect(
                    (last + 1...last + 1 + killed).contains(number),
                    "seed \(seed): \(line) after \(last) and \(killed) that were killed")
                (last, killed, hasEnded) = (number, 0, true)
                ended += 1
            }
            if !hasEnded { killed += 1 }
            let final = try #require(Int(written.split(separator: "\n").first ?? ""))
            #expect(
                (last...last + killed).contains(final),
                "seed \(seed): \(final) is written, and \(last) was told")
            #expect(ended > Self.rounds / 3, "seed \(seed): only \(ended) rounds came to their end")
            print("figure: \(Self.rounds) rounds begun, \(ended) ended, \(final) counted")
        }
    }
}
