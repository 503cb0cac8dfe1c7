import Glibc

/// A real PostgreSQL primary that one test runs on this machine, optionally with a standby.
///
/// The user `holdfast` owns a schema in the database `ops`, has no other privilege, and logs in with a
/// password.
final class PostgreSQLServers {
    struct Options {
        /// Whether a second server is a synchronous standby.
        var hasStandby = false
        /// Whether the hosts connect through PgBouncer in transaction mode.
        var hasPooler = false
        /// Whether the buffers and the log have their default sizes, instead of small ones.
        var hasDefaultSizes = false

        /// One server if `HOLDFAST_TEST_ENGINE` is `postgresql`, and otherwise `nil`.
        static var fromEnvironment: Options? {
            getenv("HOLDFAST_TEST_ENGINE").map { String(cString: $0) } == "postgresql"
                ? Options(hasPooler: true) : nil
        }

        var names: [String] { self.hasStandby ? ["p1", "p2"] : ["p1"] }
    }

    final class Server {
        let name: String
        let namespace: NetworkNamespace?
        let port: UInt16
        let disk: StallingDisk?
        /// The directory with the data directory and the Unix socket.
        let home: String
        fileprivate(set) var process: ChildProcess?

        fileprivate init(
            _ name: String, _ namespace: NetworkNamespace?, hasDisk: Bool,
            in scratch: ScratchDirectory
        ) throws {
            (self.name, self.namespace, self.port) = (name, namespace, try FreePorts.find(1)[0])
            self.disk = hasDisk ? try StallingDisk(name, megabytes: 200, in: scratch) : nil
            self.home = (self.disk?.path ?? scratch.path) + "/postgresql-" + name
        }

        var host: String { self.namespace?.address ?? "127.0.0.1" }
    }

    static let password = "correct-horse-battery"
    private static let programs = "/usr/lib/postgresql/15/bin"
    private static let asOwner = "/usr/bin/setpriv --reuid=postgres --regid=postgres --clear-groups"

    let options: Options
    /// The servers, of which the first is the primary.
    private(set) var servers: [Server]
    /// The URL for the hosts, which does not change with a promotion.
    let url: String
    var passwordFile: String { self.scratch.path + "/postgresql-password" }
    private let poolerPort: UInt16
    private var pooler: ChildProcess?
    private let scratch: ScratchDirectory

    /// Prepares the servers, each in the namespace with its index, if any.
    init(
        _ options: Options, in scratch: ScratchDirectory, namespaces: [NetworkNamespace] = [],
        hasStallingDisks: Bool = false
    ) throws {
        guard TestFile.exists(Self.programs) else { throw HarnessError("install postgresql-15") }
        (self.options, self.scratch, self.poolerPort) = (options, scratch, try FreePorts.find(1)[0])
        self.servers = try options.names.enumerated().map { index, name in
            try Server(
                name, namespaces.dropFirst(index).first, hasDisk: hasStallingDisks, in: scratch)
        }
        let addresses =
            options.hasPooler
            ? ["\(self.servers[0].host):\(self.poolerPort)"]
            : self.servers.map { "\($0.host):\($0.port)" }
        let query = namespaces.isEmpty ? "" : "?sslmode=prefer"
        self.url = "postgresql://holdfast@\(addresses.joined(separator: ","))/ops" + query
    }

    var primary: Server { self.servers[0] }

    /// The value of `engine` for a host configuration.
    var configuration: String {
        "{postgresql: {url: '\(self.url)', password_file: \(self.passwordFile)}}"
    }

    // MARK: - Starting and stopping

    func create() throws {
        let (home, standbys) = (self.primary.home, self.options.hasStandby ? "*" : "")
        let (buffers, log, maxLog) = self.options.hasDefaultSizes ? (128, 16, 1024) : (16, 1, 16)
        try TestFile.write(Self.password + "\n", to: self.passwordFile)
        try self.shell(
            """
            for home in \(self.servers.map(\.home).joined(separator: " ")); do install -d -o postgres $home; done
            \(Self.asOwner) \(Self.programs)/initdb -N -D \(home)/data --no-locale --wal-segsize=\(log) -A trust
            printf '%s\\n' 'local all all trust' 'local replication all trust' \\
                'host all all all scram-sha-256' 'host replication all all trust' > \(home)/data/pg_hba.conf
            printf '%s\\n' "synchronous_standby_names = '\(standbys)'" 'shared_buffers = \(buffers)MB' \\
                'dynamic_shared_memory_type = mmap' 'wal_keep_size = 16MB' 'max_wal_size = \(maxLog)MB' \\
                'wal_retrieve_retry_interval = 200ms' 'wal_receiver_timeout = 3s' \\
                'wal_receiver_status_interval = 1s' >> \(home)/data/postgresql.conf
            """)
        try self.start(self.primary)
        try self.rebuildStandby()
        try self.run(
            "CREATE USER holdfast PASSWORD '\(Self.password)'", "CREATE DATABASE ops",
            in: "postgres")
        try self.run("CREATE SCHEMA AUTHORIZATION holdfast")
        guard self.options.hasPooler else { return }
        try TestFile.write("\"holdfast\" \"\(Self.password)\"\n", to: home + "/users")
        try TestFile.write(
            """
            [databases]
            ops = host=\(home) port=\(self.primary.port)
            [pgbouncer]
            listen_addr = \(self.primary.host)
            listen_port = \(self.poolerPort)
            unix_socket_dir = \(home)
            auth_type = scram-sha-256
            auth_file = \(home)/users
            pool_mode = transaction
            server_round_robin = 1

            """, to: home + "/pgbouncer.ini")
        self.pooler = try self.spawn("/usr/sbin/pgbouncer \(home)/pgbouncer.ini", on: self.primary)
        try MonotonicClock.wait(30, until: "PgBouncer to listen") {
            TestFile.exists("\(home)/.s.PGSQL.\(self.poolerPort)")
        }
    }

