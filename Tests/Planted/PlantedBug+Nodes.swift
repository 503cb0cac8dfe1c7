import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import HoldfastSimulation

/// One host's node alone, told of what others say.
extension PlantedBug {
    static let names = ["h0", "h1", "h2"].map(Self.named(_:))

    static func acceptor(_ index: Int) -> AcceptorID {
        AcceptorID(high: 5, low: UInt64(index))
    }

    private static let configuration = ClusterConfiguration(
        cluster: ClusterID(high: 5, low: 5), name: "planted", version: 1,
        voters: Self.names.indices.map {
            ClusterConfiguration.Voter(host: Self.names[$0], acceptor: Self.acceptor($0))
        }, term: .seconds(6))

    static func now(_ milliseconds: Int64) -> Now {
        Now(moment: Self.moment(milliseconds), wall: WallTime(milliseconds: milliseconds))
    }

    /// A node of `h0`, not started.
    static func node() -> Node { Self.node(Self.durable(directory: 0)) }

    static func durable(directory: Int) -> DurableState {
        DurableState(acceptor: Self.acceptor(directory), configuration: Self.configuration.bytes)
    }

    static func node(
        _ durable: DurableState, machine: MachineImage? = nil
    ) -> Node {
        var settings = NodeSettings(
            host: Self.names[0], incarnation: 3, labels: [], address: "h0:1", lease: .defaults())
        settings.machine = machine
        return Node(
            settings: settings, durable: durable, randomness: Randomness(seed: 1),
            now: Self.now(0))
    }

    /// A node of `h0` that the others have told what they have seen of it (D4).
    ///
    /// What is said to one that is silent anyway shows nothing.
    static func voting(
        _ durable: DurableState = Self.durable(directory: 0)
    ) -> Node {
        var node = Self.node(durable)
        let attempt = Self.recall(in: node.receive(.started, at: Self.now(0)))
        for index in 1...2 {
            let answer = Self.envelope(.recalled(attempt: attempt), from: index)
            _ = node.receive(.received(answer, from: Self.names[index]), at: Self.now(0))
        }
        return node
    }

    /// The number of the question to the others what they have seen.
    static func recall(in effects: [NodeEffect]) -> UInt64 {
        effects.lazy.compactMap { effect in
            guard case .send(let envelope, _) = effect,
                case .recall(let attempt) = envelope.message
            else { return nil }
            return attempt
        }.first ?? 0
    }

    /// A node that serves epoch 1 for a guard that vouches for it.
    private static func serving(owner: Int = 0) -> (Node, [NodeEffect]) {
        var node = Self.node()
        _ = node.receive(.started, at: Self.now(0))
        let session = GuardSession(
            epoch: 1, nonce: Self.nonce(1), owner: Self.acceptor(owner),
            fencingBudget: .milliseconds(4200), wakeUpDelay: .milliseconds(300))
        let effects = node.receive(.guardReported(.hello(Self.hello(session))), at: Self.now(1))
        return (node, effects)
    }

    /// Whether the lease of agent 1 is renewed when two voters answer its heartbeat to this agent.
    private static func renews(answering agent: UInt64) -> Bool {
        var (node, effects) = Self.serving()
        let sequence = effects.lazy.compactMap { effect -> UInt64? in
            guard case .send(let envelope, _) = effect,
                case .heartbeat(let heartbeat) = envelope.message
            else { return nil }
            return heartbeat.sequence
        }.first
        for index in 1...2 {
            let answer = PeerMessage.heartbeatAcknowledged(
                agentNumber: agent, sequence: sequence ?? 0)
            effects += node.receive(
                .received(Self.envelope(answer, from: index), from: Self.names[index]),
                at: Self.now(2))
        }
        return effects.contains { effect in
            if case .askGuard(.renew) = effect { true } else { false }
        }
    }

    static func hello(_ session: GuardSession?) -> GuardHello {
        GuardHello(
            agentNumber: 1, incarnation: 2, containment: .cgroup, session: session,
            isFenced: false, isEnding: false, retiredThrough: 0, runs: [])
    }

    static func envelope(
        _ message: PeerMessage, cluster: ClusterID = Self.configuration.cluster, from index: Int = 1
    ) -> Envelope {
        Envelope(
            cluster: cluster, version: Self.configuration.version,
            acceptor: Self.acceptor(index), message: message)
    }

