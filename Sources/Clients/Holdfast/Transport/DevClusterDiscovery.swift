internal import Glibc
internal import HoldfastCore
internal import HoldfastSystem
internal import SystemPackage

/// Discovers the current user's `holdfast dev` clusters through pointer files.
///
/// Each running cluster has one pointer file, which contains the path of the cluster's directory.
/// Because `/tmp` is world-writable, a pointer file is trusted only if its directory is owned by
/// the current user and is not writable by others.
package enum DevClusterDiscovery {
    private static let maxPathBytes = 4096
    /// The maximum number of pointer files that are read from one directory.
    private static let maxPointerCount = 256

    /// Returns the agent socket paths of each development cluster, in host order.
    package static func clusters() -> [[String]] {
        Self.clusters(pointers: Self.searchDirectories().flatMap(Self.pointers))
    }

    package static func clusters(pointers: [String]) -> [[String]] {
        var seen: Set<String> = []
        return pointers.compactMap(Self.read).filter { seen.insert($0).inserted }.map { directory in
            (1...Limits.voterCount).map { "\(directory)/h\($0)/holdfast.sock" }
        }
    }

    /// Returns the paths of the pointer files in a directory, including those left by killed
    /// clusters.
    package static func pointers(in path: String) -> [String] {
        guard Self.isTrusted(path), let directory = opendir(path) else { return [] }
        defer { closedir(directory) }
        var found: [String] = []
        while found.count < Self.maxPointerCount, let entry = readdir(directory) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if !name.hasPrefix(".") { found.append("\(path)/\(name)") }
        }
        return found.sorted()
    }

    package static func searchDirectories() -> [String] {
        let runtime = getenv("XDG_RUNTIME_DIR").map { String(cString: $0) } ?? ""
        let userDirectories = runtime.hasPrefix("/") ? ["\(runtime)/holdfast-dev"] : []
        return userDirectories + ["/tmp/holdfast-dev-\(getuid())"]
    }

    package static func isTrusted(_ directory: String) -> Bool {
        var status = stat()
        return lstat(directory, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
            && status.st_uid == getuid() && status.st_mode & 0o022 == 0
    }

    package static func read(_ pointer: String) -> String? {
        let parent = pointer.split(separator: "/").dropLast().joined(separator: "/")
        guard Self.isTrusted("/" + parent) else { return nil }
        let bytes = try? FileDescriptor.withFile(pointer, .readOnly, .noFollow) {
            try $0.read(upTo: Self.maxPathBytes)
        }
        let text = String(decoding: bytes ?? [], as: UTF8.self)
        let directory = text.hasSuffix("\n") ? String(text.dropLast()) : ""
        return directory.hasPrefix("/") ? directory : nil
    }
}
