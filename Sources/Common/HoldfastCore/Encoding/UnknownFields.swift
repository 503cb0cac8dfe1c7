/// The trailing fields that a later release has written and this one does not know.
///
/// Every record and message can end with numbered fields, in the encoding of `OptionalFieldCodec` without its
/// terminator. A reader skips an unknown field from ``firstIgnorableNumber`` on, and rejects the input for
/// a lower one. A host that rewrites a record writes the skipped fields back unchanged.
package struct UnknownFields: Hashable, Sendable {
    package static let firstIgnorableNumber: UInt8 = 128

    fileprivate var bytes: [UInt8] = []

    package init() {}

    package var isEmpty: Bool { self.bytes.isEmpty }
}

extension ByteWriter {
    /// Ends a record with its unknown fields, whose numbers are above those of the known ones.
    package mutating func write(_ fields: UnknownFields) {
        if !fields.isEmpty { self.write(raw: fields.bytes) }
    }
}

extension ByteReader {
    /// Reads the rest of a record or a message, which has only fields that this release may ignore.
    ///
    /// - Throws: `WireFormatError.unknown` for a field that must not be ignored, and `.trailing` for anything that
    ///   is not a list of fields.
    @discardableResult
    package mutating func finishWithUnknownFields() throws(WireFormatError) -> UnknownFields {
        try self.unknownFields { $0.remaining > 0 }
    }

    /// Reads the fields that this release may ignore, and the zero that ends their list.
    ///
    /// - Throws: `WireFormatError.unknown` for a field that must not be ignored.
    package mutating func unknownFieldsAndTerminator() throws(WireFormatError) -> UnknownFields {
        let fields = try self.unknownFields {
            $0.nextByte ?? 0 >= UnknownFields.firstIgnorableNumber
        }
        guard try self.byte() == 0 else { throw .unknown }
        return fields
    }

    private mutating func unknownFields(while hasField: (Self) -> Bool) throws(WireFormatError)
        -> UnknownFields
    {
        var fields = UnknownFields()
        guard hasField(self) else { return fields }
        var start = self
        var last: UInt8 = 0
        while hasField(self) {
            let number = try self.byte()
            guard number > last, let count = try? self.count(limit: .max), count > 0 else {
                throw .trailing
            }
            guard number >= UnknownFields.firstIgnorableNumber else { throw .unknown }
            _ = try self.raw(count: count)
            last = number
        }
        fields.bytes = Array(try start.raw(count: start.remaining - self.remaining))
        return fields
    }
}
