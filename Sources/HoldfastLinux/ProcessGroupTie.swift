import CHoldfastLinux

/// Makes the kernel kill a process group when this process dies (G10).
///
/// The tie is a pair of connected sockets in signal-driven mode, with SIGKILL as the signal and the
/// process group as the owner (fcntl(2), `F_SETSIG`). Closing either socket signals the owner of
/// the other. It needs no surviving process, so it also works if the sentinel dies with the guard.
/// Releasing the last copy of the value kills the group as well.
package struct ProcessGroupTie {
    private let ends: [OwnedDescriptor]

    /// Creates a tie that is not armed.
    package init() throws(SystemCallFailure) {
        var numbers: [Int32] = [-1, -1]
        try SystemCallFailure.check("socketpair", holdfast_tie_create(&numbers))
        self.ends = numbers.map(OwnedDescriptor.init)
    }

    /// Takes over the `descriptors` of a tie from an earlier image of this process.
    package init(inheriting numbers: [Int32]) throws(SystemCallFailure) {
        self.ends = try numbers.map { number throws(SystemCallFailure) in
            OwnedDescriptor(try InheritedDescriptor.adopt(number))
        }
    }

    /// The descriptors that must stay open across an exec.
    package var descriptors: [Int32] { self.ends.compactMap(\.number) }

    /// Arms the tie for the process group of a child that has not been reaped.
    package func arm(group: Int32) throws(SystemCallFailure) {
        // The kernel closes the descriptors of a dead process in no defined order.
        for number in self.descriptors {
            try SystemCallFailure.check("fcntl", holdfast_tie_arm(number, group))
        }
    }
}
