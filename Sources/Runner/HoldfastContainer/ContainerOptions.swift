/// The command line of `holdfast-run container`, which the agent builds from a job's definition.
///
/// The program has only the rights of the job's user, so its arguments need not be trusted.
struct ContainerOptions {
    /// The name of the job's user.
    var user = ""
    /// The home directory of the job's user, below which Podman stores that user's images.
    var home = ""
    /// Whether the container gets `NOTIFY_SOCKET`.
    var passesNotifications = false
    /// Whether the container is ready only after it has sent `READY=1`.
    var awaitsNotification = false
    /// The TCP ports on which the container must listen before it is ready.
    var awaitedPorts: [UInt16] = []
    /// Whether each VOLUME of the image must be one of `settledVolumes`.
    var checksVolumes = false
    /// The paths in the container that have a mount, or whose contents are disposable.
    var settledVolumes: [String] = []
    /// The options for `podman run` that the job's definition determines.
    var podmanOptions: [String] = []
    var image = ""
    var command: [String] = []

    /// Parses `OPTION... -- IMAGE ARGUMENT...`.
    init(_ arguments: [String]) throws(ContainerError) {
        var rest = arguments[...]
        while let word = rest.popFirst(), word != "--" {
            let parts = word.utf8.split(
                separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false
            ).map { String(decoding: $0, as: UTF8.self) }
            let value = parts.count == 2 ? parts[1] : ""
            switch parts[0] {
            case "--account": self.user = value
            case "--home": self.home = value
            case "--pass-notifications": self.passesNotifications = true
            case "--await-notification": self.awaitsNotification = true
            case "--await-port": self.awaitedPorts += UInt16(value).map { [$0] } ?? []
            case "--check-volumes": self.checksVolumes = true
            case "--settled-volume": self.settledVolumes.append(value)
            case "--volume", "--publish", "--env", "--user", "--workdir", "--entrypoint", "--init":
                self.podmanOptions.append(word)
            default: throw ContainerError("unknown option '\(word)'")
            }
        }
        guard let image = rest.popFirst() else { throw ContainerError("no image was given") }
        self.image = image
        self.command = Array(rest)
    }

    /// Whether the container has its own network namespace.
    var hasPrivateNetwork: Bool { self.podmanOptions.contains { $0.hasPrefix("--publish=") } }
}
