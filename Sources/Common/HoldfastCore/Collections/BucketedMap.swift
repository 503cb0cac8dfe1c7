/// An identifier that consists of a bucket and a key, and is ordered by them.
@usableFromInline
package protocol BucketedID: Sendable {
    associatedtype BucketPart: Hashable & Comparable & Sendable
    associatedtype KeyPart: Hashable & Comparable & Sendable

    init(bucketPart: BucketPart, keyPart: KeyPart)
    var bucketPart: BucketPart { get }
    var keyPart: KeyPart { get }
}

extension RegisterID: BucketedID {
    package init(bucketPart: ByteEqualString, keyPart: ByteEqualString) {
        self.init(bucket: bucketPart.text, key: keyPart.text)
    }

    package var bucketPart: ByteEqualString { ByteEqualString(self.bucket) }
    package var keyPart: ByteEqualString { ByteEqualString(self.key) }
}

/// A sorted map for identifiers of which many share a bucket.
///
/// It has the order and the bounds of a `SortedMap`, but stores and compares the name of each bucket
/// only once. It is inlinable for the same reason.
@usableFromInline
package struct BucketedMap<ID: BucketedID, Value: Sendable>: Sendable {
    /// The elements of each nonempty bucket.
    @usableFromInline var buckets = SortedMap<ID.BucketPart, SortedMap<ID.KeyPart, Value>>()
    @usableFromInline var total = 0

    @inlinable
    package init() {}

    @inlinable package var count: Int { self.total }
    @inlinable package var isEmpty: Bool { self.total == 0 }

    @inlinable
    package subscript(id: ID) -> Value? {
        get { self.buckets[id.bucketPart]?[id.keyPart] }
        set { self.updateValue(newValue, for: id) }
    }

    /// Sets or removes the value of `id`, and returns the previous value.
    @discardableResult
    @inlinable
    package mutating func updateValue(_ value: Value?, for id: ID) -> Value? {
        let position = self.buckets.position(of: id.bucketPart)
        if !position.isOccupied {
            guard let value else { return nil }
            var bucket = SortedMap<ID.KeyPart, Value>()
            bucket[id.keyPart] = value
            self.buckets.insert(id.bucketPart, bucket, at: position)
            self.total += 1
            return nil
        }
        let previous = self.buckets.chunks[position.chunk].values[position.index]
            .updateValue(value, for: id.keyPart)
        self.total += (value == nil ? 0 : 1) - (previous == nil ? 0 : 1)
        if value == nil, self.buckets.chunks[position.chunk].values[position.index].isEmpty {
            self.buckets.remove(at: position)
        }
        return previous
    }

    /// Returns the value of `id` with the stored copy of `id`, whose storage the caller can share.
    @inlinable
    package func element(for id: ID) -> (key: ID, value: Value)? {
        guard let (bucket, elements) = self.buckets.element(for: id.bucketPart),
            let (key, value) = elements.element(for: id.keyPart)
        else { return nil }
        return (ID(bucketPart: bucket, keyPart: key), value)
    }

    /// Returns up to `limit` identifiers after `last`, in ascending order.
    @inlinable
    package func keys(after last: ID?, limit: Int) -> [ID] {
        var found: [ID] = []
        self.walk(after: last) { id, _ in
            guard found.count < limit else { return false }
            found.append(id)
            return true
        }
        return found
    }

    /// Calls `body` for each element after `last`, in ascending order, until `body` returns
    /// `false`.
    ///
    /// The elements of the bucket `skipped` are omitted, in constant time.
    @inlinable
    package func walk(
        after last: ID?, skipping skipped: ID.BucketPart? = nil, _ body: (ID, Value) -> Bool
    ) {
        var continues = true
        func visit(_ name: ID.BucketPart, _ bucket: SortedMap<ID.KeyPart, Value>, _ last: ID?) {
            guard name != skipped else { return }
            bucket.walk(after: last?.keyPart) { key, value in
                continues = body(ID(bucketPart: name, keyPart: key), value)
                return continues
            }
        }
        if let name = last?.bucketPart, let bucket = self.buckets[name] {
            visit(name, bucket, last)
        }
        guard continues else { return }
        self.buckets.walk(after: last?.bucketPart) { name, bucket in
            visit(name, bucket, nil)
            return continues
        }
    }

    /// Returns the elements from the first one for which `isBefore` is false, using binary search.
    ///
    /// All identifiers that satisfy `isBefore` must precede all others.
    @inlinable
    package func dropSortedPrefix(while isBefore: (ID) -> Bool) -> IteratorSequence<Iterator> {
        var iterator = Iterator(
            buckets: self.buckets.makeIterator { name, bucket in
                bucket.last.map { isBefore(ID(bucketPart: name, keyPart: $0)) } ?? true
            })
        if let (name, bucket) = iterator.buckets.next() {
            iterator.name = name
            iterator.elements = bucket.makeIterator { key, _ in
                isBefore(ID(bucketPart: name, keyPart: key))
            }
        }
        return IteratorSequence(iterator)
    }
}

