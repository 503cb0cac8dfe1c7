import HoldfastCore
import HoldfastPaxos
import HoldfastSequences

/// A finite model of three hosts that share a view, are partitioned, and merge again.
///
/// Clients request a sequence number from two of them.
///
/// *Production code:* `SequenceViewParticipant`, with its messages in their wire encoding.
///
/// *Covered:* Every reordering, loss and duplication of messages. Views that start at any time,
/// even while another is forming. Client requests at any time.
///
/// *Invariants:* No ballot allocates a number twice (N3). All members of a view know a number
/// before it is returned (N4). Among hosts that agree on a number's lowest ballot, exactly one owns
/// the number (N6).
///
/// *Omitted:* Time, restarts and disk failures, which `holdfast-simulate sequences` covers.
package struct SequenceModel: FiniteModel {
    /// A view that its leader forms once, at any step.
    package struct ViewFormation: Hashable, Sendable {
        var hosts: [Int]
        var counter: UInt64

        var leader: Int { self.hosts[0] }
        var isWhole: Bool { self.hosts.count == 3 }

        package init(_ hosts: [Int], counter: UInt64) {
            self.hosts = hosts
            self.counter = counter
        }
    }

    package enum Step {
        case form(Int)
        case request(Int)
        case deliver(UInt32)
    }

    /// The part of a host's state that the invariants inspect.
    struct HostSummary {
        var allocations: [SequenceModelHost.Allocation]
        /// The lowest known ballot of each sequence number, indexed by the number minus 1.
        var ballots: [Ballot?]
        var owned: [Bool]
    }

    static let name: IDSequenceName = {
        guard let name = try? IDSequenceName("n") else { preconditionFailure("a name") }
        return name
    }()

    /// The highest sequence number that the model can allocate.
    static let maximumNumber = 8

    /// The index in a `ModelState` of the bit set of one-time steps that have occurred.
    ///
    /// The three hosts precede it.
    static let completedSteps = 3

    let formations: [ViewFormation]
    /// The hosts that each receive one client request.
    let requestedHosts: [Int]
    var hosts = Interner<SequenceModelHost>()
    var summaries: [HostSummary] = []
    var messages = Interner<SequenceModelHost.Message>()
    var events = Interner<SequenceModelHost.Event>()
    var steps = TransitionCache<UInt32>()
    package private(set) var initialState = ModelState()

    package init(_ formations: [ViewFormation], requestedHosts: [Int]) {
        self.formations = formations
        self.requestedHosts = requestedHosts
        for index in 0..<3 { self.initialState[index] = self.intern(SequenceModelHost(index)) }
        // Start with all hosts in one view and no messages in flight.
        self.runToQuiescence(.form(ViewFormation([0, 1, 2], counter: 1)), of: 0)
    }

    private mutating func runToQuiescence(_ event: SequenceModelHost.Event, of index: Int) {
        self.initialState[index] = self.next(self.initialState[index], event)
        var delivered: Set<UInt32> = []
        while let message = (0..<3).flatMap({ self.hosts[self.initialState[$0]].sent })
            .first(where: { !delivered.contains($0) })
        {
            delivered.insert(message)
            let to = self.messages[message].to
            self.initialState[to] = self.next(
                self.initialState[to], .receive(self.messages[message]))
        }
        for index in 0..<3 {
            var host = self.hosts[self.initialState[index]]
            host.sent = []
            self.initialState[index] = self.intern(host)
        }
    }

    package func representative(of state: ModelState) -> ModelState { state }

    package mutating func addSteps(from state: ModelState, to steps: inout [Successor<Step>]) {
        for (index, formation) in self.formations.enumerated() {
            self.addOnce(
                .form(index), bit: index, .form(formation), of: formation.leader, state, &steps)
        }
        for (index, host) in self.requestedHosts.enumerated() {
            self.addOnce(
                .request(host), bit: self.formations.count + index, .request, of: host, state,
                &steps)
        }
        for from in 0..<3 {
            for message in self.hosts[state[from]].sent {
                let to = self.messages[message].to
                var next = state
                next[to] = self.next(state[to], .receive(self.messages[message]))
                guard next != state else { continue }
                steps.append(Successor(step: .deliver(message), state: next, violation: nil))
            }
        }
    }

    private mutating func addOnce(
        _ step: Step, bit: Int, _ event: SequenceModelHost.Event, of host: Int, _ state: ModelState,
        _ steps: inout [Successor<Step>]
    ) {
        guard state[Self.completedSteps] >> UInt32(bit) & 1 == 0 else { return }
        var next = state
        next[Self.completedSteps] |= 1 << UInt32(bit)
        next[host] = self.next(state[host], event)
        steps.append(Successor(step: step, state: next, violation: nil))
    }

    private mutating func next(_ host: UInt32, _ event: SequenceModelHost.Event) -> UInt32 {
        let code = self.events.intern(event).number
        if let cached = self.steps[host, code] { return cached }
        var state = self.hosts[host]
        state.handle(event, &self.messages)
        let next = self.intern(state)
        self.steps[host, code] = next
        return next
    }

    private mutating func intern(_ host: SequenceModelHost) -> UInt32 {
        let (number, isNew) = self.hosts.intern(host)
        if isNew {
            let numbers = 1...UInt64(Self.maximumNumber)
            self.summaries.append(
                HostSummary(
                    allocations: host.allocations,
                    ballots: numbers.map { host.member.ballot(of: $0, in: Self.name) },
                    owned: numbers.map { !host.member.hasLost($0, of: Self.name) }))
        }
        return number
    }

    package func violation(in state: ModelState) -> String? {
        let hosts = (0..<3).map { self.summaries[Int(state[$0])] }
        for (position, host) in hosts.enumerated() {
            for allocation in host.allocations {
                let index = Int(allocation.number) - 1
                for other in 0..<3 where allocation.view >> UInt8(other) & 1 == 1 {
                    if hosts[other].ballots[index] == nil {
                        return "N4: a number was returned, but a view member does not know it"
                    }
                }
                for other in (position + 1)..<3 {
                    for duplicate in hosts[other].allocations
                    where duplicate.number == allocation.number {
                        if let ballot = allocation.ballot, duplicate.ballot == ballot {
                            return "N3: a number was allocated twice under one ballot"
                        }
                        let isAgreed = host.ballots[index] == hosts[other].ballots[index]
                        if isAgreed, host.owned[index] == hosts[other].owned[index] {
                            return host.owned[index]
                                ? "N6: a number has two owners that agree on its ballot"
                                : "N6: both owners of a number have lost it"
                        }
                    }
                }
            }
        }
        return nil
    }

    package func describe(_ step: Step, in state: ModelState) -> String {
        switch step {
        case .form(let index):
            let hosts = self.formations[index].hosts.map { ModelHosts.names[$0].text }
            return "\(hosts[0]) forms a view of \(hosts.joined(separator: ", "))"
        case .request(let host): return "a client asks \(ModelHosts.names[host]) for a number"
        case .deliver(let number):
            let message = self.messages[number]
            return
                "\(ModelHosts.names[message.to]) receives from \(ModelHosts.names[message.from]): "
                + SequenceViewParticipant.describe(message.bytes)
        }
    }
}

extension SequenceModel {
    /// A model in which one host is partitioned from the other two, and then all three merge.
    package static var split: SequenceModel {
        SequenceModel(
            [
                ViewFormation([0], counter: 10), ViewFormation([1, 2], counter: 20),
                ViewFormation([0, 1, 2], counter: 30),
            ], requestedHosts: [0, 2])
    }
}
