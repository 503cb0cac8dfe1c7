/// Looks up users in /etc/passwd directly, for programs that do not use the name service switch.
package enum PasswdFile {
    /// Returns the ID of a user.
    ///
    /// - Parameters:
    ///   - name: The user name.
    ///   - path: A file in the format of passwd(5).
    /// - Returns: The user ID, or `nil` if the file has no user with that name.
    package static func userID(of name: String, in path: String = "/etc/passwd") -> UInt32? {
        for line in ProcFile.text(of: path)?.split(separator: "\n") ?? [] {
            let fields = line.split(separator: ":", omittingEmptySubsequences: false)
            if fields.count > 2, fields[0] == name { return UInt32(fields[2]) }
        }
        return nil
    }
}
