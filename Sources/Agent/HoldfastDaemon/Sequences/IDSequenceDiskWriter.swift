import HoldfastCore
import HoldfastSequences
import HoldfastStorage
import NIOCore
import NIOPosix
import Synchronization

/// Commits the writes of the sequence state machine on a dedicated thread.
///
/// All pending writes share one commit.
///
/// Confined to the sequence loop.
final class IDSequenceDiskWriter {
    enum Report {
        case wrote(through: UInt64)
        /// The disk is full.
        ///
        /// No write through this number is durable unless it was reported earlier. Later writes may
        /// succeed.
        case full(through: UInt64)
        /// The store has failed permanently and accepts no more writes.
        case failed(FatalStoreError)
    }

    private final class Store: Sendable {
        let rows: Mutex<KeyValueTable>

        init(_ rows: sending KeyValueTable) { self.rows = Mutex(rows) }
    }

    private let store: Store
    private let threads = NIOThreadPool(numberOfThreads: 1)
    private let loop: any EventLoop
    private let report: (Report) -> Void
    private var pendingRows: [KeyValueTable.Row] = []
    private var lastNumber: UInt64 = 0
    private var isCommitting = false
    private var hasFailed = false

    /// Creates a committer and starts its thread.
    ///
    /// - Parameters:
    ///   - rows: The table to write to. The committer takes ownership of it.
    ///   - loop: The caller's event loop.
    ///   - report: Called on the loop with the result of each commit, never from within `write`.
    init(
        _ rows: sending KeyValueTable, loop: any EventLoop, report: @escaping (Report) -> Void
    ) {
        self.store = Store(rows)
        self.loop = loop
        self.report = report
        self.threads.start()
    }

    /// Submits rows for the next commit.
    ///
    /// - Parameters:
    ///   - rows: The rows, which become durable atomically and after all earlier writes.
    ///   - number: The write's sequence number, greater than all earlier ones.
    func write(_ rows: [IDSequenceStoreWrite], number: UInt64) {
        self.pendingRows += rows.map { KeyValueTable.Row(key: $0.key, value: $0.value) }
        self.lastNumber = number
        if !self.isCommitting { self.commit() }
    }

    private func commit() {
        guard !self.hasFailed else { return }
        self.isCommitting = true
        let (rows, number, store) = (self.pendingRows, self.lastNumber, self.store)
        self.pendingRows = []
        self.threads.runIfActive(eventLoop: self.loop) {
            store.rows.withLock { store in
                Result { () throws(FatalStoreError) in try store.commit(rows) }
            }
        }.assumeIsolated().whenComplete { result in
            self.isCommitting = false
            switch result {
            case .success(.success): self.didCommit(through: number)
            case .success(.failure(.diskFull)):
                // Discard the writes that arrived in the meantime, because they may depend on the
                // failed ones.
                self.pendingRows = []
                self.report(.full(through: self.lastNumber))
            case .success(.failure(let failure)):
                self.hasFailed = true
                self.report(.failed(failure))
            case .failure: self.hasFailed = true
            }
        }
    }

    private func didCommit(through number: UInt64) {
        if self.lastNumber > number { self.commit() }
        self.report(.wrote(through: number))
    }

    /// Shuts down the commit thread.
    ///
    /// No write may be submitted afterward.
    func stop() throws { try self.threads.syncShutdownGracefully() }
}
