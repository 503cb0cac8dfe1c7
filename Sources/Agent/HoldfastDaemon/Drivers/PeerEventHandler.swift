package import HoldfastAddresses
package import HoldfastCore
import HoldfastNode
package import HoldfastTransport
package import HoldfastTrust
import Logging
import NIOCore

/// A request from a host that is not authenticated as a peer, such as a join request.
package struct UnauthenticatedPeerRequest: Sendable {
    package var bytes: [UInt8]
    /// The remote address of the connection, if known.
    package var address: PeerAddress?
    /// The key that the host presented in the TLS handshake.
    package var key: TLSPeerPublicKey
}

/// The delegate of the peer network.
///
/// It forwards frames, logs connection events and tracks which peers reject this host.
package final class PeerEventHandler: PeerNetworkDelegate {
    private let logger: Logger
    private let notifications: Mailbox<NodeNotification>
    /// Returns the driver of the node, which is created after the network that it uses.
    private let driver: () -> NodeDriver?
    /// The peers that expect a key that this host cannot prove (M17).
    private(set) var hostsRejectingKey: Set<HostName> = []
    /// The reason for which each peer rejects this host.
    ///
    /// Each reason is logged once until the peer connects.
    private(set) var rejectionReasons: [HostName: String] = [:]
    /// The peers that have reported once that they do not know this host.
    ///
    /// The first report is ignored, because it is normal right after a join.
    private var hostsUnawareOfThisHost: Set<HostName> = []
    private var lastRejections: [HostName: NIODeadline] = [:]

    /// The peers that rejected this host in the last three seconds.
    ///
    /// They are alive, although no messages arrive from them.
    var rejectingHosts: [HostName] {
        // A disconnected peer is dialed twice a second.
        self.lastRejections.filter { $1 + .seconds(3) > .now() }.keys.sorted()
    }

    init(
        logger: Logger, notifications: Mailbox<NodeNotification>,
        driver: @escaping () -> NodeDriver?
    ) {
        (self.logger, self.notifications, self.driver) = (logger, notifications, driver)
    }

    /// Reports the end of a handshake in a later step, because it can occur within a step of the node.
    private func report(_ event: HandshakeEvent) {
        guard let driver = self.driver() else { return }
        driver.loop.assumeIsolated().execute { driver.step(.handshake(event)) }
    }

    package func didReceive(_ frame: [UInt8], from host: HostName) {
        self.driver()?.receive(frame, from: host)
    }

    package func peerUp(_ host: HostName) {
        self.rejectionReasons[host] = nil
        self.lastRejections[host] = nil
        self.hostsUnawareOfThisHost.remove(host)
        self.hostsRejectingKey.remove(host)
        self.report(.accepted(by: host))
        self.logger.info("connected", metadata: ["host": "\(host)"])
    }

    package func peerDown(_ host: HostName) {
        self.notifications.post(.disconnected(host, at: NodeDriver.now()))
        self.logger.info("disconnected", metadata: ["host": "\(host)"])
    }

    package func didRejectConnection(
        _ reason: PeerConnectionCloseReason, from address: PeerAddress?, count: UInt64
    ) {
        // Log only the 1st, 2nd, 4th, 8th and so on, so that unauthenticated hosts cannot flood the
        // log.
        guard count & (count - 1) == 0 else { return }
        self.logger.warning(
            "rejected an incoming connection",
            metadata: [
                "address": "\(address.map { "\($0)" } ?? "unknown")", "cause": "\(reason)",
                "count": "\(count)",
            ])
    }

    package func didReceiveRequest(
        _ request: [UInt8], from address: PeerAddress?, key: TLSPeerPublicKey,
        _ completion: @escaping ([UInt8]) -> Void
    ) {
        self.driver()?.handle(
            request: UnauthenticatedPeerRequest(bytes: request, address: address, key: key),
            completion)
    }

    package func describeCluster() -> [UInt8]? { self.driver()?.node.clusterSummary?.bytes }

    package func hasRetired(_ directory: Identifier128, of host: HostName) -> Bool {
        self.driver()?.node.hasRetired(directory, of: host) == true
    }

    package func didRejectHello(_ status: PeerHelloStatus, of host: HostName, cluster: [UInt8])
        -> [UInt8]?
    {
        guard let refusal = Self.refusal(status),
            case .present(let dialer) = Stored<ClusterSummary>(cluster),
            let local = self.driver()?.node.clusterSummary(for: dialer)
        else { return nil }
        self.report(.refusedDialer(refusal, host, dialer))
        return local.bytes
    }

    private static func refusal(_ status: PeerHelloStatus) -> HandshakeEvent.Refusal? {
        switch status {
        case .removed: .removed
        case .nameTaken: .nameInUse
        case .cloned: .cloned
        case .unknownSender, .unexpectedKey: .unknown
        case .accepted, .wrongVersion, .wrongReceiver, .wrongKey, .connectedToSelf: nil
        }
    }

    package func helloWasRejected(_ status: PeerHelloStatus, by host: HostName, cluster: [UInt8]?) {
        if let refusal = Self.refusal(status) {
            // A description that this release cannot read proves nothing.
            var remote: ClusterSummary?
            if case .present(let summary) = Stored<ClusterSummary>(cluster) { remote = summary }
            self.report(.refused(refusal, by: host, remote))
        }
        if ![.unexpectedKey, .wrongReceiver, .connectedToSelf].contains(status) {
            self.lastRejections[host] = .now()
        }
        if status == .unknownSender, self.hostsUnawareOfThisHost.insert(host).inserted { return }
        if status == .wrongKey { self.hostsRejectingKey.insert(host) }
        let text = Self.rejectionReason(status, about: host)
        guard self.rejectionReasons[host] != text else { return }
        self.rejectionReasons[host] = text
        self.logger.error(
            "a peer rejected this host", metadata: ["host": "\(host)", "cause": "\(text)"])
    }

    private static func rejectionReason(_ status: PeerHelloStatus, about host: HostName) -> String {
        let reach = "If \(host) has moved, run 'holdfast reach ADDRESS' with its new address"
        return switch status {
        case .connectedToSelf: "the address of \(host) points to this host. \(reach)"
        case .wrongReceiver: "a different host answers at the address of \(host). \(reach)"
        case .unexpectedKey:
            "the host at the address of \(host) has an unexpected key. \(reach). If it "
                + "has a new disk, run 'holdfast join --in-place-of \(shell: host)' there"
        default: "\(host) rejects this host: \(status)"
        }
    }
}
