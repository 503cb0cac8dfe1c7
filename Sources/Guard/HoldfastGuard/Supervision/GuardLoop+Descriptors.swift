import HoldfastGuardCore
import HoldfastLinux

/// Leaves the last close of a descriptor to another process if a user can block that close (G12).
extension GuardLoop {
    /// The log pipes and the connections to runners, of which the sentinel keeps copies.
    var retainedDescriptors: [OwnedDescriptor] {
        self.pipes.values + self.children.compactMap { $0?.channel?.socket }
    }

    /// Closes a run's log pipe as soon as that is safe.
    func closePipe(of name: RunID) {
        if let pipe = self.pipes.removeValue(forKey: name) { self.retiredDescriptors.append(pipe) }
    }

    /// Closes the retired descriptors that no queued report refers to.
    ///
    /// If the sentinel is busy or missing, the remaining ones stay open until the next call.
    func closeRetiredDescriptors() {
        for index in self.retiredDescriptors.indices.reversed()
        where isKnownUniquelyReferenced(&self.retiredDescriptors[index]) {
            guard self.sentinel?.close(self.retiredDescriptors[index]) == true else { return }
            self.retiredDescriptors.remove(at: index)
        }
    }

    /// Forks a helper that closes the log pipes and the sockets after the guard has exited.
    ///
    /// A guard that blocked in its exit would keep its lock file, so no other guard could start.
    func leaveDescriptorsToHelper(connection: UnixSeqpacketSocket?) {
        self.listener.refuseConnections()
        let pipes = (self.retainedDescriptors + self.retiredDescriptors).compactMap(\.rawValue)
        let sockets = [self.listener.fileDescriptor, connection?.fileDescriptor].compactMap { $0 }
        HelperProcess.closeAfterExit(sockets + pipes)
        connection?.shutDown()
    }
}
