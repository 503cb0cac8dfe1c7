package import HoldfastNode

/// A node that can be stored in a copyable value.
///
/// It is copied when a shared box is changed.
package struct NodeBox: Sendable {
    /// Only a box that has the sole reference changes the node.
    private final class Storage: @unchecked Sendable {
        let pointer = UnsafeMutablePointer<Node>.allocate(capacity: 1)

        init(_ node: consuming Node) { self.pointer.initialize(to: node) }

        deinit { self.pointer.deinitialize(count: 1).deallocate() }
    }

    private var storage: Storage

    package init(_ node: consuming Node) { self.storage = Storage(node) }

    package var value: Node {
        unsafeAddress { UnsafePointer(self.storage.pointer) }
        unsafeMutableAddress {
            if !isKnownUniquelyReferenced(&self.storage) {
                self.storage = Storage(Node(copying: self.storage.pointer.pointee))
            }
            return self.storage.pointer
        }
    }
}
