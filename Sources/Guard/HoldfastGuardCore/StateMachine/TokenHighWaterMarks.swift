import HoldfastCore

/// The highest fencing token that the guard has launched or revoked for each key during its
/// lifetime (G5, C8).
///
/// The table stores at most `limit` keys, and all other keys share one floor. The floor may reject
/// an unused token, but never admits a used one. An agent whose token is rejected by the floor
/// receives the floor, and claims the key again with a higher token.
///
/// Keys are evicted in batches, because many keys may be claimed again at once. If each claim
/// raised the floor, it would invalidate all the others.
struct TokenHighWaterMarks: Hashable, Sendable {
    /// One eviction removes about 1/`evictionDivisor` of the keys.
    private static let evictionDivisor = 16

    private let limit: Int
    private var highest: [ByteEqualString: Token] = [:]
    /// The high-water mark that applies to every key that is not in `highest`.
    private var floor: Token = 0

    init(limit: Int = Limits.rememberedKeyCount) {
        self.limit = limit
    }

    func isUsed(_ name: RunID) -> Bool {
        // mutant g5FloorCoversEvicted: name.token <= self.highest[ByteEqualString(name.key)] ?? 0
        name.token <= self.highest[ByteEqualString(name.key)] ?? self.floor
    }

    /// Returns the shared floor if it applies to `key`, or `nil` if the key has its own entry.
    func floor(of key: String) -> Token? {
        self.highest[ByteEqualString(key)] == nil ? self.floor : nil
    }

    mutating func markUsed(_ name: RunID) {
        guard !self.isUsed(name) else { return }
        let key = ByteEqualString(name.key)
        if self.highest[key] == nil, self.highest.count >= self.limit { self.evict() }
        if name.token > self.floor { self.highest[key] = name.token }
    }

    /// Evicts the keys with the lowest tokens, and raises the floor to cover them.
    private mutating func evict() {
        let tokens = self.highest.values.sorted()
        guard !tokens.isEmpty else { return }
        self.floor = max(self.floor, tokens[tokens.count / Self.evictionDivisor])
        let evicted = self.highest.filter { entry in entry.value <= self.floor }
        for key in evicted.keys { self.highest[key] = nil }
    }

    // MARK: - Serialization

    func encode(into writer: inout ByteWriter) throws(GuardFrameError) {
        writer.write(UInt32(self.limit))
        writer.write(self.floor)
        writer.write(UInt32(self.highest.count))
        for (key, token) in self.highest.sorted(by: { left, right in left.key < right.key }) {
            try writer.runName(RunID(key: key.text, token: token))
        }
    }

    init(from reader: inout ByteReader) throws {
        let limit = Int(try reader.integer(UInt32.self))
        guard (1...Limits.rememberedKeyCount).contains(limit) else {
            throw GuardFrameError.invalid(.token)
        }
        self.init(limit: limit)
        self.floor = try reader.integer()
        let count = Int(try reader.integer(UInt32.self))
        guard count <= limit else { throw GuardFrameError.tooLong(.token) }
        var last: ByteEqualString?
        for _ in 0..<count {
            let name = try reader.runName()
            let key = ByteEqualString(name.key)
            guard last.map({ last in last < key }) ?? true,
                self.highest.updateValue(name.token, forKey: key) == nil
            else { throw GuardFrameError.invalid(.token) }
            last = key
        }
    }
}
