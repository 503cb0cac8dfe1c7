package import HoldfastCore
package import HoldfastTrust
internal import NIOCore
internal import NIOSSL

/// How connections between hosts are protected: by TLS 1.3, in which only keys count.
///
/// The handshake lets any key pass. What a key may do is looked up after it, because a session that is
/// resumed skips what a handshake checks.
package struct PeerSecurity: Sendable {
    /// The key of this host.
    package let identity: Identifier128
    private let serverContext: NIOSSLContext
    private let clientContext: NIOSSLContext

    private static let protocolName = "holdfast"
    /// How long a connection that is being closed waits for the other end to say so, too.
    private static let closingTime = TimeAmount.milliseconds(100)

    /// - Throws: What the TLS library says of the key.
    package init(_ key: HostKey) throws {
        self.identity = key.identity
        let certificate = try NIOSSLCertificate(bytes: key.certificate, format: .der)
        let secret = try NIOSSLPrivateKey(bytes: Array(key.text.utf8), format: .pem)
        let server = TLSConfiguration.makeServerConfiguration(
            certificateChain: [.certificate(certificate)], privateKey: .privateKey(secret))
        var client = TLSConfiguration.makeClientConfiguration()
        client.certificateChain = server.certificateChain
        client.privateKey = server.privateKey
        self.serverContext = try Self.context(server)
        self.clientContext = try Self.context(client)
    }

    private static func context(_ configuration: TLSConfiguration) throws -> NIOSSLContext {
        var configuration = configuration
        configuration.minimumTLSVersion = .tlsv13
        // Without any checking the callbacks would not be called, and no key would be asked for.
        configuration.certificateVerification = .noHostnameVerification
        configuration.trustRoots = .certificates([])
        configuration.applicationProtocols = [Self.protocolName]
        configuration.shutdownTimeout = Self.closingTime
        return try NIOSSLContext(configuration: configuration)
    }

    func serverHandler() -> NIOSSLServerHandler {
        NIOSSLServerHandler(context: self.serverContext) { _, promise in
            promise.succeed(.certificateVerified)
        }
    }

    func clientHandler() throws -> NIOSSLClientHandler {
        try NIOSSLClientHandler(context: self.clientContext, serverHostname: nil) { _, promise in
            promise.succeed(.certificateVerified)
        }
    }
}

extension ChannelPipeline.SynchronousOperations {
    /// The key that the other end has shown to have; `nil` until the handshake is over.
    var peerIdentity: Identifier128? {
        guard let certificate = try? self.nioSSL_peerCertificate(),
            let key = try? certificate.extractPublicKey().toSPKIBytes()
        else { return nil }
        return HostKey.identity(of: key)
    }
}
