import HoldfastCore

extension GuardFrame {
    /// The frame types of the agent's requests.
    ///
    /// The raw values are part of the wire format.
    private enum RequestOpcode: UInt8 {
        case adopt = 1
        case renew = 2
        case launch = 3
        case stop = 4
        case revoke = 5
        case acknowledge = 6
        case retire = 7
        case attachment = 8
        case control = 9
        case setDependencies = 10
        case rehearse = 11
    }

    /// Encodes a request as one frame.
    ///
    /// - Throws: `GuardFrameError` if the guard would reject the frame, for example because a key
    ///   or command is too long.
    package static func encode(_ request: GuardRequest) throws(GuardFrameError) -> [UInt8] {
        switch request {
        case .adopt(let session):
            var writer = Self.makeWriter(RequestOpcode.adopt.rawValue)
            try writer.guardSession(session)
            return try writer.finished()
        case .renew(let epoch, let sequence, let deadlines):
            var writer = Self.makeWriter(RequestOpcode.renew.rawValue)
            writer.write(epoch)
            writer.write(sequence)
            try writer.clockReading(deadlines.soft)
            try writer.clockReading(deadlines.hard)
            return try writer.finished()
        case .launch(let spec):
            var writer = Self.makeWriter(RequestOpcode.launch.rawValue)
            try writer.launchSpec(spec)
            // The decoder defines which launches are valid.
            _ = try Self.decode(writer.bytes.dropFirst(2)) { try $0.launchSpec() }
            return try writer.finished()
        case .stop(let name, let immediately):
            var writer = Self.makeWriter(RequestOpcode.stop.rawValue)
            try writer.runName(name)
            writer.write(immediately)
            return try writer.finished()
        case .revoke(let name):
            var writer = Self.makeWriter(RequestOpcode.revoke.rawValue)
            try writer.runName(name)
            return try writer.finished()
        case .acknowledge(let name):
            var writer = Self.makeWriter(RequestOpcode.acknowledge.rawValue)
            try writer.runName(name)
            return try writer.finished()
        case .retire(let epoch):
            var writer = Self.makeWriter(RequestOpcode.retire.rawValue)
            writer.write(epoch)
            return try writer.finished()
        case .setDependencies(let name, let hashes):
            var writer = Self.makeWriter(RequestOpcode.setDependencies.rawValue)
            try writer.runName(name)
            writer.write(list: hashes) { $0.write($1) }
            return try writer.finished()
        case .rehearse(let rehearsal):
            var writer = Self.makeWriter(RequestOpcode.rehearse.rawValue)
            try writer.rehearsal(rehearsal)
            _ = try Self.decodeRequest(writer.bytes)
            return try writer.finished()
        case .attachment(let request):
            var writer = Self.makeWriter(RequestOpcode.attachment.rawValue)
            try writer.attachment(request)
            return try writer.finished()
        case .control(let name, let request, let control):
            var writer = Self.makeWriter(RequestOpcode.control.rawValue)
            try writer.runName(name)
            writer.write(request)
            ByteCodec.control.write(&writer, control)
            _ = try Self.decodeRequest(writer.bytes)
            return try writer.finished()
        }
    }

    package static func decodeRequest(_ bytes: [UInt8]) throws(GuardFrameError) -> GuardRequest {
        try Self.decodeFrame(bytes) { number, reader in
            switch RequestOpcode(rawValue: number) {
            case nil: throw GuardFrameError.unknownOpcode(number)
            case .adopt: .adopt(try reader.guardSession())
            case .renew:
                .renew(
                    epoch: try reader.integer(), sequence: try reader.integer(),
                    GuardDeadlines(soft: try reader.clockReading(), hard: try reader.clockReading())
                )
            case .launch: .launch(try reader.launchSpec())
            case .stop: .stop(try reader.runName(), immediately: try reader.bool())
            case .revoke: .revoke(try reader.runName())
            case .acknowledge: .acknowledge(try reader.runName())
            case .retire: .retire(epoch: try reader.integer())
            case .setDependencies: .setDependencies(try reader.runName(), try reader.dependencies())
            case .rehearse: .rehearse(try reader.rehearsal())
            case .attachment: .attachment(try reader.attachmentRequest())
            case .control:
                .control(
                    try reader.runName(), request: try reader.integer(),
                    try ByteCodec.control.read(&reader))
            }
        }
    }
}

extension ByteReader {
    mutating func dependencies() throws(WireFormatError) -> [UInt64] {
        try self.list(limit: Limits.runCount) { (r) throws(WireFormatError) in
            try r.integer()
        }
    }
}
