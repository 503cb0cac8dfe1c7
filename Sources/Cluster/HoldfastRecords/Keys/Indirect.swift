/// A property wrapper that stores a large, usually absent value on the heap.
///
/// Records without the value stay small, which matters when a host has 100,000 of them. Copies of a
/// record share the value until one copy replaces it.
@propertyWrapper @usableFromInline
package struct Indirect<Value: Sendable>: Sendable {
    @usableFromInline
    final class Box: Sendable {
        @usableFromInline let value: Value

        @inlinable init(_ value: Value) { self.value = value }
    }

    @usableFromInline var box: Box?

    @inlinable
    package init(wrappedValue: Value?) {
        self.box = wrappedValue.map { Box($0) }
    }

    @inlinable
    package var wrappedValue: Value? {
        get { self.box?.value }
        set { self.box = newValue.map { Box($0) } }
    }

    /// The box itself, with which another type can share the value.
    @inlinable
    package var projectedValue: Self { self }
}

extension Indirect: Equatable where Value: Equatable {
    @inlinable
    package static func == (left: Self, right: Self) -> Bool {
        left.box === right.box || left.wrappedValue == right.wrappedValue
    }
}

extension Indirect: Hashable where Value: Hashable {
    @inlinable
    package func hash(into hasher: inout Hasher) {
        hasher.combine(self.wrappedValue)
    }
}
