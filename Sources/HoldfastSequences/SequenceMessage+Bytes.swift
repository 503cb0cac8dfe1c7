import HoldfastCore
import HoldfastPaxos

extension SequenceMessage {
    private static let format: UInt8 = 1

    private enum Tag: UInt8 {
        case hello = 1
        case prepare, promised, install, installed, opened, ask, grant, owns, given, kept, done
    }

    var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(Self.format)
        func begin(_ tag: Tag, _ ballot: Ballot) {
            out.write(tag.rawValue)
            out.write(ballot)
        }
        switch self {
        case .hello(let hello):
            out.write(Tag.hello.rawValue)
            out.write(hello)
        case .prepare(let view, let place):
            begin(.prepare, view.ballot)
            out.write(view.leader.text)
            out.write(list: view.hosts) { $0.write($1.text) }
            out.write(view.isWhole)
            out.write(place) { $0.write($1) }
        case .promised(let ballot, let life, let place, let piece):
            begin(.promised, ballot)
            out.write(life)
            out.write(place) { $0.write($1) }
            out.write(list: piece.facts) { $0.write($1) }
            out.write(piece.next) { $0.write($1) }
        case .install(let ballot, let piece, let facts, let isLast):
            begin(.install, ballot)
            out.write(piece)
            out.write(list: facts) { $0.write($1) }
            out.write(isLast)
        case .installed(let ballot, let piece):
            begin(.installed, ballot)
            out.write(piece)
        case .opened(let ballot): begin(.opened, ballot)
        case .ask(let ballot, let batch, let wishes):
            begin(.ask, ballot)
            out.write(batch)
            out.write(list: wishes) { out, wish in
                out.write(wish.name.text)
                out.writeVariable(UInt64(wish.count))
            }
        case .grant(let ballot, let batch, let grants):
            begin(.grant, ballot)
            out.write(batch)
            out.write(list: grants) { $0.write(list: $1) { $0.write($1) } }
        case .owns(let ballot, let batch, let facts):
            begin(.owns, ballot)
            out.write(batch)
            out.write(list: facts) { $0.write($1) }
        case .given(let ballot, let owner, let batch, let facts):
            begin(.given, ballot)
            out.write(owner.text)
            out.write(batch)
            out.write(list: facts) { $0.write($1) }
        case .kept(let ballot, let owner, let batch):
            begin(.kept, ballot)
            out.write(owner.text)
            out.write(batch)
        case .done(let ballot, let batch):
            begin(.done, ballot)
            out.write(batch)
        }
        return out.bytes
    }

    /// - Throws: Also for a message of a later release.
    init(bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        let tag: Tag = try input.tag()
        if tag == .hello {
            self = .hello(try input.hello())
        } else {
            self = try Self.read(tag, try input.ballot(), &input)
        }
        try input.finish()
    }

    private static func read(
        _ tag: Tag, _ ballot: Ballot, _ input: inout ByteReader
    ) throws(MalformedBytes) -> SequenceMessage {
        switch tag {
        case .hello: throw .unknown
        case .prepare:
            let view = View(
                ballot: ballot, leader: try input.hostName(),
                hosts: try input.list(limit: Limits.listedHostCount) { (r) throws(MalformedBytes) in
                    try r.hostName()
                },
                isWhole: try input.bool())
            return .prepare(view, from: try input.factsPlace())
        case .promised:
            return .promised(
                ballot, life: try input.integer(), from: try input.factsPlace(),
                FactsPiece(facts: try input.factsList(), next: try input.factsPlace()))
        case .install:
            return .install(
                ballot, piece: try input.integer(), try input.factsList(),
                isLast: try input.bool())
        case .installed: return .installed(ballot, piece: try input.integer())
        case .opened: return .opened(ballot)
        case .ask:
            return .ask(
                ballot, batch: try input.integer(),
                try input.list(limit: Batch.itemLimit) { (r) throws(MalformedBytes) in
                    let name = try r.sequenceName()
                    let count = try r.variable()
                    guard (1...UInt64(SequenceHost.countLimit)).contains(count) else {
                        throw .tooLarge
                    }
                    return Wish(name: name, count: Int(count))
                })
        case .grant:
            return .grant(
                ballot, batch: try input.integer(),
                try input.list(limit: Batch.itemLimit) { (r) throws(MalformedBytes) in
                    try r.list(limit: SequenceHost.countLimit) { (r) throws(MalformedBytes) in
                        try r.range()
                    }
                })
        case .owns: return .owns(ballot, batch: try input.integer(), try input.factsList())
        case .given:
            return .given(
                ballot, owner: try input.hostName(), batch: try input.integer(),
                try input.factsList())
        case .kept:
            return .kept(ballot, owner: try input.hostName(), batch: try input.integer())
        case .done: return .done(ballot, batch: try input.integer())
        }
    }
}

extension ByteWriter {
    fileprivate mutating func write(_ place: FactsPlace) {
        self.write(place.name.text)
        self.writeVariable(place.number)
        self.write(place.owner) { $0.write($1) }
    }

    fileprivate mutating func write(_ hello: Hello) {
        self.write(hello.life)
        self.writeVariable(hello.number)
        self.write(hello.beat)
        self.write(hello.members)
        self.write(list: hello.echoes) { out, echo in
            out.write(echo.host.text)
            out.write(echo.beat)
        }
        self.write(hello.leader) { $0.write($1.text) }
        self.write(hello.promised) { $0.write($1) }
        self.write(hello.opened) { $0.write($1) }
    }
}

extension ByteReader {
    fileprivate mutating func factsPlace() throws(MalformedBytes) -> FactsPlace? {
        try self.optional { (r) throws(MalformedBytes) in
            FactsPlace(
                name: try r.sequenceName(), number: try r.count(),
                owner: try r.optional { (r) throws(MalformedBytes) in try r.ownerID() })
        }
    }

    fileprivate mutating func factsList() throws(MalformedBytes) -> [SequenceFacts] {
        try self.list(limit: SequenceHost.sequenceLimit) { (r) throws(MalformedBytes) in
            try r.facts()
        }
    }

    fileprivate mutating func hello() throws(MalformedBytes) -> Hello {
        Hello(
            life: try self.integer(), number: try self.variable(), beat: try self.integer(),
            members: try self.integer(),
            echoes: try self.list(limit: Limits.listedHostCount) { (r) throws(MalformedBytes) in
                Hello.Echo(host: try r.hostName(), beat: try r.integer())
            },
            leader: try self.optional { (r) throws(MalformedBytes) in try r.hostName() },
            promised: try self.optional { (r) throws(MalformedBytes) in try r.ballot() },
            opened: try self.optional { (r) throws(MalformedBytes) in try r.ballot() })
    }
}
