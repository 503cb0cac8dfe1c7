import HoldfastCore
import HoldfastEngine
import HoldfastPaxos

/// The changes that the voter has not committed to its external store, and the replies that wait
/// for them (V2, V6).
///
/// A commit takes entries from the front when it is created. A reply that is added later therefore
/// waits for a later commit.
struct StoreCommitQueue: Sendable {
    struct Reply: Sendable {
        let message: PeerMessage
        let host: HostName
        /// The local write for which the reply also waits, or 0 if there is none (P4).
        let afterWrite: UInt64
    }

    private enum Entry: Sendable {
        /// Stores a row, or deletes it if the value is `nil`.
        case change(RegisterID, Accepted?)
        case reply(Reply)
    }

    private var entries: ArraySlice<Entry> = []
    /// The updates for the replica, which start no commit of their own (R10).
    private var replicaUpdates: [Reply] = []
    /// The replies that the commit in flight releases.
    private var committing: [Reply] = []
    /// The rows that precede all entries, and the last one that a commit has taken.
    private var upload: (rows: Acceptor, last: RegisterID?)?
    /// The checksum of the store's rows after the commit in flight.
    var checksum = StoreChecksum()

    /// Whether the store lacks some of the rows of a new cluster (V10) or of a repair (V13).
    var isUploading: Bool { self.upload != nil }
    /// Whether a change, or a reply to a user's request, is waiting.
    var hasUrgentWork: Bool { self.isUploading || !self.entries.isEmpty }

    /// Whether a change was added since the queue was last empty.
    private(set) var hasChanges = false

    /// Replaces the waiting changes with all rows.
    mutating func upload(_ acceptor: Acceptor) {
        (self.entries, self.upload) = ([], (acceptor, nil))
    }

    mutating func add(_ writes: [DurableAcceptorWrite]) {
        for write in writes {
            switch write {
            case .accepted(let register, let value): self.entries.append(.change(register, value))
            case .dropped(let register): self.entries.append(.change(register, nil))
            default: continue
            }
            self.hasChanges = true
        }
    }

    mutating func add(_ reply: Reply) {
        // mutant v2ReplyWaitsForLaterCommit: return self.committing.append(reply)
        switch reply.message {
        case .replica: self.replicaUpdates.append(reply)
        default: self.entries.append(.reply(reply))
        }
    }

    /// Moves the oldest changes into `commit`, as far as its limits permit (V6).
    mutating func fill(_ commit: inout StoreCommit) {
        if let (rows, last) = self.upload { return self.fill(&commit, with: rows, after: last) }
        var registers: Set<RegisterID> = []
        var size = 0
        taking: while let entry = self.entries.first {
            switch entry {
            case .change(let register, let accepted):
                let row = accepted.map { RegisterRow(register: register, accepted: $0).storeRow }
                size += register.nameBytes + 1 + (row?.value.count ?? 0)
                guard registers.count < StoreCommit.rowLimit, size <= StoreCommit.byteLimit,
                    registers.insert(register).inserted
                else { break taking }
                self.checksum.set(row, for: register)
                if let row {
                    commit.puts.append(row)
                } else {
                    commit.deletes.append(register.storeKey)
                }
            case .reply(let reply): self.committing.append(reply)
            }
            self.entries.removeFirst()
        }
        if self.entries.isEmpty {
            (self.entries, self.hasChanges) = ([], false)
            self.committing += exchange(&self.replicaUpdates, with: [])
        }
    }

    private mutating func fill(
        _ commit: inout StoreCommit, with rows: Acceptor, after last: RegisterID?
    ) {
        let page = rows.rows(
            after: last, since: 0, scanLimit: StoreCommit.rowLimit, byteLimit: StoreCommit.byteLimit
        )
        var size = 0
        for row in page.rows {
            let stored = row.storeRow
            size += stored.key.count + stored.value.count
            guard size <= StoreCommit.byteLimit else { return }
            commit.puts.append(stored)
            self.checksum.set(stored, for: row.register)
            self.upload?.last = row.register
        }
        self.upload = page.last.map { (rows, $0) }
    }

    /// Removes and returns the replies that waited for the commit in flight.
    mutating func popCommitted() -> [Reply] { exchange(&self.committing, with: []) }

    mutating func discardReplies() {
        self.entries.removeAll { if case .reply = $0 { true } else { false } }
        (self.replicaUpdates, self.committing) = ([], [])
    }
}
