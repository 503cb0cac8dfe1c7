import Glibc

/// The job's environment, prepared so that no value appears in an argument list.
///
/// Podman inherits only the variables that a file cannot express, because variables such as
/// `CONTAINER_HOST` would redirect Podman.
struct ContainerEnvironment {
    /// The contents of the file for `--env-file`.
    private(set) var fileContents = ""
    /// The entries that such a file cannot express, which Podman copies from its own environment.
    private(set) var inherited: [String] = []
    /// The options for `podman run` that name the inherited entries.
    private(set) var podmanOptions: [String] = []

    /// Collects the environment of this process, without the variables that describe the host.
    init(_ options: ContainerOptions) {
        var cursor = environ
        while let pointer = cursor.pointee {
            cursor += 1
            let entry = String(cString: pointer)
            let name = String(decoding: entry.utf8.prefix { $0 != 0x3D }, as: UTF8.self)
            guard !options.hostVariables.contains(entry),
                !["NOTIFY_SOCKET", "WATCHDOG_PID"].contains(name)
            else { continue }
            // Podman reads the file by lines of at most 64 KiB.
            if entry.utf8.count > 60_000 || entry.utf8.contains(where: { $0 == 0x0A || $0 == 0x0D })
            {
                self.inherited.append(entry)
                self.podmanOptions.append("--env=\(name)")
            } else {
                self.fileContents += entry + "\n"
            }
        }
        if options.passesNotifications {
            self.fileContents += "NOTIFY_SOCKET=\(NotificationRelay.containerPath)\n"
        }
    }
}
