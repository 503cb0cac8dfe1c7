import Glibc
import HoldfastHistory
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Goal: what those are told who want locks can be explained by one line of them.
    ///
    /// Method: a crowd wants one lock and one semaphore through all hosts while agents are killed;
    /// they time out, give back, hang up and die. `LinearizabilityCheck` judges what each
    /// asked and was told.
    @Suite("Histories of locks")
    struct LockHistoryTests {
        private static let crowd = 8
        private static let locks = [(key: "mutex", permits: 1), (key: "semaphore", permits: 2)]

        /// `HOLDFAST_LOAD_SECONDS`, by default few.
        private static var seconds: Double {
            getenv("HOLDFAST_LOAD_SECONDS").flatMap { Double(String(cString: $0)) } ?? 8
        }

        @Test(
            "Those who want locks are told what one line explains, while agents are killed (C4, C8, P12)",
            .timeLimit(.minutes(60)))
        func shared() throws {
            var chance = Chance()
            print("locks: HOLDFAST_SEED=\(chance.seed) HOLDFAST_LOAD_SECONDS=\(Self.seconds)")
            try Cluster.runFormed { cluster in
                var recorder = RecordedLocker.Recorder()
                var lockers: [RecordedLocker] = []
                var (count, held, kills) = (0, 0, 0)
                let end = Instant.now() + Self.seconds
                var killAt = Instant.now() + 0.5
                while true {
                    // A slow machine gets more time for enough of them to hold.
                    let isOn = Instant.now() < (held > 20 ? end : end + 60)
                    guard isOn || !lockers.isEmpty else { break }
                    if isOn, lockers.count < Self.crowd {
                        let lock = Self.locks[Int(chance.next() % 2)]
                        let host = cluster.hosts[Int(chance.next() % 3)]
                        count += 1
                        let locker = try RecordedLocker(
                            "locker \(count)", lock.key, of: lock.permits, at: host, &recorder,
                            &chance)
                        if let locker { lockers.append(locker) }
                    }
                    lockers = lockers.filter { locker in
                        let goesOn = locker.goesOn(&recorder)
                        if !goesOn, locker.isHolding { held += 1 }
                        return goesOn
                    }
                    if Instant.now() >= killAt, isOn {
                        let host = cluster.hosts[Int(chance.next() % 3)]
                        host.killAgent()
                        try host.startAgent()
                        kills += 1
                        killAt = Instant.now() + Double.random(in: 0.3...1.5, using: &chance)
                    }
                    Instant.pause(0.002)
                }
                print("locks: \(kills) agents killed, \(count) asked, \(held) held")
                try Self.judge(recorder)
                try #require(held > 20)
            }
        }

        private static func judge(_ recorder: RecordedLocker.Recorder) throws {
            let complaints = recorder.complaints(
                by: RecordedLocker.Model(), stepLimit: 2_000_000)
            for (key, verdict) in complaints {
                switch verdict {
                case .linearizable: break
                case .refused(let refutation):
                    Issue.record("no line explains what was told of '\(key)':\n\(refutation)")
                case .undecided(let steps, _):
                    // No approval: something wrong could pass unseen.
                    Issue.record("'\(key)' is undecided after \(steps) steps")
                }
            }
        }
    }
}
