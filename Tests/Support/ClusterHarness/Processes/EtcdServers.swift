import Glibc

/// A real etcd cluster that one test runs on this machine.
final class EtcdServers {
    struct Options {
        var size = 1
        /// Whether clients need TLS, a client certificate and a password.
        var isSecured = false
        /// Further command line options of each member.
        var flags: [String] = []
        var program = "/usr/bin/etcd"

        /// One member if `HOLDFAST_TEST_ENGINE` is `etcd`, and otherwise `nil`.
        static var fromEnvironment: Options? {
            getenv("HOLDFAST_TEST_ENGINE").map { String(cString: $0) } == "etcd" ? Options() : nil
        }
    }

    final class Member {
        let name: String
        let clientPort: UInt16
        let clientURL: String
        let peerURL: String
        let namespace: NetworkNamespace?
        let disk: StallingDisk?
        let dataPath: String
        fileprivate(set) var process: ChildProcess?

        fileprivate init(
            _ name: String, _ options: Options, _ namespace: NetworkNamespace?, hasDisk: Bool,
            in scratch: ScratchDirectory
        ) throws {
            let (address, ports) = (namespace?.address ?? "127.0.0.1", try FreePorts.find(2))
            self.name = name
            self.clientURL = "\(options.isSecured ? "https" : "http")://\(address):\(ports[0])"
            self.clientPort = ports[0]
            let scheme = options.flags.contains("--peer-auto-tls") ? "https" : "http"
            self.peerURL = "\(scheme)://\(address):\(ports[1])"
            self.namespace = namespace
            // etcd preallocates two logs of 64 MB.
            self.disk = hasDisk ? try StallingDisk(name, megabytes: 400, in: scratch) : nil
            self.dataPath = (self.disk?.path ?? scratch.path) + "/etcd-" + name
        }
    }

    static let password = "correct-horse-battery"

    let options: Options
    let members: [Member]
    private let scratch: ScratchDirectory

    /// Prepares the members `e1`, `e2` and so on, each in the namespace with its index, if any.
    init(
        _ options: Options, in scratch: ScratchDirectory, namespaces: [NetworkNamespace] = [],
        hasStallingDisks: Bool = false
    ) throws {
        guard TestFile.exists(options.program) else { throw HarnessError("install etcd-server") }
        self.options = options
        self.scratch = scratch
        self.members = try (0..<options.size).map { index in
            try Member(
                "e\(index + 1)", options, namespaces.isEmpty ? nil : namespaces[index],
                hasDisk: hasStallingDisks, in: scratch)
        }
        guard options.isSecured else { return }
        // With users, the gateway accepts only client certificates without a common name.
        try self.shell(
            """
            new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
            $new -subj /O=ca -keyout etcd-ca.key -out etcd-ca.pem
            for name in server client; do
                $new -subj /O=$name -CA etcd-ca.pem -CAkey etcd-ca.key -keyout etcd-$name.key \\
                    -out etcd-$name.pem -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1
            done
            echo \(Self.password) > etcd-password
            chmod 644 etcd-*
            """)
    }

    /// Returns the value of `engine` for a host configuration, with further fields of `etcd`.
    func configuration(_ fields: String...) -> String {
        let path = self.scratch.path + "/etcd-"
        let security = [
            "ca: \(path)ca.pem", "certificate: \(path)client.pem", "key: \(path)client.key",
            "user: holdfast", "password_file: \(path)password",
        ]
        let endpoints = "endpoints: [\(self.members.map(\.clientURL).joined(separator: ", "))]"
        let all = [endpoints] + (self.options.isSecured ? security : []) + fields
        return "{etcd: {\(all.joined(separator: ", "))}}"
    }

    // MARK: - Starting and stopping

    /// Starts a new cluster.
    ///
    /// A secured one lets the user `holdfast` use the keys below `/holdfast/`.
    func create() throws {
        try self.start()
        guard self.options.isSecured else { return }
        for command in [
            "user add root:root", "user add holdfast:\(Self.password)", "role add holdfast",
            "role grant-permission holdfast readwrite /holdfast/ --prefix",
            "user grant-role holdfast holdfast", "auth enable",
        ] {
            try self.control(command)
        }
    }

