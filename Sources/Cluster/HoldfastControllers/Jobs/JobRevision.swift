import HoldfastCore
package import HoldfastJSON
package import HoldfastRecords

/// A numbered definition of a job, with the evidence of how it ran.
package struct JobRevision: Hashable, Sendable {
    /// How a revision ran.
    package enum Status: String, Hashable, Sendable, CaseIterable {
        case untested, failed, good
    }

    /// The number of earlier revisions that are kept.
    package static let limit = 10

    package var number: UInt64
    package var status: Status
    /// The time at which the definition was applied, in RFC 3339 format.
    package var applied: String
    package var set: String?
    /// The definition in the form in which the API returns it, or `nil` if it is too large to keep.
    package var job: JSON?
    package var role: JobRole
    /// Whether the definition is a one-time job that had succeeded when it was replaced.
    package var isComplete: Bool
    /// The fields of a later release, which a rewrite keeps.
    fileprivate var unknownFields: [JSON.Field] = []

    private static let fieldNames: Set = [
        "number", "status", "applied", "set", "job", "operator", "complete",
    ]

    package init(
        number: UInt64, status: Status, applied: String, set: String? = nil, job: JSON?,
        role: JobRole = .administrator, isComplete: Bool = false
    ) {
        self.isComplete = isComplete
        self.role = role
        self.number = number
        self.status = status
        self.applied = applied
        self.set = set
        self.job = job
    }

    /// Decodes the revisions in a job's internal entry, newest first.
    package static func list(in entry: EntryRecord?) -> [JobRevision] {
        entry?.value(as: List.self)?.revisions ?? []
    }

    struct List: StoredRecord {
        let revisions: [JobRevision]

        init(bytes: [UInt8]) throws(WireFormatError) {
            guard case .array(let items)? = try? JSON(parsing: bytes) else { throw .unknown }
            self.revisions = try items.map(JobRevision.decode)
        }
    }

    private static func decode(_ item: JSON) throws(WireFormatError) -> JobRevision {
        func text(_ name: String) -> String? {
            if case .string(let text)? = item[name] { text } else { nil }
        }
        guard case .number(let digits)? = item["number"], let number = UInt64(digits),
            let applied = text("applied")
        else { throw .unknown }
        var revision = JobRevision(
            number: number, status: text("status").flatMap(Status.init) ?? .untested,
            applied: applied, set: text("set"),
            job: item["job"],
            role: item["operator"] == nil ? .administrator : .operator,
            isComplete: item["complete"] != nil
        )
        if case .object(let fields) = item {
            revision.unknownFields = fields.filter { !Self.fieldNames.contains($0.name) }
        }
        return revision
    }

    static func bytes(of revisions: [JobRevision]) -> [UInt8] {
        let items = revisions.map { revision in
            let known = JSON.object(omittingNil: [
                "number": .integer(revision.number), "status": .string(revision.status.rawValue),
                "applied": .string(revision.applied), "set": revision.set.map(JSON.string),
                "job": revision.job,
                "operator": revision.role == .operator ? .bool(true) : nil,
                "complete": revision.isComplete ? .bool(true) : nil,
            ])
            guard case .object(let fields) = known else { return known }
            return .object(fields + revision.unknownFields)
        }
        return JSON.array(items).serialized()
    }

    /// Returns whether this revision has the definition `job`, byte for byte.
    ///
    /// The texts are compared, because a stored definition has its fields in another order.
    func hasDefinition(_ job: JSON?) -> Bool {
        job != nil && self.job?.serialized() == job?.serialized()
    }
}

extension [JobRevision] {
    /// Returns the list with `revision` added, newest first.
    ///
    /// Revisions with the same definition merge into the newer one. A definition that has run well
    /// once stays good, because a later failure may have another cause.
    package func merging(_ revision: JobRevision) -> [JobRevision] {
        var (merged, others) = (revision, [JobRevision]())
        for other in self {
            guard other.hasDefinition(revision.job) else {
                if other.number != revision.number { others.append(other) }
                continue
            }
            let statuses = [merged.status, other.status]
            if other.number == merged.number { merged.unknownFields = other.unknownFields }
            if other.number > merged.number { merged = other }
            merged.status = [.good, .failed].first(where: statuses.contains) ?? .untested
        }
        return (others + [merged]).sorted { $0.number > $1.number }
    }

    /// Removes the oldest revisions until the list fits in an entry, except the last good one.
    ///
    /// The revision with the definition `successor` is about to be restored. It does not count
    /// toward `JobRevision.limit`, so a rollback displaces no other revision.
    mutating func trim(successor: JSON?) {
        let lastGood = self.first { $0.status == .good && $0.job != nil }?.number
        let restored = self.first { $0.hasDefinition(successor) }?.number
        let limit = JobRevision.limit + (restored == nil ? 0 : 1)
        while self.count > limit || JobRevision.bytes(of: self).count > Limits.entryBytes {
            let old = self.indices.dropFirst().filter { self[$0].number != lastGood }
            if let index = old.last(where: { self[$0].number != restored }) ?? old.last {
                self.remove(at: index)
            } else if self[0].job != nil {
                // The newest number is always kept, so that it is not used again.
                self[0].job = nil
            } else {
                self.removeLast()
            }
        }
    }
}
