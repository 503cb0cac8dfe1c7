package import HoldfastJSON

extension EntryDocument: JSONWritable {
    package func writeFields(to writer: inout JSONWriter) throws(JSONError) {
        writer.field("at", self.at)
        writer.field("base64", self.base64)
        writer.field("basis", self.basis.rawValue)
        if let bindings = self.bindings { try writer.field("bindings", encoding: bindings) }
        writer.field("bucket", self.bucket)
        writer.field("bytes", self.bytes)
        writer.field("fence", self.fence)
        writer.field("key", self.key)
        writer.field("text", self.text)
        writer.field("token", self.token)
        writer.field("version", self.version)
    }
}

extension EntryWriteOutcome: JSONWritable {
    package func writeFields(to writer: inout JSONWriter) throws(JSONError) {
        if let entry = self.entry { try writer.field("entry", object: entry) }
        writer.field("outcome", self.outcome)
        writer.field("refusal", self.refusal?.rawValue)
        writer.field("won", self.won)
    }
}

extension LockDocument: JSONWritable {
    package func writeFields(to writer: inout JSONWriter) throws(JSONError) {
        writer.field("ahead", self.ahead)
        writer.field("containment", self.containment)
        if let error = self.error { try writer.field("error", encoding: error) }
        writer.field("id", self.id)
        writer.field("key", self.key)
        if let lock = self.lock { try writer.field("lock", encoding: lock) }
        writer.field("pid", self.pid.map(Int.init))
        writer.field("state", self.state.rawValue)
        writer.field("token", self.token)
    }
}

extension EventDocument: JSONWritable {
    package func writeFields(to writer: inout JSONWriter) {
        writer.field("at", self.at)
        writer.field("host", self.host)
        writer.field("index", self.index)
        writer.field("key", self.key)
        writer.field("kind", self.kind)
        writer.field("text", self.text)
        writer.field("token", self.token)
    }
}
