internal import Glibc
internal import Holdfast
internal import HoldfastSystem
internal import SystemPackage

extension DevClusterDiscovery {
    /// Registers the directory of a running development cluster, so that other commands can find
    /// it.
    ///
    /// Returns the path of the registration file, or `nil` if no file could be written.
    static func register(_ directory: String) -> String? {
        for registry in Self.searchDirectories() {
            mkdir(registry, 0o700)
            guard Self.isTrusted(registry) else { continue }
            Self.removeStaleRegistrations(registry)
            let (registration, temporaryPath) = (
                "\(registry)/dev.\(getpid())", "\(registry)/.new.\(getpid())"
            )
            do throws(Errno) {
                try FileDescriptor.withFile(
                    temporaryPath, .writeOnly, [.create, .truncate, .noFollow]
                ) {
                    _ = try $0.writeAll((directory + "\n").utf8)
                }
                try Errno.check(rename(temporaryPath, registration))
                return registration
            } catch {
                unlink(temporaryPath)
            }
        }
        return nil
    }

    /// Removes the registrations of clusters that were killed, which are recognized by their
    /// unlocked directory.
    private static func removeStaleRegistrations(_ registry: String) {
        for registration in Self.pointers(in: registry) {
            guard let directory = Self.read(registration) else { continue }
            do {
                try FileDescriptor.withFile(directory + "/dev.lock", .readWrite) {
                    if flock($0.rawValue, LOCK_EX | LOCK_NB) == 0 { unlink(registration) }
                }
            } catch {
                if error == .noSuchFileOrDirectory { unlink(registration) }
            }
        }
    }

    /// Removes a registration file if it still refers to `directory`.
    static func unregister(_ registration: String, _ directory: String) {
        if Self.read(registration) == directory { unlink(registration) }
    }
}
