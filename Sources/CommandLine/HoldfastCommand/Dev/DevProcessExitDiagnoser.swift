internal import Glibc
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastSystem
internal import SystemPackage

/// Inspects the log file of an agent or guard in a development cluster, to explain why the process
/// exited.
enum DevProcessExitDiagnoser {
    static let permissions = FilePermissions(rawValue: 0o644)
    private static let tailBytes = 2048
    private static let probeBytes = 8192

    static func size(_ path: String) -> off_t {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_size : 0
    }

    /// Returns the reason why a log file cannot be written, or `nil` if it is writable.
    ///
    /// An unwritable log explains a process that exited without output.
    static func writeFailure(_ path: String) -> String? {
        do {
            try FileDescriptor.withFile(path, .writeOnly, .create, permissions: Self.permissions) {
                file in
                let size = try file.seek(offset: 0, from: .end)
                defer { try? file.resize(to: size) }
                // Write more than one page, because a few bytes may still fit in the last page of a
                // full disk.
                try file.writeAll([UInt8](repeating: UInt8(ascii: "\n"), count: Self.probeBytes))
            }
            return nil
        } catch {
            return "cannot write the log \(path): \(error.fragment)"
        }
    }

    /// Returns the last line of a log that is neither empty nor a hint, truncated to its last 300
    /// characters, and the hint that follows it.
    static func lastError(_ path: String, from offset: off_t) -> (text: String, hint: String?)? {
        guard Self.size(path) > offset else { return nil }
        let start = max(Int(offset), Int(Self.size(path)) - Self.tailBytes)
        let tail = try? FileDescriptor.withFile(path) {
            try $0.read(upTo: Self.tailBytes, at: start)
        }
        let lines = String(decoding: tail ?? [], as: UTF8.self).split(whereSeparator: \.isNewline)
        let hint = lines.last.flatMap { $0.hasPrefix("hint: ") ? String($0.dropFirst(6)) : nil }
        return lines.last { !$0.hasPrefix("hint: ") }.map {
            (
                TerminalSanitizer.sanitize(String($0.suffix(300))),
                hint.map(TerminalSanitizer.sanitize)
            )
        }
    }
}
