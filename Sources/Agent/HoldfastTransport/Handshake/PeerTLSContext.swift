package import HoldfastCore
package import HoldfastTrust
internal import NIOCore
internal import NIOSSL
internal import Synchronization

/// The TLS 1.3 credentials and settings for connections between hosts, which are authenticated by
/// host key alone.
///
/// The handshake accepts any key. The caller authorizes the key afterward, because a resumed TLS
/// session skips the handshake's verification.
package final class PeerTLSContext: Sendable {
    private struct Credentials {
        let key: HostKey
        let server: NIOSSLContext
        let client: NIOSSLContext
    }

    private let credentials: Mutex<Credentials>
    let passes = Mutex(MemberPasses())

    /// This host's current key.
    package var key: HostKey { self.credentials.withLock { $0.key } }
    /// The fingerprint of this host's current key.
    package var fingerprint: Identifier128 { self.key.fingerprint }

    private static let protocolName = "holdfast"
    /// How long a closing connection waits for the peer's TLS `close_notify`.
    private static let shutdownTimeout = TimeAmount.milliseconds(100)

    /// Creates a TLS context that authenticates with `key`.
    ///
    /// - Throws: The TLS library's error if it rejects the key.
    package init(_ key: HostKey) throws {
        self.credentials = Mutex(try Self.credentials(key))
    }

    /// Uses `key` for all future handshakes.
    ///
    /// Open connections are not affected.
    ///
    /// - Throws: The TLS library's error if it rejects the key.
    package func setKey(_ key: HostKey) throws {
        let credentials = try Self.credentials(key)
        self.credentials.withLock { $0 = credentials }
        self.passes.withLock { $0.derive(from: key) }
    }

    private static func credentials(_ key: HostKey) throws -> Credentials {
        let certificate = try NIOSSLCertificate(bytes: key.certificate, format: .der)
        let privateKey = try NIOSSLPrivateKey(bytes: Array(key.pem.utf8), format: .pem)
        let server = TLSConfiguration.makeServerConfiguration(
            certificateChain: [.certificate(certificate)], privateKey: .privateKey(privateKey))
        var client = TLSConfiguration.makeClientConfiguration()
        client.certificateChain = server.certificateChain
        client.privateKey = server.privateKey
        return Credentials(
            key: key, server: try Self.context(server), client: try Self.context(client))
    }

    private static func context(_ configuration: TLSConfiguration) throws -> NIOSSLContext {
        var configuration = configuration
        configuration.minimumTLSVersion = .tlsv13
        // With verification disabled, TLS would neither request the peer's certificate nor run the
        // callbacks.
        configuration.certificateVerification = .noHostnameVerification
        configuration.trustRoots = .certificates([])
        configuration.applicationProtocols = [Self.protocolName]
        configuration.shutdownTimeout = Self.shutdownTimeout
        return try NIOSSLContext(configuration: configuration)
    }

    func serverHandler() -> NIOSSLServerHandler {
        let context = self.credentials.withLock { $0.server }
        return NIOSSLServerHandler(context: context) { _, promise in
            promise.succeed(.certificateVerified)
        }
    }

    func clientHandler(for peer: HostName? = nil) throws -> NIOSSLClientHandler {
        let name = self.passes.withLock { peer.flatMap($0.text(for:)) }
        let context = self.credentials.withLock { $0.client }
        return try NIOSSLClientHandler(context: context, serverHostname: name) { _, promise in
            promise.succeed(.certificateVerified)
        }
    }
}

extension ChannelPipeline.SynchronousOperations {
    /// The key that the remote end authenticated with, or `nil` until the TLS handshake completes.
    var peerKey: TLSPeerPublicKey? {
        guard let certificate = try? self.nioSSL_peerCertificate(),
            let key = try? certificate.extractPublicKey().toSPKIBytes(),
            let bytes = try? certificate.toDERBytes()
        else { return nil }
        return TLSPeerPublicKey(fingerprint: HostKey.fingerprint(of: key), certificate: bytes)
    }
}
