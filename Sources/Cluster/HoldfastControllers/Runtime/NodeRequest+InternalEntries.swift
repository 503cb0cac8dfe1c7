package import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
package import HoldfastNode
package import HoldfastRecords

extension EntryCondition {
    /// Returns the condition that the entry still has the value of `record`, or still has none.
    static func unchanged(_ record: EntryRecord?) -> Self {
        record?.hasValue != true ? .absent : .token(record?.token ?? 0)
    }
}

extension NodeRequest {
    /// The internal entry that the request reads or changes.
    package var internalEntry: EntryID? {
        switch self {
        case .readEntry(let entry, _), .changeEntry(let entry, _, _):
            entry.bucket.isInternal ? entry : nil
        default: nil
        }
    }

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
    /// Returns this response to a request for `entry`, or `unreadable` if the value in it is (P20).
    package func checkingValue(of entry: EntryID) -> Self {
        guard case .entry(let record?, _) = self, record.hasUnreadableValue(entry) else {
            return self
        }
        return .unreadable(entry.register)
    }

    /// Whether the job of a `run` request exists, because of this request or an earlier one.
    package var confirmsRun: Bool {
        switch self {
        case .changed, .refused(.running, _), .refused(.already, _): true
        default: false
        }
    }

    /// Whether a read or a change of a key has succeeded.
    package var isChosen: Bool {
        switch self {
        case .chosen, .changed: true
        default: false
        }
    }

    /// The state of a key after a read or a change, which other requests may have caused.
    package var currentRecord: KeyRecord? {
        switch self {
        case .chosen(let record), .refused(_, let record): record
        case .changed(let later): later.current
        default: nil
        }
    }
}

extension EntryRecord {
    /// Returns whether a later release has written the value of an internal entry (P20).
    ///
    /// The node checks only tasks, because decoding the other values could delay its lease.
    func hasUnreadableValue(_ entry: EntryID) -> Bool {
        // mutant p20ValueIsChecked: false
        guard entry.bucket.isInternal, self.hasValue else { return false }
        return switch entry.bucket {
        case .runs: Stored<RunHistoryRecord>(self.value).isUnreadable
        case .permits: Stored<PermitLog>(self.value).isUnreadable
        case .invitations: entry != .revocation && Stored<InvitationRecord>(self.value).isUnreadable
        case .jobRevisions: Stored<RevisionHistory>(self.value).isUnreadable
        case .deployments: Stored<DeploymentLedger>(self.value).isUnreadable
        case .alerts: self.decodeValue(AlertState.self) == nil
        case .turns: self.decodeValue(PoolTurn.self) == nil
        case .silences: self.decodeValue(AlertSilence.self) == nil
        case .hostProblems: self.decodeValue([HostProblem].self) == nil
        case .sequences: self.value != Self.freeSequenceMarker && AgreedSequenceRecord(self) == nil
        default: false
        }
    }

    /// Decodes the entry's value as JSON.
    ///
    /// Returns `nil` if there is no value or it does not match `type`. Caches and responses contain no entry
    /// whose value is unreadable (P20).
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
