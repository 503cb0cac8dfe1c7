/// One row in the table that defines how the optional fields of a record are encoded.
///
/// Each field is written as its number (1 byte), the length of its value (a varint) and the value.
/// A zero byte ends the list. Fields appear in ascending order, and a field that has its default
/// value is omitted, so a record has exactly one encoding.
///
/// A new field does not change the encoding of records that do not use it. An older release rejects
/// a record that does, because ignoring a field could change the record's meaning. Only a trailing field can be
/// ignorable; see `UnknownFields`.
///
/// Numbers and defaults are part of the format. Never change them, and never reuse a number.
package struct OptionalFieldCodec<Record: Sendable>: Sendable {
    /// The field's identifier within its table, from 1 to 255.
    package let number: UInt8
    /// Returns whether the field differs from its default in a record.
    package let isSet: @Sendable (Record) -> Bool
    fileprivate let reset: @Sendable (inout Record) -> Void
    fileprivate let write: @Sendable (inout ByteWriter, Record) -> Void
    fileprivate let read: @Sendable (inout ByteReader, inout Record) throws(WireFormatError) -> Void

    /// Defines a field that is omitted if it equals `absent`.
    ///
    /// The tables that `holdfast-run` reads use accessors instead of key paths. The first use of a
    /// key path makes the runtime build several classes, which would delay every start of a job.
    package init<Value: Equatable>(
        _ number: UInt8, _ codec: ByteCodec<Value>, default absent: Value,
        get: @escaping @Sendable (Record) -> Value,
        set: @escaping @Sendable (inout Record, Value) -> Void
    ) {
        self.number = number
        self.isSet = { get($0) != absent }
        self.reset = { set(&$0, absent) }
        self.write = { codec.write(&$0, get($1)) }
        self.read = { (reader, record) throws(WireFormatError) in
            set(&record, try codec.read(&reader))
        }
    }

    /// Defines a field that is omitted if it is `nil`.
    package init<Value>(
        _ number: UInt8, _ codec: ByteCodec<Value>, get: @escaping @Sendable (Record) -> Value?,
        set: @escaping @Sendable (inout Record, Value?) -> Void
    ) {
        self.number = number
        self.isSet = { get($0) != nil }
        self.reset = { set(&$0, nil) }
        self.write = { if let value = get($1) { codec.write(&$0, value) } }
        self.read = { (reader, record) throws(WireFormatError) in
            set(&record, try codec.read(&reader))
        }
    }

    /// Defines the field at `path`, which is omitted if it equals `absent`.
    package init<Value: Equatable>(
        _ number: UInt8, _ path: any WritableKeyPath<Record, Value> & Sendable,
        _ codec: ByteCodec<Value>, default absent: Value
    ) {
        self.init(
            number, codec, default: absent, get: { $0[keyPath: path] },
            set: { $0[keyPath: path] = $1 })
    }

    /// Defines the field at `path`, which is omitted if it is `nil`.
    package init<Value>(
        _ number: UInt8, _ path: any WritableKeyPath<Record, Value?> & Sendable,
        _ codec: ByteCodec<Value>
    ) {
        self.init(number, codec, get: { $0[keyPath: path] }, set: { $0[keyPath: path] = $1 })
    }
}

extension ByteWriter {
    /// Writes the fields that are set in `record`, given a table in ascending order of number.
    package mutating func write<Record>(_ fields: [OptionalFieldCodec<Record>], of record: Record) {
        self.write(trailing: fields, of: record)
        self.write(UInt8(0))
    }

    /// Writes such fields at the end of a record or a message, where they need no terminator.
    package mutating func write<Record>(
        trailing fields: [OptionalFieldCodec<Record>], of record: Record
    ) {
        for field in fields where field.isSet(record) {
            var value = ByteWriter()
            field.write(&value, record)
            self.write(field.number)
            self.write(value.bytes)
        }
    }
}

extension ByteReader {
    /// Reads a list of numbered fields, and returns `initial` with every field of the table assigned.
    ///
    /// - Throws: `WireFormatError.unknown` if a field is not in the table, is out of order or has its
    ///   default value. Any other `WireFormatError` if a value is malformed.
    package mutating func read<Record>(
        _ fields: [OptionalFieldCodec<Record>], into initial: Record
    ) throws(WireFormatError) -> Record {
        let record = try self.read(trailing: fields, into: initial)
        guard try self.byte() == 0 else { throw .unknown }
        return record
    }

    /// Reads the fields of the table that come next, and leaves the rest to `finishWithUnknownFields`.
    package mutating func read<Record>(
        trailing fields: [OptionalFieldCodec<Record>], into initial: Record
    ) throws(WireFormatError) -> Record {
        var record = initial
        for field in fields {
            guard self.nextByte == field.number else {
                field.reset(&record)
                continue
            }
            _ = try self.byte()
            var value = ByteReader(try self.raw(count: try self.count(limit: .max)))
            try field.read(&value, &record)
            try value.finish()
            guard field.isSet(record) else { throw .unknown }
        }
        return record
    }
}
