import Glibc

/// Lists the listening TCP ports of this host from /proc/net (proc_net(5)).
package enum ListeningPorts {
    private static let listenState = "0A"

    /// Returns the IDs of the users that listen on `port`, on any address.
    package static func owners(of port: Int) -> Set<UInt32> {
        var owners: Set<UInt32> = []
        for path in ["/proc/net/tcp", "/proc/net/tcp6"] {
            Self.forEach(in: path) { if $0 == port { owners.insert($1) } }
        }
        return owners
    }

    private static func forEach(in path: String, _ body: (Int, UInt32) -> Void) {
        guard let file = fopen(path, "re") else { return }
        defer { fclose(file) }
        var line = [CChar](repeating: 0, count: 256)
        while fgets(&line, CInt(line.count), file) != nil {
            let fields = line.prefix { $0 != 0 }.split(separator: 0x20).prefix(8).map {
                String(decoding: $0.map(UInt8.init(bitPattern:)), as: UTF8.self)
            }
            guard fields.count == 8, fields[0] != "sl" else { continue }
            // The kernel lists all listening sockets before the established connections.
            guard fields[3] == Self.listenState else { break }
            if let port = Int(fields[1].suffix(4), radix: 16), let userID = UInt32(fields[7]) {
                body(port, userID)
            }
        }
    }
}
