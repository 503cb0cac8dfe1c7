package import HoldfastCore

/// Describes how recent and how complete a host's rows are, so that a recovery can select the
/// newest data (R11).
package struct ReplicaFreshnessMark: StoredRecord, Hashable, Sendable {
    /// The configuration version before which the rows include every chosen record, or 0 if the
    /// rows are a partial copy.
    package var version: UInt64
    /// An upper bound on the ballot counters of all registers that were deleted and garbage
    /// collected before `version`.
    package var floor: UInt64
    /// The cluster time at which this host last received rows, or learned that it was no longer a
    /// voter.
    package var time: WallTime
    /// Whether the rows include every change that was acknowledged before `time`.
    package var isComplete: Bool

    package init(version: UInt64, floor: UInt64, time: WallTime, isComplete: Bool = false) {
        self.version = version
        self.floor = floor
        self.time = time
        self.isComplete = isComplete
    }

    package var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(self)
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        self = try input.completenessMark()
        try input.finishWithUnknownFields()
    }
}

extension ByteWriter {
    package mutating func write(_ mark: ReplicaFreshnessMark) {
        self.write(mark.version)
        self.write(mark.floor)
        self.write(mark.time)
        self.write(mark.isComplete)
    }
}

extension ByteReader {
    package mutating func completenessMark() throws(WireFormatError) -> ReplicaFreshnessMark {
        ReplicaFreshnessMark(
            version: try self.counter(), floor: try self.counter(), time: try self.wallTime(),
            isComplete: try self.bool())
    }
}
