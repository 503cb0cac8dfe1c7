package import HoldfastCore

extension ByteWriter {
    mutating func write(_ bindings: Bindings) {
        self.write(bindings.process) {
            $0.write($1.session)
            $0.write($1.mark.boot)
            $0.write($1.mark.processID)
            $0.write($1.mark.started)
        }
        self.write(bindings.host) { $0.write($1) }
        self.write(bindings.key) {
            $0.write($1.key.text)
            $0.write($1.token)
        }
        self.write(bindings.until) { $0.write($1) }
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
        case .void(let token, let end, let time):
            self.write(UInt8(3))
            self.write(token)
            self.write(end.rawValue)
            self.write(time.milliseconds)
        }
    }
}

extension ByteReader {
    mutating func bindings() throws(MalformedBytes) -> Bindings {
        Bindings(
            process: try self.optional { (r) throws(MalformedBytes) in
                BoundProcess(
                    session: try r.session(),
                    mark: ProcessMark(
                        boot: try r.identifier(), processID: try r.integer(in: 1...Int32.max),
                        started: try r.integer()))
            },
            host: try self.optional { (r) throws(MalformedBytes) in try r.session() },
            key: try self.optional { (r) throws(MalformedBytes) in
                BoundKey(key: try r.key(), token: try r.ordinal())
            },
            until: try self.optional { (r) throws(MalformedBytes) in try r.configured() })
    }

    package mutating func entry() throws(MalformedBytes) -> EntryID {
        let text = try self.text(limit: Limits.keyBytes)
        let key = try self.key()
        do { return EntryID(bucket: try BucketName(ofRegister: text), key: key) } catch {
            throw .badText
        }
    }

    private mutating func condition() throws(MalformedBytes) -> EntryCondition {
        switch try self.byte() {
        case 1: return .absent
        case 2: return .present
        case 3: return .any
        // A user can name any token. It is only compared.
        case 4: return .token(try self.integer())
        default: throw .unknown
        }
    }

    private mutating func fence() throws(MalformedBytes) -> Token? {
        try self.optional { (r) throws(MalformedBytes) in try r.integer() }
    }

    package mutating func entryChange() throws(MalformedBytes) -> EntryRecordChange {
        switch try self.byte() {
        case 1:
            let request = try self.identifier()
            return .put(
                EntryPut(
                    value: try self.blob(limit: Limits.entryBytes), bindings: try self.bindings(),
                    condition: try self.condition(), fence: try self.fence(),
                    resetsFence: try self.bool(), at: try self.wallTime()), request: request)
        case 2:
            let request = try self.identifier()
            return .delete(
                EntryDeletion(
                    condition: try self.condition(), fence: try self.fence(),
                    at: try self.wallTime()), request: request)
        case 3:
            return .void(token: try self.ordinal(), try self.tag(), at: try self.wallTime())
        default: throw .unknown
        }
    }
}
