import HoldfastCore
import HoldfastRecords

/// Reconciles large sets of keys and entries in small batches.
extension Node {
    /// The keys and entries that one step of an incremental scan reconciles.
    private struct ScanBatch {
        var keys: [Key] = []
        var entries: [EntryID] = []
        /// The last key that the batch covers, whether it is reconciled or skipped.
        var lastKey: Key?
        var skippedCount = 0
    }

    /// The number of skipped keys that cost as much as reconciling one key.
    private static let skipsPerVisit = 16
    private static let evictionDelay = Duration.milliseconds(5)

    /// Starts reconciling all keys or entries in the given scopes.
    ///
    /// The first batch runs immediately, unless another scan is in progress. Pending events are
    /// processed before each further batch.
    mutating func startScan(of scopes: IncrementalScan.Scope...) {
        let isFirst = self.scans.isEmpty
        for scope in scopes { self.scans.enqueue(scope) }
        if isFirst { self.continueScans() }
    }

    /// Reconciles the next batch of the queued scans.
    mutating func continueScans() {
        var budget = self.settings.stepLimit
        while budget > 0, let scan = self.scans.current {
            let batch = self.nextBatch(of: scan, limit: budget)
            // The cursor advances first, because reconciling a key may start another scan.
            self.scans.current = scan.advanced(to: batch.lastKey, batch.entries.last)
            budget -= max(
                1,
                batch.keys.count + batch.entries.count + batch.skippedCount / Self.skipsPerVisit)
            if scan.scope == .schedules {
                for key in batch.keys { self.calendars.recompileIfStale(key, &self.outbox) }
            }
            self.evictUnneeded(batch.keys, batch.entries)
            if case .dependentsOf = scan.scope {
                for key in batch.keys { self.wakeDependent(key) }
            } else {
                for key in batch.keys { self.reconcile(key) }
            }
            for entry in batch.entries { self.reconcile(entry) }
        }
        guard let next = self.scans.current else { return }
        // A host that stopped voting evicts nearly all entries. That work is not urgent, and this
        // thread runs at a higher priority than all others.
        let isEvicting = next.scope == .entries && next.hasStarted && !self.isVoter
        if isEvicting, !self.scans.rotate() {
            return self.outbox.setTimer(.incrementalScan, after: Self.evictionDelay)
        }
        // The minimal delay lets pending events be processed first.
        self.outbox.setTimer(.incrementalScan, after: .nanoseconds(1))
    }

    private func nextBatch(of scan: IncrementalScan, limit: Int) -> ScanBatch {
        let dependencies = self.learner.dependencies
        switch scan.scope {
        case .keysOf(let host):
            return Self.makeBatch(dependencies.keysByHost[host], after: scan.lastKey, limit)
        case .dependentsOf(let key):
            return Self.makeBatch(dependencies.dependentsByKey[key], after: scan.lastKey, limit)
        case .entriesOf(let host):
            return Self.makeBatch(dependencies.entriesByHost[host], after: scan.lastEntry, limit)
        case .entriesBoundTo(let key):
            return Self.makeBatch(dependencies.entriesByKey[key], after: scan.lastEntry, limit)
        case .entriesOfProcess(let process):
            return Self.makeBatch(
                dependencies.entriesByProcess[process], after: scan.lastEntry, limit)
        case .schedules:
            let keys = self.calendars.keys(after: scan.lastKey, limit: limit)
            return ScanBatch(keys: keys, lastKey: keys.last)
        case .keys where self.isVoter:
            return Self.makeBatch(self.activeKeys, after: scan.lastKey, limit)
        case .keys, .allKeys: return self.nextKeyBatch(after: scan.lastKey, limit)
        case .entries where !self.isVoter:
            // A non-voter scans all entries, to evict those that do not involve it.
            return ScanBatch(
                entries: self.learner.entries.keys(after: scan.lastEntry, limit: limit))
        case .entries:
            return Self.makeBatch(dependencies.boundEntries, after: scan.lastEntry, limit)
        }
    }

    /// Returns the next batch of all keys.
    ///
    /// It skips deleted keys, which may outnumber the live ones.
    private func nextKeyBatch(after last: Key?, _ limit: Int) -> ScanBatch {
        var batch = ScanBatch()
        self.learner.keys.walk(after: last) { key, cached in
            guard batch.keys.count + batch.skippedCount / Self.skipsPerVisit < limit else {
                return false
            }
            batch.lastKey = key
            if cached.record.isInUse || self.locks.hasAttempts(for: key) || !self.isVoter {
                batch.keys.append(key)
            } else {
                batch.skippedCount += 1
            }
            return true
        }
        return batch
    }

    private static func makeBatch(
        _ keys: SortedKeySet<Key>?, after last: Key?, _ limit: Int
    ) -> ScanBatch {
        let keys = keys?.keys(after: last, limit: limit) ?? []
        return ScanBatch(keys: keys, lastKey: keys.last)
    }

    private static func makeBatch(
        _ entries: SortedKeySet<EntryID>?, after last: EntryID?, _ limit: Int
    ) -> ScanBatch {
        ScanBatch(entries: entries?.keys(after: last, limit: limit) ?? [])
    }
}

extension IncrementalScan {
    /// Returns the scan advanced to the given key or entry.
    ///
    /// At the end, returns a restarted scan if a repeat was requested, and `nil` otherwise.
    fileprivate func advanced(to key: Key?, _ entry: EntryID?) -> IncrementalScan? {
        guard key != nil || entry != nil else {
            return self.needsRepeat ? IncrementalScan(scope: self.scope) : nil
        }
        var scan = self
        scan.lastKey = key ?? self.lastKey
        scan.lastEntry = entry ?? self.lastEntry
        return scan
    }
}
