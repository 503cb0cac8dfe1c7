package import HoldfastCore

/// The outcomes of a job's recent runs.
///
/// It keeps the last 20 runs and all runs of the last two days, up to 300 in total.
package struct RunHistoryRecord: StoredRecord, Hashable, Sendable {
    private static let minimumRunCount = 20
    private static let retentionMilliseconds: Int64 = 2 * 86_400_000
    /// The maximum number of runs to keep.
    ///
    /// This covers two days of a job that runs every ten minutes, in 15 KB.
    private static let maximumRunCount = 300
    private static let version: UInt8 = 2

    /// The outcomes of the runs, sorted by fencing token.
    package private(set) var runs: [RunOutcome] = []
    /// The fields of a later release, which a rewrite keeps.
    private var unknownFields = UnknownFields()

    package init() {}

    /// Adds runs to the history, ignoring duplicates, and discards the runs that are too old.
    package mutating func add(_ new: [RunOutcome]) {
        for run in new {
            let before = self.runs.lastIndex { $0.token <= run.token }
            guard before.map({ self.runs[$0].token }) != run.token else { continue }
            self.runs.insert(run, at: before.map { $0 + 1 } ?? 0)
        }
        guard let newest = self.runs.last?.endedAt.milliseconds else { return }
        let old = self.runs.dropLast(Self.minimumRunCount).prefix {
            newest - $0.endedAt.milliseconds > Self.retentionMilliseconds
        }
        self.runs.removeFirst(max(old.count, self.runs.count - Self.maximumRunCount))
    }

    /// Removes all runs through `token`, after their job was deleted.
    package mutating func removeRuns(through token: Token) {
        self.runs.removeAll { $0.token <= token }
    }

    /// Removes the runs that `other` also contains.
    package mutating func subtract(_ other: RunHistoryRecord) {
        let tokens = Set(other.runs.map(\.token))
        self.runs.removeAll { tokens.contains($0.token) }
    }

    /// The encoded history, limited to the newest runs that fit in one key-value entry.
    package var bytes: [UInt8] {
        var runs = self.runs
        while true {
            var out = ByteWriter()
            out.write(Self.version)
            out.write(list: runs) { $0.write($1) }
            out.write(self.unknownFields)
            if out.count <= Limits.entryBytes || runs.isEmpty { return out.bytes }
            runs.removeFirst(max(1, runs.count / 8))
        }
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.version else { throw .unknown }
        self.runs = try input.list(limit: Self.maximumRunCount) { (r) throws(WireFormatError) in
            try r.runOutcome()
        }
        self.unknownFields = try input.finishWithUnknownFields()
    }
}
