import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSimulation

/// Mutation tests for shared envelopes, requests to a majority and announcements (P15, P16, P17).
extension MutationTest {
    static var messageTests: [MutationTest] {
        Self.envelopeTests + Self.thriftyTests + Self.announcementTests
    }

    private static var envelopeTests: [MutationTest] {
        [
            Self.unit(.p15OneVersionPerEnvelope, "the version changes in a turn", .oneConfiguration)
            {
                Self.envelopes(from: [(1, 5), (2, 5)]).map(\.version) == [1, 2]
            },
            Self.unit(.p15CommitNumberCoversAll, "a commit ends in a turn", .amnesiacIsSilent) {
                Self.envelopes(from: [(1, 5), (1, 6)]).map(\.commitNumber) == [6]
            },
        ]
    }

    /// Queues one vote from each of the given states, and returns the resulting envelopes.
    private static func envelopes(from states: [(version: UInt64, commit: UInt64)]) -> [Envelope] {
        var queues = PeerQueues()
        let (vote, now) = (PeerMessage.accepted(attempt: 1), Self.now(0).clocks)
        for (version, commit) in states {
            let origin = PeerQueues.Origin(cluster: nil, version: version, commitNumber: commit)
            queues.append(vote, to: Self.hostName("h1"), isUrgent: true, from: origin, at: now) {
                Envelope(
                    cluster: nil, version: version, acceptor: Self.acceptor(0),
                    commitNumber: commit, messages: [vote])
            }
        }
        return queues.popDue(at: now).flatMap(\.queue.envelopes)
    }

    private static var thriftyTests: [MutationTest] {
        [
            Self.withEachPeer(.p16LateVoterIsBypassed, "a voter freezes") { scenario, peer in
                scenario.simulation.hangAgent(peer, for: .milliseconds(500))
                scenario.requirePut(within: .milliseconds(6))
                scenario.requirePut(within: .milliseconds(1))
            },
            Self.withEachPeer(.p16RacesAreRepeated, "a voter becomes slow") { scenario, peer in
                scenario.simulation.intercept = { _, from, _ in
                    from == peer ? .hold(.microseconds(1200)) : .pass
                }
                for _ in 0..<32 { scenario.requirePut(within: .milliseconds(6)) }
                scenario.requirePut(within: .milliseconds(1))
                scenario.simulation.intercept = nil
            },
            Self.withEachPeer(.p16DisagreementAsksAll, "a voter lacks a value") { scenario, peer in
                let read = NodeRequest.readEntry(scenario.simulation.entry(0), within: nil)
                _ = scenario.simulation.latency(of: read, on: peer)
                scenario.simulation.run(for: .milliseconds(1))
                scenario.simulation.isolate(peer, for: .milliseconds(20))
                scenario.requirePut(within: .milliseconds(6))
                scenario.simulation.run(for: .milliseconds(20))
                scenario.require(read, on: peer, within: .milliseconds(1))
            },
        ]
    }

    /// Returns a test that runs `script` for h1 and for h2, each time after h0 has ranked them.
    ///
    /// Messages and syncs take up to 0.1 ms, so a request that waits for a timer stands out.
    private static func withEachPeer(
        _ mutant: Mutant, _ name: String,
        _ script: @escaping @Sendable (inout MutationScenario, Int) -> Void
    ) -> MutationTest {
        Self.scenario(mutant, name) {
            $0.entryCount = 1
        } _: { scenario in
            scenario.simulation.plan.delay = .microseconds(100)
            scenario.simulation.plan.syncDelay = .microseconds(100)
            for peer in [1, 2, 1] {
                scenario.simulation.run(for: .seconds(3))
                // The estimate of the latency decays with each race.
                for _ in 0..<200 { scenario.requirePut(within: Simulation.latencyLimit) }
                scenario.simulation.run(for: .milliseconds(10))
                script(&scenario, peer)
            }
        }
    }

    private static var announcementTests: [MutationTest] {
        let row = SingleNodeHarness.valueRow
        return [
            Self.unit(.p17EveryVoterAccepts, "one voter is not asked", .liveness) {
                var host = SingleNodeHarness()
                let (first, second) = (Self.put(on: &host), Self.put(on: &host))
                return first != second
                    && host.messages(to: 2).contains {
                        if case .acceptChosen(second, _, _) = $0 { true } else { false }
                    }
            },
            Self.unit(.p17BallotMustMatch, "another ballot is chosen", .linearizable) {
                var host = SingleNodeHarness()
                host.accept(row)
                host.receive(.chosenBallot(row.register, row.accepted.ballot.next), from: 1)
                return !host.effects.contains { if case .learned = $0 { true } else { false } }
            },
            Self.unit(.p17OnlyVotingHostsAccept, "the disk lost writes", .amnesiacIsSilent) {
                var host = SingleNodeHarness()
                host.receive(
                    .acceptChosen(attempt: 1, row.register, row.accepted), from: 1, watermark: 1000)
                return host.disk.registers[row.register] == nil
            },
        ]
    }

    /// Completes a put with the votes of h1, and returns the ID of its ballot.
    private static func put(on host: inout SingleNodeHarness) -> UInt64 {
        let newest = host.disk.registers[SingleNodeHarness.entry.register]
        let put = EntryPut(value: [2], condition: .any, at: host.now.wall)
        host.handle(.requested(1, .changeEntry(SingleNodeHarness.entry, .put(put), within: nil)))
        let attempt: UInt64? = host.lastSent(to: 1) {
            switch $0 {
            case .prepare(let attempt, _, _), .accept(let attempt, _, _, _): attempt
            default: nil
            }
        }
        host.receive(.promise(attempt: attempt ?? 0, accepted: newest), from: 1)
        host.receive(.accepted(attempt: attempt ?? 0), from: 1)
        host.advance(milliseconds: 5)
        return attempt ?? 0
    }
}

extension MutationScenario {
    fileprivate mutating func require(_ request: NodeRequest, on host: Int, within limit: Duration)
    {
        let latency = self.simulation.latency(of: request, on: host) ?? .seconds(1)
        self.require("a request takes at most \(limit), not \(latency)") { _ in latency <= limit }
    }

    /// Requires that h0 completes a put in time.
    fileprivate mutating func requirePut(within limit: Duration) {
        let value = Array("\(self.simulation.responses.count)".utf8)
        let put = EntryPut(value: value, condition: .any, at: WallTime(milliseconds: 0))
        self.require(
            .changeEntry(self.simulation.entry(0), .put(put), within: nil), on: 0, within: limit)
    }
}
