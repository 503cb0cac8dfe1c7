import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastSpec
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Checks that agent crashes under load lose no acknowledged change and never cause a token to
    /// be issued twice.
    ///
    /// Each client changes its own jobs through all hosts while agents are killed one after
    /// another. It verifies each acknowledged change with a read from a random host.
    @Suite("Agent crashes under load")
    struct LoadTests {
        private static let workerCount = 6
        private static let keysPerWorker = 4

        /// The duration of the load in seconds, from `HOLDFAST_LOAD_SECONDS`.
        ///
        /// The default is 10.
        private static var seconds: Double {
            getenv("HOLDFAST_LOAD_SECONDS").flatMap { Double(String(cString: $0)) } ?? 10
        }

        @Test(
            """
            Repeated agent crashes lose no acknowledged change and repeat no token (P2, P4, P9, \
            P12, C1)
            """,
            .timeLimit(.minutes(60)))
        func acknowledgedChangesSurviveCrashes() throws {
            var generator = TestRandom()
            print("load: HOLDFAST_SEED=\(generator.seed) HOLDFAST_LOAD_SECONDS=\(Self.seconds)")
            try Cluster.runFormed { cluster in
                var logs: [Key: RecorderLog] = [:]
                var workers: [LoadWorker] = []
                for number in 0..<Self.workerCount {
                    var keys: [(key: Key, job: JobDocument)] = []
                    for index in 0..<Self.keysPerWorker {
                        let name = "key\(number).\(index)"
                        let (command, log) = cluster.recorder(name, "--every 20")
                        let file = try JobsFile.parse(
                            text:
                                "version: 1\njobs:\n  j: {command: \(command), restart: {delay: 10ms}}\n",
                            file: "jobs.yaml")
                        let spec = try #require(file.jobs.first).spec
                        keys.append((try Key(name), JobDocument(spec)))
                        logs[try Key(name)] = log
                    }
                    workers.append(
                        LoadWorker(cluster.hosts.map(\.api), keys, seed: generator.next()))
                }
                let deadline = MonotonicClock.now() + Self.seconds
                let threads = ThreadGroup(workers.count) { [workers] number in
                    var worker = workers[number]
                    return worker.run(until: deadline)
                }
                let kills = try Self.killAgents(cluster, until: deadline, &generator)
                let reports = threads.join()
                try cluster.waitUntilServing()
                try Self.verifyFinalState(reports, &logs, cluster)
                let acknowledged = reports.map(\.acknowledged).reduce(0, +)
                let unknown = reports.map(\.unknown).reduce(0, +)
                let rejected = reports.map(\.rejected).reduce(0, +)
                print(
                    "load: \(kills) agents killed, \(acknowledged) changes acknowledged, "
                        + "\(unknown) unknown, \(rejected) refused, "
                        + "\(reports.map(\.checks).reduce(0, +)) reads verified, "
                        + "\(logs.values.map(\.runs.count).reduce(0, +)) runs")
                try #require(acknowledged > 20)
            }
        }

        private static func killAgents(
            _ cluster: Cluster, until deadline: Double, _ generator: inout TestRandom
        ) throws -> Int {
            var count = 0
            while MonotonicClock.now() < deadline {
                let host = cluster.hosts[Int.random(in: 0..<3, using: &generator)]
                host.killAgent()
                count += 1
                MonotonicClock.sleep(Double.random(in: 0...0.3, using: &generator))
                try host.startAgent()
                MonotonicClock.sleep(Double.random(in: 0.1...0.8, using: &generator))
            }
            return count
        }

        private static func verifyFinalState(
            _ reports: [LoadWorker.Report], _ logs: inout [Key: RecorderLog], _ cluster: Cluster
        ) throws {
            try #require(reports.flatMap(\.violations) == [])
            let client = cluster.hosts[0].api
            for (key, desiredState) in reports.flatMap({ Array($0.expected) }) {
                let actual = try MonotonicClock.wait(20, for: "an answer on '\(key)'") {
                    LoadWorker.readState(key, client)
                }
                try #require(actual == desiredState, "\(key)")
                switch desiredState {
                case .running:
                    let run = try cluster.waitUntilRunning(key.text)
                    try #require(ProcessTable.isAlive(run.pid ?? 0), "\(key)")
                case .stopped, .absent:
                    try MonotonicClock.wait(10, until: "'\(key)' to have ended") {
                        let document = try? client.send(EndpointRequest(.getKey, key.text))
                        return document?.host == nil
                    }
                }
            }
            try Self.requireDistinctTokens(cluster)
            for key in logs.keys.sorted() {
                logs[key]?.readNewLines()
                try #require(logs[key]?.violations == [], "\(key)")
            }
        }

        /// Requires that the hosts' events never attribute one token of a key to two different
        /// hosts (P12).
        private static func requireDistinctTokens(_ cluster: Cluster) throws {
            var owners: [String: String] = [:]
            for host in cluster.hosts {
                for event in try host.api.send(.listEvents).events where event.kind == "claimed" {
                    guard let key = event.key, let token = event.token, let owner = event.host
                    else { continue }
                    let earlier = owners.updateValue(owner, forKey: "\(key) \(token)")
                    try #require(earlier == nil || earlier == owner, "\(key) \(token)")
                }
            }
        }
    }
}
