import Glibc
import HoldfastAPI
import HoldfastCore
import HoldfastHistory
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Goal: what many users are told of keys that they share can be explained by one order.
    ///
    /// Method: users change and read few keys through all hosts at once while agents are killed;
    /// what each asked and was told is taken down and judged by `LinearizabilityCheck`.
    @Suite("Histories")
    struct HistoryTests {
        private static let workerCount = 8
        private static let keyCount = 4

        /// `HOLDFAST_LOAD_SECONDS`, by default few.
        private static var seconds: Double {
            getenv("HOLDFAST_LOAD_SECONDS").flatMap { Double(String(cString: $0)) } ?? 10
        }

        @Test(
            "Users of shared keys are told what some order explains, while agents are killed (P2, P4, P8, P9)",
            .timeLimit(.minutes(60)))
        func shared() throws {
            var chance = Chance()
            print("history: HOLDFAST_SEED=\(chance.seed) HOLDFAST_LOAD_SECONDS=\(Self.seconds)")
            try Cluster.runFormed { cluster in
                let keys = try (0..<Self.keyCount).map { try Key("shared\($0)") }
                let workers = (0..<Self.workerCount).map {
                    SharedKeyWorker(
                        "user \($0)", cluster.hosts.map(\.api), keys, seed: chance.next())
                }
                let end = Instant.now() + Self.seconds
                let crowd = Crowd(workers.count) { [workers] number in
                    var worker = workers[number]
                    return worker.work(until: end)
                }
                let kills = try Self.killAgents(cluster, until: end, &chance)
                let reports = crowd.join()
                try Self.judge(reports, kills)
                try cluster.waitUntilServing()
                for key in keys { try Self.remove(key, cluster) }
            }
        }

        private static func killAgents(
            _ cluster: Cluster, until end: Double, _ chance: inout Chance
        ) throws -> Int {
            var count = 0
            while Instant.now() < end {
                Instant.pause(Double.random(in: 0.3...1.5, using: &chance))
                let host = cluster.hosts[Int.random(in: 0..<3, using: &chance)]
                host.killAgent()
                count += 1
                Instant.pause(Double.random(in: 0...0.3, using: &chance))
                try host.startAgent()
            }
            return count
        }

        private static func judge(_ reports: [SharedKeyWorker.Report], _ kills: Int) throws {
            var all = SharedKeyWorker.Recorder()
            for report in reports { all.add(report.recorder) }
            let answered = reports.map(\.answered).reduce(0, +)
            print(
                "history: \(kills) agents killed, \(answered) questions answered, "
                    + "\(reports.map(\.unknown).reduce(0, +)) unknown, "
                    + "\(reports.map(\.refused).reduce(0, +)) refused")
            let complaints = all.complaints(by: WantedModel(), stepLimit: 4_000_000)
            for (key, verdict) in complaints {
                switch verdict {
                case .linearizable: break
                case .refused(let refutation):
                    Issue.record("no order explains what was told of '\(key)':\n\(refutation)")
                case .undecided(let steps, let longest):
                    // No approval: something wrong could pass unseen.
                    let text = longest.map { "\($0)" } ?? "nothing is explained"
                    Issue.record("'\(key)' is undecided after \(steps) steps:\n\(text)")
                }
            }
            try #require(answered > 50)
        }

        /// Nothing that was declared is left running.
        private static func remove(_ key: Key, _ cluster: Cluster) throws {
            try Instant.wait(20, until: "'\(key)' to be gone") {
                do throws(APIFailure) {
                    return try cluster.hosts[0].api.delete(key).host == nil
                } catch {
                    return error.status == 404
                }
            }
        }
    }
}
