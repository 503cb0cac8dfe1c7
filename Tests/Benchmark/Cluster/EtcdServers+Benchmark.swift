@testable import ClusterHarness

extension EtcdServers {
    /// Starts three members of the `etcd` that is in `PATH`, calls `body`, and then stops them.
    ///
    /// Like Holdfast's hosts, the members use TLS between them and sync every commit.
    static func run(_ directory: String, _ body: (EtcdServers) throws -> Void) throws {
        var options = Options(
            size: 3, flags: ["--peer-auto-tls", "--logger=zap", "--log-level=error"])
        options.program = try BenchmarkExecutables.find("etcd")
        let servers = try EtcdServers(options, in: ScratchDirectory(creating: directory))
        defer { servers.destroy() }
        try servers.create()
        try body(servers)
    }

    private var ports: [UInt16] { self.members.map(\.clientPort) }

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
            ports: leaders + self.ports.filter { $0 != leaders[0] },
            etcdctl: try BenchmarkExecutables.find("etcdctl"))
    }

    private func status(_ port: UInt16) throws -> ProtobufMessage {
        try GRPCConnection(port: port).call("/etcdserverpb.Maintenance/Status", ProtobufMessage())
    }
}
