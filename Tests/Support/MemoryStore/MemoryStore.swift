import HoldfastCore
package import HoldfastEngine

/// An external store in memory, for the simulator and the tests of the node.
///
/// It is a value, so a copy is a snapshot. `StoreContractTests` holds it to the same contract as the
/// real stores.
package struct MemoryStore: Sendable {
    private struct Key: Hashable, Comparable, Sendable {
        let bytes: [UInt8]

        static func < (left: Self, right: Self) -> Bool {
            left.bytes.lexicographicallyPrecedes(right.bytes)
        }
    }

    package var head: [UInt8]?
    private var rows = SortedMap<Key, [UInt8]>()

    package init() {}

    /// The value of a row, which a restore sets without a commit.
    package subscript(key: [UInt8]) -> [UInt8]? {
        get { self.rows[Key(bytes: key)] }
        set { self.rows[Key(bytes: key)] = newValue }
    }

    package var allRows: [StoreRow] {
        self.rows.map { StoreRow(key: $0.key.bytes, value: $0.value) }
    }

    /// Performs a call.
    ///
    /// - Throws: `StoreError` if a commit exceeds the limits of `StoreCommit`.
    package mutating func perform(_ call: StoreCall) throws(StoreError) -> StoreResponse {
        switch call {
        case .readHead, .trialWrite: break
        case .commit(let commit): try self.apply(commit)
        case .list(let last, let limit):
            let page = self.rows.lazy.filter { $0.key > Key(bytes: last) }.prefix(limit)
            return StoreResponse(
                head: self.head, rows: page.map { StoreRow(key: $0.key.bytes, value: $0.value) })
        }
        return StoreResponse(head: self.head)
    }

    private mutating func apply(_ commit: StoreCommit) throws(StoreError) {
        let keys = commit.puts.map(\.key) + commit.deletes
        let size = keys.joined().count + commit.puts.reduce(0) { $0 + $1.value.count }
        guard Set(keys).count == keys.count, size <= StoreCommit.byteLimit,
            keys.count <= (commit.deletesAllRows ? 0 : StoreCommit.rowLimit)
        else { throw StoreError("the commit exceeds a limit", advice: "split it") }
        guard commit.expected == self.head else { return }
        self.head = commit.head.isEmpty ? nil : commit.head
        if commit.deletesAllRows { self.rows = SortedMap() }
        for row in commit.puts { self.rows[Key(bytes: row.key)] = row.value }
        for key in commit.deletes { self.rows[Key(bytes: key)] = nil }
    }
}