    static let prepare = PeerMessage.prepare(
        attempt: 1, .key(Self.key), Ballot(counter: 4, incarnation: 9))

    static let key: Key = {
        guard let key = try? Key("k") else { preconditionFailure("a key's name") }
        return key
    }()

    private static func halts(_ effects: [NodeEffect]) -> Bool {
        effects.contains { effect in if case .halt = effect { true } else { false } }
    }

    static func writes(_ effects: [NodeEffect]) -> Bool {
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
        record.job = Declaration(
            spec: Stage.spec, generation: 1, isWanted: true, isTransient: false)
        return record.bytes
    }

    private static func chosen(_ counter: UInt64, _ value: [UInt8], _ register: RegisterID)
        -> NodeEvent
    {
        let accepted = Accepted(ballot: Ballot(counter: counter, incarnation: 9), value: value)
        return .received(Self.envelope(.chosen(register, accepted)), from: Self.names[1])
    }

    static var inNodes: [PlantedBug] { Self.inMembership + Self.inOneNode }

    // MARK: Who belongs

    /// Whether a message of `h1` is passed over by a node that answers the same from a member.
    private static func answersOnlyFriends(_ stranger: Envelope) -> Bool {
        var node = Self.voting()
        let ignored = node.receive(.received(stranger, from: Self.names[1]), at: Self.now(1))
        let friend = Self.envelope(Self.prepare)
        let answered = node.receive(.received(friend, from: Self.names[1]), at: Self.now(1))
        return !Self.writes(ignored) && Self.writes(answered)
    }

    private static var inMembership: [PlantedBug] {
        [
            Self.core(
                .m1OneCluster, "who belongs to another cluster is not answered", .oneConfiguration
            ) {
                Self.answersOnlyFriends(
                    Self.envelope(Self.prepare, cluster: ClusterID(high: 1, low: 1)))
            },
            Self.core(
                .m4KnownDirectory, "who speaks with another data directory is not answered",
                .oneConfiguration
            ) {
                Self.answersOnlyFriends(Self.envelope(Self.prepare, from: 2))
            },
            Self.core(
                .m16WitnessIsTheVoter, "the replacement of a voter is no witness", .amnesiacIsSilent
            ) {
                var node = Self.node()
                let attempt = Self.recall(in: node.receive(.started, at: Self.now(0)))
                let record = HostRecord(
                    acceptor: Self.acceptor(7), standing: .member, address: "",
                    since: WallTime(milliseconds: 0), lastRequest: Self.nonce(1))
                _ = node.receive(
                    Self.chosen(5, record.bytes, .host(Self.names[2])), at: Self.now(0))
                for (host, directory) in [(1, 1), (2, 7)] {
                    let answer = Self.envelope(.recalled(attempt: attempt), from: directory)
                    _ = node.receive(.received(answer, from: Self.names[host]), at: Self.now(0))
                }
                return node.status(at: Self.now(0)).vote != .voting
            },
        ]
    }

    // MARK: What one host does

