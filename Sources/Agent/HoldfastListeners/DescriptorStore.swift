/// A store that keeps copies of file descriptors outside this process and passes them to the next
/// agent.
///
/// Its methods must not block, because they are called on the event loop that renews the lease.
package protocol DescriptorStore: Sendable {
    /// Stores a copy of `descriptor`, which the caller still owns.
    func add(_ descriptor: CInt, name: String)
    /// Closes the stored descriptor with this name, if there is one.
    func remove(name: String)
}
