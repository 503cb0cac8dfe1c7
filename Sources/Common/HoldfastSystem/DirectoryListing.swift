import Glibc

/// The entries of directories.
package enum DirectoryListing {
    /// Returns the sorted names in a directory that start with `prefix`, or none if it cannot be read.
    package static func names(in path: String, startingWith prefix: String) -> [String] {
        guard let directory = opendir(path) else { return [] }
        defer { closedir(directory) }
        var names: [String] = []
        while let entry = readdir(directory) {
            let name = withUnsafePointer(to: &entry.pointee.d_name.0) { String(cString: $0) }
            if name.utf8.starts(with: prefix.utf8) { names.append(name) }
        }
        return names.sorted()
    }
}
