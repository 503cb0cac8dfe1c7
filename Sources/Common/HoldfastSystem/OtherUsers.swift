import Glibc

/// The rights of users who are neither the owner of a file nor in its group.
package enum OtherUsers {
    /// Returns whether they can reach an absolute path and write to it.
    package static func canWrite(to path: String) -> Bool {
        func grants(_ right: mode_t, _ path: Substring) -> Bool {
            var status = stat()
            return stat(String(path), &status) == 0 && status.st_mode & right != 0
        }
        return grants(S_IWOTH, path[...])
            && path.indices.allSatisfy { path[$0] != "/" || grants(S_IXOTH, path[...$0]) }
    }
}
