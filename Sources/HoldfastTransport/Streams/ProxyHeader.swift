internal import Glibc
internal import NIOCore

/// Tells a job where a connection comes from.
///
/// Source: HAProxy, "The PROXY protocol", section 2.2 (version 2).
enum ProxyHeader {
    static func bytes(from source: SocketAddress?, to destination: SocketAddress?) -> ByteBuffer {
        func raw(_ value: some Any) -> [UInt8] {
            withUnsafeBytes(of: value) { Array($0) }
        }
        // A client of a Unix socket has no address: the job is told to take the connection as it is.
        var (command, family, parts): (UInt8, UInt8, [[UInt8]]) = (0x20, 0, [])
        switch (source, destination) {
        case (.v4(let source)?, .v4(let destination)?):
            let ends = [source.address, destination.address]
            (command, family, parts) = (
                0x21, 0x11, ends.map { raw($0.sin_addr) } + ends.map { raw($0.sin_port) }
            )
        case (.v6(let source)?, .v6(let destination)?):
            let ends = [source.address, destination.address]
            (command, family, parts) = (
                0x21, 0x21, ends.map { raw($0.sin6_addr) } + ends.map { raw($0.sin6_port) }
            )
        default: break
        }
        var header = ByteBuffer(string: "\r\n\r\n\0\r\nQUIT\n")
        header.writeMultipleIntegers(command, family, UInt16(parts.joined().count))
        header.writeBytes(parts.joined())
        return header
    }
}
