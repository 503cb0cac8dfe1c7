package import HoldfastCore

extension EntryRecord {
    /// The fields of a record, in the order of the encoding.
    struct Fields {
        var token: Token = 0
        var version: UInt64 = 0
        var value: [UInt8]?
        var bindings = EntryLifetimeBindings()
        var fence: Token = 0
        var modifiedAt = WallTime(milliseconds: 0)
        var deletionCause: EntryDeletionCause?
        var recentRequests: [Nonce] = []
        var writers = RecentWriters()
        var unknownFields = UnknownFields()
    }

    /// The parts that are kept decoded, which most records lack.
    final class DecodedParts: Sendable {
        let bindings: EntryLifetimeBindings
        /// The size of the encoded bindings.
        let byteCount: Int
        let task: QueuedTask?

        init?(_ bindings: EntryLifetimeBindings, byteCount: Int, task: QueuedTask? = nil) {
            guard byteCount > EntryRecord.emptyBindingsSize || task != nil else { return nil }
            (self.bindings, self.byteCount, self.task) = (bindings, byteCount, task)
        }
    }

    private static let format: UInt8 = 2
    /// The size of bindings whose four optional fields are all absent.
    static let emptyBindingsSize = 4

    var fields: Fields {
        get {
            Fields(
                token: self.token, version: self.version, value: self.value,
                bindings: self.bindings, fence: self.fence, modifiedAt: self.modifiedAt,
                deletionCause: self.deletionCause, recentRequests: self.recentRequests,
                writers: self.writers, unknownFields: self.unknownFields)
        }
        set { self = EntryRecord(newValue) }
    }

    init(_ fields: Fields) {
        var out = ByteWriter(
            reserving: 192 + 16 * fields.writers.writes.count + (fields.value?.count ?? 0))
        out.write(Self.format)
        out.write(fields.token)
        out.write(fields.version)
        out.write(fields.value) { $0.write($1) }
        let start = out.count
        out.write(fields.bindings)
        self.decoded = DecodedParts(fields.bindings, byteCount: out.count - start)
        out.write(fields.fence)
        out.write(fields.modifiedAt.milliseconds)
        out.write(fields.deletionCause) { $0.write($1.rawValue) }
        out.write(list: fields.recentRequests) { $0.write($1) }
        out.write(fields.writers)
        out.write(fields.unknownFields)
        self.bytes = out.bytes
    }

    /// Validates an encoded entry record, and retains the bytes without copying them.
    ///
    /// - Throws: `WireFormatError` if the bytes are malformed, or `.unknown` if they use the format
    ///   of a later release.
    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        // The token and the version.
        _ = (try input.counter(), try input.counter())
        if try input.bool() {
            _ = try input.raw(count: try input.count(limit: Limits.revisionHistoryBytes))
        }
        // Most values have no bindings, which one comparison detects.
        var start = input
        if try input.integer(UInt32.self) == 0 {
            self.decoded = nil
        } else {
            let remaining = start.remaining
            let bindings = try start.bindings()
            self.decoded = DecodedParts(bindings, byteCount: remaining - start.remaining)
            input = start
        }
        // Users may present any number as a fencing token. It needs no bound, because it is only
        // compared.
        _ = (try input.integer(Token.self), try input.wallTime())
        if try input.bool() { _ = try input.tag(EntryDeletionCause.self) }
        _ = try input.raw(count: 16 * (try input.count(limit: Self.recentRequestLimit)))
        _ = try input.raw(count: 16 * (try input.count(limit: RecentWriters.limit)))
        try input.finishWithUnknownFields()
        self.bytes = bytes
    }

    // MARK: The positions of the fields in valid bytes

    static var tokenOffset: Int { 1 }
    static var versionOffset: Int { 9 }
    static var valueOffset: Int { 17 }

    /// The range of the value, which is empty and precedes the bindings if there is no value.
    var valueRange: Range<Int> {
        let start = Self.valueOffset + 1
        return self.hasValue ? self.blob(at: start) : start..<start
    }

    var bindingsSize: Int { self.decoded?.byteCount ?? Self.emptyBindingsSize }
    var fenceOffset: Int { self.valueRange.upperBound + self.bindingsSize }

    var causeOffset: Int { self.fenceOffset + 16 }

    var requestOffsets: StrideTo<Int> {
        let range = self.requestRange
        return stride(from: range.lowerBound, to: range.upperBound, by: 16)
    }

    var writerOffsets: StrideTo<Int> {
        let range = self.writerRange
        return stride(from: range.lowerBound, to: range.upperBound, by: 16)
    }

    /// The fields of a later release, which a rewrite keeps.
    var unknownFields: UnknownFields {
        var rest = ByteReader(self.bytes[self.writerRange.upperBound...])
        return (try? rest.finishWithUnknownFields()) ?? UnknownFields()
    }

    private var writerRange: Range<Int> {
        let list = self.blob(at: self.requestRange.upperBound)
        return list.lowerBound..<list.lowerBound + 16 * list.count
    }

    private var requestRange: Range<Int> {
        let cause = self.causeOffset
        let list = self.blob(at: cause + 1 + Int(self.bytes[cause]))
        return list.lowerBound..<list.lowerBound + 16 * list.count
    }

    /// Returns the range that starts after the varint at `offset` and has that length.
    private func blob(at offset: Int) -> Range<Int> {
        var (offset, length, shift) = (offset, 0, 0)
        repeat {
            length |= Int(self.bytes[offset] & 0x7F) << shift
            (offset, shift) = (offset + 1, shift + 7)
        } while self.bytes[offset - 1] >= 0x80
        return offset..<offset + length
    }

    func word(at offset: Int) -> UInt64 {
        // The span checks the bounds. Every bit pattern is a valid integer.
        let bytes = self.bytes
        return UInt64(
            littleEndian: bytes.span.bytes.unsafeLoadUnaligned(
                fromByteOffset: offset, as: UInt64.self))
    }

    func nonce(at offset: Int) -> Nonce {
        Nonce(high: self.word(at: offset), low: self.word(at: offset + 8))
    }

    /// Validates the record of a register, including the task in it, on which the node acts itself (P20).
    package init(bytes: [UInt8], of register: RegisterID) throws(WireFormatError) {
        try self.init(bytes: bytes)
        // mutant p20TaskIsChecked: false
        guard register.bucket == BucketName.tasks.text, let value = self.value else { return }
        let task = try QueuedTask(bytes: value)
        // The dispatcher reads the assigned tasks in every round. The others can be too many to keep twice.
        guard task.assignment != nil else { return }
        self.decoded = DecodedParts(self.bindings, byteCount: self.bindingsSize, task: task)
    }
}
