package import HoldfastCore

/// Serializes the state machine, so that it survives a re-exec of the guard (G7).
extension GuardStateMachine {
    /// The format version.
    ///
    /// Increment it with every change to the format. The decoder rejects all other versions.
    private static let stateVersion: UInt8 = 10

    /// Encodes the complete state of the state machine.
    ///
    /// - Throws: `GuardFrameError` if a value is out of bounds, which no request can cause.
    package func encoded() throws(GuardFrameError) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(Self.stateVersion)
        try writer.settings(self.settings)
        writer.write(self.served != nil)
        if let served = self.served { try writer.servedSession(served) }
        writer.write(self.retiredThrough)
        writer.write(self.retiring) { $0.write($1) }
        try self.tokens.encode(into: &writer)
        try writer.runs(self.runs)
        try writer.exits(self.exits.entries)
        writer.write(self.agentNumber)
        try writer.shutdownState(self.shutdownState)
        writer.write(self.isKernelTimerArmed)
        writer.write(self.disruptedAt != nil)
        if let moment = self.disruptedAt { try writer.clockReading(moment) }
        writer.write(self.isVMClone)
        writer.write(trailing: Self.trailingFields, of: self)
        return writer.bytes
    }

    /// Decodes a state machine and checks its invariants.
    ///
    /// - Parameter bytes: The untrusted encoded state. The caller must limit its size.
    /// - Throws: `GuardFrameError` for any input that `encoded` could not have produced.
    package init(decoding bytes: [UInt8]) throws(GuardFrameError) {
        self = try GuardFrame.decode(bytes[...]) { try Self(from: &$0) }
        try self.rebuildIndexes()
        try self.checkInvariants()
    }

    private init(from reader: inout ByteReader) throws {
        let version = try reader.byte()
        guard version == Self.stateVersion else { throw GuardFrameError.unknownVersion(version) }
        self.init(try reader.settings())
        self.served = try reader.bool() ? try reader.servedSession() : nil
        self.retiredThrough = try reader.integer()
        self.retiring = try reader.bool() ? try reader.integer() : nil
        self.tokens = try TokenHighWaterMarks(from: &reader)
        self.runs = try reader.runs(upTo: self.settings.runLimit)
        self.exits = try UnacknowledgedExits(reader.exits(upTo: self.settings.runLimit))
        self.agentNumber = try reader.integer()
        self.shutdownState = try reader.shutdownState()
        self.isKernelTimerArmed = try reader.bool()
        self.disruptedAt = try reader.bool() ? try reader.clockReading() : nil
        self.isVMClone = try reader.bool()
        self = try reader.read(trailing: Self.trailingFields, into: self)
    }

    private static let trailingFields: [OptionalFieldCodec<Self>] = [
        .init(
            1, .list(of: RunAddresses.codec, limit: Limits.addressCount), default: [],
            get: { $0.addresses.values.sorted { $0.entry.slot < $1.entry.slot } },
            set: { machine, list in for each in list { machine.addresses[each.entry.slot] = each } }
        ),
        .init(
            128, .text(limit: Limits.runMessageBytes), get: { $0.cgroupFailure },
            set: { $0.cgroupFailure = $1 }),
        .init(
            129, .list(of: StoredFailure.codec, limit: Limits.runCount), default: [],
            get: { $0.storedFailures }, set: { $0.storedFailures = $1 }),
    ]

    /// Rebuilds the indexes of runs by key and of attachments by nonce.
    private mutating func rebuildIndexes() throws(GuardFrameError) {
        for (slot, run) in self.runs.enumerated() {
            guard let run else { continue }
            if let attachment = run.attachment {
                guard self.slotsByNonce.updateValue(slot, forKey: attachment.nonce) == nil,
                    // An attach or grant always completes before the state is serialized.
                    attachment.stage == .waiting || attachment.stage == .held
                else { throw .invalid(.runs) }
                if attachment.stage == .held { self.heldCount += 1 }
                continue
            }
            guard self.slotsByKey.updateValue(slot, forKey: ByteEqualString(run.name.key)) == nil
            else {
                throw .invalid(.runs)
            }
        }
    }

    /// Checks a decoded state.
    ///
    /// The numbered comments refer to the invariants of `GuardStateMachine`.
    private func checkInvariants() throws(GuardFrameError) {
        let live = self.runs.compactMap { run in run }
        guard self.addresses.keys.allSatisfy({ self.run(in: $0) != nil }) else {
            throw .invalid(.runs)
        }
        // Invariant 1: every run, except a waiting attachment, belongs to the served session.
        guard let served = self.served else {
            guard live.allSatisfy(\.isWaitingAttachment) else { throw .invalid(.runs) }
            return
        }
        // Invariant 2: the token of a launched run cannot be used again.
        guard live.allSatisfy({ run in run.attachment != nil || self.tokens.isUsed(run.name) })
        else {
            throw .invalid(.token)
        }
        // Invariant 3: the kernel timer is armed while any run may execute.
        guard self.isKernelTimerArmed || live.allSatisfy(\.isQuiescent) else {
            throw .invalid(.state)
        }
        // Invariant 4: the served session is not retired.
        guard served.session.epoch > self.retiredThrough,
            self.retiring.map({ epoch in epoch >= served.session.epoch }) ?? true
        else { throw .invalid(.epoch) }
        // Invariant 5: no retained exit belongs to a live run.
        let areExitsFinished = self.exits.entries.allSatisfy { exit in
            self.slotsByKey[ByteEqualString(exit.name.key)].flatMap(self.run)?.name != exit.name
        }
        guard areExitsFinished else { throw .invalid(.runs) }
    }

    /// The live runs and attachments with their slots.
    ///
    /// The event loop keeps descriptors for each one.
    package var liveRuns: [(slot: Int, run: LiveRun, attachment: Nonce?)] {
        self.runs.enumerated().compactMap { slot, run in
            run.map { run in
                (slot, LiveRun(name: run.name, processID: run.processID), run.attachment?.nonce)
            }
        }
    }

    /// The names of the live runs that the guard launched.
    ///
    /// Each one has a log pipe.
    package var launchedRunNames: [RunID] {
        self.runs.compactMap { run in run?.attachment == nil ? run?.name : nil }
    }

    /// The names of the runs whose exits are unacknowledged, in ascending order.
    package var unacknowledgedExitNames: [RunID] { self.exits.entries.map { exit in exit.name } }

    /// Whether the kernel timer must currently be armed (G4).
    package var needsKernelTimer: Bool { self.isKernelTimerArmed }
}
