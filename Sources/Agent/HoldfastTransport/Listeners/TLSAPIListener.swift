internal import Glibc
package import HoldfastAddresses
import HoldfastCore
import HoldfastHandshake
package import HoldfastListeners
internal import HoldfastTrust
package import NIOCore
internal import NIOSSL
internal import NIOTLS

/// Accepts connections from remote API clients, using mutual TLS 1.3 with CA-issued certificates.
///
/// Confined to one event loop.
package final class TLSAPIListener {
    /// A callback that receives an authenticated connection, the common name in its certificate,
    /// and the client's IP address.
    package typealias ConnectionHandler = (any Channel, _ name: String, _ address: String) throws ->
        Void

    private static let handshakeTimeout = TimeAmount.seconds(10)
    private static let maxKnownAddresses = 256

    private let context: NIOSSLContext
    private let onConnection: ConnectionHandler
    private var unauthenticated = UnauthenticatedConnections()
    /// The addresses that most recently presented a valid certificate, oldest first.
    ///
    /// A flood of handshakes from other addresses cannot lock them out.
    private var knownAddresses: [String] = []

    /// Creates a listener from the contents of the PEM files for the server's certificate, its key
    /// and the client CA.
    ///
    /// - Throws: The TLS library's error if a certificate or the key is invalid.
    package init(
        certificate: [UInt8], key: [UInt8], clientCA: [UInt8],
        onConnection: @escaping ConnectionHandler
    )
        throws
    {
        var configuration = TLSConfiguration.makeServerConfiguration(
            certificateChain: try NIOSSLCertificate.fromPEMBytes(certificate).map {
                .certificate($0)
            },
            privateKey: .privateKey(try NIOSSLPrivateKey(bytes: key, format: .pem)))
        configuration.minimumTLSVersion = .tlsv13
        configuration.certificateVerification = .noHostnameVerification
        configuration.trustRoots = .certificates(try NIOSSLCertificate.fromPEMBytes(clientCA))
        // Keep the timeout short, because an evicted connection holds its buffers until its
        // shutdown completes.
        configuration.shutdownTimeout = .milliseconds(100)
        self.context = try NIOSSLContext(configuration: configuration)
        self.onConnection = onConnection
    }

    /// Starts listening at `address`.
    ///
    /// The event loop retains this object.
    package func listen(
        at address: PeerAddress, with listeners: Listeners, on loop: any EventLoop
    ) -> EventLoopFuture<Void> {
        HTTPClientTCPListener.listen(
            at: address, with: listeners, on: loop, receiveBytes: 128 * 1024, admit: self.accept)
    }

    private func recordKnownAddress(_ address: String) {
        self.knownAddresses.removeAll { $0 == address }
        self.knownAddresses.append(address)
        if self.knownAddresses.count > Self.maxKnownAddresses { self.knownAddresses.removeFirst() }
    }

    private func accept(_ channel: any Channel) throws {
        self.unauthenticated.add(channel)?.close(promise: nil)
        let timer = channel.eventLoop.scheduleTask(in: Self.handshakeTimeout) {
            channel.close(promise: nil)
        }
        channel.closeFuture.assumeIsolated().whenComplete { _ in
            timer.cancel()
            self.unauthenticated.remove(channel)
        }
        let pipeline = channel.pipeline.syncOperations
        try HandshakeGate(
            adding: NIOSSLServerHandler(context: self.context), to: channel, origin: "API port",
            isExpected: self.knownAddresses.contains(channel.remoteIP),
            byteLimit: HandshakeGate.chainBytes)
        try pipeline.addHandler(
            HandshakeCompletionHandler {
                timer.cancel()
                self.unauthenticated.remove(channel)
                // Check the certificate here, because a resumed TLS session skips the handshake's
                // verification.
                guard let certificate = try pipeline.nioSSL_peerCertificate(),
                    certificate.notValidAfter >= time(nil),
                    let name = CertificateCommonName.of(try certificate.toDERBytes())
                else { throw ChannelError.ioOnClosedChannel }
                let remainingSeconds = Int64(
                    min(certificate.notValidAfter - time(nil), 365 * 86_400))
                let expiry = channel.eventLoop.scheduleTask(in: .seconds(remainingSeconds + 1)) {
                    channel.close(promise: nil)
                }
                channel.closeFuture.whenComplete { _ in expiry.cancel() }
                self.recordKnownAddress(channel.remoteIP)
                try self.onConnection(channel, name, channel.remoteIP)
            })
    }
}

/// Runs a callback when the TLS handshake completes.
///
/// Closes the connection if the handshake fails or the callback throws.
final class HandshakeCompletionHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private let body: () throws -> Void

    init(_ body: @escaping () throws -> Void) { self.body = body }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .handshakeCompleted? = event as? TLSUserEvent else { return }
        do {
            try self.body()
            context.pipeline.syncOperations.removeHandler(self, promise: nil)
        } catch {
            context.close(promise: nil)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }
}
