import Glibc

/// The private file systems of one test host, in which a test can add users and install files.
///
/// Changes to /etc, /opt, /root, /var/cache and /var/lib go to memory. /run, /home and Podman's image store
/// begin empty. /srv/shared is the same directory on all hosts.
final class TestMachine {
    /// The process that keeps the namespaces alive.
    private let holder: ChildProcess

    private static let script = """
        mount -t tmpfs -o mode=755 tmpfs /run
        for path in /etc /opt /root /var/cache /var/lib; do
            mkdir -p /run/.layers$path/upper /run/.layers$path/work
            mount -t overlay overlay $path \
                -o lowerdir=$path,upperdir=/run/.layers$path/upper,workdir=/run/.layers$path/work
        done
        mkdir -p /var/lib/containers
        for path in /home /srv /var/lib/containers /dev/net; do
            mount -t tmpfs -o mode=755 tmpfs $path
        done
        mount -t tmpfs tmpfs /dev/shm
        mknod -m 666 /dev/net/tun c 10 200
        mkdir /srv/shared
        mount --bind "$1" /srv/shared
        echo ready
        exec sleep 3600
        """

    /// Creates the file systems inside the network namespace of `host`.
    init(for host: TestHost, sharing directory: String) throws {
        let log = host.directory + "/machine.log"
        let holder = try ChildProcess(
            host.commandPrefix(for: nil) + [
                "/usr/bin/unshare", "--mount", "--ipc", "sh", "-ec", "umask 022\n" + Self.script,
                "sh", directory,
            ], output: log)
        try MonotonicClock.wait(20, until: "the file systems of \(host.name)") {
            guard holder.isAlive else { throw HarnessError(TestFile.read(log)) }
            return TestFile.read(log).hasSuffix("ready\n")
        }
        self.holder = holder
    }

    /// The command prefix that runs a command on this machine.
    var commandPrefix: [String] {
        [
            "/usr/bin/nsenter", "--target=\(self.holder.processID)", "--mount", "--ipc", "--net",
            "--",
        ]
    }
}

extension Cluster {
    /// Runs `body` with three hosts in the packaged layout, each with its own network and files.
    ///
    /// Root runs the script `setup` on each host before the cluster starts. In it, `$examples` is
    /// the directory of the examples.
    static func runOnMachines(setup: String, _ body: (Cluster) throws -> Void) throws {
        // The copy must exist before the machines overlay it.
        let examples = TestPrograms.examples
        try Self.run(.init(users: .packaged, isNetworked: true)) { cluster in
            let shared = cluster.scratch.path + "/shared"
            guard mkdir(shared, 0o755) == 0, chmod(shared, 0o755) == 0 else {
                throw HarnessError("cannot create \(shared)")
            }
            for host in cluster.hosts {
                host.machine = try TestMachine(for: host, sharing: shared)
                let result = try cluster.shell(
                    "set -e; umask 022; examples=\(examples)\n" + setup, at: host)
                guard result.status == 0 else { throw HarnessError(result.output) }
            }
            try cluster.start()
            try body(cluster)
        }
    }
}
