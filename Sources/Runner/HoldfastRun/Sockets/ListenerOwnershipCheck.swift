import CHoldfastLinux
import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastRunCore

/// Checks that a connection to an address would reach a process of this run.
///
/// It asks the kernel instead of connecting, because a job would mistake that for a client.
struct ListenerOwnershipCheck {
    let membership: RunOwnershipCheck
    let environment: RunEnvironment

    /// Returns why the run does not listen at an address, or `nil` if it does.
    func failure(at listener: RunnerPlan.Listener) -> RunStepFailure? {
        switch listener {
        case .port(let port): self.failure(atPort: port)
        case .socket(let path): self.failure(atPath: path)
        }
    }

    /// Returns the floating address at which the run listens on a port, unless it also listens at 127.0.0.1.
    func address(ofPort port: UInt16, among addresses: [IPPrefix]) -> IPPrefix? {
        guard !addresses.isEmpty, self.failure(atPort: port) != nil else { return nil }
        return addresses.first { self.failure(atPort: port, of: $0.bytes) == nil }
    }

    private func failure(atPort port: UInt16, of host: [UInt8] = SocketProbe.loopback)
        -> RunStepFailure?
    {
        let capacity = 256
        var count: Int32 = 0
        let listeners = [holdfast_run_listener](unsafeUninitializedCapacity: capacity) {
            count = holdfast_run_tcp_listeners(
                host, host.count, port, $0.baseAddress, Int32(capacity))
            $1 = Int(max(0, count))
        }
        guard count >= 0 else {
            return RunStepFailure("cannot list the listening sockets: \(System.text(-count))")
        }
        let highest = listeners.reduce(0) { max($0, $1.precedence) }
        if highest > 0 {
            guard listeners.contains(where: { $0.precedence == highest && !self.owns($0) }) else {
                return nil
            }
            return RunStepFailure(
                "a process outside this job listens on 127.0.0.1:\(port); stop it, or choose "
                    + "another port")
        }
        guard listeners.contains(where: self.owns) else {
            let variable = self.environment.variable(forPort: port).map { " ($\($0))" } ?? ""
            return RunStepFailure("the job does not listen on 127.0.0.1:\(port)\(variable)")
        }
        return RunStepFailure(
            "the job listens on port \(port) only at another address, such as ::1; make it listen "
                + "on 127.0.0.1 or 0.0.0.0")
    }

    private func owns(_ listener: holdfast_run_listener) -> Bool {
        let isInCgroup = self.membership.contains(cgroupID: listener.cgroup)
        return isInCgroup == true
            || self.membership.holdsSocket(inode: listener.inode) { user in
                isInCgroup == nil && (listener.user == user || listener.user == geteuid())
            }
    }

    private func failure(atPath path: String) -> RunStepFailure? {
        // All steps concern this one file, even if the job replaces that of its previous run meanwhile.
        let file = open(path, __O_PATH | O_CLOEXEC)
        defer { if file >= 0 { close(file) } }
        var status = stat()
        guard file >= 0, fstat(file, &status) == 0 else {
            let number = errno
            return RunStepFailure(
                number == ENOENT
                    ? "the job has not created its socket \(path)"
                    : "cannot access the socket \(path): \(System.text(number))")
        }
        guard status.type == S_IFSOCK else { return RunStepFailure("\(path) is not a socket") }
        var isBound = false
        let inode = holdfast_run_unix_listener(status.st_dev, status.st_ino, &isBound)
        // The job may be about to listen, and would then take the connection below for a client.
        if isBound, inode == 0 {
            return RunStepFailure("the job does not listen on \(path), which is only bound")
        }
        if inode != 0, self.membership.holdsSocket(inode: inode, isPlausible: { _ in false }) {
            return nil
        }
        // Only a connection identifies a listener in another network namespace, or a hidden one.
        let fd = holdfast_run_connect_path("/proc/self/fd/\(file)")
        guard fd >= 0 else {
            return RunStepFailure("the job does not listen on \(path): \(System.text(-fd))")
        }
        defer { close(fd) }
        var peer = holdfast_peer()
        if holdfast_peer(fd, &peer) == 0,
            self.membership.contains(peer.process)
                ?? self.membership.holdsSocket(
                    inode: inode, isPlausible: { _ in peer.user == geteuid() })
        {
            return nil
        }
        return RunStepFailure(
            "a process outside this job listens on \(path); stop it, or choose another path")
    }

    /// Lets the proxy write to a private socket, whatever the job's umask is.
    ///
    /// Its directory keeps all others out.
    ///
    /// The runner has the job's user by now, so no path gives the plan a further right.
    static func admitProxy(_ plan: RunnerPlan) {
        guard plan.isListenerPrivate, case .socket(let path) = plan.listener else { return }
        chmod(path, 0o666)
    }

    /// Returns why the agent's proxy may not connect to the job's socket, or `nil` if it may.
    static func accessFailure(_ plan: RunnerPlan) -> RunStepFailure? {
        guard case .socket(let socket) = plan.listener, plan.proxyUserID != 0 else { return nil }
        var path = ""
        for name in socket.fields(separatedBy: "/") {
            path += "/" + name
            var status = stat()
            guard stat(path, &status) == 0 else { return nil }
            let isMember = plan.proxyGroupIDs.contains(status.st_gid)
            let shift: mode_t = status.st_uid == plan.proxyUserID ? 6 : isMember ? 3 : 0
            let isDirectory = status.type == S_IFDIR
            if status.st_mode >> shift & (isDirectory ? 1 : 2) == 0, !holdfast_run_has_acl(path) {
                return RunStepFailure(
                    "the agent's user cannot connect to the job's socket; give it permission to "
                        + "\(isDirectory ? "enter" : "write to") \(path)")
            }
        }
        return nil
    }
}
