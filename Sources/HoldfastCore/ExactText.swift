/// A text that equals another only if their bytes do.
///
/// Swift's `String` takes a letter in composed and in decomposed form for equal; the disk, the wire
/// and the other hosts do not.
package struct ExactText: Hashable, Comparable, Sendable {
    package let text: String

    package init(_ text: String) {
        self.text = text
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.text.utf8.count == right.text.utf8.count && left.order(to: right) == 0
    }

    package static func < (left: Self, right: Self) -> Bool { left.order(to: right) < 0 }

    /// Below 0 if this text comes first, above 0 if the other does; as memcmp(3).
    func order(to other: Self) -> Int {
        // The bytes are compared in one piece: ordered collections are searched with every message.
        var (own, other) = (self.text, other.text)
        return own.withUTF8 { own in
            other.withUTF8 { other in
                for index in 0..<min(own.count, other.count) where own[index] != other[index] {
                    return Int(own[index]) - Int(other[index])
                }
                return own.count - other.count
            }
        }
    }

    package func hash(into hasher: inout Hasher) {
        // The bytes are hashed in one piece: registers are looked up with every message.
        var text = self.text
        text.withUTF8 { hasher.combine(bytes: UnsafeRawBufferPointer($0)) }
        hasher.combine(UInt8(0))
    }
}

/// A stored text, list of texts or optional text, which equals another only if the bytes do.
@propertyWrapper
package struct Exact<Value: ExactlyComparable>: Hashable, Sendable {
    package var wrappedValue: Value

    package init(wrappedValue: Value) {
        self.wrappedValue = wrappedValue
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.wrappedValue.isExactly(right.wrappedValue)
    }
}

/// A value made of texts.
///
/// Values that are exactly equal are also equal, and so are their hashes.
package protocol ExactlyComparable: Hashable, Sendable {
    func isExactly(_ other: Self) -> Bool
}

extension String: ExactlyComparable {
    package func isExactly(_ other: String) -> Bool { ExactText(self) == ExactText(other) }
}

extension Optional: ExactlyComparable where Wrapped: ExactlyComparable {
    package func isExactly(_ other: Self) -> Bool {
        switch (self, other) {
        case (let left?, let right?): left.isExactly(right)
        case (nil, nil): true
        case (_?, nil), (nil, _?): false
        }
    }
}

extension Array: ExactlyComparable where Element: ExactlyComparable {
    package func isExactly(_ other: Self) -> Bool {
        self.elementsEqual(other) { left, right in left.isExactly(right) }
    }
}
