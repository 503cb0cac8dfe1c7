internal import Glibc
internal import HoldfastAPI
internal import HoldfastCore
internal import NIOPosix

/// Makes one cluster of the hosts, as a user would with `init` and `join`.
struct DevFormation: Sendable {
    struct Host: Sendable {
        var name: String
        var socket: String
        /// Where it listens.
        var address: String
    }

    private static let clusterName = "dev"
    private static let interval: useconds_t = 10_000

    let hosts: [Host]
    /// Whether the first host makes the cluster without asking the others for theirs.
    let isNew: Bool
    let tell: @Sendable (_ host: String, _ text: String) -> Void

    /// Works on a thread of its own until every host belongs to the cluster.
    func begin() {
        let thread = NIOThreadPool(numberOfThreads: 1)
        thread.start()
        thread.submit { _ in
            guard let member = self.firstMember() else { return }
            for host in self.hosts where host.name != member.name { self.join(host, member) }
        }
    }

    /// A host that belongs to the cluster; if there is none yet, the first one makes it.
    private func firstMember() -> Host? {
        guard let first = self.hosts.first else { return nil }
        while true {
            let states = (self.isNew ? [first] : self.hosts).map { self.isMember($0) }
            if let index = states.firstIndex(of: true) { return self.hosts[index] }
            if !states.contains(nil), self.found(first) { return first }
            usleep(Self.interval)
        }
    }

    private func found(_ host: Host) -> Bool {
        (try? APIClient(socket: host.socket).found(Self.clusterName)) != nil
    }

    private func join(_ host: Host, _ member: Host) {
        var last = ""
        while true {
            switch self.isMember(host) {
            case true?: return
            case false?:
                do {
                    let client = APIClient(socket: host.socket)
                    let invitation = try APIClient(socket: member.socket).invite()
                    let document = try client.join(invitation.invitation)
                    return self.tell(host.name, document.summary)
                } catch {
                    // The same trouble is told once.
                    if last != error.description { self.tell(host.name, error.description) }
                    last = error.description
                }
            case nil: break
            }
            usleep(Self.interval)
        }
    }

    /// `nil` while the agent does not answer.
    private func isMember(_ host: Host) -> Bool? {
        (try? APIClient(socket: host.socket).status()).map { $0.clusterID != nil }
    }
}
