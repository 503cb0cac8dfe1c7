import Dispatch
import Glibc
package import HoldfastEngine
import HoldfastStoreSettings

/// The checks that `holdfast init` and `holdfast doctor` make (V8).
extension PostgreSQLClient {
    private static var deadline: DispatchTime { .now() + .seconds(3) }
    private static let oldestVersion = 120_000

    /// PostgreSQL does not tell its clients the size of its disk.
    package func space() -> (used: Int, quota: Int)? { nil }

    package func soleServer() -> String? {
        let expressions = ["SELECT count(*) FROM pg_stat_replication", "host(inet_server_addr())"]
        guard let servers = try? self.servers(), let host = servers.soleHost,
            let connection = try? servers.connect(by: Self.deadline, avoiding: nil),
            let found = try? Self.select(expressions, connection), found[0] == "0"
        else { return nil }
        // The URL may name a pooler, unless the server's own address is loopback or a container's.
        let unrouted = ["127.", "::1", "10.88.", "10.89."] + (17...30).map { "172.\($0)." }
        return found[1].isEmpty || unrouted.contains(where: found[1].hasPrefix) ? host : found[1]
    }

    package func objectionToNewCluster() -> StoreError? {
        (try? self.servers())?.undecidedServer.map { name in
            StoreError(
                "the certificate of \(name) would not be checked, so others could pose as the server, and thereby administer the cluster",
                advice:
                    "add 'sslmode=verify-full' to 'engine.postgresql.url', or 'sslmode=prefer' if you trust the network"
            )
        }
    }

    package func inspect(cluster: String?) -> [StoreFinding] {
        let servers: PrimaryLocator
        do {
            servers = try self.servers()
        } catch {
            return [.failure(error)]
        }
        var (writable, failures) = ([PostgreSQLConnection](), [Failure]())
        for outcome in servers.attempt(by: Self.deadline, waitsForAll: true) {
            switch outcome {
            case .success(let connection): writable.append(connection)
            case .failure(let failure): failures.append(failure)
            }
        }
        let unexpected = failures.filter { !$0.isStandby }.map(\.error)
        guard let primary = writable.first else {
            return (unexpected.isEmpty ? failures.map(\.error) : unexpected).map { .failure($0) }
        }
        let findings =
            [.passed("PostgreSQL at \(primary.name) responds, and is writable")]
            + (unexpected + self.accessRisks(servers, primary: primary.name)).map(
                StoreFinding.warning)
        do {
            return findings + (try Self.checkSolePrimary(writable))
                + (try self.checkDurability(
                    primary, hasOtherServers: servers.count > writable.count))
                + (try Self.checkTables(primary))
        } catch {
            return findings + [.failure(error.error)]
        }
    }

    private func accessRisks(_ servers: PrimaryLocator, primary: String) -> [StoreError] {
        let consequence = "and any user who can write to the tables administers the cluster"
        var risks: [StoreError] = []
        if servers.admitsAnyone(at: primary) {
            risks.append(
                StoreError(
                    "\(primary) accepts a login without a password, \(consequence)",
                    advice: "replace 'trust' in pg_hba.conf by 'scram-sha-256', and set "
                        + "'engine.postgresql.password_file'"))
        }
        if let name = servers.replaceableServer {
            risks.append(
                StoreError(
                    "any user can create the socket of \(name), and thereby pose as the server",
                    advice: "add 'requirepeer=USER' to the URL, with the server's account"))
        }
        if let name = servers.unverifiedServer {
            risks.append(
                StoreError(
                    "the certificate of \(name) is not checked, so others can pose as the server, "
                        + "and thereby administer the cluster",
                    advice: "add 'sslmode=verify-full' to the URL, or use a Unix socket"))
        }
        var status = stat()
        if let path = self.settings.passwordFile, stat(path, &status) == 0,
            status.st_mode & S_IROTH != 0
        {
            risks.append(
                StoreError(
                    "every user may read \(path), \(consequence)",
                    advice: "let only the agent's user read it"))
        }
        return risks
    }

    /// Returns the value of each expression as text, which is empty for NULL.
    private static func select(_ expressions: [String], _ connection: PostgreSQLConnection)
        throws(Failure) -> [String]
    {
        let list = expressions.map { "(\($0))::text" }.joined(separator: ", ")
        let row =
            try connection.run("SELECT \(list)", keepsSettings: true, by: Self.deadline).first ?? []
        return expressions.indices.map {
            String(decoding: row.dropFirst($0).first ?? [], as: UTF8.self)
        }
    }

    /// Checks that the writable addresses lead to one server, as those of several poolers do.
    private static func checkSolePrimary(_ writable: [PostgreSQLConnection]) throws(Failure)
        -> [StoreFinding]
    {
        let identities = try writable.map { connection throws(Failure) in
            try Self.select(["pg_postmaster_start_time()"], connection)
        }
        guard let index = identities.firstIndex(where: { $0 != identities[0] }) else { return [] }
        let error = StoreError(
            "\(writable[0].name) and \(writable[index].name) are both writable, so jobs could run twice",
            advice: "list only one primary and its standbys in 'engine.postgresql.url'")
        return [.failure(error)]
    }

