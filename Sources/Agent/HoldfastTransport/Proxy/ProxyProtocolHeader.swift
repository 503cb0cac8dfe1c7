internal import Glibc
internal import NIOCore

/// Builds the PROXY protocol header that gives a job the address of its client.
///
/// Source: HAProxy, "The PROXY protocol", section 2.2 (version 2).
enum ProxyProtocolHeader {
    static func bytes(from source: SocketAddress?, to destination: SocketAddress?) -> ByteBuffer {
        func raw(_ value: some Any) -> [UInt8] {
            withUnsafeBytes(of: value) { Array($0) }
        }
        // A Unix socket client has no address, so the default is the LOCAL command, which carries
        // none.
        var (command, family, parts): (UInt8, UInt8, [[UInt8]]) = (0x20, 0, [])
        switch (source, destination) {
        case (.v4(let source)?, .v4(let destination)?):
            let addresses = [source.address, destination.address]
            (command, family, parts) = (
                0x21, 0x11, addresses.map { raw($0.sin_addr) } + addresses.map { raw($0.sin_port) }
            )
        case (.v6(let source)?, .v6(let destination)?):
            let addresses = [source.address, destination.address]
            (command, family, parts) = (
                0x21, 0x21,
                addresses.map { raw($0.sin6_addr) } + addresses.map { raw($0.sin6_port) }
            )
        default: break
        }
        var header = ByteBuffer(string: "\r\n\r\n\0\r\nQUIT\n")
        header.writeMultipleIntegers(command, family, UInt16(parts.joined().count))
        header.writeBytes(parts.joined())
        return header
    }
}
