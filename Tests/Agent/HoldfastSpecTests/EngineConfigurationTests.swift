import HoldfastSpec
import HoldfastStoreSettings
import Testing

@Suite("The engine in the host configuration")
struct EngineConfigurationTests {
    private func parse(_ engine: String) throws(InvalidConfigFileError) -> EtcdSettings? {
        let text = "name: h1\nengine: \(engine)\n"
        let store = try HostConfiguration.parse(text: text, file: "/etc/h.yaml").store
        return if case .etcd(let etcd) = store { etcd } else { nil }
    }

    @Test("All fields are read, and a prefix always ends in a slash")
    func fields() throws {
        #expect(try self.parse("builtin") == nil)
        let etcd = try #require(
            try self.parse(
                "{etcd: {endpoints: ['https://e1:2379/', 'https://[::1]:1'], ca: ca.pem, "
                    + "certificate: /c, key: /k, user: u, password_file: p, prefix: /a}}"))
        #expect(etcd.endpoints.map(\.description) == ["https://e1:2379", "https://[::1]:1"])
        #expect([etcd.ca, etcd.certificate, etcd.key] == ["/etc/ca.pem", "/c", "/k"])
        #expect(etcd.user == "u" && etcd.passwordFile == "/etc/p" && etcd.prefix(of: "x") == "/a/")
        let plain = try self.parse("{etcd: {endpoints: ['unix:///run/e:0']}}")
        #expect(
            plain?.endpoints[0].socketPath == "/run/e:0" && plain?.prefix(of: "x") == "/holdfast/x/"
        )
    }

    @Test(
        "An error says what to write, and quotes no password",
        arguments: [
            ("etcd", "or a mapping such as"), ("{}", "'engine' requires 'etcd'"),
            ("{postgresql: {}}", "requires 'url'"), ("{postgresql: {url: db}}", "a connection URI"),
            ("{postgresql: {url: 'postgresql://u:secret@db'}}", "set 'password_file'"),
            ("{postgresql: {url: 'postgresql://u@site:secret@db'}}", "set 'password_file'"),
            ("{postgresql: {url: 'postgresql://db?password=secret'}}", "set 'password_file'"),
            ("{postgresql: {url: 'host=db password=secret'}}", "set 'password_file'"),
            ("{etcd: {}, postgresql: {}}", "but not both"),
            ("{etcd: {}}", "requires 'endpoints'"),
            ("{etcd: {endpoints: ['e1:2379']}}", "a URL with a port"),
            ("{etcd: {endpoints: ['https://u:secret@e1:2379']}}", "cannot contain credentials"),
            ("{etcd: {endpoints: ['https://e1:1'], password: secret}}", "set 'password_file'"),
            ("{etcd: {endpoints: ['https://e1:1'], user: u}}", "'user' requires 'password_file'"),
            ("{etcd: {endpoints: ['https://e1:1'], key: k}}", "'key' requires 'certificate'"),
            ("{etcd: {endpoints: ['http://e1:1'], ca: c}}", "use 'https://'"),
            ("{etcd: {endpoints: ['https://e1:1'], prefix: ''}}", "'prefix' must be"),
        ])
    func errors(engine: String, message: String) {
        let error = #expect(throws: InvalidConfigFileError.self) { try self.parse(engine) }
        let text = error?.errors.map { "\($0)" }.joined() ?? ""
        #expect(text.contains(message) && !text.contains("secret"), "\(text)")
    }
}
