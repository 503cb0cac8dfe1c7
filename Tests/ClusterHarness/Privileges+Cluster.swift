import Glibc
import TestSupport
import Testing

import enum HoldfastLinux.ControlGroupPlace

/// The capabilities that cluster tests need.
extension Privileges {
    /// What stands before a command to run it where the numbers of processes begin anew.
    static let processNamespace = ["/usr/bin/unshare", "--pid", "--fork", "--mount-proc"]
    static let canMakeProcessNamespaces: Bool = {
        let trial = try? ChildProcess(Self.processNamespace + ["true"], output: "/dev/null")
        return trial?.waitForEnd(10) == .exited(0)
    }()

    /// With `TestHost`s that have networks of their own.
    static var canMakeNetworks: Bool { NetworkNamespace.isPossible }
    static let networksNeed: Comment =
        "this needs root, /dev/net/tun and nsenter(1), to make networks for hosts of its own"

    static var canStallDisks: Bool { Self.canMakeNetworks && StallingDisk.isPossible }
    static let disksNeed: Comment =
        "this needs root, loop devices and mkfs.ext4(8), to make disks that can stall"

    static var canMakeControlGroups: Bool {
        ControlGroupPlace.find().map { access($0, W_OK) == 0 } ?? false
    }
}
