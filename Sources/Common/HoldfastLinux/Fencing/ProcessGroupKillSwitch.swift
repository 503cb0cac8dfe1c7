import CHoldfastLinux

/// Makes the kernel kill a process group when this process dies (G10).
///
/// The switch is a pair of connected sockets in signal-driven mode, with SIGKILL as the signal and
/// the process group as the owner (fcntl(2), `F_SETSIG`). Closing either socket signals the owner
/// of the other. It needs no surviving process, so it works even if the sentinel dies with the
/// guard. Releasing the last copy of the value also kills the group.
package struct ProcessGroupKillSwitch {
    private let sockets: [OwnedDescriptor]

    /// Creates a kill switch that is not armed.
    package init() throws(SystemCallFailure) {
        var fds: [Int32] = [-1, -1]
        try SystemCallFailure.check("socketpair", holdfast_kill_switch_create(&fds))
        self.sockets = fds.map(OwnedDescriptor.init)
    }

    /// Adopts the `descriptors` of a kill switch that this process kept open across an exec.
    package init(inheriting fds: [Int32]) throws(SystemCallFailure) {
        self.sockets = try fds.map { fd throws(SystemCallFailure) in
            OwnedDescriptor(try InheritedDescriptor.adopt(fd))
        }
    }

    /// The descriptors that must stay open across an exec.
    package var descriptors: [Int32] { self.sockets.compactMap(\.rawValue) }

    /// Arms the kill switch for the process group of a child that has not been reaped.
    package func arm(group: Int32) throws(SystemCallFailure) {
        // Arm both sockets, because the kernel closes the descriptors of a dead process in no
        // defined order.
        for fd in self.descriptors {
            try SystemCallFailure.check("fcntl", holdfast_kill_switch_arm(fd, group))
        }
    }
}
