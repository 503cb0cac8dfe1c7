import Dispatch
package import HoldfastEngine
package import HoldfastStoreSettings

/// A client of PostgreSQL 12 and later.
///
/// The table `holdfast_heads` has one row for each cluster, and `holdfast_rows` has the rows of all
/// clusters. Each call is one statement. The first commit of a
/// new cluster creates the tables.
package final class PostgreSQLClient: StoreClient {
    typealias Failure = PostgreSQLConnection.Failure

    /// The columns of each table, by the table's name.
    static let tables = [
        "holdfast_heads": "(cluster text PRIMARY KEY, head bytea NOT NULL)",
        "holdfast_rows":
            "(cluster text, key bytea, value bytea NOT NULL, PRIMARY KEY (cluster, key))",
    ]
    private static let undefinedTable = "42P01"

    let settings: PostgreSQLSettings
    private var knownServers: PrimaryLocator?
    private var connection: PostgreSQLConnection?
    /// A connection that has waited for a lock in vain, which is used again only if no new one can be made.
    private var spare: PostgreSQLConnection?
    /// The server that has failed or shown the wrong data.
    private var suspect: String?

    /// Creates a client, which loads libpq and connects at the first call.
    package init(_ settings: PostgreSQLSettings) { self.settings = settings }

    func servers() throws(StoreError) -> PrimaryLocator {
        if let known = self.knownServers { return known }
        let servers = try PrimaryLocator(self.settings)
        self.knownServers = servers
        return servers
    }

    package func perform(_ call: StoreCall, cluster: String, timeout: Duration) throws(StoreError)
        -> StoreResponse
    {
        let deadline = DispatchTime.now() + .microseconds(Int(timeout / .microseconds(1)))
        let servers = try self.servers()
        // After a failure, the next call looks for the primary again.
        let idle = self.connection.take().flatMap { $0.isUsable ? $0 : nil }
        let spare = self.spare.take()
        let connection: PostgreSQLConnection
        do {
            connection =
                if let idle { idle } else {
                    try servers.connect(by: deadline, avoiding: self.suspect)
                }
        } catch {
            guard let spare, spare.isUsable else { throw error.error }
            connection = spare
        }
        do {
            let response = try Self.performCreatingTables(call, cluster, connection, by: deadline)
            (self.connection, self.suspect) = (connection, nil)
            return response
        } catch {
            self.suspect = connection.name
            guard error.isLockTimeout else { throw error.error }
            self.spare = connection
            guard let blocker = Self.endStalledCommit(connection, by: deadline) else {
                throw error.error
            }
            if blocker.wasEnded { self.connection = self.spare.take() }
            throw StoreError(
                "\(error.error.reason); session \(blocker.id) locks the table holdfast_heads",
                advice: "\(error.error.advice). If that session belongs to a dead host or to "
                    + "another program, end it with 'SELECT pg_terminate_backend(\(blocker.id))'")
        }
    }

    /// Finds the oldest session that locks the heads, and ends it if it is a commit whose client has stalled.
    ///
    /// The server keeps the lock until the last message of a statement arrives. Ending a commit is
    /// always safe, because its client repeats it (V3).
    private static func endStalledCommit(
        _ connection: PostgreSQLConnection, by deadline: DispatchTime
    )
        -> (id: String, wasEnded: Bool)?
    {
        let row = try? connection.run(
            """
            SELECT pid::text, CASE WHEN is_stalled THEN pg_catalog.pg_terminate_backend(pid)::text END \
            FROM (SELECT pid, usename = current_user AND wait_event = 'ClientRead' \
            AND query LIKE 'WITH swap AS%' AND query_start < pg_catalog.now() - interval '100 ms' AS is_stalled \
            FROM pg_catalog.pg_locks JOIN pg_catalog.pg_stat_activity USING (pid) \
            WHERE relation = 'holdfast_heads'::regclass AND datname = pg_catalog.current_database() \
            AND granted AND mode <> 'AccessShareLock' AND pg_catalog.pg_blocking_pids(pid) = '{}' \
            ORDER BY pg_catalog.age(backend_xid) DESC NULLS LAST LIMIT 1) AS oldest
            """, by: deadline
        ).first
        return row.map { (String(decoding: $0[0], as: UTF8.self), $0[1] == Array("true".utf8)) }
    }

    package func disconnect() {
        self.suspect = self.connection.take()?.name
    }

    private static func performCreatingTables(
        _ call: StoreCall, _ cluster: String, _ connection: PostgreSQLConnection,
        by deadline: DispatchTime
    ) throws(Failure) -> StoreResponse {
        do {
            return try Self.perform(call, cluster, connection, by: deadline)
        } catch {
            guard error.code == Self.undefinedTable else { throw error }
            guard case .commit(let commit) = call, commit.expected == nil else {
                guard try !Self.exists("holdfast_heads", connection, by: deadline) else {
                    throw error
                }
                return StoreResponse(head: nil)
            }
        }
        try connection.begin(by: deadline)
        _ = try Self.createTables(connection, by: deadline)
        try connection.run("COMMIT", by: deadline)
        return try Self.perform(call, cluster, connection, by: deadline)
    }

    private static func exists(
        _ table: String, _ connection: PostgreSQLConnection, by deadline: DispatchTime
    ) throws(Failure) -> Bool {
        try connection.run("SELECT pg_catalog.to_regclass($1)::text", [.text(table)], by: deadline)
            != [[[]]]
    }

    /// Creates the tables that the search path lacks, and returns their names.
    ///
    /// `IF NOT EXISTS` would require the permission to create even a table that exists.
    static func createTables(_ connection: PostgreSQLConnection, by deadline: DispatchTime)
        throws(Failure) -> [String]
    {
        var created: [String] = []
        for (name, columns) in Self.tables.sorted(by: <) {
            guard try !Self.exists(name, connection, by: deadline) else { continue }
            try connection.run("CREATE TABLE \(name) \(columns)", by: deadline)
            created.append(name)
        }
        return created
    }

    // MARK: Statements

    static func perform(
        _ call: StoreCall, _ cluster: String, _ connection: PostgreSQLConnection,
        by deadline: DispatchTime
    ) throws(Failure) -> StoreResponse {
        func write(_ statement: String, _ parameters: [PostgreSQLConnection.Parameter])
            throws(Failure)
            -> [PostgreSQLConnection.Row]
        {
            let rows = try connection.run(statement, parameters, by: deadline)
            // A canceled wait for a standby ends with success, and only a warning.
            guard connection.wasReplicationCanceled else { return rows }
            throw Failure(
                error: StoreError(
                    "PostgreSQL at \(connection.name) may not have replicated a commit",
                    advice: "check its log and its synchronous standbys"))
        }
        // V1: a dump that is loaded twice adds a second head, and then fails to add the primary key.
        func requireOneHead(among count: Int) throws(Failure) {
            guard count > 1 else { return }
            throw Failure(
                error: StoreError(
                    "the table holdfast_heads at \(connection.name) has \(count) rows for \(cluster), and no primary key",
                    advice: "restore the dump again with 'pg_restore --clean --if-exists "
                        + "--single-transaction', or drop both tables before you load it"))
        }
        switch call {
        case .trialWrite:
            // No cluster has this name. Its lock lets only one session wait for a missing standby.
            _ = try write(
                """
                DO $$ BEGIN INSERT INTO holdfast_heads VALUES (' ', ''); \
                UPDATE holdfast_heads SET head = '' WHERE cluster = ' '; \
                INSERT INTO holdfast_rows VALUES (' ', '', '') ON CONFLICT (cluster, key) DO NOTHING; \
                DELETE FROM holdfast_rows WHERE cluster = ' '; \
                DELETE FROM holdfast_heads WHERE cluster = ' '; END $$
                """, [])
            return StoreResponse(head: nil)
        case .readHead:
            let rows = try connection.run(
                "SELECT head FROM holdfast_heads WHERE cluster = $1", [.text(cluster)], by: deadline
            )
            try requireOneHead(among: rows.count)
            return StoreResponse(head: rows.first?.first)
        case .list(let last, let limit):
            // The head has the empty key, and therefore comes first.
            let found = try connection.run(
                """
                SELECT ''::bytea, head FROM holdfast_heads WHERE cluster = $1 UNION ALL \
                (SELECT key, value FROM holdfast_rows WHERE cluster = $1 AND key > $2 \
                ORDER BY key LIMIT \(limit)) ORDER BY 1
                """, [.text(cluster), .bytes(last)], by: deadline)
            let rows = found.map { StoreRow(key: $0[0], value: $0[1]) }
            try requireOneHead(among: rows.prefix { $0.key.isEmpty }.count)
            let head = rows.first.flatMap { $0.key.isEmpty ? $0.value : nil }
            return StoreResponse(head: head, rows: Array(rows.dropFirst(head == nil ? 0 : 1)))
        case .commit(let commit):
            let parameters: [PostgreSQLConnection.Parameter] = [
                .text(cluster), .bytes(commit.expected ?? []), .bytes(commit.head),
                .array(commit.puts.map(\.key)), .array(commit.puts.map(\.value)),
                .array(commit.deletes),
            ]
            let swapped = try write(Self.statement(for: commit), parameters)
            // The statement's snapshot may be older than the head that made it fail.
            guard !swapped.isEmpty else {
                return try Self.perform(.readHead, cluster, connection, by: deadline)
            }
            var response = StoreResponse(head: commit.head.isEmpty ? nil : commit.head)
            response.warning = connection.warning
            return response
        }
    }

    /// Returns the statement of a commit, which returns a row if it has swapped the head.
    ///
    /// A repeated commit is applied again. After a restart, the server shows a commit that no
    /// standby has, and only another write waits for the standbys. Functions have their schema,
    /// because other users may define closer matches in `public`.
    private static func statement(for commit: StoreCommit) -> String {
        let swap =
            if commit.head.isEmpty {
                "DELETE FROM holdfast_heads WHERE cluster = $1 AND head = $2"
            } else if commit.expected == nil {
                "INSERT INTO holdfast_heads AS old VALUES ($1, $3) "
                    + "ON CONFLICT (cluster) DO UPDATE SET head = $3 WHERE old.head = $3"
            } else {
                "UPDATE holdfast_heads SET head = $3 WHERE cluster = $1 AND head IN ($2, $3) "
                    + "AND (SELECT pg_catalog.count(*) FROM holdfast_heads WHERE cluster = $1) = 1"
            }
        var text = "WITH swap AS (\(swap) RETURNING 1)"
        if !commit.puts.isEmpty {
            text += """
                , put AS (INSERT INTO holdfast_rows SELECT $1, \
                pg_catalog.unnest($4), pg_catalog.unnest($5) FROM swap \
                ON CONFLICT (cluster, key) DO UPDATE SET value = excluded.value)
                """
        }
        if !commit.deletes.isEmpty || commit.deletesAllRows {
            let keys = commit.deletesAllRows ? "" : " AND key = ANY ($6)"
            text += ", deletion AS (DELETE FROM holdfast_rows USING swap WHERE cluster = $1\(keys))"
        }
        return text + " TABLE swap"
    }
}
