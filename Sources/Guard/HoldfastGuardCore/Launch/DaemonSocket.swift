/// Whether a run may start programs that hand work to a daemon of its host (G32).
package enum DaemonAccess: UInt8, Hashable, Sendable, CaseIterable {
    case allowed = 1
    case refused = 2
    /// Refused unless that costs the run its setuid programs, which rootless Podman needs.
    case refusedIfFree = 3
}

/// The sockets of the daemons that start work on a client's behalf.
///
/// They decide only whether a run needs the filter of its programs.
package enum DaemonSocket {
    /// Returns the usual paths of the container daemons for a user.
    package static func containerPaths(of userID: UInt32) -> [String] {
        ["/run", "/run/user/\(userID)"].flatMap {
            [$0 + "/docker.sock", $0 + "/podman/podman.sock"]
        }
            + ["/run/containerd/containerd.sock"]
    }

    package static let systemdPaths = ["/run/systemd/private", "/run/dbus/system_bus_socket"]
}
