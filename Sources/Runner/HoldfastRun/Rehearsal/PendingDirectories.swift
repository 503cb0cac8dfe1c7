import Glibc
import HoldfastRunCore

/// The managed directories that a launch would create or empty, and a rehearsal does not.
struct PendingDirectories {
    /// The names along each path, without symbolic links.
    private var paths: [[String]] = []

    mutating func add(_ path: String) { self.paths.append(Self.resolve(path)) }

    /// Returns whether an absolute path leads into one of the directories.
    func contains(_ path: String) -> Bool {
        guard !self.paths.isEmpty else { return false }
        let names = Self.resolve(path)
        return self.paths.contains { names.starts(with: $0) }
    }

    /// Returns whether an absolute path leads to one of the directories, or to a parent of one.
    func wouldCreate(_ path: String) -> Bool {
        let names = Self.resolve(path)
        return self.paths.contains { $0.starts(with: names) }
    }

    /// Follows the symbolic links of a path whose end may be missing, as the kernel does at most 40 times.
    private static func resolve(_ path: String) -> [String] {
        var done: [String] = []
        var rest = path.fields(separatedBy: "/")[...]
        var linkCount = 0
        while let name = rest.popFirst() {
            guard name != "." else { continue }
            guard name != ".." else {
                _ = done.popLast()
                continue
            }
            var target = [UInt8](repeating: 0, count: Int(PATH_MAX))
            let count = readlink(
                "/" + (done + [name]).joined(separator: "/"), &target, target.count)
            guard count > 0, linkCount < 40 else {
                done.append(name)
                continue
            }
            linkCount += 1
            if target[0] == UInt8(ascii: "/") { done = [] }
            rest = String(decoding: target[..<count], as: UTF8.self).fields(separatedBy: "/") + rest
        }
        return done
    }
}
