import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import HoldfastSimulation
import Synchronization

/// Mutation tests for bugs that kill jobs after an outage, wait for a dead voter, or hide a
/// deletion.
extension MutationTest {
    static var availabilityTests: [MutationTest] {
        Self.outageTests + Self.minorityDownTests + Self.missedDeletionTests
    }

    private static var outageTests: [MutationTest] {
        [
            Self.scenario(.s13GraceAfterOutage, "the whole network is down", Self.outage(_:)),
            Self.scenario(
                .s13ReconnectTime, "the whole network is down, and the lease is short",
                configure: { $0.lease = .defaults(leaseDuration: .seconds(1)) }, Self.outage(_:)),
        ]
    }

    private static func outage(_ scenario: inout MutationScenario) {
        scenario.simulation.cutAllLinks(for: .seconds(10))
        scenario.simulation.isolate(scenario.holder, for: .milliseconds(11_500))
        scenario.simulation.run(for: .seconds(15))
        scenario.require("no session has expired") {
            !$0.observed.contains { $0.event.kind == .hostDown }
        }
    }

    private static var minorityDownTests: [MutationTest] {
        [
            Self.randomized(
                .crashes, .p14BallotSkipsSilent, violates: [.boundedLatency]),
            Self.scenario(
                .p14ReadSkipsSilent, "one voter lacks a value, and another is down",
                configure: { $0.entryCount = 1 }
            ) { scenario in
                let entry = scenario.simulation.entry(0)
                scenario.simulation.isolate(1, for: .milliseconds(50))
                scenario.simulation.put(entry, on: 0)
                scenario.simulation.run(for: .milliseconds(50))
                scenario.simulation.hangAgent(2, for: .seconds(2))
                let latency = scenario.simulation.latency(of: .readEntry(entry, within: nil), on: 0)
                scenario.require("the read is fast") { _ in
                    latency ?? .seconds(1) < Simulation.latencyLimit
                }
            },
            Self.scenario(
                .p14PrimaryIsResponsive, "two hosts contend, and the third is down",
                configure: { $0.entryCount = 8 }
            ) { Self.contend(&$0, after: .milliseconds(100), within: .milliseconds(40)) },
            Self.scenario(
                .p14SilentPrimaryIsDropped, "a primary fails before a forwarded change arrives",
                configure: { $0.entryCount = 8 }
            ) { scenario in
                let primary = ObservedHost()
                scenario.simulation.intercept = { envelope, _, to in
                    guard case .forwardEntry = envelope.message else { return .pass }
                    primary.index.store(to, ordering: .relaxed)
                    return .drop
                }
                var puts: [(host: Int, id: RequestID?)] = []
                // A change is forwarded only to a primary that has responded during the contention.
                for index in 0..<400 where primary.index.load(ordering: .relaxed) < 0 {
                    let entry = scenario.simulation.entry(index / 50)
                    puts += (0..<3).map {
                        ($0, scenario.simulation.put(entry, EntryLifetimeBindings(), .any, on: $0))
                    }
                    scenario.simulation.run(for: .milliseconds(5))
                }
                let down = primary.index.load(ordering: .relaxed)
                guard down >= 0 else { return scenario.simulation.fail("no change was forwarded") }
                scenario.simulation.hangAgent(down, for: .seconds(3))
                let ids = puts.filter { $0.host != down }.compactMap(\.id)
                scenario.simulation.intercept = nil
                // A put is reclaimed only from a primary that counts as down (P14).
                scenario.require("all puts get a response", within: .seconds(1)) { simulation in
                    ids.allSatisfy { simulation.responses[$0] != nil }
                }
            },
            Self.scenario(
                .p14RankSkipsSilent, "the preferred host is down", configure: { $0.keyCount = 2 }
            ) { scenario in
                let (key, drained) = (scenario.simulation.key(1), scenario.simulation.names[0])
                // With two alternatives, their shares would rank the silent host last (C6).
                scenario.simulation.request(.drain(drained, HostRecord.Drain(until: nil)), on: 0)
                scenario.simulation.run(for: .seconds(2))
                scenario.simulation.hangAgent(2, for: .seconds(3))
                // The others leave a job to its preferred host until that host counts as down.
                scenario.simulation.run(for: .milliseconds(1700))
                var spec = MutationScenario.spec
                spec.placement = Placement(prefer: [Label(name: "host", value: "h2")])
                scenario.simulation.request(.change(key, .declare(spec)), on: 0)
                scenario.require("the job starts", within: .milliseconds(55)) {
                    $0.holder(of: key) != nil
                }
                scenario.simulation.request(.drain(drained, nil), on: 0)
            },
        ]
    }

