import Foundation

/// The privileges of the test process, for use in `.enabled(if:)`.
package enum Privileges {
    /// Whether this process can become another user, give files to that user, and read them.
    ///
    /// Root cannot if it lacks the capabilities, or if its user namespace has no other users.
    package static let canChangeUser = Self.canRun(
        """
        file=$(mktemp); trap 'rm -f "$file"' EXIT
        chown 1:1 "$file"; chmod 600 "$file"; cat "$file"
        setpriv --reuid 65534 --regid 65534 --clear-groups true
        """)

    /// Returns whether every command of a shell script succeeds.
    package static func canRun(_ script: String) -> Bool {
        let words = ["sh", "-ec", "exec >/dev/null 2>&1\n" + script]
        let arguments = words.map { strdup($0) } + [nil]
        defer { for argument in arguments { free(argument) } }
        var (child, status): (pid_t, Int32) = (0, 0)
        return posix_spawn(&child, "/bin/sh", nil, nil, arguments, [nil]) == 0
            && waitpid(child, &status, 0) == child && status == 0
    }

    /// Whether this process can mount a tmpfs.
    ///
    /// Root in a container often cannot.
    package static let canMount: Bool = {
        let path = "/tmp/holdfast-mount-\(UUID().uuidString)"
        guard mkdir(path, 0o700) == 0 else { return false }
        defer { rmdir(path) }
        guard mount("tmpfs", path, "tmpfs", 0, "size=64k") == 0 else { return false }
        umount(path)
        return true
    }()
}
