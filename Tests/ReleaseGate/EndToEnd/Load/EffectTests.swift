import Glibc
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Gives each request of the command and of the three clients an effect of its own, and counts the effects.
    ///
    /// `HOLDFAST_LOAD_SECONDS` sets the duration, which is 30 s by default.
    @Suite("Effects of requests", .enabled(if: Privileges.canCreateNetworkNamespaces))
    struct EffectTests {
        @Test(
            "A request takes effect once after a success, never after a refusal, and at most once otherwise (P9, P21)",
            .timeLimit(.minutes(60)))
        func underResets() throws {
            var generator = TestRandom()
            let seconds =
                getenv("HOLDFAST_LOAD_SECONDS").flatMap { Double(String(cString: $0)) } ?? 30
            print("effects: HOLDFAST_SEED=\(generator.seed) HOLDFAST_LOAD_SECONDS=\(seconds)")
            // No lease expires, so nothing excuses a missing effect.
            try Cluster.runFormed(.init(leaseSeconds: 30, isNetworked: true)) { cluster in
                let path = cluster.scratch.path
                for file in ["effects", "trace"] {
                    try TestFile.write("", to: "\(path)/\(file)")
                    chmod("\(path)/\(file)", 0o666)
                }
                try cluster.expectCommand(
                    """
                    holdfast apply --set test - <<'END'
                    version: 1
                    jobs: {service: {command: [sleep, infinity]}}
                    queues: {effects: {shell: 'echo $1 >> \(path)/effects', delivery: at most once, retention: 1s, concurrency: 12}}
                    END
                    """)
                let script = TestPrograms.repository + "/Tests/Support/Conformance/effects.sh"
                let commands =
                    ["add", "run", "run-now", "start"].map { "\(script) \($0)" }
                    + [
                        "/usr/bin/python3 -B \(TestPrograms.pythonActor)", TestPrograms.swiftActor,
                        try TestPrograms.buildGoActor(in: path),
                    ].map { "\($0) effects" }
                // Each host has one worker of each kind.
                let workers = try (0..<commands.count * 3).map {
                    try cluster.startShell(
                        "exec \(commands[$0 / 3]) w\($0) trace stop", at: cluster.hosts[$0 % 3],
                        output: "w\($0).log")
                }
                defer { for worker in workers { worker.signal(SIGKILL) } }
                try Self.resetConnections(of: cluster, for: seconds, &generator)
                // The faults may have left one host no time for a success, so they continue until it has one.
                for _ in 0..<12
                where !Self.workersWithoutSuccess(in: path, of: workers.count).isEmpty {
                    try Self.resetConnections(of: cluster, for: 5, &generator)
                }
                try TestFile.write("", to: path + "/stop")
                try MonotonicClock.wait(120, until: "the workers to end") {
                    workers.indices.allSatisfy {
                        TestFile.read("\(path)/w\($0).log").hasSuffix("end\n")
                    }
                }
                try Self.countEffects(in: path, workerCount: workers.count)
            }
        }

        /// Resets the connections to one host again and again, and sometimes lets that host hear nothing.
        ///
        /// Its replies are slow before that, so that most of its requests are in flight.
        private static func resetConnections(
            of cluster: Cluster, for seconds: Double, _ generator: inout TestRandom
        ) throws {
            let (network, deadline) = (try cluster.network, MonotonicClock.now() + seconds)
            while MonotonicClock.now() < deadline {
                let victim = cluster.hosts[Int.random(in: 0..<3, using: &generator)].name
                let kind = Int.random(in: 0..<4, using: &generator)
                func inject(_ conditions: LinkConditions, for seconds: ClosedRange<Double>) {
                    network.set { _, receiver in receiver == victim ? conditions : .healthy }
                    MonotonicClock.sleep(Double.random(in: seconds, using: &generator))
                }
                inject(LinkConditions(delay: 0.15...0.15), for: 0.3...0.8)
                // A request times out after 5 s.
                switch kind {
                case 0: inject(.cut, for: 5.5...7)
                case 1: inject(.cut, for: 0.5...3)
                default: inject(LinkConditions(resetsConnections: true), for: 0.05...0.5)
                }
                inject(.healthy, for: 0.1...1)
            }
        }

        /// Returns the effect and the outcome of each request so far.
        private static func requests(in path: String) -> [[Substring]] {
            TestFile.read(path + "/trace").split(separator: "\n").map { $0.split(separator: " ") }
        }

        private static func workersWithoutSuccess(in path: String, of count: Int) -> [String] {
            let successes = Self.requests(in: path).filter { $0.last == "ok" }
            return (0..<count).map { "w\($0)" }.filter { worker in
                !successes.contains { $0[0].hasPrefix(worker + "-") }
            }
        }

        private static func countEffects(in path: String, workerCount: Int) throws {
            let requests = Self.requests(in: path)
            func counts() -> [Substring: Int] {
                Dictionary(
                    TestFile.read(path + "/effects").split(separator: "\n").map { ($0, 1) },
                    uniquingKeysWith: +)
            }
            // The queue may have a backlog.
            try? MonotonicClock.wait(600, every: 2, until: "the effects of all successes") {
                let counts = counts()
                return requests.allSatisfy { $0[1] != "ok" || counts[$0[0]] != nil }
            }
            // By then every unknown outcome has ended.
            MonotonicClock.sleep(10)
            let found = counts()
            for request in requests {
                let allowed = request[1] == "ok" ? 1...1 : request[1] == "refused" ? 0...0 : 0...1
                let count = found[request[0]] ?? 0
                #expect(
                    allowed.contains(count),
                    "\(request[0]) is \(request[1]), and has \(count) effects")
            }
            let outcomes = Dictionary(requests.map { ($0[1], 1) }, uniquingKeysWith: +)
            print("effects: \(outcomes.sorted(by: <))")
            for worker in Self.workersWithoutSuccess(in: path, of: workerCount) {
                let log = TestFile.read("\(path)/\(worker).log")
                Issue.record("\(worker) has no success:\n\(log)")
            }
        }
    }
}
