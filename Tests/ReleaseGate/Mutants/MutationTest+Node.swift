import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import HoldfastSimulation

/// Mutation tests that feed messages from other hosts to a single `Node`.
extension MutationTest {
    static let hostNames = ["h0", "h1", "h2"].map(Self.hostName(_:))

    static func acceptor(_ index: Int) -> AcceptorID {
        AcceptorID(high: 5, low: UInt64(index))
    }

    private static let configuration = ClusterConfiguration(
        cluster: ClusterID(high: 5, low: 5), name: "planted", version: 1,
        voters: Self.hostNames.indices.map {
            ClusterConfiguration.Voter(host: Self.hostNames[$0], acceptor: Self.acceptor($0))
        }, leaseDuration: .seconds(6))

    static func now(_ milliseconds: Int64) -> EventTime {
        EventTime(
            clocks: Self.clockReading(milliseconds), wall: WallTime(milliseconds: milliseconds))
    }

    /// Returns a node for `h0` that has not started.
    static func node() -> NodeBox { Self.node(Self.durable(directory: 0)) }

    static func durable(directory: Int) -> DurableAcceptorState {
        DurableAcceptorState(
            acceptor: Self.acceptor(directory), configuration: Self.configuration.bytes)
    }

    static func node(
        _ durable: DurableAcceptorState, machine: VMGeneration? = nil
    ) -> NodeBox {
        var settings = NodeSettings(
            host: Self.hostNames[0], incarnation: 3, labels: [], address: "h0:1", lease: .defaults()
        )
        settings.vmGeneration = machine
        return NodeBox(
            Node(
                settings: settings, durable: durable, randomness: SeededRandom(seed: 1),
                now: Self.now(0)))
    }

    /// Returns a node for `h0` that has received its peers' watermarks and may vote (D4).
    ///
    /// A test that expects no response must use this node, because a node that may not vote never
    /// responds.
    static func votingNode(
        _ durable: DurableAcceptorState = Self.durable(directory: 0)
    ) -> NodeBox {
        var node = Self.node(durable)
        let attempt = Self.watermarkAttempt(in: node.value.receive(.started, at: Self.now(0)))
        for index in 1...2 {
            let response = Self.envelope(.watermarkResponse(attempt: attempt), from: index)
            _ = node.value.receive(
                .received(response, from: Self.hostNames[index]), at: Self.now(0))
        }
        return node
    }

    /// Returns the attempt number of the first watermark request in `effects`.
    static func watermarkAttempt(in effects: [NodeEffect]) -> UInt64 {
        effects.lazy.compactMap { effect in
            guard case .send(let envelope, _) = effect,
                case .watermarkRequest(let attempt) = envelope.messages.last
            else { return nil }
            return attempt
        }.first ?? 0
    }

    /// Returns a node whose guard reports that it serves epoch 1, and the node's effects.
    private static func nodeWithSession(owner: Int = 0) -> (NodeBox, [NodeEffect]) {
        var node = Self.node()
        _ = node.value.receive(.started, at: Self.now(0))
        let session = GuardSession(
            epoch: 1, nonce: Self.nonce(1), owner: Self.acceptor(owner),
            fencingBudget: .milliseconds(4200), wakeUpDelay: .milliseconds(300))
        let effects = node.value.receive(
            .guardReported(.hello(Self.hello(session))), at: Self.now(1))
        return (node, effects)
    }

    /// Returns whether agent 1 renews its lease when two voters send acknowledgments with the agent
    /// number `agent`.
    private static func renewsLease(acknowledging agent: UInt64) -> Bool {
        var (node, effects) = Self.nodeWithSession()
        let sequence = effects.lazy.compactMap { effect -> UInt64? in
            guard case .send(let envelope, _) = effect,
                case .heartbeat(let heartbeat) = envelope.messages.last
            else { return nil }
            return heartbeat.sequence
        }.first
        for index in 1...2 {
            let response = PeerMessage.heartbeatAcknowledged(
                agentNumber: agent, sequence: sequence ?? 0)
            effects += node.value.receive(
                .received(Self.envelope(response, from: index), from: Self.hostNames[index]),
                at: Self.now(2))
        }
        return effects.contains { effect in
            if case .sendToGuard(.renew) = effect { true } else { false }
        }
    }

    static func hello(_ session: GuardSession?) -> GuardHello {
        GuardHello(
            agentNumber: 1, incarnation: 2, containment: .cgroup, session: session,
            isFenced: false, isShuttingDown: false, retiredThrough: 0, runs: [])
    }

    static func envelope(
        _ message: PeerMessage, cluster: ClusterID = Self.configuration.cluster, from index: Int = 1
    ) -> Envelope {
        Envelope(
            cluster: cluster, version: Self.configuration.version,
            acceptor: Self.acceptor(index), messages: [message])
    }

