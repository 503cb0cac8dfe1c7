internal import Glibc
internal import HoldfastCore

/// The etcd or PostgreSQL server of a development cluster.
///
/// It listens only on Unix sockets in a private directory, because any writer of the store
/// can run commands as the cluster's user.
struct DevStore {
    private let engine: DevCommand.Engine
    private let executable: String

    /// Finds the server's program, or returns `nil` for the built-in engine.
    ///
    /// - Throws: `CommandFailure` with installation instructions if it is missing.
    init?(_ engine: DevCommand.Engine?) throws(CommandFailure) {
        guard let engine, engine != .builtin else { return nil }
        let (program, package) =
            engine == .etcd ? ("etcd", "etcd-server") : ("initdb", "postgresql")
        // Distributions keep the server programs of PostgreSQL out of PATH.
        let versions = (12...30).reversed().flatMap {
            ["/usr/lib/postgresql/\($0)/bin", "/usr/pgsql-\($0)/bin"]
        }
        guard let executable = Self.find(program, orIn: versions) else {
            throw CommandFailure(
                summary: "cannot start \(engine)", why: "there is no program '\(program)' in PATH",
                next: "install it, on Debian with 'apt install \(package)', or use the built-in "
                    + "engine, which needs nothing", exitStatus: .unavailable)
        }
        (self.engine, self.executable) = (engine, executable)
    }

    /// Returns the value of `engine` for the hosts of the cluster in `directory`.
    static func configuration(of engine: DevCommand.Engine?, in directory: String) -> String? {
        switch engine {
        case nil, .builtin: nil
        case .etcd:
            "{etcd: {endpoints: ['unix://\(directory.replacing("'", with: "''"))/etcd/client:0']}}"
        case .postgresql:
            "{postgresql: {url: 'postgresql://holdfast@"
                + "\(PercentEncoding.encode(directory + "/postgresql")):5432/postgres'}}"
        }
    }

    /// Creates the server's directory, and returns the process to start.
    ///
    /// - Throws: `CommandFailure` if the directory cannot be created.
    func program(in directory: String) throws(CommandFailure) -> DevProcessSpec {
        let home = directory + "/\(self.engine)"
        guard mkdir(home, 0o700) == 0 || errno == EEXIST && chmod(home, 0o700) == 0 else {
            throw .system(
                "cannot create \(home)", next: "use another --directory", exitStatus: .cannotCreate)
        }
        let script = self.engine == .etcd ? Self.etcdScript : Self.postgresqlScript
        // The server must not outlive a 'holdfast dev' that is killed.
        let launcher = Self.find("setpriv") == nil ? "" : "setpriv --pdeathsig TERM"
        return DevProcessSpec(
            host: "\(self.engine)", role: .store, executable: "/bin/sh",
            arguments: [
                "-ec", "cd \"$0\"; launch='\(launcher)'\n" + script, home, self.executable,
            ],
            logPath: home + "/\(self.engine).log")
    }

    /// The script that runs etcd, whose path is `$1`.
    ///
    /// etcd takes only HOST:PORT after the scheme, and binds that name in its directory. It fails on
    /// a socket that it left behind when it was killed.
    private static let etcdScript = """
        rm -f client:0 peer:0
        exec $launch "$1" --data-dir=data --name=dev --auto-compaction-retention=1h \\
            --listen-client-urls=unix://client:0 --advertise-client-urls=unix://client:0 \\
            --listen-peer-urls=unix://peer:0 --initial-advertise-peer-urls=unix://peer:0 \\
            --initial-cluster=dev=unix://peer:0
        """

    /// The script that creates a database with `initdb`, whose path is `$1`, and runs its server.
    ///
    /// PostgreSQL refuses to run as root. Its user may need a capability to reach the directory.
    private static let postgresqlScript = """
        if [ "$(id -u)" = 0 ]; then
            user=$(id -un postgres 2>/dev/null || echo nobody)
            chown $user .
            launch="$launch --reuid=$user --regid=$(id -g $user) --clear-groups"
            $launch test -w "$0" || launch="$launch --inh-caps=+dac_override --ambient-caps=+dac_override"
        fi
        if [ ! -d data ]; then
            rm -rf new
            $launch "$1" --pgdata=new --username=holdfast --auth=trust --no-locale
            mv new data
        fi
        exec $launch "$(dirname "$(readlink -f "$1")")/postgres" -D data -h '' -p 5432 -k "\\"$0\\""
        """

    private static func find(_ name: String, orIn others: [String] = []) -> String? {
        let path = getenv("PATH").map { String(cString: $0) } ?? ""
        return (path.split(separator: ":").map(String.init) + others).lazy
            .filter { $0.hasPrefix("/") }.map { "\($0)/\(name)" }.first { access($0, X_OK) == 0 }
    }
}
