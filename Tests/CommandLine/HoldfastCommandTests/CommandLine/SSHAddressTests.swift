import Testing

@testable import HoldfastCommand

@Suite("SSH addresses of remote agents")
struct SSHAddressTests {
    @Test(
        "An address is parsed into an SSH destination, a port and a socket path",
        arguments: [
            ("ssh://h1", "h1", nil, "/run/holdfast/holdfast.sock"),
            ("h1", "h1", nil, "/run/holdfast/holdfast.sock"),
            ("ssh://anna@h1.example:2222/srv/a.sock", "anna@h1.example", 2222, "/srv/a.sock"),
            ("anna@h1/", "anna@h1", nil, "/run/holdfast/holdfast.sock"),
        ] as [(String, String, UInt16?, String)])
    func parsesValidAddress(text: String, destination: String, port: UInt16?, socket: String) throws
    {
        let address = try #require(SSHAddress(text))
        #expect(address.destination == destination)
        #expect(address.port == port && address.socket == socket)
    }

    @Test(
        "An address that is malformed or could be read as an SSH option is rejected",
        arguments: [
            "", "ssh://", "-oProxyCommand=touch x", "ssh://-v", "h1 h2", "h1:0", "h1:99999", "h1:x",
            "anna@", "h1/a:b",
        ])
    func rejectsInvalidAddress(text: String) { #expect(SSHAddress(text) == nil) }
}