    static let prepareRequest = PeerMessage.prepare(
        attempt: 1, .key(Self.key), Ballot(counter: 4, incarnation: 9))

    static let key: Key = {
        guard let key = try? Key("k") else { preconditionFailure("invalid key") }
        return key
    }()

    private static func containsHalt(_ effects: [NodeEffect]) -> Bool {
        effects.contains { effect in if case .halt = effect { true } else { false } }
    }

    static func containsWrite(_ effects: [NodeEffect]) -> Bool {
        effects.contains { effect in if case .write = effect { true } else { false } }
    }

    private static func record(_ token: Token, holder nonce: Nonce?) -> [UInt8] {
        var record = KeyRecord()
        record.token = token
        record.holder = nonce.map {
            Holder(
                session: Self.session, nonce: $0, phase: .starting, generation: 1,
                since: WallTime(milliseconds: 0))
        }
        record.job = JobDefinition(
            spec: MutationScenario.spec, generation: 1, isWanted: true, isTransient: false)
        return record.bytes
    }

    private static func chosen(_ counter: UInt64, _ value: [UInt8], _ register: RegisterID)
        -> NodeEvent
    {
        let accepted = Accepted(ballot: Ballot(counter: counter, incarnation: 9), value: value)
        return .received(Self.envelope(.chosen(register, accepted)), from: Self.hostNames[1])
    }

    static var nodeTests: [MutationTest] { Self.senderIdentityTests + Self.singleNodeTests }

    // MARK: Membership

    /// Returns whether a node ignores the envelope `foreign` from `h1`, but handles the same
    /// message in a member's envelope.
    private static func ignoresNonMember(_ foreign: Envelope) -> Bool {
        var node = Self.votingNode()
        let ignored = node.value.receive(
            .received(foreign, from: Self.hostNames[1]), at: Self.now(1))
        let member = Self.envelope(Self.prepareRequest)
        let handled = node.value.receive(
            .received(member, from: Self.hostNames[1]), at: Self.now(1))
        return !Self.containsWrite(ignored) && Self.containsWrite(handled)
    }

    private static var senderIdentityTests: [MutationTest] {
        [
            Self.unit(
                .m1OneCluster, "a message from another cluster is ignored", .oneConfiguration
            ) {
                Self.ignoresNonMember(
                    Self.envelope(Self.prepareRequest, cluster: ClusterID(high: 1, low: 1)))
            },
            Self.unit(
                .m4KnownDirectory, "a message from another data directory is ignored",
                .oneConfiguration
            ) {
                Self.ignoresNonMember(Self.envelope(Self.prepareRequest, from: 2))
            },
            Self.unit(
                .m16WatermarkFromVoter, "a watermark from a voter's replacement does not count",
                .amnesiacIsSilent
            ) {
                var node = Self.node()
                let attempt = Self.watermarkAttempt(
                    in: node.value.receive(.started, at: Self.now(0)))
                let record = HostRecord(
                    acceptor: Self.acceptor(7), status: .member, address: "",
                    since: WallTime(milliseconds: 0), lastRequest: Self.nonce(1))
                _ = node.value.receive(
                    Self.chosen(5, record.bytes, .host(Self.hostNames[2])), at: Self.now(0))
                for (host, directory) in [(1, 1), (2, 7)] {
                    let response = Self.envelope(
                        .watermarkResponse(attempt: attempt), from: directory)
                    _ = node.value.receive(
                        .received(response, from: Self.hostNames[host]), at: Self.now(0))
                }
                return node.value.status(at: Self.now(0)).votingState != .voting
            },
        ]
    }

    // MARK: Proposals, sessions and runs

