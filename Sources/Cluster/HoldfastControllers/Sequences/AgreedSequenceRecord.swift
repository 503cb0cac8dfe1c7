package import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
package import HoldfastRecords

/// The replicated state of an agreed sequence, stored as JSON in an internal entry that users
/// cannot access.
package struct AgreedSequenceRecord: Codable, Hashable, Sendable {
    package struct Owner: Codable, Hashable, Sendable {
        package var given: UInt64 = 0
        /// The sequence number that identifies the host, or `nil` until the host requests one.
        var own: UInt64?
        /// The random ID of the host's latest write.
        ///
        /// The host uses it to determine later whether that write was chosen.
        var write: UInt64?
    }

    /// A record that hosts without a quorum issued free numbers under the name of this agreed
    /// sequence (N12).
    package struct Conflict: Codable, Hashable, Sendable {
        /// The highest conflicting free number.
        package var through: UInt64
        /// The cluster time at which the conflict was recorded, in milliseconds since 1970.
        package var at: Int64
    }

    /// The conflict with a free sequence of the same name, or `nil` if the name never issued free
    /// numbers.
    package private(set) var conflict: Conflict?
    /// The highest number that was issued or skipped.
    package private(set) var last: UInt64 = 0
    package private(set) var owners: [String: Owner] = [:]

    /// The first number, if the sequence was created explicitly.
    package private(set) var start: UInt64?
    /// The highest number that may be issued, or `nil` for no limit.
    package private(set) var maximum: UInt64?

    package init() {}

    /// Creates a sequence whose first number is `start`, which must be at least 1.
    package init(start: UInt64, maximum: UInt64?) {
        (self.start, self.maximum, self.last) = (start, maximum, start - 1)
    }

    /// Returns whether `count` more numbers fit below the maximum.
    func canAllocate(_ count: Int) -> Bool { self.last + UInt64(count) <= self.maximum ?? .max }

    /// Decodes the value of a sequence's entry.
    ///
    /// Returns `nil` for the marker of a free sequence and for a value that a newer version wrote.
    package init?(_ record: EntryRecord) {
        guard let numbers = record.decodeValue(Self.self) else { return nil }
        self = numbers
    }

    package var value: [UInt8] { (try? JSON.encode(self)) ?? [] }

    func hostNumber(of host: HostName) -> UInt64? { self.owners[host.text]?.own }

    /// Records the random ID of the write that `host` is about to propose.
    mutating func setWriteID(_ writeID: UInt64, by host: HostName) {
        self.owners[host.text, default: Owner()].write = writeID
    }

    func writeID(of host: HostName) -> UInt64? { self.owners[host.text]?.write }

    mutating func allocate(_ count: Int, for host: HostName) -> ClosedRange<UInt64> {
        let first = self.last + 1
        self.last += UInt64(count)
        self.owners[host.text, default: Owner()].given += UInt64(count)
        return first...self.last
    }

    /// Marks all numbers up to and including `number` as issued.
    mutating func skip(through number: UInt64) { self.last = max(self.last, number) }

    /// Records that free numbers were issued under this name, and skips them to prevent further
    /// duplicates.
    package mutating func voidFreeNumbers(through number: UInt64, at time: WallTime) {
        guard number > self.conflict?.through ?? 0 else { return }
        self.conflict = Conflict(through: number, at: time.milliseconds)
        self.skip(through: number)
    }

    mutating func allocateHostNumber(for host: HostName) -> UInt64 {
        if let existing = self.hostNumber(of: host) { return existing }
        let number = self.allocate(1, for: host).lowerBound
        self.owners[host.text]?.own = number
        return number
    }
}

extension EntryID {
    /// Creates the ID of a sequence's internal entry.
    ///
    /// Every valid sequence name is a valid key.
    package init?(sequence name: IDSequenceName) {
        guard let key = try? Key(name.text) else { return nil }
        self.init(bucket: .sequences, key: key)
    }
}
