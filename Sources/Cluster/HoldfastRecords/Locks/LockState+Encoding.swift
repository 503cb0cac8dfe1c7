import HoldfastCore

extension ByteWriter {
    mutating func write(_ lock: LockState) {
        self.write(lock.permits)
        self.write(list: lock.holders) {
            $0.write($1.queueEntry)
            $0.write($1.token)
            $0.write($1.since.milliseconds)
            $0.write($1.number)
        }
        self.write(list: lock.waiters) { $0.write($1) }
    }

    mutating func write(_ entry: LockQueueEntry) {
        self.write(entry.session)
        self.write(entry.nonce)
        self.write(entry.processID)
        self.write(entry.since.milliseconds)
        self.write(entry.owner.userID)
        self.write(entry.owner.name)
        self.write(entry.owner.isPrivileged)
    }

    mutating func write(_ change: LockChange) {
        switch change {
        case .acquire(let entry, let permits, let waits):
            self.write(UInt8(1))
            self.write(entry)
            self.write(permits)
            self.write(waits)
        case .release(let nonce, let session, let now):
            self.write(UInt8(5))
            self.write(nonce)
            self.write(session)
            self.write(now.milliseconds)
        case .advance(let now):
            self.write(UInt8(3))
            self.write(now.milliseconds)
        case .updateProcessID(let nonce, let processID):
            self.write(UInt8(4))
            self.write(nonce)
            self.write(processID)
        }
    }
}

extension ByteReader {
    /// Reads the state of a lock.
    ///
    /// A lock without holders or waiters is never written, so it is rejected as malformed.
    mutating func lockState() throws(WireFormatError) -> LockState {
        let permits = try self.permits()
        let holders = try self.list(limit: Limits.lockPermitCount) { (r) throws(WireFormatError) in
            LockHolder(
                queueEntry: try r.lockQueueEntry(), token: try r.counter(), since: try r.wallTime(),
                number: try r.integer(in: 1...UInt16(Limits.lockPermitCount)))
        }
        let waiters = try self.list(limit: Limits.lockWaiterCount) { (r) throws(WireFormatError) in
            try r.lockQueueEntry()
        }
        let lock = LockState(permits: permits, holders: holders, waiters: waiters)
        guard !lock.isEmpty else { throw .unknown }
        return lock
    }

    private mutating func permits() throws(WireFormatError) -> UInt32 {
        try self.integer(in: 1...UInt32(Limits.lockPermitCount))
    }

    private mutating func lockQueueEntry() throws(WireFormatError) -> LockQueueEntry {
        LockQueueEntry(
            session: try self.session(), nonce: try self.identifier(),
            processID: try self.integer(), since: try self.wallTime(),
            owner: LockOwner(
                userID: try self.integer(), name: try self.text(limit: LockOwner.nameBytes),
                isPrivileged: try self.bool()))
    }

    mutating func lockChange() throws(WireFormatError) -> LockChange {
        switch try self.byte() {
        case 1:
            .acquire(try self.lockQueueEntry(), permits: try self.permits(), waits: try self.bool())
        case 3: .advance(at: try self.wallTime())
        case 4: .updateProcessID(try self.identifier(), processID: try self.integer())
        case 5:
            .release(try self.identifier(), of: try self.session(), at: try self.wallTime())
        default: throw .unknown
        }
    }
}
