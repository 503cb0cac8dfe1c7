/// A document that writes its compact JSON text itself, at a fifth of the cost of `Encodable`.
///
/// Only the responses to the most frequent requests conform. The text must equal that of
/// `Encodable`, which `JSONWritableTests` checks for each conforming type.
package protocol JSONWritable: Encodable {
    /// Writes each field with `JSONWriter.field`, in the order of the names.
    func writeFields(to writer: inout JSONWriter) throws(JSONError)
}

extension JSONWriter {
    /// Writes a field of the current object, unless its value is `nil`.
    package mutating func field(_ name: StaticString, _ value: String?) {
        guard let value else { return }
        self.beginField(name)
        self.write(string: value)
    }

    package mutating func field(_ name: StaticString, _ value: UInt64?) {
        self.field(name, literal: value?.description)
    }

    package mutating func field(_ name: StaticString, _ value: Int?) {
        self.field(name, literal: value?.description)
    }

    package mutating func field(_ name: StaticString, _ value: Bool) {
        self.field(name, literal: value.description)
    }

    package mutating func field(_ name: StaticString, object: some JSONWritable) throws(JSONError) {
        self.beginField(name)
        try self.write(object)
    }

    /// Writes a rare field with the general encoder.
    package mutating func field(_ name: StaticString, encoding value: some Encodable)
        throws(JSONError)
    {
        self.field(name, literal: String(decoding: try JSON.encode(value), as: UTF8.self))
    }

    mutating func write(_ object: some JSONWritable) throws(JSONError) {
        self.open("{")
        try object.writeFields(to: &self)
        self.close("}")
    }

    private mutating func field(_ name: StaticString, literal: String?) {
        guard let literal else { return }
        self.beginField(name)
        self.write(literal: literal)
    }
}
