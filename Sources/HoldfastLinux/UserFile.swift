/// The users of this machine that stand in a file, for a program that asks no service for others.
package enum UserFile {
    /// - Parameters:
    ///   - name: Of a user.
    ///   - path: A file in the form of passwd(5).
    /// - Returns: The number of the user; `nil` if the file has none of that name.
    package static func number(of name: String, in path: String = "/etc/passwd") -> UInt32? {
        for line in KernelFile.text(of: path)?.split(separator: "\n") ?? [] {
            let fields = line.split(separator: ":", omittingEmptySubsequences: false)
            if fields.count > 2, fields[0] == name { return UInt32(fields[2]) }
        }
        return nil
    }
}