    /// Starts a server unless it runs, and waits until it accepts connections.
    func start(_ server: Server) throws {
        try MonotonicClock.wait(90, every: 0.1, until: "\(server.name) to serve") {
            // A server refuses to start until the processes of its predecessor have exited.
            if server.process?.isAlive != true {
                server.process = try self.spawn(
                    "\(Self.programs)/postgres -D \(server.home)/data -k \(server.home) "
                        + "-h \(server.host) -p \(server.port)", on: server)
            }
            return (try? self.run("SELECT", in: "postgres", at: server)) != nil
        }
    }

    /// Shuts a server down cleanly.
    func stop(_ server: Server) {
        server.process?.signal(SIGINT)
        if server.process?.waitForExit(20) == nil { self.kill(server) }
    }

    /// Kills all processes of a server with SIGKILL.
    func kill(_ server: Server) {
        guard let process = server.process, process.isAlive else { return }
        process.signal(SIGSTOP)
        _ = try? self.shell("pkill -KILL -P \(process.processID)")
        process.kill()
    }

    /// Kills the primary, promotes the standby, and makes the old primary its standby.
    func promoteStandby() throws {
        self.kill(self.primary)
        self.servers.reverse()
        try self.start(self.primary)
        try self.run("SELECT pg_promote()")
        try self.rebuildStandby()
    }

    private func rebuildStandby() throws {
        guard self.options.hasStandby else { return }
        let (primary, data) = (self.primary, self.servers[1].home + "/data")
        try self.shell(
            """
            rm -rf \(data)
            \(Self.asOwner) pg_basebackup -N -c fast -h \(primary.home) -p \(primary.port) -D \(data)
            echo "primary_conninfo = 'host=\(primary.host) port=\(primary.port)'" > \(data)/postgresql.auto.conf
            \(Self.asOwner) touch \(data)/standby.signal
            """)
        try self.start(self.servers[1])
    }

    func destroy() {
        self.pooler?.kill()
        for server in self.servers {
            server.disk?.resume()
            // Unlike SIGKILL, this signal lets the server remove its shared memory.
            server.process?.signal(SIGQUIT)
            if server.process?.waitForExit(10) == nil { self.kill(server) }
            server.disk?.remove()
        }
    }

    // MARK: - Administration

    /// Runs statements as the superuser, by default on the primary, and returns their output.
    @discardableResult
    func run(_ statements: String..., in database: String = "ops", at server: Server? = nil) throws
        -> String
    {
        let server = server ?? self.primary
        let commands = statements.map { "-c '\($0.replacing("'", with: "'\\''"))'" }
        return try self.shell(
            "\(Self.programs)/psql -XqAt -v ON_ERROR_STOP=1 -U postgres -h \(server.home) "
                + "-p \(server.port) -d \(database) " + commands.joined(separator: " "))
    }

    /// Runs a script in which PostgreSQL's programs connect to the primary as the superuser.
    @discardableResult
    func runPrograms(_ script: String) throws -> String {
        let home = self.primary.home
        return try self.shell(
            "cd \(home); export PATH=\(Self.programs):$PATH PGHOST=\(home) PGPORT=\(self.primary.port) "
                + "PGUSER=postgres PGDATABASE=ops; \(script)")
    }

    /// Changes a setting of the primary, or resets it if `value` is `nil`.
    func set(_ name: String, to value: String?) throws {
        let change = value.map { "SET \(name) = '\($0)'" } ?? "RESET \(name)"
        let loaded = try self.run("SELECT pg_conf_load_time()")
        try self.run("ALTER SYSTEM " + change, "SELECT pg_reload_conf()")
        try MonotonicClock.wait(30, until: "the primary to reload its settings") {
            try self.run("SELECT pg_conf_load_time()") != loaded
        }
    }

    /// Makes each commit of Holdfast keep its lock for longer, as on a slow disk.
    func delayCommits(bySeconds delay: Double) throws {
        try self.run(
            """
            CREATE OR REPLACE FUNCTION public.delay() RETURNS trigger LANGUAGE plpgsql \
            AS 'BEGIN PERFORM pg_sleep(\(delay)); RETURN NULL; END'
            """,
            """
            CREATE OR REPLACE TRIGGER delay AFTER UPDATE ON holdfast.holdfast_heads \
            FOR EACH ROW EXECUTE FUNCTION public.delay()
            """)
    }

    private func spawn(_ command: String, on server: Server) throws -> ChildProcess {
        try ChildProcess(
            (server.namespace?.commandPrefix ?? [])
                + "\(Self.asOwner) \(command)".split(separator: " ").map(String.init),
            output: "\(self.scratch.path)/postgresql-\(server.name).log")
    }

    @discardableResult
    private func shell(_ script: String) throws -> String {
        let log = self.scratch.path + "/psql.\(UInt64.random(in: 0...UInt64.max))"
        defer { unlink(log) }
        let process = try ChildProcess(["/bin/sh", "-ec", "cd /\n\(script)"], output: log)
        guard process.waitForExit(90) == .exited(0) else {
            throw HarnessError("'\(script)' failed: \(TestFile.read(log))")
        }
        return TestFile.read(log)
    }
}
