import HoldfastCore
import HoldfastPaxos

extension IDSequencePeerMessage {
    private static let format: UInt8 = 1

    private enum Tag: UInt8 {
        case heartbeat = 1
        case prepare, promised, install, installed, opened, allocate, grant, owned, replicate,
            replicated, committed
    }

    var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(Self.format)
        func writeHeader(_ tag: Tag, _ ballot: Ballot) {
            out.write(tag.rawValue)
            out.write(ballot)
        }
        switch self {
        case .heartbeat(let heartbeat):
            out.write(Tag.heartbeat.rawValue)
            out.write(heartbeat)
        case .prepare(let view, let cursor):
            writeHeader(.prepare, view.ballot)
            out.write(view.leader.text)
            out.write(list: view.hosts) { $0.write($1.text) }
            out.write(view.includesAllHosts)
            out.write(cursor) { $0.write($1) }
        case .promised(let ballot, let incarnation, let cursor, let chunk):
            writeHeader(.promised, ballot)
            out.write(incarnation)
            out.write(cursor) { $0.write($1) }
            out.write(list: chunk.gossip) { $0.write($1) }
            out.write(chunk.next) { $0.write($1) }
        case .install(let ballot, let chunk, let gossip, let isLast):
            writeHeader(.install, ballot)
            out.write(chunk)
            out.write(list: gossip) { $0.write($1) }
            out.write(isLast)
        case .installed(let ballot, let chunk):
            writeHeader(.installed, ballot)
            out.write(chunk)
        case .opened(let ballot): writeHeader(.opened, ballot)
        case .allocate(let ballot, let batch, let items):
            writeHeader(.allocate, ballot)
            out.write(batch)
            out.write(list: items) { out, item in
                out.write(item.name.text)
                out.writeVarint(UInt64(item.count))
            }
        case .grant(let ballot, let batch, let grants):
            writeHeader(.grant, ballot)
            out.write(batch)
            out.write(list: grants) { $0.write(list: $1) { $0.write($1) } }
        case .owned(let ballot, let batch, let gossip):
            writeHeader(.owned, ballot)
            out.write(batch)
            out.write(list: gossip) { $0.write($1) }
        case .replicate(let ballot, let owner, let batch, let gossip):
            writeHeader(.replicate, ballot)
            out.write(owner.text)
            out.write(batch)
            out.write(list: gossip) { $0.write($1) }
        case .replicated(let ballot, let owner, let batch):
            writeHeader(.replicated, ballot)
            out.write(owner.text)
            out.write(batch)
        case .committed(let ballot, let batch):
            writeHeader(.committed, ballot)
            out.write(batch)
        }
        return out.bytes
    }

    /// Decodes a sequence message.
    ///
    /// - Throws: `WireFormatError` if the bytes are malformed or use the format of a later release.
    init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        let tag: Tag = try input.tag()
        if tag == .heartbeat {
            self = .heartbeat(try input.viewHeartbeat())
        } else {
            self = try Self.read(tag, try input.ballot(), &input)
        }
        try input.finishWithUnknownFields()
    }

    private static func read(
        _ tag: Tag, _ ballot: Ballot, _ input: inout ByteReader
    ) throws(WireFormatError) -> IDSequencePeerMessage {
        switch tag {
        case .heartbeat: throw .unknown
        case .prepare:
            let view = IDSequenceMembershipView(
                ballot: ballot, leader: try input.hostName(),
                hosts: try input.list(limit: Limits.listedHostCount) {
                    (r) throws(WireFormatError) in
                    try r.hostName()
                },
                includesAllHosts: try input.bool())
            return .prepare(view, from: try input.gossipCursor())
        case .promised:
            return .promised(
                ballot, incarnation: try input.integer(), from: try input.gossipCursor(),
                IDSequenceGossipChunk(
                    gossip: try input.gossipList(), next: try input.gossipCursor()))
        case .install:
            return .install(
                ballot, chunk: try input.integer(), try input.gossipList(),
                isLast: try input.bool())
        case .installed: return .installed(ballot, chunk: try input.integer())
        case .opened: return .opened(ballot)
        case .allocate:
            return .allocate(
                ballot, batch: try input.integer(),
                try input.list(limit: IDAllocationBatch.itemLimit) { (r) throws(WireFormatError) in
                    let name = try r.sequenceName()
                    let count = try r.varint()
                    guard (1...UInt64(IDSequenceStateMachine.countLimit)).contains(count) else {
                        throw .tooLarge
                    }
                    return AllocationItem(name: name, count: Int(count))
                })
        case .grant:
            return .grant(
                ballot, batch: try input.integer(),
                try input.list(limit: IDAllocationBatch.itemLimit) { (r) throws(WireFormatError) in
                    try r.list(limit: IDSequenceStateMachine.countLimit) {
                        (r) throws(WireFormatError) in
                        try r.range()
                    }
                })
        case .owned: return .owned(ballot, batch: try input.integer(), try input.gossipList())
        case .replicate:
            return .replicate(
                ballot, owner: try input.hostName(), batch: try input.integer(),
                try input.gossipList())
        case .replicated:
            return .replicated(ballot, owner: try input.hostName(), batch: try input.integer())
        case .committed: return .committed(ballot, batch: try input.integer())
        }
    }
}

extension ByteWriter {
    fileprivate mutating func write(_ cursor: IDSequenceGossipCursor) {
        self.write(cursor.name.text)
        self.writeVarint(cursor.number)
        self.write(cursor.owner) { $0.write($1) }
    }

    fileprivate mutating func write(_ heartbeat: SequenceViewHeartbeat) {
        self.write(heartbeat.incarnation)
        self.writeVarint(heartbeat.number)
        self.write(heartbeat.heartbeatCount)
        self.write(heartbeat.membersHash)
        self.write(heartbeat.echo) { $0.write($1) }
        self.write(heartbeat.leader) { $0.write($1.text) }
        self.write(heartbeat.promised) { $0.write($1) }
        self.write(heartbeat.opened) { $0.write($1) }
        self.write(heartbeat.needsHeartbeats)
    }
}

extension ByteReader {
    fileprivate mutating func gossipCursor() throws(WireFormatError) -> IDSequenceGossipCursor? {
        try self.optional { (r) throws(WireFormatError) in
            IDSequenceGossipCursor(
                name: try r.sequenceName(), number: try r.boundedVarint(),
                owner: try r.optional { (r) throws(WireFormatError) in try r.ownerID() })
        }
    }

    fileprivate mutating func gossipList() throws(WireFormatError) -> [IDSequenceGossipState] {
        try self.list(limit: IDSequenceStateMachine.sequenceLimit) { (r) throws(WireFormatError) in
            try r.gossip()
        }
    }

    fileprivate mutating func viewHeartbeat() throws(WireFormatError) -> SequenceViewHeartbeat {
        SequenceViewHeartbeat(
            incarnation: try self.integer(), number: try self.varint(),
            heartbeatCount: try self.integer(),
            membersHash: try self.integer(),
            echo: try self.optional { (r) throws(WireFormatError) in try r.integer() },
            leader: try self.optional { (r) throws(WireFormatError) in try r.hostName() },
            promised: try self.optional { (r) throws(WireFormatError) in try r.ballot() },
            opened: try self.optional { (r) throws(WireFormatError) in try r.ballot() },
            needsHeartbeats: try self.bool())
    }
}
