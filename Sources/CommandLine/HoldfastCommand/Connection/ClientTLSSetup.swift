internal import Holdfast
internal import HoldfastAPI
import HoldfastAddresses
internal import HoldfastCore
internal import HoldfastSpec
internal import NIOSSL

/// Sets up mutual TLS to an agent at `https://HOST:PORT`.
///
/// The files `ca.pem`, `cert.pem` and `key.pem` are read from `$HOLDFAST_CERTIFICATES`, or by
/// default from `~/.config/holdfast`.
enum ClientTLSSetup {
    static let scheme = "https://"

    static func client(at text: String) throws(CommandFailure) -> HoldfastClient {
        let hostAndPort = text.dropFirst(Self.scheme.count).dropLast(text.hasSuffix("/") ? 1 : 0)
        guard let address = try? PeerAddress(String(hostAndPort)) else {
            throw CommandFailure(
                summary: "invalid HOLDFAST_ADDRESS", why: "'\(text)' is not an address",
                next:
                    "use https://HOST:PORT, with the port from 'api' in that host's configuration",
                exitStatus: .usage)
        }
        let context = try Self.makeTLSContext()
        // SNI does not allow IP addresses. The certificate must still match the address.
        let name = IPLiteral(address.host) == nil ? address.host : nil
        var client = HoldfastClient(socket: text)
        client.remote = HTTPExchange.RemoteEndpoint(host: address.host, port: Int(address.port)) {
            try NIOSSLClientHandler(context: context, serverHostname: name)
        }
        return client
    }

    private static func makeTLSContext() throws(CommandFailure) -> NIOSSLContext {
        let (configured, home) = (
            try UTF8Input.environmentVariable("HOLDFAST_CERTIFICATES"),
            try UTF8Input.environmentVariable("HOME")
        )
        let directory = configured ?? "\(home ?? "")/.config/holdfast"
        var path = directory
        func read(_ name: String) throws -> [UInt8] {
            path = "\(directory)/\(name)"
            return try BoundedFileReader.read(path)
        }
        do {
            var configuration = TLSConfiguration.makeClientConfiguration()
            configuration.minimumTLSVersion = .tlsv13
            configuration.trustRoots = .certificates(
                try NIOSSLCertificate.fromPEMBytes(read("ca.pem")))
            configuration.certificateChain = try NIOSSLCertificate.fromPEMBytes(read("cert.pem"))
                .map { .certificate($0) }
            configuration.privateKey = .privateKey(
                try NIOSSLPrivateKey(bytes: read("key.pem"), format: .pem))
            return try NIOSSLContext(configuration: configuration)
        } catch {
            throw CommandFailure(
                summary: "cannot use \(path)",
                why: (error as? UnreadableFile)?.why
                    ?? "the file is not valid PEM, or does not match the other files",
                next:
                    "put ca.pem, cert.pem and key.pem in \(directory), or set "
                    + "HOLDFAST_CERTIFICATES to their directory",
                exitStatus: .configuration)
        }
    }

    /// Translates a certificate error of the TLS library into a user-facing failure.
    ///
    /// Returns `nil` if the message is not about a rejected certificate.
    static func handshakeFailure(_ message: String, at address: String) -> APIFailure? {
        let explanations = [
            (
                "CERTIFICATE_VERIFY_FAILED",
                "the agent's certificate has expired or is not signed by ca.pem"
            ),
            ("failedToValidateHostname", "the agent's certificate is for another name or address"),
            ("ALERT_UNKNOWN_CA", "cert.pem is not signed by the agent's 'client_ca'"),
            (
                "ALERT_CERTIFICATE_EXPIRED",
                "cert.pem has expired or is not yet valid, according to the agent's clock"
            ),
            ("ALERT_BAD_CERTIFICATE", "the agent rejected cert.pem"),
            ("ALERT_UNSUPPORTED_CERTIFICATE", "cert.pem is not a client certificate"),
        ]
        return explanations.first { message.contains($0.0) }.map {
            APIFailure(
                status: 403, summary: "TLS handshake with the agent at \(address) failed",
                why: $0.1,
                next: "get a valid certificate and try again; nothing was changed",
                exit: .notPermitted)
        }
    }
}
