/// etcd, called by gRPC on loopback ports, without TLS between client and member.
struct EtcdService: CoordinationService {
    private struct Values: ValueClient {
        let connection: GRPCConnection

        var descriptor: Int32 { self.connection.socket.descriptor }

        func startPut(_ key: String) throws {
            try self.connection.send(
                "/etcdserverpb.KV/Put",
                ProtobufMessage().with(1, bytes: key.utf8).with(2, bytes: "0123456789abcdef".utf8))
        }

        func startGet(_ key: String) throws {
            try self.connection.send(
                "/etcdserverpb.KV/Range", ProtobufMessage().with(1, bytes: key.utf8))
        }

        func receive() throws -> Bool { try self.connection.receive() }
    }

    /// A lock of etcd's lock service, whose lease is granted outside the measurement.
    private final class Lock: LockClient {
        private let connection: GRPCConnection
        private let request: ProtobufMessage
        private var ownerKey: [UInt8] = []

        init(_ key: String, port: UInt16) throws {
            self.connection = try GRPCConnection(port: port)
            let lease = try self.connection.call(
                "/etcdserverpb.Lease/LeaseGrant", ProtobufMessage().with(1, integer: 120))
            self.request = ProtobufMessage().with(1, bytes: key.utf8)
                .with(2, integer: try lease.field(2).integer)
        }

        func lock() throws {
            self.ownerKey = try self.connection.call("/v3lockpb.Lock/Lock", self.request).field(2)
                .bytes
        }

        func unlock() throws {
            try self.connection.call(
                "/v3lockpb.Lock/Unlock", ProtobufMessage().with(1, bytes: self.ownerKey))
        }
    }

    /// The client ports of the members, starting with the leader's.
    let ports: [UInt16]
    let etcdctl: String

    func valueClient(_ number: Int) throws -> any ValueClient {
        Values(connection: try GRPCConnection(port: self.ports[number % 3]))
    }

    func lockClient(_ number: Int, key: String) throws -> any LockClient {
        try Lock(key, port: self.ports[number % 3])
    }

    var readCommand: [String] { self.command("get", "key") }
    var lockCommand: [String] { self.command("lock", "command") + ["/bin/true"] }

    private func command(_ name: String, _ key: String) -> [String] {
        [self.etcdctl, "--endpoints", "127.0.0.1:\(self.ports[0])", name, key]
    }
}
