import HoldfastCore
import HoldfastJSON
import HoldfastRecords

/// What a majority agrees on about one sequence: the value of an entry that no user can name.
struct AgreedNumbers: Codable, Hashable {
    struct Owner: Codable, Hashable {
        var given: UInt64 = 0
        /// The host's own number; absent until it was asked for.
        var own: UInt64?
        /// Names the last write of this host, so that it can be told later whether it was chosen.
        var write: UInt64?
    }

    /// Free numbers that hosts without a quorum gave under the same name (N12).
    struct Conflict: Codable, Hashable {
        /// The highest of them.
        var through: UInt64
        /// When that was recorded, in milliseconds since 1970 by the cluster's clock.
        var at: Int64
    }

    /// `nil` if the name was never used for free numbers.
    private(set) var conflict: Conflict?
    /// The highest number that was given or skipped.
    private(set) var last: UInt64 = 0
    private(set) var owners: [String: Owner] = [:]

    init() {}

    /// - Returns: `nil` for the marker of a free sequence, and for a value of a later version.
    init?(_ record: EntryRecord) {
        guard let value = record.value, let numbers = try? JSON.decode(Self.self, from: value)
        else {
            return nil
        }
        self = numbers
    }

    var value: [UInt8] { (try? JSON.encode(self)) ?? [] }

    func own(of host: HostName) -> UInt64? { self.owners[host.text]?.own }

    /// Marks it as written by a host under a random name.
    mutating func sign(_ write: UInt64, by host: HostName) {
        self.owners[host.text, default: Owner()].write = write
    }

    func isSigned(_ write: UInt64, by host: HostName) -> Bool {
        self.owners[host.text]?.write == write
    }

    mutating func take(_ count: Int, for host: HostName) -> ClosedRange<UInt64> {
        let first = self.last + 1
        self.last += UInt64(count)
        self.owners[host.text, default: Owner()].given += UInt64(count)
        return first...self.last
    }

    /// Treats all numbers through `number` as given.
    mutating func skip(through number: UInt64) { self.last = max(self.last, number) }

    /// Records free numbers of the same name, and skips them so that no more duplicates arise.
    mutating func voidFreeNumbers(through number: UInt64, at time: WallTime) {
        guard number > self.conflict?.through ?? 0 else { return }
        self.conflict = Conflict(through: number, at: time.milliseconds)
        self.skip(through: number)
    }

    mutating func takeOwn(for host: HostName) -> UInt64 {
        if let own = self.own(of: host) { return own }
        let number = self.take(1, for: host).lowerBound
        self.owners[host.text]?.own = number
        return number
    }
}
