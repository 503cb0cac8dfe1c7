import HoldfastCore
import HoldfastJSON
package import HoldfastNode
package import HoldfastRecords

extension EntryCondition {
    /// Returns the condition that the entry still has the value of `record`, or still has none.
    static func unchanged(_ record: EntryRecord?) -> Self {
        record?.hasValue != true ? .absent : .token(record?.token ?? 0)
    }
}

extension NodeRequest {
    /// Returns the request that writes an internal entry, or deletes it if `value` is `nil`.
    static func write(
        _ value: [UInt8]?, to entry: EntryID, if condition: EntryCondition, keep: Duration?,
        at now: WallTime
    ) -> Self {
        let put = value.map {
            EntryPut(
                value: $0, bindings: EntryLifetimeBindings(timeToLive: keep), condition: condition,
                at: now)
        }
        return .changeEntry(
            entry, put.map { .put($0) } ?? .delete(EntryDeletion(condition: condition, at: now)),
            within: nil)
    }
}

extension NodeResponse {
    /// Whether the job of a `run` request exists, because of this request or an earlier one.
    package var confirmsRun: Bool {
        switch self {
        case .chosen, .refused(.running, _), .refused(.already, _): true
        default: false
        }
    }
}

extension EntryRecord {
    /// Decodes the entry's value as JSON.
    ///
    /// Returns `nil` if there is no value or it does not match `type`.
    package func decodeValue<Value: Decodable>(_ type: Value.Type) -> Value? {
        self.value.flatMap { try? JSON.decode(type, from: $0) }
    }

    /// Encodes a value as a JSON object, and keeps the fields of `record`'s value that this release does not know.
    package static func encode<Value: Codable>(_ value: Value, replacing record: EntryRecord?)
        -> [UInt8]?
    {
        guard let bytes = try? JSON.encode(value) else { return nil }
        guard let old = record?.value,
            let rewritten = try? JSON.encode(JSON.decode(Value.self, from: old)),
            rewritten != old, let known = try? JSON(parsing: rewritten),
            case .object(let oldFields)? = try? JSON(parsing: old),
            case .object(let fields)? = try? JSON(parsing: bytes)
        else { return bytes }
        return JSON.object(fields + oldFields.filter { known[$0.name] == nil && $0.value != .null })
            .serialized()
    }
}
