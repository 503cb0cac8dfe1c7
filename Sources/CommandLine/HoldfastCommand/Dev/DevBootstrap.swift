internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import NIOPosix
internal import Synchronization

/// Forms a cluster from the hosts of `holdfast dev`, with the same requests as `holdfast init` and
/// `holdfast join`.
final class DevBootstrap: Sendable {
    struct Host: Sendable {
        var name: String
        var socket: String
        /// The address on which the host listens for peers.
        var address: String

        var client: HoldfastClient { HoldfastClient(socket: self.socket) }
    }

    private static let clusterName = "dev"
    private static let pollIntervalMicroseconds: useconds_t = 10_000

    let hosts: [Host]
    /// Whether the hosts are new, so that the first host can create the cluster without checking
    /// for an existing one on the others.
    let isNew: Bool
    let report: @Sendable (_ host: String, _ text: String) -> Void

    private let latestObstacle = Mutex<String?>("no agent responds")

    init(
        hosts: [Host], isNew: Bool,
        report: @escaping @Sendable (_ host: String, _ text: String) -> Void
    ) {
        (self.hosts, self.isNew, self.report) = (hosts, isNew, report)
    }

    /// The latest reason why the cluster has not formed, or `nil` once it has.
    var obstacle: String? { self.latestObstacle.withLock { $0 } }

    private func record(obstacle: String?) {
        self.latestObstacle.withLock { if $0 != nil { $0 = obstacle } }
    }

    /// Starts a background thread that runs until every host has joined the cluster.
    func start() {
        let thread = NIOThreadPool(numberOfThreads: 1)
        thread.start()
        thread.submit { _ in
            guard let member = self.firstMember() else { return }
            for host in self.hosts where host.name != member.name { self.join(host, member) }
            self.record(obstacle: nil)
        }
    }

    /// Returns a host that belongs to the cluster.
    ///
    /// If there is none, first creates the cluster on the first host.
    private func firstMember() -> Host? {
        guard let first = self.hosts.first else { return nil }
        var attempt = 0
        while true {
            let states = (self.isNew ? [first] : self.hosts).map { self.isMember($0) }
            if let index = states.firstIndex(of: true) {
                // A cluster from an earlier run keeps running without the hosts that are broken.
                if !self.isNew { self.record(obstacle: nil) }
                return self.hosts[index]
            }
            if !states.contains(nil) {
                do {
                    // Unlike a failed 'init', this check leaves no event.
                    let findings = try first.client.send(.checkEngine).findings
                    if attempt < 499, let failed = findings.first(where: { $0.state == .failure }) {
                        self.record(obstacle: failed.text)
                        attempt += 1
                        usleep(Self.pollIntervalMicroseconds)
                        continue
                    }
                    try first.client.send(
                        EndpointRequest(.createCluster).with(.newClusterName, Self.clusterName))
                    return first
                } catch {
                    self.record(obstacle: "\(error.summary): \(error.why)")
                    // An external store needs a moment to start.
                    attempt += 1
                    if attempt == 500 { self.report(first.name, error.description) }
                }
            }
            usleep(Self.pollIntervalMicroseconds)
        }
    }

    private func join(_ host: Host, _ member: Host) {
        var lastError = ""
        while true {
            switch self.isMember(host) {
            case true?: return
            case false?:
                do {
                    let invitation = try member.client.send(.invite)
                    let document = try host.client.send(
                        EndpointRequest(.join).with(.invitation, text: invitation.invitation))
                    return self.report(host.name, document.summary)
                } catch {
                    self.record(obstacle: "\(host.name): \(error.summary): \(error.why)")
                    // Report a repeated error only once.
                    if lastError != error.description { self.report(host.name, error.description) }
                    lastError = error.description
                }
            case nil: break
            }
            usleep(Self.pollIntervalMicroseconds)
        }
    }

    /// Returns whether a host belongs to a cluster, or `nil` if its agent or its guard is not ready.
    private func isMember(_ host: Host) -> Bool? {
        let status = try? host.client.send(.status)
        if let status, status.containment != "no guard" { return status.clusterID != nil }
        self.record(
            obstacle: "the \(status == nil ? "agent" : "guard") of \(host.name) does not respond")
        return nil
    }
}
