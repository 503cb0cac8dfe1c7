import Glibc
import HoldfastAPI
import HoldfastCore
import HoldfastHistory
import HoldfastRecords
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Goal: what users are told of entries that they share can be explained by one order.
    ///
    /// Method: users put, swap, get and delete few entries through all hosts at once while agents
    /// are killed, and stopped for a moment: whoever asks one that has just missed what others were
    /// told must not be told what it remembers. `LinearizabilityCheck` judges all of it.
    @Suite("Histories of entries")
    struct EntryHistoryTests {
        private static let workerCount = 6
        private static let entryCount = 4

        /// `HOLDFAST_LOAD_SECONDS`, by default few.
        private static var seconds: Double {
            getenv("HOLDFAST_LOAD_SECONDS").flatMap { Double(String(cString: $0)) } ?? 8
        }

        @Test(
            "Users of shared entries are told what some order explains, while agents are killed (P1, P8, P9, P12)",
            .timeLimit(.minutes(60)))
        func shared() throws {
            var chance = Chance()
            print("entries: HOLDFAST_SEED=\(chance.seed) HOLDFAST_LOAD_SECONDS=\(Self.seconds)")
            try Cluster.runFormed { cluster in
                let entries = try (0..<Self.entryCount).map { EntryID(key: try Key("e\($0)")) }
                let workers = (0..<Self.workerCount).map {
                    EntryWorker(
                        "user \($0)", cluster.hosts.map(\.api), entries, seed: chance.next())
                }
                let end = Instant.now() + Self.seconds
                let crowd = Crowd(workers.count) { number in
                    var worker = workers[number]
                    return worker.work(until: end)
                }
                var kills = 0
                while Instant.now() < end {
                    Instant.pause(Double.random(in: 0.3...1.5, using: &chance))
                    let host = cluster.hosts[Int.random(in: 0..<3, using: &chance)]
                    host.agent?.signal(SIGSTOP)
                    Instant.pause(Double.random(in: 0.05...0.4, using: &chance))
                    host.agent?.signal(SIGCONT)
                    Instant.pause(Double.random(in: 0.1...0.3, using: &chance))
                    host.killAgent()
                    kills += 1
                    Instant.pause(Double.random(in: 0...0.3, using: &chance))
                    try host.startAgent()
                }
                try Self.judge(crowd.join(), kills)
            }
        }

        private static func judge(_ reports: [EntryWorker.Report], _ kills: Int) throws {
            var all = EntryWorker.Recorder()
            for report in reports { all.add(report.recorder) }
            let answered = reports.map(\.answered).reduce(0, +)
            print(
                "entries: \(kills) agents killed, \(answered) questions answered, "
                    + "\(reports.map(\.unknown).reduce(0, +)) unknown, "
                    + "\(reports.map(\.refused).reduce(0, +)) refused")
            let complaints = all.complaints(by: EntryWorker.Model(), stepLimit: 2_000_000)
            for (entry, verdict) in complaints {
                switch verdict {
                case .linearizable: break
                case .refused(let refutation):
                    Issue.record("no order explains what was told of '\(entry)':\n\(refutation)")
                case .undecided(let steps, _):
                    // No approval: something wrong could pass unseen.
                    Issue.record("'\(entry)' is undecided after \(steps) steps")
                }
            }
            try #require(answered > 50)
        }
    }
}
