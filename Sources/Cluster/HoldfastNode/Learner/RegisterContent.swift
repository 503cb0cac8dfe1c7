import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// The decoded content of any register, in which `nil` is an absent record.
enum RegisterContent {
    case key(KeyRecord?)
    case session(SessionRecord?)
    case entry(EntryRecord?)
    case host(HostRecord?)
    case nextConfiguration(ClusterConfiguration?)
    /// A later release has written the record, or has added its bucket (P20).
    case unreadable

    init(_ register: RegisterID, _ bytes: [UInt8]?, _ keyDecoder: KeyRecordDecoder) {
        do {
            switch register.bucket {
            case RegisterID.keyBucket: self = .key(try bytes.map { try keyDecoder.decode($0) })
            case RegisterID.sessionBucket: self = .session(try bytes.map { try .init(bytes: $0) })
            case RegisterID.hostBucket: self = .host(try bytes.map { try .init(bytes: $0) })
            case RegisterID.configurationBucket:
                self = .nextConfiguration(try bytes.map { try .init(bytes: $0) })
            case _ where register.isEntry:
                self = .entry(try bytes.map { try .init(bytes: $0, of: register) })
            default: self = .unreadable
            }
        } catch {
            self = .unreadable
        }
    }

    var isUnreadable: Bool { if case .unreadable = self { true } else { false } }
}

extension RegisterID {
    /// Returns whether this release's node can decode a record of this register (P20).
    package func isReadable(_ bytes: [UInt8]) -> Bool {
        !RegisterContent(self, bytes, KeyRecordDecoder()).isUnreadable
    }

    /// The name of the register's record for users, such as "the task 'mail/7'".
    package var recordName: String {
        let kinds = [
            Self.keyBucket: "the record of", Self.sessionBucket: "the lease of the host",
            Self.hostBucket: "the record of the host", BucketName.tasks.text: "the task",
            BucketName.sequences.text: "the sequence", BucketName.runs.text: "the run history of",
            BucketName.jobRevisions.text: "the list of revisions of",
            BucketName.alerts.text: "the alert of", BucketName.silences.text: "the silence of",
            BucketName.permits.text: "the state of the rate limit of",
        ]
        return kinds[self.bucket].map { "\($0) '\(self.key)'" }
            ?? "the \(self.bucket.hasPrefix(".") ? "record" : "value") '\(self)'"
    }
}

extension Acceptor {
    /// A register whose row this release cannot read, which takes linear time to find.
    var unreadableRegister: RegisterID? {
        var found: RegisterID?
        self.forEachRow {
            if found == nil, !$0.register.isReadable($0.accepted.value) { found = $0.register }
        }
        return found
    }
}
