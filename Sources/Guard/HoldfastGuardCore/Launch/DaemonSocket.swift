/// Whether a run may connect to the daemons that would start work outside it (G32).
package enum DaemonAccess: UInt8, Hashable, Sendable, CaseIterable {
    case allowed = 1
    case refused = 2
    /// Refused unless that costs the run its setuid programs, which rootless Podman needs.
    case refusedIfFree = 3
}

/// The sockets of the daemons that start work on a client's behalf.
package enum DaemonSocket {
    /// Returns the daemon that listens at a path, or `nil` if it is none of them.
    package static func owner(of path: String) -> String? {
        let names = path.utf8.split(separator: UInt8(ascii: "/")).map {
            String(decoding: $0, as: UTF8.self)
        }
        switch (names.dropLast().last, names.last) {
        case (_, "docker.sock"): return "Docker"
        case (_, "podman.sock"): return "Podman"
        case (_, "containerd.sock"): return "containerd"
        case (_, "system_bus_socket"), ("systemd", "private"), ("systemd", "io.systemd.Manager"):
            return "systemd"
        case ("systemd", "io.systemd.Login"): return "logind"
        case (_, "bus") where names.count == 4 && names.starts(with: ["run", "user"]):
            return "systemd"
        default: return nil
        }
    }

    /// Returns the usual paths of the container daemons for a user.
    package static func containerPaths(of userID: UInt32) -> [String] {
        ["/run", "/run/user/\(userID)"].flatMap {
            [$0 + "/docker.sock", $0 + "/podman/podman.sock"]
        }
            + ["/run/containerd/containerd.sock"]
    }

    package static let systemdPaths = ["/run/systemd/private", "/run/dbus/system_bus_socket"]
}
