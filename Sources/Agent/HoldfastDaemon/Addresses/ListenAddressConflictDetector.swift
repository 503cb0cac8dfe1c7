import Glibc
import HoldfastAddresses
import HoldfastCore
import HoldfastLinux
import HoldfastTransport
import NIOCore

/// Detects that another process has bound one of the agent's listen addresses, and retries until
/// the address is free.
///
/// Any user can bind a port above 1023 while no socket holds it, for example before the agent first
/// starts after a boot. That must not prevent the agent from starting.
enum ListenAddressConflictDetector {
    private static let retryInterval = TimeAmount.milliseconds(250)

    static func isCause(of error: any Error) -> Bool {
        if case .addressInUse? = error as? PeerListenError { return true }
        return (error as? IOError)?.errnoCode == EADDRINUSE
    }

    /// Calls `listen` at intervals until it succeeds, and then calls `onSuccess`.
    static func retry(
        on loop: any EventLoop, _ listen: @escaping () -> EventLoopFuture<Void>,
        onSuccess: @escaping () -> Void
    ) {
        loop.assumeIsolated().scheduleTask(in: Self.retryInterval) {
            listen().assumeIsolated().whenComplete { result in
                if case .success = result { return onSuccess() }
                Self.retry(on: loop, listen, onSuccess: onSuccess)
            }
        }
    }

    /// Returns a warning that names the user who has bound the peer address.
    ///
    /// It may block.
    ///
    /// - Returns: `nil` if root or the agent's user listens there, which is a configuration error.
    static func warning(peerAddress address: PeerAddress) -> String? {
        let owners = ListeningPorts.owners(of: Int(address.port))
        let others = owners.subtracting([0, geteuid()]).sorted()
        guard owners.isEmpty || !others.isEmpty else { return nil }
        let name = others.first.map {
            (try? UserAccount.resolve(user: "\($0)", group: nil).name) ?? "\($0)"
        }
        return "cannot listen for peers at \(address): the address is in use by "
            + (name.map { "user \($0)" } ?? "another process")
            + ", so this host has no contact with other hosts. Stop that process (see 'ss "
            + "-tanp sport = :\(address.port)'). The agent retries automatically"
    }
}
