import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import HoldfastListeners
import Synchronization

/// The connections of the clients that request locks, which the guard requires as proof of the
/// request (G18).
///
/// The API loop adds and removes connections. The guard channel looks them up.
package final class LockClientConnections: Sendable {
    /// A handle that keeps a client connection registered until the handle is deallocated.
    final class Registration {
        private let remove: () -> Void

        fileprivate init(remove: @escaping () -> Void) { self.remove = remove }

        deinit { self.remove() }
    }

    private struct ClientKey: Hashable {
        let key: ByteEqualString
        let processID: Int32
    }

    private let connections = Mutex<[ClientKey: [OwnedDescriptor]]>([:])

    package init() {}

    /// Registers a duplicate of a client's socket.
    ///
    /// Returns `nil` if the socket cannot be duplicated.
    func register(_ socket: Int32?, key: Key, processID: Int32) -> Registration? {
        let number = fcntl(socket ?? -1, F_DUPFD_CLOEXEC, 3)
        guard number >= 0 else { return nil }
        let connection = OwnedDescriptor(
            number, retaining: DescriptorDisposalClient.reference(to: number))
        let client = ClientKey(key: ByteEqualString(key.text), processID: processID)
        self.connections.withLock { $0[client, default: []].append(connection) }
        return Registration {
            self.connections.withLock { connections in
                let remaining = connections[client, default: []].filter { $0 !== connection }
                connections[client] = remaining.isEmpty ? nil : remaining
            }
        }
    }

    /// Returns the client connection to send to the guard with `request`, if the request needs one.
    func connection(for request: GuardRequest) -> OwnedDescriptor? {
        guard case .attachment(.attach(let spec)) = request else { return nil }
        let client = ClientKey(key: ByteEqualString(spec.key), processID: spec.processID)
        // The newest few are enough, and the lease loop must not poll a long list.
        return self.connections.withLock { $0[client] }?.suffix(8)
            .last { $0.rawValue.map(ProcessAttachmentAuthorization.isOpen) == true }
    }
}
