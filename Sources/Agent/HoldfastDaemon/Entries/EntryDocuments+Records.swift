import HoldfastAPI
import HoldfastCore
import HoldfastRecords

extension EntryDocument {
    init(
        _ entry: EntryID, _ record: EntryRecord, remaining: Duration?, basis: Basis,
        withValue: Bool
    ) {
        self.init(
            bucket: entry.bucket.text, key: entry.key.text, token: record.token,
            version: record.version, bytes: record.valueSize,
            at: Timestamp.format(record.modifiedAt), basis: basis)
        if withValue {
            self.text = EntryValueEncoding.text(record.value ?? [])
            self.base64 = EntryValueEncoding.base64(record.value ?? [])
        }
        self.fence = record.fence == 0 ? nil : record.fence
        self.bindings =
            record.bindings.isEmpty
            ? nil : EntryLifetimeDocument(record.bindings, remaining: remaining)
    }
}

extension EntryLifetimeDocument {
    fileprivate init(_ bindings: EntryLifetimeBindings, remaining: Duration?) {
        self.init()
        self.process = bindings.process.map {
            Process(
                host: $0.session.host.text, pid: $0.identity.processID,
                session: $0.session.description)
        }
        self.host = bindings.host.map {
            Host(host: $0.host.text, session: $0.description)
        }
        self.key = bindings.key.map { KeyHolder(key: $0.key.text, token: $0.token) }
        self.until = bindings.timeToLive.map {
            TTL(seconds: $0.inSeconds, remainingSeconds: remaining?.inSeconds)
        }
    }
}

extension EntryEventDocument {
    init(index: String, kind: Kind, _ entry: EntryID, _ record: EntryRecord, missed: UInt64 = 0) {
        let reason = kind == .ended ? record.deletionCause.map { "\($0)" } : nil
        self.init(index: index, kind: kind, reason: reason)
        self.bucket = entry.bucket.text
        self.key = entry.key.text
        self.token = record.token
        self.version = record.version
        self.text = record.value.flatMap(EntryValueEncoding.text)
        self.base64 = record.value.map(EntryValueEncoding.base64)
        self.missed = missed == 0 ? nil : missed
    }
}
