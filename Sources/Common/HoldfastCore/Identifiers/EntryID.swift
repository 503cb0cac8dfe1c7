/// The name of a bucket, which is a namespace in the key-value store.
///
/// A bucket name follows the rules for keys, but contains no `/`, so that `BUCKET/KEY` is
/// unambiguous. Only Holdfast's internal buckets start with a period.
package struct BucketName: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let text: String

    /// The bucket that is used when a request specifies none.
    package static let defaultBucket = BucketName(unchecked: "default")
    /// The internal bucket for the replicated state of number sequences.
    ///
    /// Users cannot name it.
    package static let sequences = BucketName(unchecked: ".sequences")
    /// The internal bucket for invitations.
    package static let invitations = BucketName(unchecked: ".invitations")
    /// The internal bucket for the previous definitions of each job.
    package static let jobRevisions = BucketName(unchecked: ".declarations")
    /// The internal bucket for the outcomes of each job's past runs.
    package static let runs = BucketName(unchecked: ".runs")
    /// The internal bucket for the alerts that were sent about failing jobs.
    package static let alerts = BucketName(unchecked: ".alarms")
    /// The internal bucket for the periods in which alerts are suppressed.
    package static let silences = BucketName(unchecked: ".silences")
    /// The internal bucket for the problems that each host reports about itself.
    package static let hostProblems = BucketName(unchecked: ".problems")
    /// The internal bucket for the tasks of all queues.
    package static let tasks = BucketName(unchecked: ".tasks")
    /// The internal bucket for the recent permits of each queue that has a rate limit (C27).
    package static let permits = BucketName(unchecked: ".permits")
    /// The internal bucket for the run that has each floating address (C31).
    package static let addresses = BucketName(unchecked: ".addresses")
    /// The internal bucket for the move that has the turn of each pool (C32).
    package static let turns = BucketName(unchecked: ".turns")
    /// The internal bucket for the ledger of deployments (C33).
    package static let deployments = BucketName(unchecked: ".deployments")

    /// The internal buckets that contain key-value entries.
    fileprivate static let internalBuckets = [
        Self.sequences, Self.invitations, Self.jobRevisions, Self.alerts, Self.runs, Self.tasks,
        Self.silences, Self.hostProblems,
        Self.permits, Self.addresses, Self.turns, Self.deployments,
    ]

    /// Whether the bucket is internal to Holdfast.
    package var isInternal: Bool { self.text.utf8.first == UInt8(ascii: ".") }

    private init(unchecked text: String) { self.text = text }

    /// Validates the bucket name of a register, and also accepts the internal buckets that contain
    /// entries.
    package init(ofRegister text: String) throws(InvalidName) {
        if text.utf8.first == UInt8(ascii: "."),
            let bucket = Self.internalBuckets.first(where: { $0.text == text })
        {
            self = bucket
        } else {
            try self.init(text)
        }
    }

    /// Validates the name of a user's bucket.
    ///
    /// - Throws: `InvalidName` if the name is not a valid key, contains `/` or starts with a
    ///   period.
    package init(_ text: String) throws(InvalidName) {
        let size = text.utf8.count
        guard (1...Limits.keyBytes).contains(size) else {
            throw InvalidName(
                text: text,
                reason: "a bucket name must be 1 to \(Limits.keyBytes) bytes long, not \(size)")
        }
        _ = try Key(text)
        guard text.allBytesSatisfy({ $0 != UInt8(ascii: "/") }) else {
            throw InvalidName(text: text, reason: "a bucket name cannot contain '/'")
        }
        guard text.utf8.first != UInt8(ascii: ".") else {
            throw InvalidName(
                text: text,
                reason: "bucket names that begin with '.' are reserved")
        }
        self.text = text
    }

    package static func < (left: Self, right: Self) -> Bool {
        ByteEqualString(left.text) < ByteEqualString(right.text)
    }

    package static func == (left: Self, right: Self) -> Bool {
        ByteEqualString(left.text) == ByteEqualString(right.text)
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(ByteEqualString(self.text)) }

    package var description: String { self.text }
}

/// Identifies an entry in the key-value store by its bucket and key.
///
/// Each entry is a separate register.
package struct EntryID: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var bucket: BucketName
    package var key: Key

    package init(bucket: BucketName = .defaultBucket, key: Key) {
        self.bucket = bucket
        self.key = key
    }

    /// Creates the ID of the entry that `register` stores, or returns `nil` if the register does
    /// not store an entry.
    package init?(_ register: RegisterID) {
        guard let bucket = try? BucketName(ofRegister: register.bucket),
            let key = try? Key(register.key)
        else { return nil }
        self.init(bucket: bucket, key: key)
    }

    package var register: RegisterID {
        RegisterID(bucket: self.bucket.text, key: self.key.text)
    }

    package static func < (left: Self, right: Self) -> Bool {
        left.register < right.register
    }

    package var description: String { "\(self.bucket)/\(self.key)" }
}

extension EntryID: BucketedID {
    package init(bucketPart: BucketName, keyPart: Key) {
        self.init(bucket: bucketPart, key: keyPart)
    }

    package var bucketPart: BucketName { self.bucket }
    package var keyPart: Key { self.key }
}

extension RegisterID {
    /// Whether the register stores a key-value entry, in either a user's bucket or an internal one.
    package var isEntry: Bool {
        self.bucket.utf8.first != UInt8(ascii: ".")
            || BucketName.internalBuckets.contains { $0.text == self.bucket }
    }
}
