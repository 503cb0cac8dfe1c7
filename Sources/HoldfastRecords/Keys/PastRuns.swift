package import HoldfastCore

/// How the last runs of one key ended: at least twenty, and all of two days up to a bound.
package struct PastRuns: Hashable, Sendable {
    private static let count = 20
    private static let age: Int64 = 2 * 86_400_000
    /// Two days of a job that runs every ten minutes, in 15 KB.
    private static let limit = 300
    private static let version: UInt8 = 1

    /// By their tokens.
    package private(set) var runs: [Ending] = []

    package init() {}

    /// Takes in runs, each once, and forgets those that are old.
    package mutating func add(_ new: [Ending]) {
        for run in new {
            let before = self.runs.lastIndex { $0.token <= run.token }
            guard before.map({ self.runs[$0].token }) != run.token else { continue }
            self.runs.insert(run, at: before.map { $0 + 1 } ?? 0)
        }
        guard let newest = self.runs.last?.at.milliseconds else { return }
        let old = self.runs.dropLast(Self.count).prefix { newest - $0.at.milliseconds > Self.age }
        self.runs.removeFirst(max(old.count, self.runs.count - Self.limit))
    }

    /// Forgets the runs of a job that was deleted.
    package mutating func forget(through token: Token) { self.runs.removeAll { $0.token <= token } }

    /// Takes out what another list has.
    package mutating func subtract(_ other: PastRuns) {
        let tokens = Set(other.runs.map(\.token))
        self.runs.removeAll { tokens.contains($0.token) }
    }

    /// As many of the newest as the value of an entry has room for.
    package var bytes: [UInt8] {
        var runs = self.runs
        while true {
            var out = ByteWriter()
            out.write(Self.version)
            out.write(list: runs) { $0.write($1) }
            if out.bytes.count <= Limits.entryBytes { return out.bytes }
            runs.removeFirst(max(1, runs.count / 8))
        }
    }

    package init(bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.version else { throw .unknown }
        self.runs = try input.list(limit: Self.limit) { (r) throws(MalformedBytes) in try r.ending()
        }
        try input.finish()
    }
}
