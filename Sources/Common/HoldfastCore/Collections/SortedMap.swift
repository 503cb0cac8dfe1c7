/// A dictionary that keeps its keys in ascending order.
///
/// Pure state machines need a deterministic iteration order. Users control the number of keys, so
/// no operation may sort, copy or move the whole collection. The map therefore stores its elements
/// in sorted chunks. A mutation does two binary searches and moves part of one chunk. Copies of the
/// map share all unmodified chunks.
///
/// The types need `@usableFromInline`. Without it, other modules ignore `@inlinable` and search
/// through witness tables, which is several times slower.
@usableFromInline
package struct SortedMap<Key: Hashable & Comparable & Sendable, Value: Sendable>: Sendable {
    /// A sorted, nonempty run of consecutive elements of the map.
    @usableFromInline
    struct Chunk: Sendable {
        @usableFromInline var keys: [Key]
        @usableFromInline var values: [Value]

        @inlinable
        init(keys: [Key], values: [Value]) {
            self.keys = keys
            self.values = values
        }
    }

    /// The position of a key in the map, or the position at which the key would be inserted.
    @usableFromInline
    struct Position {
        @usableFromInline var chunk: Int
        @usableFromInline var index: Int
        @usableFromInline var isOccupied: Bool

        @inlinable
        init(chunk: Int, index: Int, isOccupied: Bool) {
            self.chunk = chunk
            self.index = index
            self.isOccupied = isOccupied
        }
    }

    /// The maximum number of elements in a chunk.
    ///
    /// A larger chunk is split in two.
    @usableFromInline static var chunkLimit: Int { 128 }

    @usableFromInline var chunks: [Chunk] = []
    @usableFromInline var total = 0

    @inlinable
    package init() {}

    /// Creates a sorted map with the elements of a dictionary.
    @inlinable
    package init(_ values: [Key: Value]) {
        // Sort only the keys, because sorting key-value pairs takes twice as long.
        let sorted = values.keys.sorted()
        let size = Self.chunkLimit / 2
        for start in stride(from: 0, to: sorted.count, by: size) {
            let keys = Array(sorted[start..<Swift.min(start + size, sorted.count)])
            self.chunks.append(Chunk(keys: keys, values: keys.compactMap { values[$0] }))
        }
        self.total = sorted.count
    }

    @inlinable package var count: Int { self.total }
    @inlinable package var isEmpty: Bool { self.total == 0 }

    @inlinable
    package subscript(key: Key) -> Value? {
        get {
            let position = self.position(of: key)
            return position.isOccupied ? self.chunks[position.chunk].values[position.index] : nil
        }
        set {
            let position = self.position(of: key)
            switch (newValue, position.isOccupied) {
            case (let value?, true): self.chunks[position.chunk].values[position.index] = value
            case (let value?, false): self.insert(key, value, at: position)
            case (nil, true): self.remove(at: position)
            case (nil, false): break
            }
        }
    }

    @inlinable package var first: Key? { self.chunks.first?.keys[0] }

    /// Returns up to `limit` keys after `last`, in ascending order.
    ///
    /// If `last` is `nil`, the result starts with the first key.
    @inlinable
    package func keys(after last: Key?, limit: Int) -> [Key] {
        var found: [Key] = []
        self.walk(after: last) { key, _ in
            guard found.count < limit else { return false }
            found.append(key)
            return true
        }
        return found
    }

    /// Calls `body` for each element after `last`, in ascending order, until `body` returns
    /// `false`.
    @inlinable
    package func walk(after last: Key?, _ body: (Key, Value) -> Bool) {
        guard !self.chunks.isEmpty else { return }
        var (chunk, index) = (0, 0)
        if let last {
            let position = self.position(of: last)
            (chunk, index) = (
                position.chunk, position.isOccupied ? position.index + 1 : position.index
            )
        }
        while chunk < self.chunks.count {
            let part = self.chunks[chunk]
            while index < part.keys.count {
                guard body(part.keys[index], part.values[index]) else { return }
                index += 1
            }
            (chunk, index) = (chunk + 1, 0)
        }
    }

    // MARK: Chunks

    @inlinable
    func position(of key: Key) -> Position {
        guard !self.chunks.isEmpty else { return Position(chunk: 0, index: 0, isOccupied: false) }
        // Find the last chunk whose first key is not greater than the key.
        var (low, high) = (0, self.chunks.count)
        // A span lends its elements, where an array would retain and release each one.
        let chunks = self.chunks.span
        while high - low > 1 {
            let middle = (low + high) / 2
            if key < chunks[middle].keys[0] { high = middle } else { low = middle }
        }
        let chunk = low
        let array = chunks[chunk].keys
        let keys = array.span
        (low, high) = (0, keys.count)
        while low < high {
            let middle = (low + high) / 2
            if keys[middle] < key { low = middle + 1 } else { high = middle }
        }
        let isOccupied = low < keys.count && keys[low] == key
        return Position(chunk: chunk, index: low, isOccupied: isOccupied)
    }

    @inlinable
    mutating func insert(_ key: Key, _ value: Value, at position: Position) {
        self.total += 1
        guard !self.chunks.isEmpty else {
            self.chunks = [Chunk(keys: [key], values: [value])]
            return
        }
        // Arrays double their capacity by default, which would leave a third of it unused.
        let count = self.chunks[position.chunk].keys.count
        if count >= 16, count == self.chunks[position.chunk].keys.capacity {
            self.chunks[position.chunk].keys.reserveCapacity(count + 12)
        }
        if count >= 16, count == self.chunks[position.chunk].values.capacity {
            self.chunks[position.chunk].values.reserveCapacity(count + 12)
        }
        self.chunks[position.chunk].keys.insert(key, at: position.index)
        self.chunks[position.chunk].values.insert(value, at: position.index)
        let size = self.chunks[position.chunk].keys.count
        guard size > Self.chunkLimit else { return }
        // Keys appended in order leave full chunks. Any other insertion splits the chunk in half.
        let isInOrder = position.chunk == self.chunks.count - 1 && position.index == size - 1
        let splitIndex = isInOrder ? size - 1 : size / 2
        let part = self.chunks[position.chunk]
        self.chunks[position.chunk] = Chunk(
            keys: Array(part.keys[..<splitIndex]), values: Array(part.values[..<splitIndex]))
        self.chunks.insert(
            Chunk(keys: Array(part.keys[splitIndex...]), values: Array(part.values[splitIndex...])),
            at: position.chunk + 1)
    }

    @inlinable
    mutating func remove(at position: Position) {
        self.total -= 1
        self.chunks[position.chunk].keys.remove(at: position.index)
        self.chunks[position.chunk].values.remove(at: position.index)
        let size = self.chunks[position.chunk].keys.count
        if size == 0 {
            self.chunks.remove(at: position.chunk)
            return
        }
        // Merge a nearly empty chunk with the next one to limit the overhead of chunks.
        let next = position.chunk + 1
        guard size < Self.chunkLimit / 8, next < self.chunks.count,
            size + self.chunks[next].keys.count <= Self.chunkLimit / 2
        else { return }
        let part = self.chunks.remove(at: next)
        self.chunks[position.chunk].keys += part.keys
        self.chunks[position.chunk].values += part.values
    }
}

