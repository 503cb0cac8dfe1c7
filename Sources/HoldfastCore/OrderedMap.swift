/// Values by key, in the order of the keys.
///
/// A pure core needs an order in what it walks over. A collection that may hold as many keys as
/// users like must never be sorted, copied or moved as a whole, or one step of the core would last
/// as long. So the map is kept in chunks, each in order and after the one before it. A change
/// searches twice and moves a part of one chunk; a copy shares every chunk that neither side
/// changes.
///
/// Without `@usableFromInline` on the types, other modules would ignore `@inlinable` and search
/// by way of witness tables, which takes several times as long.
@usableFromInline
package struct OrderedMap<Key: Hashable & Comparable & Sendable, Value: Sendable>: Sendable {
    /// A part of the map in order, never empty.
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

    /// The place where a key is, or where it would be put.
    @usableFromInline
    struct Place {
        @usableFromInline var chunk: Int
        @usableFromInline var index: Int
        @usableFromInline var isTaken: Bool

        @inlinable
        init(chunk: Int, index: Int, isTaken: Bool) {
            self.chunk = chunk
            self.index = index
            self.isTaken = isTaken
        }
    }

    /// A chunk that grows beyond this is cut in two.
    @usableFromInline static var chunkLimit: Int { 128 }

    @usableFromInline var chunks: [Chunk] = []
    @usableFromInline var total = 0

    @inlinable
    package init() {}

    /// Takes the values of a dictionary, which has no order.
    @inlinable
    package init(_ values: [Key: Value]) {
        // Keys are sorted alone: with their values it takes twice as long.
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
            let place = self.place(of: key)
            return place.isTaken ? self.chunks[place.chunk].values[place.index] : nil
        }
        set {
            let place = self.place(of: key)
            switch (newValue, place.isTaken) {
            case (let value?, true): self.chunks[place.chunk].values[place.index] = value
            case (let value?, false): self.insert(key, value, at: place)
            case (nil, true): self.remove(at: place)
            case (nil, false): break
            }
        }
    }

    @inlinable package var first: Key? { self.chunks.first?.keys[0] }

    /// The first keys after `last`, in order, `limit` at most; `nil`: from the beginning.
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

    /// Passes what comes after `last` to `body`, in order, until that returns `false`.
    @inlinable
    package func walk(after last: Key?, _ body: (Key, Value) -> Bool) {
        guard !self.chunks.isEmpty else { return }
        var (chunk, index) = (0, 0)
        if let last {
            let place = self.place(of: last)
            (chunk, index) = (place.chunk, place.isTaken ? place.index + 1 : place.index)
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
    func place(of key: Key) -> Place {
        guard !self.chunks.isEmpty else { return Place(chunk: 0, index: 0, isTaken: false) }
        // This finds the last chunk that begins at or before the key.
        var (low, high) = (0, self.chunks.count)
        while high - low > 1 {
            let middle = (low + high) / 2
            if key < self.chunks[middle].keys[0] { high = middle } else { low = middle }
        }
        let chunk = low
        (low, high) = (0, self.chunks[chunk].keys.count)
        while low < high {
            let middle = (low + high) / 2
            if self.chunks[chunk].keys[middle] < key { low = middle + 1 } else { high = middle }
        }
        let isTaken =
            low < self.chunks[chunk].keys.count && self.chunks[chunk].keys[low] == key
        return Place(chunk: chunk, index: low, isTaken: isTaken)
    }

    @inlinable
    mutating func insert(_ key: Key, _ value: Value, at place: Place) {
        self.total += 1
        guard !self.chunks.isEmpty else {
            self.chunks = [Chunk(keys: [key], values: [value])]
            return
        }
        self.chunks[place.chunk].keys.insert(key, at: place.index)
        self.chunks[place.chunk].values.insert(value, at: place.index)
        let size = self.chunks[place.chunk].keys.count
        guard size > Self.chunkLimit else { return }
        // Keys that come in order fill their chunks; others leave room on both sides.
        let isInOrder = place.chunk == self.chunks.count - 1 && place.index == size - 1
        let cut = isInOrder ? size - 1 : size / 2
        let part = self.chunks[place.chunk]
        self.chunks[place.chunk] = Chunk(
            keys: Array(part.keys[..<cut]), values: Array(part.values[..<cut]))
        self.chunks.insert(
            Chunk(keys: Array(part.keys[cut...]), values: Array(part.values[cut...])),
            at: place.chunk + 1)
    }

    @inlinable
    mutating func remove(at place: Place) {
        self.total -= 1
        self.chunks[place.chunk].keys.remove(at: place.index)
        self.chunks[place.chunk].values.remove(at: place.index)
        let size = self.chunks[place.chunk].keys.count
        if size == 0 {
            self.chunks.remove(at: place.chunk)
            return
        }
        // Many chunks that are nearly empty would cost more than they hold.
        let next = place.chunk + 1
        guard size < Self.chunkLimit / 8, next < self.chunks.count,
            size + self.chunks[next].keys.count <= Self.chunkLimit / 2
        else { return }
        let part = self.chunks.remove(at: next)
        self.chunks[place.chunk].keys += part.keys
        self.chunks[place.chunk].values += part.values
    }
}

extension OrderedMap: Sequence {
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

// Maps are equal if their contents are, however these are cut into chunks.
extension OrderedMap: Equatable where Value: Equatable {
    @inlinable
    package static func == (left: Self, right: Self) -> Bool {
        left.count == right.count
            && zip(left, right).allSatisfy { $0.key == $1.key && $0.value == $1.value }
    }
}

extension OrderedMap: Hashable where Value: Hashable {
    @inlinable
    package func hash(into hasher: inout Hasher) {
        hasher.combine(self.count)
        for (key, value) in self {
            hasher.combine(key)
            hasher.combine(value)
        }
    }
}

/// Keys without values, in their order.
@usableFromInline
package struct OrderedKeys<Key: Hashable & Comparable & Sendable>: Sendable, Hashable {
    @usableFromInline
    struct Nothing: Hashable, Sendable {
        @inlinable init() {}
    }

    @usableFromInline var map = OrderedMap<Key, Nothing>()

    @inlinable
    package init() {}

    @inlinable package var count: Int { self.map.count }
    @inlinable package var isEmpty: Bool { self.map.isEmpty }
    @inlinable package var first: Key? { self.map.first }

    @inlinable
    package func contains(_ key: Key) -> Bool { self.map.place(of: key).isTaken }

    @inlinable
    package mutating func insert(_ key: Key) { self.map[key] = Nothing() }

    @inlinable
    package mutating func remove(_ key: Key) { self.map[key] = nil }

    @inlinable
    package func keys(after last: Key?, limit: Int) -> [Key] {
        self.map.keys(after: last, limit: limit)
    }

    /// All keys, for where there are few or an answer needs them.
    package var all: [Key] { self.map.map(\.key) }
}