    /// Starts every member that is not running, and waits until each can commit.
    func start() throws {
        for member in self.members where member.process?.isAlive != true {
            let path = self.scratch.path + "/etcd-"
            let security = [
                "--cert-file=\(path)server.pem", "--key-file=\(path)server.key",
                "--trusted-ca-file=\(path)ca.pem", "--client-cert-auth",
            ]
            member.process = try ChildProcess(
                (member.namespace?.commandPrefix ?? []) + [self.options.program]
                    + self.identity(of: member)
                    + [
                        "--listen-client-urls=\(member.clientURL)",
                        "--advertise-client-urls=\(member.clientURL)",
                        "--listen-peer-urls=\(member.peerURL)",
                    ] + (self.options.isSecured ? security : []) + self.options.flags,
                output: "\(path)\(member.name).log")
        }
        for member in self.members {
            try MonotonicClock.wait(60, every: 0.1, until: "\(member.name) to serve") {
                (try? self.control("get ready", at: member)) != nil
            }
        }
    }

    private func identity(of member: Member) -> [String] {
        let peers = self.members.map { "\($0.name)=\($0.peerURL)" }.joined(separator: ",")
        return [
            "--name=\(member.name)", "--data-dir=\(member.dataPath)", "--initial-cluster=\(peers)",
            "--initial-advertise-peer-urls=\(member.peerURL)",
        ]
    }

    func kill() {
        for member in self.members {
            member.disk?.resume()
            member.process?.kill()
        }
    }

    func destroy() {
        self.kill()
        for member in self.members { member.disk?.remove() }
    }

    // MARK: - Administration

    /// Runs `etcdctl` as root against one member, by default the first, and returns its output.
    @discardableResult
    func control(_ arguments: String, at member: Member? = nil) throws -> String {
        let member = member ?? self.members[0]
        let security = "--cacert etcd-ca.pem --cert etcd-client.pem --key etcd-client.key"
        let command =
            (member.namespace?.commandPrefix ?? []) + ["etcdctl", "--endpoints", member.clientURL]
            + (self.options.isSecured ? [security, "--user root:root"] : []) + [arguments]
        return try self.shell(command.joined(separator: " "))
    }

    /// The names of all keys, sorted.
    var keys: [String] {
        get throws {
            try self.control("get --from-key '' --keys-only").split(separator: "\n")
                .filter { $0.hasPrefix("/") }.map(String.init)
        }
    }

    /// The member that is the leader, or the first one if there is none.
    var leader: Member {
        self.members.first { member in
            let status = try? self.control("--command-timeout 1s endpoint status", at: member)
            return status?.contains(", true, ") == true
        } ?? self.members[0]
    }

    func saveSnapshot() throws { try self.control("snapshot save etcd-snapshot") }

    /// Stops all members, and replaces their data with the last snapshot.
    func restoreSnapshot() throws {
        self.kill()
        for member in self.members {
            try self.shell("rm -r \(member.dataPath)")
            try self.shell(
                "etcdctl snapshot restore etcd-snapshot "
                    + self.identity(of: member).joined(separator: " "))
        }
    }

    /// Writes values until the space quota is used up.
    func exhaustQuota() throws {
        try self.shell("head -c 1000000 /dev/zero | tr '\\0' x > etcd-ballast")
        for _ in 0..<100 where try !self.control("alarm list").contains("NOSPACE") {
            _ = try? self.control("put ballast < etcd-ballast")
        }
        guard try self.control("alarm list").contains("NOSPACE") else {
            throw HarnessError("the quota of etcd is too large to fill")
        }
    }

    /// Takes the steps that Holdfast advises for a full quota.
    func freeSpace() throws {
        let fields = try self.control("get ballast --keys-only -w fields")
        let revision = fields.firstMatch(of: /"Revision" : (\d+)/)?.1 ?? ""
        try self.control("compact --physical \(revision)")
        for member in self.members { try self.control("--command-timeout 30s defrag", at: member) }
        try self.control("alarm disarm")
    }

    @discardableResult
    private func shell(_ script: String) throws -> String {
        let log = self.scratch.path + "/etcdctl.\(UInt64.random(in: 0...UInt64.max))"
        defer { unlink(log) }
        let process = try ChildProcess(
            ["/bin/sh", "-ec", "cd \(self.scratch.path)\n\(script)"], output: log)
        guard process.waitForExit(60) == .exited(0) else {
            throw HarnessError("'\(script)' failed: \(TestFile.read(log))")
        }
        return TestFile.read(log)
    }
}
