import HoldfastCore
import HoldfastPaxos
import HoldfastSequences

/// A host in the sequence model: a production `SequenceViewParticipant`, with all messages and numbers that it
/// has sent.
///
/// Its writes are durable immediately.
struct SequenceModelHost: Hashable {
    struct Message: Hashable {
        var from: Int
        var to: Int
        var bytes: [UInt8]
    }

    /// A sequence number that was returned to a client.
    struct Allocation: Hashable {
        var number: UInt64
        /// The ballot under which the number was allocated, or `nil` if the number is settled and
        /// its ballot was discarded.
        var ballot: Ballot?
        /// The bit set of the hosts in the view that was open at that time.
        var view: UInt8
    }

    enum Event: Hashable {
        case form(SequenceModel.ViewFormation)
        case request
        case receive(Message)
    }

    let index: Int
    var member: SequenceViewParticipant
    /// The interned IDs of all messages that this host has sent, in ascending order.
    var sent: [UInt32] = []
    var allocations: [Allocation] = []

    init(_ index: Int) {
        self.index = index
        self.member = SequenceViewParticipant(
            host: ModelHosts.names[index], stored: StoredIDSequenceState(),
            incarnation: UInt64(index + 1),
            newDiskID: UInt64(index + 1))
    }

    mutating func handle(_ event: Event, _ messages: inout Interner<Message>) {
        switch event {
        case .form(let formation):
            self.member.formView(
                formation.hosts.map { ModelHosts.names[$0] }, includesAllHosts: formation.isWhole,
                counter: formation.counter)
        case .request: self.member.request(1, next: SequenceModel.name, count: 1, at: 0)
        case .receive(let message):
            self.member.receive(message.bytes, from: ModelHosts.names[message.from])
        }
        while true {
            let effects = self.member.drainEffects()
            guard !effects.isEmpty else { return }
            for effect in effects { self.execute(effect, &messages) }
        }
    }

    private mutating func execute(
        _ effect: IDSequenceEffect, _ messages: inout Interner<Message>
    ) {
        switch effect {
        case .write(_, let number): self.member.wrote(through: number)
        case .send(let bytes, let name):
            let to = ModelHosts.names.firstIndex(of: name) ?? self.index
            let message = Message(from: self.index, to: to, bytes: bytes)
            let number = messages.intern(message).number
            if !self.sent.contains(number) { self.sent = (self.sent + [number]).sorted() }
        case .respond(_, .success(.numbers(let ranges))):
            var view: UInt8 = 0
            for host in self.member.openView?.hosts ?? [] {
                view |= 1 << UInt8(ModelHosts.names.firstIndex(of: host) ?? 7)
            }
            for number in ranges.joined() {
                let ballot = self.member.ballot(of: number, in: SequenceModel.name)
                self.allocations.append(
                    Allocation(
                        number: number, ballot: ballot?.counter == 0 ? nil : ballot, view: view))
            }
        case .respond, .renumbered: break
        }
    }
}
