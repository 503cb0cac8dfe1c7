import HoldfastCore

/// The wire format between the agent and the guard.
///
/// A frame contains a version, an opcode, and the fields of one `GuardRequest` or `GuardReport`.
///
/// The fields are in the format of `ByteWriter`. Each frame is one packet on a `SOCK_SEQPACKET`
/// socket, so it needs no length field. Decoding never traps: it throws `GuardFrameError` for any
/// input that no release could have produced. It skips `UnknownFields`.
package enum GuardFrame {
    /// The protocol version.
    ///
    /// The agent and the guard are at most one release apart. A frame with another version closes
    /// the connection.
    static let version: UInt8 = 1

    static func makeWriter(_ opcode: UInt8) -> ByteWriter {
        var writer = ByteWriter()
        writer.write(Self.version)
        writer.write(opcode)
        return writer
    }

    /// Checks the size and version of a frame, and passes its opcode and fields to `body`.
    static func decodeFrame<Value>(
        _ bytes: [UInt8], _ body: (_ opcode: UInt8, inout ByteReader) throws -> Value
    ) throws(GuardFrameError) -> Value {
        guard bytes.count <= Limits.guardFrameBytes else { throw .tooLong(.frame) }
        return try Self.decode(bytes[...]) { reader in
            let version = try reader.byte()
            guard version == Self.version else { throw GuardFrameError.unknownVersion(version) }
            return try body(try reader.byte(), &reader)
        }
    }

    /// Reads all of `bytes` with `body`, and converts the reader's errors to `GuardFrameError`.
    static func decode<Value>(
        _ bytes: ArraySlice<UInt8>, _ body: (inout ByteReader) throws -> Value
    ) throws(GuardFrameError) -> Value {
        var reader = ByteReader(bytes)
        let value: Value
        do {
            value = try body(&reader)
        } catch let error as GuardFrameError {
            throw error
        } catch {
            throw error as? WireFormatError == .truncated ? .truncated : .invalid(.frame)
        }
        let rest = reader.remaining
        guard (try? reader.finishWithUnknownFields()) != nil else { throw .trailingBytes(rest) }
        return value
    }
}

/// Readers for the values that frames and the serialized state machine share.
///
/// They throw `WireFormatError` or `GuardFrameError`, and run inside `GuardFrame.decode`.
extension ByteReader {
    mutating func runName() throws -> RunID {
        RunID(key: try self.guardKey(), token: try self.integer())
    }

    /// Reads a key with a 32-bit length prefix.
    mutating func guardKey() throws -> String {
        let count = try self.integer(UInt32.self)
        guard count <= Limits.keyBytes else { throw GuardFrameError.tooLong(.key) }
        guard let key = String(validating: try self.raw(count: Int(count)), as: UTF8.self),
            (try? Key(key)) != nil
        else { throw GuardFrameError.invalid(.key) }
        return key
    }

    mutating func guardSession() throws -> GuardSession {
        GuardSession(
            epoch: try self.integer(), nonce: try self.identifier(), owner: try self.identifier(),
            fencingBudget: try self.guardDuration(), wakeUpDelay: try self.guardDuration(),
            safeDuration: try self.guardDuration())
    }

    mutating func guardDuration() throws -> Duration {
        .nanoseconds(try self.nanoseconds(.duration))
    }

    mutating func clockReading() throws -> ClockReading {
        ClockReading(
            boot: try self.nanoseconds(.time), monotonic: try self.nanoseconds(.time),
            raw: try self.nanoseconds(.time))
    }

    private mutating func nanoseconds(_ field: GuardFrameField) throws -> Int64 {
        let value = try self.integer(Int64.self)
        guard (0...Limits.guardDurationNanoseconds).contains(value) else {
            throw GuardFrameError.invalid(field)
        }
        return value
    }

    mutating func value<T: RawRepresentable<UInt8>>(_ field: GuardFrameField) throws -> T {
        guard let value = T(rawValue: try self.byte()) else { throw GuardFrameError.invalid(field) }
        return value
    }
}

/// Writers that reject every value that the corresponding reader would reject.
extension ByteWriter {
    mutating func runName(_ name: RunID) throws(GuardFrameError) {
        try self.guardKey(name.key)
        self.write(name.token)
    }

    mutating func guardKey(_ key: String) throws(GuardFrameError) {
        guard (try? Key(key)) != nil else { throw .invalid(.key) }
        self.write(UInt32(key.utf8.count))
        self.write(raw: key.utf8)
    }

    mutating func guardSession(_ session: GuardSession) throws(GuardFrameError) {
        self.write(session.epoch)
        self.write(session.nonce)
        self.write(session.owner)
        try self.guardDuration(session.fencingBudget)
        try self.guardDuration(session.wakeUpDelay)
        try self.guardDuration(session.safeDuration)
    }

    mutating func guardDuration(_ duration: Duration) throws(GuardFrameError) {
        try self.nanoseconds(duration.wholeNanoseconds, .duration)
    }

    mutating func clockReading(_ reading: ClockReading) throws(GuardFrameError) {
        try self.nanoseconds(reading.bootNanoseconds, .time)
        try self.nanoseconds(reading.monotonicNanoseconds, .time)
        try self.nanoseconds(reading.rawNanoseconds, .time)
    }

    private mutating func nanoseconds(
        _ value: Int64, _ field: GuardFrameField
    ) throws(GuardFrameError) {
        guard (0...Limits.guardDurationNanoseconds).contains(value) else { throw .invalid(field) }
        self.write(value)
    }

    /// Returns the encoded frame.
    ///
    /// - Throws: `GuardFrameError.tooLong` if the frame exceeds the maximum size.
    func finished() throws(GuardFrameError) -> [UInt8] {
        guard self.bytes.count <= Limits.guardFrameBytes else { throw .tooLong(.frame) }
        return self.bytes
    }
}