    private func checkDurability(_ connection: PostgreSQLConnection, hasOtherServers: Bool)
        throws(Failure) -> [StoreFinding]
    {
        let names = [
            "fsync", "full_page_writes", "synchronous_commit", "server_version_num",
            "synchronous_standby_names", "autovacuum",
        ]
        let values = try Self.select(names.map { "current_setting('\($0)')" }, connection)
        let settings = Dictionary(uniqueKeysWithValues: zip(names, values))
        let server = "PostgreSQL at \(connection.name)"
        var findings = self.checkCrashSafety(settings, of: server)
        if settings["server_version_num"].flatMap({ Int($0) }) ?? 0 < Self.oldestVersion {
            findings.append(
                .failure(StoreError("\(server) is too old", advice: "use version 12 or later")))
        }
        let replicas = try Self.select(["SELECT count(*) FROM pg_stat_replication"], connection)
        if hasOtherServers || replicas != ["0"],
            settings["synchronous_standby_names"] == "" || settings["synchronous_commit"] == "local"
        {
            let error = StoreError(
                "\(server) replicates asynchronously, so a promotion can lose commits, and then "
                    + "needs 'holdfast recover'",
                advice: "set 'synchronous_standby_names', and 'synchronous_commit = on'")
            findings.append(.warning(error))
        }
        if settings["autovacuum"] == "off" {
            findings.append(
                .warning(
                    StoreError(
                        "\(server) has no autovacuum, so the tables grow", advice: "turn it on")))
        }
        return findings
    }

    private func checkCrashSafety(_ settings: [String: String], of server: String) -> [StoreFinding]
    {
        let loss = "so a crash can lose acknowledged commits"
        let override = "set 'engine.postgresql.durable_storage: true'"
        var findings: [StoreFinding] = []
        if settings["fsync"] == "off", !self.settings.hasDurableStorage {
            let error = StoreError(
                "\(server) has 'fsync = off', \(loss)",
                advice: "set it to 'on'. If the storage keeps commits by other means, \(override)")
            findings.append(.failure(error))
        }
        if settings["synchronous_commit"] == "off" {
            let error = StoreError(
                "\(server) has 'synchronous_commit = off', \(loss)",
                advice: "set it to 'on', at least for this user")
            findings.append(.failure(error))
        }
        if settings["full_page_writes"] == "off", !self.settings.hasDurableStorage {
            let error = StoreError(
                "\(server) has 'full_page_writes = off', which needs storage that never writes a "
                    + "part of a page, such as ZFS",
                advice: "if it has such storage, \(override). Otherwise, set it to 'on'")
            findings.append(.warning(error))
        }
        guard findings.isEmpty else { return findings }
        let source = self.settings.hasDurableStorage ? ", according to 'durable_storage'" : ""
        return [.passed("PostgreSQL keeps its commits in a crash" + source)]
    }

    /// Creates any missing tables and tries every statement, in a transaction that is rolled back.
    private static func checkTables(_ connection: PostgreSQLConnection) throws(Failure)
        -> [StoreFinding]
    {
        // After a failure, closing the connection rolls the transaction back.
        try connection.begin(by: Self.deadline)
        try connection.run("SAVEPOINT probe", by: Self.deadline)
        let created = try Self.createTables(connection, by: Self.deadline)
        let conditions = [
            "relpersistence <> 'p'",
            "relnamespace <> (SELECT oid FROM pg_namespace WHERE nspname = current_schema)",
            "relowner <> (SELECT oid FROM pg_roles WHERE rolname = current_user)",
        ]
        let tables = "oid IN ('holdfast_heads'::regclass::oid, 'holdfast_rows'::regclass::oid)"
        let found = try Self.select(
            conditions.map { "SELECT min(relname::text) FROM pg_class WHERE \(tables) AND \($0)" },
            connection)
        let (unlogged, misplaced, foreign) = (found[0], found[1], found[2])
        guard misplaced.isEmpty else {
            let error = StoreError(
                "the table \(misplaced) is not in the user's first schema, so another user may "
                    + "have planted it",
                advice: "run 'ALTER ROLE USER SET search_path = SCHEMA' with the intended schema")
            return [.failure(error)]
        }
        var creation = StoreCommit(expected: nil, head: [1])
        creation.puts = [StoreRow(key: [1], value: [1])]
        var mismatch = StoreCommit(expected: [0], head: [2])
        mismatch.deletes = [[1]]
        let calls: [StoreCall] = [
            .commit(creation), .commit(mismatch), .commit(StoreCommit(expected: [0], head: [])),
            .list(after: [], limit: 2),
        ]
        // No cluster can have this name, and no other host's check waits for it.
        let probe = "probe \(UInt64.random(in: 0...UInt64.max))"
        let responses = try calls.map { call throws(Failure) in
            try Self.perform(call, probe, connection, by: Self.deadline)
        }
        // A standby's trial write needs the right to use PL/pgSQL.
        try connection.run("DO 'BEGIN END'", by: Self.deadline)
        try connection.run("ROLLBACK TO probe", by: Self.deadline)
        // This commit changes nothing, but waits for the disk and the standbys like any other.
        try connection.run("COMMIT", by: Self.deadline)
        guard unlogged.isEmpty else {
            let error = StoreError(
                "the table \(unlogged) is unlogged, so a crash empties it",
                advice: "run 'ALTER TABLE \(unlogged) SET LOGGED'")
            return [.failure(error)]
        }
        guard responses.last == StoreResponse(head: [1], rows: creation.puts) else {
            let error = StoreError(
                "the tables at \(connection.name) do not return what was written to them",
                advice: "remove their triggers, rules and row security policies")
            return [.failure(error)]
        }
        let state = created.isEmpty ? "are writable" : "can be created"
        let risk = StoreError(
            "another user owns the table \(foreign), and thereby administers the cluster",
            advice: "unless that is intended, drop the table before you create a cluster")
        return [.passed("the tables \(state), and a commit that must fail does fail")]
            + (foreign.isEmpty ? [] : [.warning(risk)])
    }
}