    private static var inOneNode: [PlantedBug] {
        [
            Self.core(
                .p9RefusalIsFinal, "what was proposed once is refused by a record", .linearizable,
                Self.refusesByRecord),
            Self.core(
                .p10NewestIsKept, "what is chosen closed stays so, whatever is heard later",
                .closedIsOver
            ) {
                var node = Self.node()
                _ = node.receive(.started, at: Self.now(0))
                let register = RegisterID.session(of: Self.names[2])
                let open = SessionRecord(
                    epoch: 1, nonce: Self.nonce(1), phase: .open(Self.details))
                let closed = SessionRecord(
                    epoch: 1, nonce: Self.nonce(1), phase: .closed(.expired))
                for (counter, record) in [(8, closed), (5, open)] as [(UInt64, SessionRecord)] {
                    let event = Self.chosen(counter, record.bytes, register)
                    _ = node.receive(event, at: Self.now(1))
                }
                return node.isClosed(SessionID(host: Self.names[2], epoch: 1))
            },
            Self.core(
                .p13TwoValuesStop, "two values at one ballot stop the node", .oneBallotOneValue
            ) {
                var node = Self.node()
                var effects = node.receive(.started, at: Self.now(0))
                for token in [Token(1), 2] {
                    let event = Self.chosen(
                        5, Self.record(token, holder: nil), .key(Self.key))
                    effects += node.receive(event, at: Self.now(1))
                }
                return Self.halts(effects)
            },
            Self.core(
                .s10DeathIsKnown, "a broken connection proves no death of the guard",
                .closedIsOver
            ) {
                var (node, _) = Self.serving()
                // Of a guard that has not told who holds, nothing is taken for gone in any case.
                _ = node.receive(.guardReported(.attachment(.listed)), at: Self.now(1))
                _ = node.receive(.guardLost(isDead: false), at: Self.now(2))
                return !node.isReleasing
            },
            Self.core(
                .s10ProofIsForOneGuard, "the end of the next guard proves nothing about the first",
                .closedIsOver
            ) {
                var (node, _) = Self.serving()
                let events: [NodeEvent] = [
                    .guardReported(.attachment(.listed)), .guardLost(isDead: true),
                    .guardReported(.hello(Self.hello(nil))), .guardReported(.attachment(.listed)),
                    .guardLost(isDead: true),
                ]
                for event in events { _ = node.receive(event, at: Self.now(1)) }
                _ = node.receive(.deadGuardEmptied, at: Self.now(2))
                return !node.isReleasing
            },
            Self.core(
                .s11OwnNumber, "an answer to another agent of this host renews nothing",
                .closedIsOver
            ) { Self.renews(answering: 1) && !Self.renews(answering: 2) },
            Self.core(
                .s11OwnGuard, "another agent's session is not kept alive", .onePerKey
            ) {
                Self.halts(Self.serving(owner: 1).1)
            },
            Self.core(
                .c8RevokedBeforeVacancy, "a vacancy waits until its token is revoked", .closedIsOver
            ) {
                var (node, _) = Self.serving()
                let event = Self.chosen(
                    5, Self.record(5, holder: Self.nonce(7)), .key(Self.key))
                let name = RunName(key: "k", token: 5)
                let before = node.receive(event, at: Self.now(2))
                let after = node.receive(.guardReported(.revoked(name)), at: Self.now(3))
                return before.contains(.askGuard(.revoke(name))) && !Self.isProposing(before)
                    && Self.isProposing(after)
            },
        ]
    }

    /// Whether a removal that was proposed once is refused only by a record that is chosen.
    ///
    /// It was proposed over a record that `h1` alone has, and refused by `h2`, which then promises,
    /// and has none.
    private static func refusesByRecord() -> Bool {
        var node = Self.voting()
        var effects: [NodeEffect] = []
        func hear(_ event: NodeEvent, _ milliseconds: Int64) {
            effects = node.receive(event, at: Self.now(milliseconds))
            // Whatever is to be written is durable at once.
            for case .write(_, let number) in effects {
                effects += node.receive(.wrote(through: number), at: Self.now(milliseconds))
            }
        }
        func say(_ message: PeerMessage, from index: Int, _ milliseconds: Int64) {
            let envelope = Self.envelope(message, from: index)
            hear(.received(envelope, from: Self.names[index]), milliseconds)
        }
        func prepared() -> UInt64 {
            effects.lazy.compactMap { effect in
                guard case .send(let envelope, _) = effect,
                    case .prepare(let attempt, .key(Self.key), _) = envelope.message
                else { return nil }
                return attempt
            }.first ?? 0
        }
        hear(.requested(1, .change(Self.key, .remove)), 1)
        let (first, rival) = (prepared(), Ballot(counter: 9, incarnation: 9))
        say(.prepare(attempt: 1, .key(Self.key), rival), from: 2, 2)
        let lone = Accepted(
            ballot: Ballot(counter: 1, incarnation: 0), value: Self.record(0, holder: nil))
        say(.promise(attempt: first, accepted: lone), from: 1, 3)
        say(.nack(attempt: first, promised: rival), from: 2, 4)
        hear(.woke, 700)
        say(.promise(attempt: prepared(), accepted: nil), from: 2, 701)
        return !effects.contains { effect in
            if case .respond(1, _) = effect { true } else { false }
        }
    }

    private static func isProposing(_ effects: [NodeEffect]) -> Bool {
        effects.contains { effect in
            guard case .send(let envelope, _) = effect,
                case .prepare(_, .key(Self.key), _) = envelope.message
            else { return false }
            return true
        }
    }
}
