import Glibc
import TestSupport
import Testing

import enum HoldfastLinux.CgroupPath

/// The capabilities that cluster tests need.
extension Privileges {
    /// The command prefix that runs a command in a new PID namespace.
    static let pidNamespacePrefix = ["/usr/bin/unshare", "--pid", "--fork", "--mount-proc"]
    static let canCreatePIDNamespaces = Self.canRun(
        Self.pidNamespacePrefix.joined(separator: " ") + " true")

    /// Whether this process can give each `TestHost` its own network namespace.
    static var canCreateNetworkNamespaces: Bool { NetworkNamespace.isAvailable }
    static let networkRequirement: Comment =
        "requires root, /dev/net/tun and nsenter(1) to create network namespaces"

    static var canStallDisks: Bool { Self.canCreateNetworkNamespaces && StallingDisk.isAvailable }
    static let diskRequirement: Comment =
        "requires root, loop devices and mkfs.ext4(8) to create disks that can stall"

    static var canCreateCgroups: Bool {
        CgroupPath.directory().map { access($0, W_OK) == 0 } ?? false
    }
}
