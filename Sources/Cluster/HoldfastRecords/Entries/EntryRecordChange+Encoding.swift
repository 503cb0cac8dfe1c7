package import HoldfastCore

extension ByteWriter {
    mutating func write(_ bindings: EntryLifetimeBindings) {
        self.write(bindings.process) {
            $0.write($1.session)
            $0.write($1.identity.bootID)
            $0.write($1.identity.processID)
            $0.write($1.identity.startTicks)
        }
        self.write(bindings.host) { $0.write($1) }
        self.write(bindings.key) {
            $0.write($1.key.text)
            $0.write($1.token)
        }
        self.write(bindings.timeToLive) { $0.write($1) }
    }

    package mutating func write(_ entry: EntryID) {
        self.write(entry.bucket.text)
        self.write(entry.key.text)
    }

    private mutating func write(_ condition: EntryCondition) {
        switch condition {
        case .absent: self.write(UInt8(1))
        case .present: self.write(UInt8(2))
        case .any: self.write(UInt8(3))
        case .token(let token):
            self.write(UInt8(4))
            self.write(token)
        }
    }

    package mutating func write(_ change: EntryRecordChange) {
        switch change {
        case .put(let put, let request):
            self.write(UInt8(1))
            self.write(request)
            self.write(put.value)
            self.write(put.bindings)
            self.write(put.condition)
            self.write(put.fence) { $0.write($1) }
            self.write(put.resetsFence)
            self.write(put.at.milliseconds)
        case .delete(let deletion, let request):
            self.write(UInt8(2))
            self.write(request)
            self.write(deletion.condition)
            self.write(deletion.fence) { $0.write($1) }
            self.write(deletion.at.milliseconds)
        case .expire(let token, let cause, let time):
            self.write(UInt8(3))
            self.write(token)
            self.write(cause.rawValue)
            self.write(time.milliseconds)
        }
    }
}

extension ByteReader {
    mutating func bindings() throws(WireFormatError) -> EntryLifetimeBindings {
        EntryLifetimeBindings(
            process: try self.optional { (r) throws(WireFormatError) in
                EntryBoundProcess(
                    session: try r.session(),
                    identity: ProcessIdentity(
                        bootID: try r.identifier(), processID: try r.integer(in: 1...Int32.max),
                        startTicks: try r.integer()))
            },
            host: try self.optional { (r) throws(WireFormatError) in try r.session() },
            key: try self.optional { (r) throws(WireFormatError) in
                EntryBoundKeyHolding(key: try r.key(), token: try r.counter())
            },
            timeToLive: try self.optional { (r) throws(WireFormatError) in
                try r.configuredDuration()
            })
    }

    package mutating func entry() throws(WireFormatError) -> EntryID {
        let text = try self.text(limit: Limits.keyBytes)
        let key = try self.key()
        do { return EntryID(bucket: try BucketName(ofRegister: text), key: key) } catch {
            throw .badText
        }
    }

    private mutating func condition() throws(WireFormatError) -> EntryCondition {
        switch try self.byte() {
        case 1: return .absent
        case 2: return .present
        case 3: return .any
        // Users may specify any token. It needs no bound, because it is only compared.
        case 4: return .token(try self.integer())
        default: throw .unknown
        }
    }

    private mutating func fence() throws(WireFormatError) -> Token? {
        try self.optional { (r) throws(WireFormatError) in try r.integer() }
    }

    package mutating func entryChange() throws(WireFormatError) -> EntryRecordChange {
        switch try self.byte() {
        case 1:
            let request = try self.identifier()
            return .put(
                EntryPut(
                    value: try self.blob(limit: Limits.revisionHistoryBytes),
                    bindings: try self.bindings(),
                    condition: try self.condition(), fence: try self.fence(),
                    resetsFence: try self.bool(), at: try self.wallTime()), request: request)
        case 2:
            let request = try self.identifier()
            return .delete(
                EntryDeletion(
                    condition: try self.condition(), fence: try self.fence(),
                    at: try self.wallTime()), request: request)
        case 3:
            return .expire(token: try self.counter(), try self.tag(), at: try self.wallTime())
        default: throw .unknown
        }
    }
}
