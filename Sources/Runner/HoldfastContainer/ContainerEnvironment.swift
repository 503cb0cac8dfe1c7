import Glibc
import HoldfastCore

/// The container's environment, prepared so that no value is in Podman's arguments or environment.
///
/// Every user can read the arguments, and a variable such as `LD_PRELOAD` would change Podman.
struct ContainerEnvironment {
    /// The variables of this process that describe the host, and would hide those of the image.
    private static let hostNames: Set = [
        "PATH", "HOME", "USER", "LOGNAME", "SHELL", "LANG", "NOTIFY_SOCKET", "WATCHDOG_PID",
    ]

    /// The contents of the file for `--env-file`.
    private(set) var fileContents = ""
    /// The variables that such a file cannot express, which Podman gets as secrets.
    private(set) var secrets: [(name: String, value: String)] = []

    /// Collects the job's variables, which have the inert prefix here, and those of Holdfast.
    init(_ options: ContainerOptions) {
        var (values, own) = ([String: String](), [String: String]())
        var cursor = environ
        while let pointer = cursor.pointee {
            cursor += 1
            let entry = String(cString: pointer).utf8
            let name = String(decoding: entry.prefix { $0 != 0x3D }, as: UTF8.self)
            let value = String(decoding: entry.dropFirst(name.utf8.count + 1), as: UTF8.self)
            if name.hasPrefix(JobVariable.inertPrefix) {
                values[String(name.dropFirst(JobVariable.inertPrefix.count))] = value
            } else if !Self.hostNames.contains(name) {
                own[name] = value
            }
        }
        values.merge(own) { $1 }
        values["NOTIFY_SOCKET"] =
            options.passesNotifications ? NotificationRelay.containerPath : nil
        for (name, value) in values.sorted(by: { $0.key < $1.key }) {
            // Podman reads the file by lines of at most 64 KiB.
            if value.utf8.count > 60_000 || value.utf8.contains(where: { $0 == 0x0A || $0 == 0x0D })
            {
                self.secrets.append((name, value))
            } else {
                self.fileContents += "\(name)=\(value)\n"
            }
        }
    }
}