    private static var singleNodeTests: [MutationTest] {
        [
            Self.unit(
                .p9RefusalIsFinal, "a proposed change is rejected only after a write-back",
                .linearizable,
                Self.rejectsOnlyAfterWriteBack),
            Self.unit(
                .p10NewestIsKept, "an older record does not reopen a closed session",
                .noExecutionAfterClose
            ) {
                var node = Self.node()
                _ = node.value.receive(.started, at: Self.now(0))
                let register = RegisterID.session(of: Self.hostNames[2])
                let open = SessionRecord(
                    epoch: 1, nonce: Self.nonce(1), phase: .open(Self.sessionDetails))
                let closed = SessionRecord(
                    epoch: 1, nonce: Self.nonce(1), phase: .closed(.expired))
                for (counter, record) in [(8, closed), (5, open)] as [(UInt64, SessionRecord)] {
                    let event = Self.chosen(counter, record.bytes, register)
                    _ = node.value.receive(event, at: Self.now(1))
                }
                return node.value.isClosed(SessionID(host: Self.hostNames[2], epoch: 1))
            },
            Self.unit(
                .p13TwoValuesStop, "two values at one ballot stop the node", .oneBallotOneValue
            ) {
                var node = Self.node()
                var effects = node.value.receive(.started, at: Self.now(0))
                for token in [Token(1), 2] {
                    let event = Self.chosen(
                        5, Self.record(token, holder: nil), .key(Self.key))
                    effects += node.value.receive(event, at: Self.now(1))
                }
                return Self.containsHalt(effects)
            },
            Self.unit(
                .s10DeathIsKnown, "a broken connection does not prove the guard's death",
                .noExecutionAfterClose
            ) {
                var (node, _) = Self.nodeWithSession()
                // The node never releases a session before the guard has listed its lock holders.
                _ = node.value.receive(.guardReported(.attachment(.endOfList)), at: Self.now(1))
                _ = node.value.receive(.guardLost(isDead: false), at: Self.now(2))
                return !node.value.isReleasing
            },
            Self.unit(
                .s10ProofIsForOneGuard,
                "proof about a later guard does not apply to an earlier one",
                .noExecutionAfterClose
            ) {
                var (node, _) = Self.nodeWithSession()
                let events: [NodeEvent] = [
                    .guardReported(.attachment(.endOfList)), .guardLost(isDead: true),
                    .guardReported(.hello(Self.hello(nil))),
                    .guardReported(.attachment(.endOfList)),
                    .guardLost(isDead: true),
                ]
                for event in events { _ = node.value.receive(event, at: Self.now(1)) }
                _ = node.value.receive(.deadGuardProcessesExited, at: Self.now(2))
                return !node.value.isReleasing
            },
            Self.unit(
                .s11AgentNumberMatches, "an acknowledgment for another agent renews no lease",
                .noExecutionAfterClose
            ) { Self.renewsLease(acknowledging: 1) && !Self.renewsLease(acknowledging: 2) },
            Self.unit(
                .s11SessionOwnerMatches, "another agent's session is not renewed", .mutualExclusion
            ) {
                Self.containsHalt(Self.nodeWithSession(owner: 1).1)
            },
            Self.unit(
                .c8RevokedBeforeFree, "a key is freed only after its token is revoked",
                .noExecutionAfterClose
            ) {
                var (node, _) = Self.nodeWithSession()
                let event = Self.chosen(
                    5, Self.record(5, holder: Self.nonce(7)), .key(Self.key))
                let name = RunID(key: "k", token: 5)
                let before = node.value.receive(event, at: Self.now(2))
                let after = node.value.receive(.guardReported(.revoked(name)), at: Self.now(3))
                return before.contains(.sendToGuard(.revoke(name))) && !Self.isProposing(before)
                    && Self.isProposing(after)
            },
        ]
    }

    /// Returns whether the rejection of an already proposed deletion waits for a chosen record.
    ///
    /// The deletion is proposed based on a record that only `h1` has. `h2` rejects that ballot, and
    /// then promises the next ballot and reports no record.
    private static func rejectsOnlyAfterWriteBack() -> Bool {
        var node = Self.votingNode()
        var effects: [NodeEffect] = []
        func handle(_ event: NodeEvent, _ milliseconds: Int64) {
            effects = node.value.receive(event, at: Self.now(milliseconds))
            // Every write is durable immediately.
            for case .write(_, let number) in effects {
                effects += node.value.receive(
                    .persisted(through: number), at: Self.now(milliseconds))
            }
        }
        func deliver(_ message: PeerMessage, from index: Int, _ milliseconds: Int64) {
            let envelope = Self.envelope(message, from: index)
            handle(.received(envelope, from: Self.hostNames[index]), milliseconds)
        }
        func prepareAttempt() -> UInt64 {
            effects.lazy.compactMap { effect in
                guard case .send(let envelope, _) = effect,
                    case .prepare(let attempt, .key(Self.key), _) = envelope.messages.last
                else { return nil }
                return attempt
            }.first ?? 0
        }
        handle(.requested(1, .change(Self.key, .remove)), 1)
        let (first, rival) = (prepareAttempt(), Ballot(counter: 9, incarnation: 9))
        deliver(.prepare(attempt: 1, .key(Self.key), rival), from: 2, 2)
        let minorityRecord = Accepted(
            ballot: Ballot(counter: 1, incarnation: 0), value: Self.record(0, holder: nil))
        deliver(.promise(attempt: first, accepted: minorityRecord), from: 1, 3)
        deliver(.nack(attempt: first, promised: rival), from: 2, 4)
        handle(.timerFired, 700)
        deliver(.promise(attempt: prepareAttempt(), accepted: nil), from: 2, 701)
        return !effects.contains { effect in
            if case .respond(1, _) = effect { true } else { false }
        }
    }

    private static func isProposing(_ effects: [NodeEffect]) -> Bool {
        effects.contains { effect in
            guard case .send(let envelope, _) = effect,
                case .prepare(_, .key(Self.key), _) = envelope.messages.last
            else { return false }
            return true
        }
    }
}
