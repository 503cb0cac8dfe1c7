package import HoldfastCore

/// A numbered definition of a job, with the evidence of how it ran.
package struct JobRevision: Hashable, Sendable {
    /// How a revision ran.
    package enum Status: UInt8, Hashable, Sendable, CaseIterable {
        case untested = 0
        case failed = 1
        case good = 2
    }

    package var info: JobRevisionInfo
    package var status: Status
    /// Whether the definition is a one-time job that had succeeded when it was replaced.
    package var isComplete = false
    /// When the job was deleted in this revision, and the rollback point that the deletion has left.
    package var deletion: RollbackPoint?
    /// The state of the job at that deletion.
    package var savedState = SavedJobState()
    /// The deployment that has pruned the job under 1.0.0-rc2, or 0.
    package var prunedBy: UInt64 = 0
    /// The encoded specification.
    ///
    /// It is decoded on demand, so that a field of a later release hides only its own revision.
    fileprivate var definition: [UInt8]
    /// The fields of a later release, which a rewrite keeps.
    fileprivate var unknownFields = UnknownFields()

    package init(_ info: JobRevisionInfo, status: Status, spec: JobSpec) {
        (self.info, self.status, self.definition) = (info, status, EncodedJobSpec(spec).bytes)
    }

    fileprivate init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        (self.info, self.status) = (try input.jobRevisionInfo(), try input.tag())
        (self.isComplete, self.prunedBy) = (try input.bool(), try input.smallCounter())
        self.definition = try input.blob(limit: Limits.jobBytes)
        self = try input.read(trailing: Self.trailingFields, into: self)
        self.unknownFields = try input.finishWithUnknownFields()
    }

    private static let trailingFields: [OptionalFieldCodec<Self>] = [
        .init(128, \.deletion, RollbackPoint.codec),
        .init(129, \.savedState.pause, .pause),
        .init(130, \.savedState.isStopped, .bool, default: false),
        .init(131, \.savedState.lastSuccessAt, .wallTime),
    ]

    fileprivate var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(self.info)
        out.write(self.status.rawValue)
        out.write(self.isComplete)
        out.writeVarint(self.prunedBy)
        out.write(self.definition)
        out.write(trailing: Self.trailingFields, of: self)
        out.write(self.unknownFields)
        return out.bytes
    }

    /// Describes the present revision of a job, or returns `nil` if it has none.
    package init?(of record: KeyRecord, tasks: TaskIndex?, at now: WallTime) {
        guard let job = record.job, let info = job.revision else { return nil }
        (self.info, self.status) = (info, record.revisionStatus(tasks: tasks, at: now))
        (self.definition, self.isComplete) = (job.encodedSpec.bytes, record.isComplete)
    }

    package var number: UInt64 { self.info.number }
    /// The position of the deployment that has installed the revision (see `RollbackPoint`).
    package var position: UInt64 { 2 * self.info.lineage.release }

    /// The specification, or `nil` if only a later release can read it.
    package var spec: JobSpec? { (try? EncodedJobSpec(bytes: self.definition))?.spec }

    /// Returns the target that restores this revision with at most `role`, or `nil` without its definition.
    package func restoration(as role: JobRole) -> DeploymentTarget? {
        guard var spec = self.spec else { return nil }
        // mutant c37RollbackRaisesNoRole: spec.role
        spec.role = min(spec.role, role)
        var target = DeploymentTarget(spec)
        (target.isRestoration, target.isComplete) = (true, self.isComplete)
        return target
    }
}

/// The earlier revisions of a job, as stored in its internal entry (C25).
package struct RevisionHistory: StoredRecord, Hashable, Sendable {
    /// The number of revisions that are kept.
    package static let limit = 10
    /// How long the revisions of a deleted job are kept.
    package static let retention = Duration.seconds(30 * 86_400)
    /// The number of deleted jobs whose only revision one deployment saves, or one agent in a minute.
    package static let maxSavedDeletions = 500
    private static let format: UInt8 = 1

    /// The revisions, newest first.
    package private(set) var revisions: [JobRevision] = []
    private var unknownFields = UnknownFields()

    /// Decodes the value of an entry, which must not be unreadable (P20).
    package init(in entry: EntryRecord?) {
        if let history = entry?.value(as: Self.self) { self = history }
    }

    package static func entry(of key: Key) -> EntryID { EntryID(bucket: .jobRevisions, key: key) }

    package subscript(number: UInt64) -> JobRevision? {
        self.revisions.first { $0.number == number }
    }

    /// Adds a revision that is about to be replaced or deleted, and drops old ones that do not fit.
    ///
    /// The newest revision stays, and so does the one that a rollback to `base` needs. Of the older half,
    /// failed revisions and the copies that rollbacks have installed go first.
    package mutating func save(_ revision: JobRevision, keeping base: UInt64) {
        var revision = revision
        revision.unknownFields = self[revision.number]?.unknownFields ?? UnknownFields()
        self.revisions = (self.revisions.filter { $0.number != revision.number } + [revision])
            .sorted { $0.number > $1.number }
        let pinned = self.revisions.first { $0.position < base }?.number
        while self.revisions.count > Self.limit || self.bytes.count > Limits.entryBytes {
            let all = self.revisions
            let candidates = all.indices.dropFirst().filter { all[$0].number != pinned }
            let needless = candidates.last { index in
                index >= Self.limit / 2
                    && (all[index].status == .failed
                        || all[(index + 1)...].contains { $0.definition == all[index].definition })
            }
            guard let index = needless ?? candidates.last else { return }
            self.revisions.remove(at: index)
        }
    }

    package var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(Self.format)
        out.write(list: self.revisions) { $0.write($1.bytes) }
        out.write(self.unknownFields)
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self.revisions = try input.list(limit: 100) { (r) throws(WireFormatError) in
            try JobRevision(bytes: try r.blob(limit: Limits.revisionHistoryBytes))
        }
        self.unknownFields = try input.finishWithUnknownFields()
    }
}
