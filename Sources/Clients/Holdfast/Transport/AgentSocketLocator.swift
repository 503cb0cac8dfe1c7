internal import Glibc

/// Finds the agent's socket by trying a list of candidate paths in order.
package struct AgentSocketLocator: Sendable {
    package static let defaultSystemPath = "/run/holdfast/holdfast.sock"

    /// The path that the user specified.
    ///
    /// If it is set, no other path is tried.
    package var explicitPath: String?
    /// The value of `$HOLDFAST_SOCKET`.
    ///
    /// If it is set, the remaining paths are not tried.
    package var environmentPath: String?
    package var systemPath: String
    /// The socket of the current user's own agent service, or `nil` if `$XDG_RUNTIME_DIR` is not
    /// set.
    package var userServicePath: String?
    /// The socket paths of each `holdfast dev` cluster, in host order.
    package var devClusters: [[String]]

    package init(
        explicitPath: String?, environmentPath: String?,
        systemPath: String = Self.defaultSystemPath,
        devClusters: [[String]]
    ) {
        self.explicitPath = explicitPath
        self.environmentPath = environmentPath
        self.systemPath = systemPath
        self.devClusters = devClusters
    }

    /// Returns a locator that uses the environment of the current process.
    package static func fromEnvironment(explicitPath: String? = nil) -> AgentSocketLocator {
        var locator = AgentSocketLocator(
            explicitPath: explicitPath,
            environmentPath: getenv("HOLDFAST_SOCKET").map { String(cString: $0) },
            devClusters: DevClusterDiscovery.clusters())
        locator.userServicePath = getenv("XDG_RUNTIME_DIR").map {
            String(cString: $0) + "/holdfast/holdfast.sock"
        }
        return locator
    }

    /// Returns the path of the socket to connect to.
    ///
    /// - Throws: `HoldfastError` with the code `unreachable` if no agent is listening, or
    ///   `invalidRequest` if several development clusters are running.
    package func find() throws(HoldfastError) -> String {
        if let given = self.explicitPath { return given }
        if let environment = self.environmentPath, !environment.isEmpty { return environment }
        if Self.isListening(self.systemPath) { return self.systemPath }
        if let userPath = self.userServicePath, Self.isListening(userPath) { return userPath }
        let alive = self.devClusters.compactMap { $0.first(where: Self.isListening) }
        guard alive.count <= 1 else {
            throw HoldfastError(
                .invalidRequest, message: "cannot choose an agent",
                cause: "you are running \(alive.count) 'holdfast dev' clusters: "
                    + alive.sorted().joined(separator: ", "),
                hint: "specify the socket of one of them")
        }
        if let only = alive.first { return only }
        throw HoldfastError(
            .unreachable, message: "cannot find an agent",
            cause: "no agent is listening on \(self.systemPath), and you are not running "
                + "'holdfast dev'",
            hint: "start Holdfast's service or 'holdfast dev', or specify the agent's socket")
    }

    /// Returns whether a process is listening on the socket at `path`.
    ///
    /// A permission error counts as listening, so that the real request reports it.
    package static func isListening(_ path: String) -> Bool {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        guard path.utf8.count < MemoryLayout.size(ofValue: address.sun_path) else { return false }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        let kind = SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue
        let descriptor = socket(AF_UNIX, CInt(kind), 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        let size = socklen_t(MemoryLayout<sockaddr_un>.size)
        let result = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { connect(descriptor, $0, size) }
        }
        return result == 0 || errno == EACCES || errno == EAGAIN
    }
}
