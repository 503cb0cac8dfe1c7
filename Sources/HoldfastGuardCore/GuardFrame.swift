import HoldfastCore

/// The bytes of one `GuardRequest` or `GuardReport`: a version, a verb, its fields.
///
/// Integers are little-endian; texts are UTF-8 after a 32-bit length. A frame is one packet of a
/// SOCK_SEQPACKET socket, so it carries no length of its own. Decoding never traps, whatever the
/// bytes: anything that encoding could not have written is thrown as `GuardFrameError`.
package enum GuardFrame {
    /// Agent and guard come from one release or the next; another version ends the connection.
    static let version: UInt8 = 1

    /// Negotiates support for process attributes, and is the model for later extensions.
    ///
    /// An agent sends it after the hello, and a guard with the feature sends it back. A guard
    /// without it reads the acknowledgement of an impossible run, because tokens begin at 1, and
    /// ignores it. Guards and agents can therefore be upgraded in any order.
    package static let attributeGreeting = Self.greeting("attributes")

    // `subject` is a valid key, as the format wants it.
    private static func greeting(_ subject: String) -> [UInt8] {
        (try? Self.encode(.acknowledge(RunName(key: subject, token: 0)))) ?? []
    }

    static func begin(_ verb: UInt8) -> FrameWriter {
        var writer = FrameWriter()
        writer.integer(Self.version)
        writer.integer(verb)
        return writer
    }

    /// Reads version and verb.
    static func open(_ bytes: [UInt8]) throws(GuardFrameError) -> (verb: UInt8, FrameReader) {
        guard bytes.count <= Limits.guardFrameBytes else { throw .tooLong(.frame) }
        var reader = FrameReader(bytes)
        let version = try reader.byte()
        guard version == Self.version else { throw .unknownVersion(version) }
        return (try reader.byte(), reader)
    }
}

extension FrameReader {
    mutating func runName() throws(GuardFrameError) -> RunName {
        RunName(key: try self.key(), token: try self.integer())
    }

    mutating func session() throws(GuardFrameError) -> GuardSession {
        GuardSession(
            epoch: try self.integer(),
            nonce: Nonce(high: try self.integer(), low: try self.integer()),
            owner: AcceptorID(high: try self.integer(), low: try self.integer()),
            fencingBudget: try self.span(), wakeUpDelay: try self.span())
    }

    mutating func value<T: RawRepresentable<UInt8>>(
        _ field: GuardFrameField
    ) throws(GuardFrameError) -> T {
        guard let value = T(rawValue: try self.byte()) else { throw .invalid(field) }
        return value
    }
}

extension FrameWriter {
    mutating func runName(_ name: RunName) throws(GuardFrameError) {
        try self.key(name.key)
        self.integer(name.token)
    }

    mutating func session(_ session: GuardSession) throws(GuardFrameError) {
        self.integer(session.epoch)
        self.integer(session.nonce.high)
        self.integer(session.nonce.low)
        self.integer(session.owner.high)
        self.integer(session.owner.low)
        try self.span(session.fencingBudget)
        try self.span(session.wakeUpDelay)
    }
}
