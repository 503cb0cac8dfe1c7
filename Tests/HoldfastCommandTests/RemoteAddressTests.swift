import Testing

@testable import HoldfastCommand

@Suite("Addresses of agents elsewhere")
struct RemoteAddressTests {
    @Test(
        "what ssh is told",
        arguments: [
            ("ssh://h1", "h1", nil, "/run/holdfast/holdfast.sock"),
            ("h1", "h1", nil, "/run/holdfast/holdfast.sock"),
            ("ssh://anna@h1.example:2222/srv/a.sock", "anna@h1.example", 2222, "/srv/a.sock"),
            ("anna@h1/", "anna@h1", nil, "/run/holdfast/holdfast.sock"),
        ] as [(String, String, UInt16?, String)])
    func good(text: String, destination: String, port: UInt16?, socket: String) throws {
        let address = try #require(RemoteAddress(text))
        #expect(address.destination == destination)
        #expect(address.port == port && address.socket == socket)
    }

    @Test(
        "what could be an option, or two words, is no address",
        arguments: [
            "", "ssh://", "-oProxyCommand=touch x", "ssh://-v", "h1 h2", "h1:0", "h1:99999", "h1:x",
            "anna@", "h1/a:b",
        ])
    func bad(text: String) { #expect(RemoteAddress(text) == nil) }
}
