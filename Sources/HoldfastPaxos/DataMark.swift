package import HoldfastCore

/// Describes how recent the rows on a host are, for a recovery (R11).
package struct DataMark: Hashable, Sendable {
    /// The rows include everything that was chosen before this version; 0: they are a partial copy.
    package var version: UInt64
    /// No register that was deleted and collected before `version` had a counter above this.
    package var floor: UInt64
    /// The cluster time at which this host last received rows, or learned that it lost its vote.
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

    package init(bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        self = try input.dataMark()
        try input.finish()
    }
}

extension ByteWriter {
    package mutating func write(_ mark: DataMark) {
        self.write(mark.version)
        self.write(mark.floor)
        self.write(mark.time)
        self.write(mark.isComplete)
    }
}

extension ByteReader {
    package mutating func dataMark() throws(MalformedBytes) -> DataMark {
        DataMark(
            version: try self.ordinal(), floor: try self.ordinal(), time: try self.wallTime(),
            isComplete: try self.bool())
    }
}
