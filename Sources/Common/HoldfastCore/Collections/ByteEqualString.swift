/// A string that is compared and hashed by its UTF-8 bytes.
///
/// Swift's `String` treats composed and decomposed Unicode forms as equal. Storage, the network and
/// other hosts treat them as different.
package struct ByteEqualString: Hashable, Comparable, Sendable {
    package let text: String

    package init(_ text: String) {
        self.text = text
    }

    @inline(__always)
    package static func == (left: Self, right: Self) -> Bool {
        left.text.utf8.count == right.text.utf8.count && left.compare(to: right) == 0
    }

    package static func < (left: Self, right: Self) -> Bool { left.compare(to: right) < 0 }

    /// Compares two strings bytewise, like memcmp(3).
    ///
    /// The result is negative if this string sorts first and positive if `other` does.
    @inline(__always)
    func compare(to other: Self) -> Int {
        // Copies of one string, and equal strings of up to 15 bytes, have the same representation.
        self.text._isIdentical(to: other.text) ? 0 : Self.compare(self.text, other.text)
    }

    private static func compare(_ left: String, _ right: String) -> Int {
        @inline(__always)
        func compare(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer)
            -> Int
        {
            let count = min(left.count, right.count)
            guard count >= 8 else {
                for index in 0..<count where left[index] != right[index] {
                    return Int(left[index]) - Int(right[index])
                }
                return left.count - right.count
            }
            // Big-endian words sort like their bytes. The last word may overlap the one before it.
            var offset = 0
            while true {
                let word = left.loadUnaligned(fromByteOffset: offset, as: UInt64.self).bigEndian
                let other = right.loadUnaligned(fromByteOffset: offset, as: UInt64.self).bigEndian
                if word != other { return word < other ? -1 : 1 }
                if offset == count - 8 { return left.count - right.count }
                offset = min(offset &+ 8, count - 8)
            }
        }
        let order = left.utf8.withContiguousStorageIfAvailable { left in
            right.utf8.withContiguousStorageIfAvailable { right in
                compare(UnsafeRawBufferPointer(left), UnsafeRawBufferPointer(right))
            }
        }
        if let order, let order { return order }
        // Only strings that are bridged from Objective-C have no contiguous storage.
        return Array(left.utf8).withUnsafeBytes { left in
            Array(right.utf8).withUnsafeBytes { compare(left, $0) }
        }
    }

    package func hash(into hasher: inout Hasher) {
        self.text.utf8.span.withUnsafeBytes { hasher.combine(bytes: $0) }
        hasher.combine(UInt8(0))
    }
}

extension String {
    /// Returns whether every UTF-8 byte satisfies `predicate`.
    ///
    /// This is several times faster than `utf8.allSatisfy`, which validates an index for each byte.
    @inlinable
    package func allBytesSatisfy(_ predicate: (UInt8) -> Bool) -> Bool {
        let bytes = self.utf8.span
        for index in bytes.indices where !predicate(bytes[index]) { return false }
        return true
    }
}

/// A property wrapper that compares a string, string array or optional string by its UTF-8 bytes.
@propertyWrapper
package struct ByteEqual<Value: ByteEquatable>: Hashable, Sendable {
    package var wrappedValue: Value

    package init(wrappedValue: Value) {
        self.wrappedValue = wrappedValue
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.wrappedValue.hasSameBytes(as: right.wrappedValue)
    }
}

/// A value that consists of strings and can be compared by their UTF-8 bytes.
///
/// Values with equal bytes must also be equal under `==` and have equal hashes.
package protocol ByteEquatable: Hashable, Sendable {
    func hasSameBytes(as other: Self) -> Bool
}

extension String: ByteEquatable {
    package func hasSameBytes(as other: String) -> Bool {
        ByteEqualString(self) == ByteEqualString(other)
    }
}

extension Optional: ByteEquatable where Wrapped: ByteEquatable {
    package func hasSameBytes(as other: Self) -> Bool {
        switch (self, other) {
        case (let left?, let right?): left.hasSameBytes(as: right)
        case (nil, nil): true
        case (_?, nil), (nil, _?): false
        }
    }
}

extension Array: ByteEquatable where Element: ByteEquatable {
    package func hasSameBytes(as other: Self) -> Bool {
        self.elementsEqual(other) { left, right in left.hasSameBytes(as: right) }
    }
}