    /// Hangs each host in turn, and makes the other two hosts put the same entry after `delay`.
    private static func contend(
        _ scenario: inout MutationScenario, after delay: Duration, within limit: Duration
    ) {
        let hang = limit + .milliseconds(500)
        // Each host is the primary of some entries.
        for down in 0..<3 {
            for entry in (0..<8).map(scenario.simulation.entry) {
                // The other hosts hear from this host just before it fails.
                _ = scenario.simulation.latency(of: .readEntry(entry, within: nil), on: down)
                scenario.simulation.hangAgent(down, for: hang)
                scenario.simulation.run(for: delay)
                let ids = (0..<3).filter { $0 != down }.compactMap {
                    scenario.simulation.put(entry, on: $0)
                }
                scenario.require("both puts get a response", within: limit) { simulation in
                    ids.allSatisfy { simulation.responses[$0] != nil }
                }
                scenario.simulation.run(for: hang + .milliseconds(500))
            }
        }
    }

    private static var missedDeletionTests: [MutationTest] {
        [
            Self.missedCollection(.x4DeletionIsReported, on: 2),
            Self.missedCollection(.x4VoterAudits, on: 2),
            Self.missedCollection(.x4PagesAreCompared, on: 3),
            Self.missedCollection(.x5GapIsReported, on: 2),
            Self.scenario(
                .x4CachedBeforeRead, "a put overtakes the responses to a read",
                violates: [.deletionsAreSeen], configure: { $0.entryCount = 1 }
            ) { scenario in
                scenario.simulation.intercept = { envelope, _, _ in
                    if case .readResponse = envelope.message {
                        .hold(.milliseconds(100))
                    } else {
                        .pass
                    }
                }
                scenario.simulation.request(
                    .readEntry(scenario.simulation.entry(0), within: nil), on: 0)
                scenario.simulation.run(for: .milliseconds(10))
                scenario.simulation.put(scenario.simulation.entry(0), on: 1)
                scenario.simulation.run(for: .seconds(1))
                scenario.simulation.intercept = nil
            },
        ]
    }

    /// Returns a test that partitions `host` while an entry is deleted and its tombstone is
    /// collected.
    ///
    /// Host h3 is a non-voter.
    private static func missedCollection(_ mutant: Mutant, on host: Int) -> MutationTest {
        Self.scenario(mutant, "h\(host) misses a deletion and its tombstone", hosts: 4) {
            ($0.entryCount, $0.tombstoneThreshold, $0.initialMemberCount) = (1, 3, 3)
        } _: { scenario in
            let entry = scenario.simulation.entry(0)
            scenario.simulation.join(3)
            scenario.simulation.run(for: .seconds(5))
            scenario.simulation.subscribe(on: host)
            scenario.simulation.put(entry, on: 0)
            scenario.require("the put is seen", within: .seconds(1)) {
                $0.watcher(on: host).present == [entry]
            }
            scenario.simulation.isolate(host, for: .seconds(30))
            scenario.simulation.delete(entry, on: 0)
            scenario.simulation.triggerTombstoneGC(on: 0)
            scenario.simulation.run(for: .seconds(2))
            scenario.simulation.healNetwork()
            // Anti-entropy would also find the deletion, but later.
            scenario.require("the deletion and a gap are reported", within: .seconds(1)) {
                $0.watcher(on: host).deleted.contains(entry) && $0.watcher(on: host).gapCount > 0
            }
        }
    }
}

/// The index of a host that a message hook has seen, or -1.
private final class ObservedHost: Sendable {
    let index = Atomic(-1)
}
