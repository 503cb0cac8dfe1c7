import Glibc

/// A three-member etcd cluster on the loopback interface.
///
/// Like Holdfast's hosts, the members use TLS between them and sync every commit.
final class EtcdCluster {
    private let members: [SpawnedProcess]
    private let ports: [UInt16]
    private let etcdctl: String

    /// Starts the `etcd` that is in `PATH`, calls `body` when it has a leader, and then stops it.
    static func run(_ directory: String, _ body: (EtcdCluster) throws -> Void) throws {
        let cluster = try EtcdCluster(directory)
        defer { for member in cluster.members { member.terminate(within: 5) } }
        try BenchmarkClock.wait(30, until: "etcd has a leader") { (try? cluster.service()) != nil }
        try body(cluster)
    }

    private init(_ directory: String) throws(BenchmarkError) {
        guard mkdir(directory, 0o700) == 0 else { throw .system("make \(directory)") }
        let etcd = try BenchmarkExecutables.find("etcd")
        self.etcdctl = try BenchmarkExecutables.find("etcdctl")
        let ports = try PortAllocator.allocate(6)
        let peers = (0..<3).map { "e\($0)=https://127.0.0.1:\(ports[3 + $0])" }
        var members: [SpawnedProcess] = []
        for number in 0..<3 {
            let client = "http://127.0.0.1:\(ports[number])"
            let peer = "https://127.0.0.1:\(ports[3 + number])"
            members.append(
                try SpawnedProcess(
                    [
                        // The kernel kills etcd when the benchmark exits for any reason.
                        "/usr/bin/setpriv", "--pdeathsig", "KILL",
                        etcd, "--name", "e\(number)", "--data-dir", "\(directory)/e\(number)",
                        "--listen-client-urls", client, "--advertise-client-urls", client,
                        "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                        "--initial-cluster", peers.joined(separator: ","), "--peer-auto-tls",
                        "--logger", "zap", "--log-level", "error",
                    ], output: directory + "/log"))
        }
        self.members = members
        self.ports = Array(ports.prefix(3))
    }

    /// The version of the server, such as `3.5.30`.
    var version: String {
        get throws {
            String(decoding: try self.status(self.ports[0]).field(2).bytes, as: UTF8.self)
        }
    }

    /// The revision, which counts the commits, and the size of the leader's database in bytes.
    var usage: (revision: Double, bytes: Double) {
        get throws {
            let status = try self.status(self.service().ports[0])
            let header = try ProtobufMessage(bytes: status.field(1).bytes)
            return (Double(try header.field(3).integer), Double(try status.field(3).integer))
        }
    }

    /// Returns the cluster's service, with the current leader as its first member.
    func service() throws -> EtcdService {
        let leaders = try self.ports.filter { port in
            let status = try self.status(port)
            let member = try ProtobufMessage(bytes: status.field(1).bytes).field(2)
            return try member.integer == status.field(4).integer
        }
        guard leaders.count == 1 else { throw BenchmarkError("etcd has no leader") }
        return EtcdService(
            ports: leaders + self.ports.filter { $0 != leaders[0] }, etcdctl: self.etcdctl)
    }

    private func status(_ port: UInt16) throws -> ProtobufMessage {
        try GRPCConnection(port: port).call("/etcdserverpb.Maintenance/Status", ProtobufMessage())
    }
}
