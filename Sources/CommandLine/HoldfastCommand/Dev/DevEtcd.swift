internal import Glibc
internal import HoldfastCore

/// The etcd server of a development cluster.
///
/// It listens only on Unix sockets in a private directory, because whoever can write to etcd can
/// run commands as the cluster's user.
struct DevEtcd {
    private let executable: String

    /// Finds `etcd` in PATH.
    ///
    /// - Throws: `CommandFailure` with installation instructions if it is missing.
    init() throws(CommandFailure) {
        guard let executable = Self.find("etcd") else {
            throw CommandFailure(
                summary: "cannot start etcd", why: "there is no program 'etcd' in PATH",
                next: "install it, on Debian with 'apt install etcd-server', or use the built-in "
                    + "engine, which needs nothing", exitStatus: .unavailable)
        }
        self.executable = executable
    }

    /// Returns the URL at which the hosts of the cluster in `directory` reach etcd.
    static func endpoint(in directory: String) -> String { "unix://\(directory)/etcd/client:0" }

    /// Creates the directory of etcd, and returns the process to start.
    ///
    /// - Throws: `CommandFailure` if the directory cannot be created.
    func program(in directory: String) throws(CommandFailure) -> DevProcessSpec {
        let home = directory + "/etcd"
        guard mkdir(home, 0o700) == 0 || errno == EEXIST && chmod(home, 0o700) == 0 else {
            throw .system(
                "cannot create \(home)", next: "use another --directory", exitStatus: .cannotCreate)
        }
        // etcd must not outlive a 'holdfast dev' that is killed.
        let prefix = Self.find("setpriv").map { [$0, "--pdeathsig", "TERM"] } ?? []
        // etcd takes only HOST:PORT after the scheme, and binds that name in its directory. It
        // fails on a socket that it left behind when it was killed.
        let (client, peer) = ("unix://client:0", "unix://peer:0")
        let options = [
            "data-dir=data", "listen-client-urls=\(client)", "advertise-client-urls=\(client)",
            "listen-peer-urls=\(peer)", "initial-advertise-peer-urls=\(peer)", "name=dev",
            "initial-cluster=dev=\(peer)", "auto-compaction-retention=1h",
        ]
        return DevProcessSpec(
            host: "etcd", role: .store, executable: "/bin/sh",
            arguments: ["-c", #"cd "$0" && rm -f client:0 peer:0 && exec "$@""#, home] + prefix + [
                self.executable
            ]
                + options.map { "--\($0)" }, logPath: home + "/etcd.log")
    }

    private static func find(_ name: String) -> String? {
        let path = getenv("PATH").map { String(cString: $0) } ?? ""
        return path.split(separator: ":").lazy.filter { $0.hasPrefix("/") }.map { "\($0)/\(name)" }
            .first { access($0, X_OK) == 0 }
    }
}