extension BucketedMap: Sequence {
    @usableFromInline
    package struct Iterator: IteratorProtocol {
        @usableFromInline var buckets:
            SortedMap<ID.BucketPart, SortedMap<ID.KeyPart, Value>>.Iterator
        /// The current bucket, and its remaining elements.
        @usableFromInline var name: ID.BucketPart?
        @usableFromInline var elements = SortedMap<ID.KeyPart, Value>().makeIterator()

        @inlinable
        init(buckets: SortedMap<ID.BucketPart, SortedMap<ID.KeyPart, Value>>.Iterator) {
            self.buckets = buckets
        }

        @inlinable
        package mutating func next() -> (key: ID, value: Value)? {
            while true {
                if let name = self.name, let (key, value) = self.elements.next() {
                    return (ID(bucketPart: name, keyPart: key), value)
                }
                guard let (name, bucket) = self.buckets.next() else { return nil }
                (self.name, self.elements) = (name, bucket.makeIterator())
            }
        }
    }

    @inlinable
    package func makeIterator() -> Iterator { Iterator(buckets: self.buckets.makeIterator()) }
}

extension BucketedMap: Equatable where Value: Equatable {}
extension BucketedMap: Hashable where Value: Hashable {}

extension SortedMap {
    @inlinable var last: Key? { self.chunks.last?.keys.last }

    @inlinable
    func element(for key: Key) -> (key: Key, value: Value)? {
        let position = self.position(of: key)
        guard position.isOccupied else { return nil }
        return (
            self.chunks[position.chunk].keys[position.index],
            self.chunks[position.chunk].values[position.index]
        )
    }

    @inlinable
    mutating func updateValue(_ value: Value?, for key: Key) -> Value? {
        let position = self.position(of: key)
        guard position.isOccupied else {
            if let value { self.insert(key, value, at: position) }
            return nil
        }
        let previous = self.chunks[position.chunk].values[position.index]
        if let value {
            self.chunks[position.chunk].values[position.index] = value
        } else {
            self.remove(at: position)
        }
        return previous
    }

    /// Returns an iterator that starts at the first element for which `isBefore` is false.
    @inlinable
    func makeIterator(droppingWhile isBefore: (Key, Value) -> Bool) -> Iterator {
        var (low, high) = (0, self.chunks.count)
        while low < high {
            let middle = (low + high) / 2
            let (chunk, last) = (self.chunks[middle], self.chunks[middle].keys.count - 1)
            if isBefore(chunk.keys[last], chunk.values[last]) {
                low = middle + 1
            } else {
                high = middle
            }
        }
        var iterator = self.makeIterator()
        iterator.chunk = low
        guard low < self.chunks.count else { return iterator }
        let chunk = self.chunks[low]
        while isBefore(chunk.keys[iterator.index], chunk.values[iterator.index]) {
            iterator.index += 1
        }
        return iterator
    }
}
