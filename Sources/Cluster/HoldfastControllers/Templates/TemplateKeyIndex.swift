package import HoldfastCore
package import HoldfastRecords

/// The cached keys of one stored template, by state (C38).
package struct TemplateKeyIndex: Equatable, Sendable {
    /// The number of keys whose run is ready.
    package private(set) var runningCount = 0
    /// The number of keys that should run and have not failed, but are not ready yet.
    package private(set) var startingCount = 0
    package private(set) var stoppedCount = 0
    package private(set) var failed: Set<Key> = []
    /// The keys whose run has failed and keeps running (G32).
    private(set) var failedWhileRunning: Set<Key> = []
    /// The keys that have a holder, by their copy of the template.
    private(set) var held: [JobSpec: Set<Key>] = [:]
    /// The keys without a holder that no user has stopped.
    private(set) var unheld: Set<Key> = []

    package init() {}

    /// The number of keys that count toward `max_instances`.
    package var activeCount: Int { self.runningCount + self.startingCount + self.failed.count }

    /// Returns the number of held keys whose copy of the template satisfies a condition.
    package func heldCount(where isIncluded: (JobSpec) -> Bool) -> Int {
        self.held.reduce(0) { $0 + (isIncluded($1.key) ? $1.value.count : 0) }
    }

    /// Counts the record of a template's key, or stops counting it if `change` is -1.
    mutating func add(_ key: Key, _ record: KeyRecord, _ change: Int) {
        guard let job = record.job else { return }
        func update(_ keys: inout Set<Key>) {
            if change > 0 { keys.insert(key) } else { keys.remove(key) }
        }
        if job.isStoppedByUser {
            self.stoppedCount += change
        } else if record.isFailedTemplateKey {
            update(&self.failed)
        } else if record.holder?.isReady == true {
            self.runningCount += change
        } else {
            self.startingCount += change
        }
        if record.serviceFailure != nil { update(&self.failedWhileRunning) }
        if record.holder != nil {
            update(&self.held[job.spec, default: []])
            if self.held[job.spec]?.isEmpty == true { self.held[job.spec] = nil }
        } else if !job.isStoppedByUser {
            update(&self.unheld)
        }
    }
}

extension ClusterCache {
    /// Returns the record of the stored template that a key belongs to, or would belong to if it were started.
    package func template(of key: Key) -> KeyRecord? {
        let record = self.keys[key]?.record
        guard record?.isInUse != true || record?.isTemplateKey == true,
            let template = key.storedTemplate.flatMap({ self.keys[$0]?.record }),
            template.isTemplate
        else { return nil }
        return template
    }

    /// Returns the number of keys that still hold a host although their template was stopped, restarted or deleted.
    package func stoppingKeyCount(of template: Key) -> Int {
        let record = self.keys[template]?.record
        return self.templateKeys[template]?.heldCount { record?.keepsRunning($0) != true } ?? 0
    }

    /// Returns the alert of a stored template, which fails while one of its keys has failed, or while it is full.
    func alert(ofTemplate template: Key, limit: UInt32) -> KeyAlert? {
        guard let index = self.templateKeys[template] else { return nil }
        if let key = index.failedWhileRunning.min(), let record = self.keys[key]?.record,
            let failure = record.serviceFailure
        {
            return KeyAlert(
                .failed, token: record.token, host: record.holder?.session.host,
                "'\(key)' failed: \(failure)")
        }
        let failed = index.failed.map { (self.keys[$0]?.record.token ?? 0, $0) }
        guard let key = failed.max(by: <)?.1, let last = self.keys[key]?.record.lastOutcome else {
            let text = "new keys are refused, because 'max_instances' is \(limit)"
            return index.activeCount < limit ? nil : KeyAlert(.waiting, token: 0, host: nil, text)
        }
        let others = failed.count > 1 ? " (and \(failed.count - 1) more failed)" : ""
        return KeyAlert(
            .failed, token: last.token, host: last.session.host,
            "'\(key)' failed: \(last.termination.text(last.cause, last.details))\(others)"
        ).about(last.termination, last.details)
    }
}
