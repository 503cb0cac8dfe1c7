import Glibc

/// The directory in the host's `/tmp` or `/var/tmp` that replaces it for one run with `protect: tmp`.
///
/// The runner creates it. The guard removes it, because no privileged process of the run is left
/// at the end. Its name is `holdfast-tmp-<guard>-<launch number>-<random>`.
package enum PrivateTemporaryDirectory {
    package static let parents = ["/tmp", "/var/tmp"]

    /// Every user can read the name, so it has only the public half of the guard's incarnation.
    private static func prefix(_ incarnation: UInt64) -> String {
        "holdfast-tmp-\(String(incarnation >> 32, radix: 16))-"
    }

    /// Creates the directory of the calling runner in `parent`, and returns the path to mount.
    package static func create(in parent: String) throws(SystemCallFailure) -> String {
        let tag = getenv("HOLDFAST_GUARD_RUN").map { String(cString: $0) } ?? ""
        let fields = tag.split(separator: "/")
        guard fields.count == 3, let incarnation = UInt64(fields[2], radix: 16) else {
            throw SystemCallFailure(call: "getenv", errorNumber: EINVAL)
        }
        var template = Array("\(parent)/\(Self.prefix(incarnation))\(fields[1])-XXXXXX".utf8CString)
        let outer = template.withUnsafeMutableBufferPointer {
            $0.baseAddress.flatMap(mkdtemp).map { String(cString: $0) }
        }
        // Only root can enter the outer directory, which hides the inner one from other users.
        guard let outer, mkdir(outer + "/tmp", 0) == 0, chmod(outer + "/tmp", 0o1777) == 0 else {
            throw SystemCallFailure(call: "mkdir", errorNumber: errno)
        }
        return outer + "/tmp"
    }

    /// Replaces the calling helper by a program that removes the directories of the ended runs of a guard.
    ///
    /// It returns if there are none. A job chooses how long the removal takes.
    package static func removeEnded(of incarnation: UInt64, hasEnded: (_ launch: Int32) -> Bool) {
        let prefix = Self.prefix(incarnation)
        var paths: [String] = []
        for parent in Self.parents {
            guard let directory = opendir(parent) else { continue }
            defer { closedir(directory) }
            while let entry = readdir(directory) {
                let offset = MemoryLayout<dirent>.offset(of: \.d_name) ?? 0
                let start = UnsafeRawPointer(entry) + offset
                let name = String(cString: start.assumingMemoryBound(to: CChar.self))
                var status = stat()
                guard name.hasPrefix(prefix),
                    let launch = Int32(name.dropFirst(prefix.count).prefix { $0 != "-" }),
                    hasEnded(launch), lstat("\(parent)/\(name)", &status) == 0,
                    status.st_uid == geteuid(), status.st_mode & S_IFMT == S_IFDIR
                else { continue }
                paths.append("\(parent)/\(name)")
            }
        }
        guard !paths.isEmpty else { return }
        execv("/bin/rm", (["rm", "-rf", "--"] + paths).map { strdup($0) } + [nil])
    }
}
