package import HoldfastCore
package import HoldfastTrust
internal import NIOCore
internal import NIOSSL
internal import Synchronization

/// How connections between hosts are protected: by TLS 1.3, in which only keys count.
///
/// The handshake lets any key pass. What a key may do is looked up after it, because a session that is
/// resumed skips what a handshake checks.
package final class PeerSecurity: Sendable {
    private struct Credentials {
        let key: HostKey
        let server: NIOSSLContext
        let client: NIOSSLContext
    }

    private let credentials: Mutex<Credentials>

    /// The key of this host.
    package var key: HostKey { self.credentials.withLock { $0.key } }
    /// The fingerprint of that key.
    package var identity: Identifier128 { self.key.identity }

    private static let protocolName = "holdfast"
    /// How long a connection that is being closed waits for the other end to say so, too.
    private static let closingTime = TimeAmount.milliseconds(100)

    /// - Throws: What the TLS library says of the key.
    package init(_ key: HostKey) throws {
        self.credentials = Mutex(try Self.credentials(key))
    }

    /// Presents `key` in all later handshakes; open connections are not affected.
    ///
    /// - Throws: The error of the TLS library.
    package func present(_ key: HostKey) throws {
        let credentials = try Self.credentials(key)
        self.credentials.withLock { $0 = credentials }
    }

    private static func credentials(_ key: HostKey) throws -> Credentials {
        let certificate = try NIOSSLCertificate(bytes: key.certificate, format: .der)
        let secret = try NIOSSLPrivateKey(bytes: Array(key.text.utf8), format: .pem)
        let server = TLSConfiguration.makeServerConfiguration(
            certificateChain: [.certificate(certificate)], privateKey: .privateKey(secret))
        var client = TLSConfiguration.makeClientConfiguration()
        client.certificateChain = server.certificateChain
        client.privateKey = server.privateKey
        return Credentials(
            key: key, server: try Self.context(server), client: try Self.context(client))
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
        let context = self.credentials.withLock { $0.server }
        return NIOSSLServerHandler(context: context) { _, promise in
            promise.succeed(.certificateVerified)
        }
    }

    func clientHandler() throws -> NIOSSLClientHandler {
        let context = self.credentials.withLock { $0.client }
        return try NIOSSLClientHandler(context: context, serverHostname: nil) { _, promise in
            promise.succeed(.certificateVerified)
        }
    }
}

extension ChannelPipeline.SynchronousOperations {
    /// The key that the other end has shown to have; `nil` until the handshake is over.
    var peerKey: PresentedKey? {
        guard let certificate = try? self.nioSSL_peerCertificate(),
            let key = try? certificate.extractPublicKey().toSPKIBytes(),
            let bytes = try? certificate.toDERBytes()
        else { return nil }
        return PresentedKey(identity: HostKey.identity(of: key), certificate: bytes)
    }
}
