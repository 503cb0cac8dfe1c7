import Glibc

/// The TCP ports at which somebody listens on this machine, found without a connection that a job would
/// take for a client's.
///
/// Source: proc_net(5).
package enum ListeningPorts {
    private static let listening = "0A"

    /// - Returns: `nil` if the kernel doesn't tell.
    package static func read() -> Set<Int>? {
        Self.read("/proc/net/tcp").map { $0.union(Self.read("/proc/net/tcp6") ?? []) }
    }

    private static func read(_ path: String) -> Set<Int>? {
        guard let file = fopen(path, "re") else { return nil }
        defer { fclose(file) }
        var ports: Set<Int> = []
        var line = [CChar](repeating: 0, count: 256)
        while fgets(&line, CInt(line.count), file) != nil {
            let fields = line.prefix { $0 != 0 }.split(separator: 0x20).prefix(4).map {
                String(decoding: $0.map(UInt8.init(bitPattern:)), as: UTF8.self)
            }
            guard fields.count == 4, fields[0] != "sl" else { continue }
            // Those that listen come first, before however many connections.
            guard fields[3] == Self.listening else { break }
            if let port = Int(fields[1].suffix(4), radix: 16) { ports.insert(port) }
        }
        return ports
    }
}