extension SortedMap: Sequence {
    @usableFromInline
    package struct Iterator: IteratorProtocol {
        @usableFromInline let chunks: [Chunk]
        @usableFromInline var chunk = 0
        @usableFromInline var index = 0

        @inlinable
        init(_ chunks: [Chunk]) { self.chunks = chunks }

        @inlinable
        package mutating func next() -> (key: Key, value: Value)? {
            guard self.chunk < self.chunks.count else { return nil }
            let part = self.chunks[self.chunk]
            defer {
                self.index += 1
                if self.index == part.keys.count { (self.chunk, self.index) = (self.chunk + 1, 0) }
            }
            return (part.keys[self.index], part.values[self.index])
        }
    }

    @inlinable
    package func makeIterator() -> Iterator { Iterator(self.chunks) }
}

// Maps with the same elements are equal, regardless of their chunk boundaries.
extension SortedMap: Equatable where Value: Equatable {
    @inlinable
    package static func == (left: Self, right: Self) -> Bool {
        left.count == right.count
            && zip(left, right).allSatisfy { $0.key == $1.key && $0.value == $1.value }
    }
}

extension SortedMap: Hashable where Value: Hashable {
    @inlinable
    package func hash(into hasher: inout Hasher) {
        hasher.combine(self.count)
        for (key, value) in self {
            hasher.combine(key)
            hasher.combine(value)
        }
    }
}

/// A set that keeps its keys in ascending order.
@usableFromInline
package struct SortedKeySet<Key: Hashable & Comparable & Sendable>: Sendable, Hashable {
    @usableFromInline
    struct Unit: Hashable, Sendable {
        @inlinable init() {}
    }

    @usableFromInline var map = SortedMap<Key, Unit>()

    @inlinable
    package init() {}

    @inlinable package var count: Int { self.map.count }
    @inlinable package var isEmpty: Bool { self.map.isEmpty }
    @inlinable package var first: Key? { self.map.first }

    @inlinable
    package func contains(_ key: Key) -> Bool { self.map.position(of: key).isOccupied }

    @inlinable
    package mutating func insert(_ key: Key) { self.map[key] = Unit() }

    @inlinable
    package mutating func remove(_ key: Key) { self.map[key] = nil }

    @inlinable
    package func keys(after last: Key?, limit: Int) -> [Key] {
        self.map.keys(after: last, limit: limit)
    }

    /// All keys in ascending order.
    ///
    /// This copies the set, so use it only if the set is small or a response needs every key.
    package var all: [Key] { self.map.map(\.key) }
}
