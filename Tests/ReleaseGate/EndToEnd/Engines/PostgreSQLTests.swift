import HoldfastAPI
import HoldfastCommand
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Clusters whose state is in a real PostgreSQL.
    @Suite("PostgreSQL", .timeLimit(.minutes(10)))
    struct PostgreSQLTests {
        private static let tableCount =
            "SELECT count(*) FROM pg_tables WHERE tablename LIKE 'holdfast%'"

        @Test("Each problem fails init with its own message, and creates no table (V8)")
        func failedInit() throws {
            try Cluster.run(.init(size: 1, postgresql: .init(hasStandby: true))) { cluster in
                let (database, host) = (try #require(cluster.postgresql), cluster.hosts[0])
                try host.start()
                try TestFile.write("wrong-secret\n", to: cluster.scratch.path + "/wrong")
                func expectRefusal(_ message: String, engine: String = database.configuration)
                    throws
                {
                    try host.configure("engine", engine)
                    try host.restartAgent()
                    let output =
                        try cluster.expectCommand("holdfast init test", status: 78, prints: message)
                        + cluster.expectCommand("holdfast doctor", status: 1, prints: message)
                    #expect(!output.contains("wrong-secret"))
                }
                let (good, primary) = (
                    database.configuration, "127.0.0.1:\(database.primary.port),"
                )
                for (old, new, message) in [
                    ("postgresql-password", "wrong", "password authentication failed"),
                    ("postgresql-password", "none", "cannot read"),
                    ("/ops", "/other", "does not exist"),
                    ("/ops", "/ops?colour=red", "cannot parse"),
                    ("/ops", "/ops?sslmode=require", "does not support SSL"),
                    ("/ops", "/postgres", "CREATE SCHEMA"),
                    (primary, "", "list the writable primary"),
                    (primary, "127.0.0.1:1,", "Connection refused"),
                ] {
                    try expectRefusal(message, engine: good.replacing(old, with: new))
                }
                for setting in ["fsync", "synchronous_commit"] {
                    try database.set(setting, to: "off")
                    try expectRefusal("'\(setting) = off'")
                    try database.set(setting, to: nil)
                }
                database.stop(database.servers[1])
                try expectRefusal("synchronous standbys")
                try database.start(database.servers[1])
                #expect(try database.run(Self.tableCount) == "0\n")
                try database.run("CREATE TABLE public.holdfast_rows ()")
                try expectRefusal("planted")
                try database.run("DROP TABLE public.holdfast_rows")
                try database.run(
                    "SET ROLE holdfast",
                    "CREATE UNLOGGED TABLE holdfast_heads (cluster text PRIMARY KEY, head bytea)")
                try expectRefusal("SET LOGGED")
                try database.run("ALTER TABLE holdfast.holdfast_heads SET LOGGED")
                try database.set("synchronous_standby_names", to: "")
                try cluster.expectCommand("holdfast init test", prints: "replicates asynchronously")
                try database.run("SELECT pg_promote()", at: database.servers[1])
                try cluster.expectCommand("holdfast doctor", status: 1, prints: "both writable")
            }
        }

        @Test("A server without fsync needs the word that its storage is durable (V8)")
        func durableStorage() throws {
            try Cluster.run(.init(size: 1, postgresql: .init())) { cluster in
                let (database, host) = (try #require(cluster.postgresql), cluster.hosts[0])
                try database.set("full_page_writes", to: "off")
                try host.start()
                try host.waitUntilResponding()
                try cluster.expectCommand("holdfast init test", prints: "such as ZFS")
                try database.set("fsync", to: "off")
                try cluster.expectCommand("holdfast doctor", status: 1, prints: "durable_storage")
                try host.configure(
                    "engine",
                    database.configuration.replacing("}}", with: ", durable_storage: true}}"))
                try host.restartAgent()
                try cluster.waitUntilServing()
                try cluster.expectCommand(
                    "holdfast doctor", prints: "according to 'durable_storage'")
            }
        }

        @Test("A libpq without pipelines, such as RHEL 9's, serves a cluster")
        func withoutPipelines() throws {
            try Cluster.run(.init(size: 2, postgresql: .init())) { cluster in
                let (database, directory) = (try #require(cluster.postgresql), cluster.scratch.path)
                // The copy has other names for the functions that came with version 14.
                try cluster.expectCommand(
                    "sed s/ipeline/ipelinX/g /usr/lib/*/libpq.so.5 | "
                        + "install -D -m 644 /dev/stdin \(directory)/lib/libpq.so.5")
                for host in cluster.hosts {
                    host.agentEnvironment = ["LD_LIBRARY_PATH=\(directory)/lib"]
                }
                try cluster.start()
                try database.set("log_statement", to: "all")
                try cluster.retryUntilSuccess(
                    "grep -q 'statement: BEGIN; SELECT' \(directory)/*.log")
                try database.set("log_statement", to: nil)
                try cluster.expectCommand("holdfast kv put kept 1 && holdfast doctor")
                let locked = try database.run(
                    "BEGIN", "LOCK holdfast.holdfast_heads", "SELECT pg_sleep(12)",
                    "SELECT count(*) FROM pg_locks WHERE NOT granted")
                #expect(Int(locked.filter(\.isNumber)) ?? .max <= 6)
                try cluster.waitUntilServing()
                cluster.hosts[0].kill()
                try cluster.retryUntilSuccess(
                    "holdfast kv get kept && holdfast kv put late 1 --replace", at: cluster.hosts[1]
                )
            }
        }

        @Test("Doctor warns about a server that other users can write to or pose as")
        func openServer() throws {
            try Cluster.run(.init(size: 1, postgresql: .init())) { cluster in
                let (database, host) = (try #require(cluster.postgresql), cluster.hosts[0])
                let (home, port) = (database.primary.home, database.primary.port)
                let socket =
                    "{postgresql: {url: 'postgresql://holdfast@/ops?host=\(home)&port=\(port)'}}"
                let warnings = ["without a password", "sslmode", "requirepeer"]
                func expect(_ expected: [String], _ engine: String, rule: String, mode: Int = 755)
                    throws
                {
                    try cluster.expectCommand(
                        "set -- $(stat -c '%U %g' \(host.dataPath)); chgrp $2 \(home); "
                            + "chmod \(mode) \(home); printf '%s\\n' 'local all postgres trust' '\(rule)' "
                            + "> \(home)/data/pg_hba.conf; echo m $1 holdfast > \(home)/data/pg_ident.conf"
                    )
                    try database.set("work_mem", to: nil)
                    try host.configure("engine", engine)
                    try host.restartAgent()
                    let output = try cluster.expectCommand(
                        "holdfast doctor | tr -s ' \\n' ' '", prints: "is writable")
                    #expect(warnings.filter(output.contains) == expected, "\(output)")
                }
                try host.start()
                try expect(
                    ["sslmode"], database.configuration, rule: "host all all all scram-sha-256")
                try expect(
                    Array(warnings[...1]), database.configuration, rule: "host all all all trust")
                try expect([warnings[0]], socket, rule: "local all all trust")
                try expect([], socket, rule: "local all all trust", mode: 750)
                try expect([], socket, rule: "local all all peer map=m")
                try expect(["requirepeer"], socket, rule: "local all all peer map=m", mode: 1777)
            }
        }

        @Test("Clusters share a database, and each deletes only its own data")
        func sharedDatabase() throws {
            try Cluster.run(.init(size: 2, postgresql: .init())) { cluster in
                let (database, other) = (try #require(cluster.postgresql), cluster.hosts[1])
                // Holdfast must not call a function that another user has defined.
                try database.run(
                    "CREATE FUNCTION public.unnest(bytea[]) RETURNS SETOF bytea LANGUAGE sql "
                        + "AS 'SELECT NULL::bytea'")
                try cluster.startUnjoined()
                try cluster.expectCommand("holdfast kv put mine 1")
                try cluster.expectCommand(
                    "holdfast init test", at: other, status: 78, prints: "use another name")
                try cluster.expectCommand(
                    "holdfast init test2 && ! holdfast kv get mine && holdfast leave --destroy test2",
                    at: other)
                #expect(
                    try database.run("SELECT DISTINCT cluster FROM holdfast.holdfast_rows")
                        == "test\n")
                // The voter's disk has all data, so a recovery creates the tables again.
                try database.run("DROP TABLE holdfast.holdfast_heads, holdfast.holdfast_rows")
                try cluster.retryUntilSuccess("holdfast recover --name test")
                try cluster.retryUntilSuccess("holdfast kv get mine")
            }
        }

        @Test(
            "A job runs through a read-only period and the promotion of a lagging standby (V12, V13)"
        )
        func outages() throws {
            try Cluster.runFormed(.init(size: 2, postgresql: .init(hasStandby: true))) { cluster in
                let (database, standby) = (try #require(cluster.postgresql), cluster.hosts[1])
                try cluster.apply("  web: {command: [sleep, '1000'], on_quorum_loss: kill}")
                let before = try cluster.waitUntilRunning("web")
                try database.set("synchronous_standby_names", to: "")
                database.stop(database.servers[1])
                try cluster.expectCommand("holdfast kv put unreplicated 1", at: standby)
                try database.set("default_transaction_read_only", to: "on")
                MonotonicClock.sleep(cluster.leaseSeconds * 2)
                try cluster.expectCommand(
                    "holdfast status", status: 69, prints: "still running here")
                try database.promoteStandby()
                try cluster.retryUntilSuccess("holdfast kv get unreplicated", at: standby)
                #expect(try cluster.waitUntilRunning("web").token == before.token)
                cluster.hosts[0].kill()
                try cluster.retryUntilSuccess("holdfast kv get unreplicated", at: standby)
            }
        }

        @Test(
            "Jobs and locks run through the restore of a dump, which loses nothing (V13 to V15)",
            arguments: [
                "pg_restore --clean --if-exists --single-transaction -d ops dump",
                "psql -c 'DROP SCHEMA holdfast CASCADE'; sleep 8; pg_restore -f - dump "
                    + "| sed '/^COPY .*holdfast_rows/i SELECT pg_sleep(3);' | psql -v ON_ERROR_STOP=1",
            ])
        func restoredDump(script: String) throws {
            try Cluster.runFormed(.init(size: 2, postgresql: .init())) { cluster in
                let database = try #require(cluster.postgresql)
                try cluster.checkStoreRestore {
                    try database.runPrograms("pg_dump -Fc -f dump")
                } restore: {
                    try database.runPrograms(script)
                }
            }
        }

        @Test("V1: A dump that is loaded twice is refused, and the advised restore repairs it")
        func twoHeads() throws {
            try Cluster.runFormed(.init(size: 2, postgresql: .init())) { cluster in
                let database = try #require(cluster.postgresql)
                try database.runPrograms(
                    """
                    pg_dump -Fc -f dump; psql -c 'ALTER TABLE holdfast.holdfast_heads DROP CONSTRAINT holdfast_heads_pkey'
                    pg_restore -d ops -a -t holdfast_heads dump
                    """)
                for host in cluster.hosts {
                    try cluster.retryUntilSuccess(
                        "holdfast status 2>&1 | tr -s ' \\n' ' ' | grep 'no primary key.*--single-transaction'",
                        at: host)
                }
                try database.runPrograms(
                    "pg_restore --clean --if-exists --single-transaction -d ops dump")
                try cluster.retryUntilSuccess("holdfast kv put late 1 && holdfast status")
            }
        }

        @Test("While commits wait for a standby, none counts and the connections stay few")
        func missingStandby() throws {
            try Cluster.runFormed(.init(size: 2, postgresql: .init(hasStandby: true))) { cluster in
                let database = try #require(cluster.postgresql)
                try database.set("client_min_messages", to: "error")
                // Each call that waits for this lock must give up its connection.
                let waiting = "SELECT count(*) FROM pg_locks WHERE NOT granted"
                let locked = try database.run(
                    "BEGIN", "LOCK holdfast.holdfast_heads", "SELECT pg_sleep(12)", waiting)
                #expect(Int(locked.filter(\.isNumber)) ?? .max <= 6)
                database.stop(database.servers[1])
                #expect(try cluster.shell("holdfast kv put late 1").status != 0)
                // After a restart, the primary shows the commit that its standby lacks.
                database.kill(database.primary)
                try database.start(database.primary)
                MonotonicClock.sleep(20)
                #expect(!cluster.hosts.contains { $0.isServing })
                let count = try database.run(
                    "SELECT count(*) FROM pg_stat_activity WHERE usename = 'holdfast'")
                #expect(Int(count.dropLast()) ?? .max <= 8)
                try database.start(database.servers[1])
                try cluster.waitUntilServing()
                try cluster.expectCommand("holdfast status", prints: "postgresql responds")
            }
        }

        @Test(
            "A standby warns that it cannot log in, and still takes over with its open connection")
        func changedPassword() throws {
            try Cluster.runFormed(.init(size: 2, postgresql: .init())) { cluster in
                let (database, standby) = (try #require(cluster.postgresql), cluster.hosts[1])
                try cluster.expectCommand("holdfast kv put kept 1")
                try database.run("ALTER USER holdfast PASSWORD 'second'")
                func isWarned() throws -> Bool {
                    try standby.api.send(.status).warnings.contains {
                        $0.contains("password authentication")
                    }
                }
                try MonotonicClock.wait(60, every: 0.5, until: "a warning") { try isWarned() }
                cluster.hosts[0].kill()
                try cluster.retryUntilSuccess("holdfast kv get kept", at: standby)
                try TestFile.write("second\n", to: database.passwordFile)
                try MonotonicClock.wait(60, every: 0.5, until: "the warning to end") {
                    try !isWarned()
                }
            }
        }

        @Test("Status names the cause of a failed takeover, and no wrong connection is kept")
        func wrongConnection() throws {
            try Cluster.runFormed(.init(size: 2, postgresql: .init())) { cluster in
                let (database, standby) = (try #require(cluster.postgresql), cluster.hosts[1])
                try cluster.expectCommand("holdfast kv put kept 1")
                try database.run(
                    "ALTER USER holdfast SET search_path = public",
                    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'holdfast'"
                )
                try cluster.retryUntilSuccess("holdfast status | grep 'has no data'")
                try database.run("ALTER USER holdfast RESET search_path")
                try cluster.waitUntilServing()
                try database.run("ALTER TABLE holdfast.holdfast_rows RENAME value TO other")
                cluster.hosts[0].kill()
                try standby.restartAgent()
                try cluster.retryUntilSuccess("holdfast status | grep 'cannot load'", at: standby)
                try database.run("ALTER TABLE holdfast.holdfast_rows RENAME other TO value")
                try cluster.retryUntilSuccess("holdfast kv get kept", at: standby)
            }
        }

        @Test(
            "The voter can leave or be removed although nobody serves for a while (V9)",
            arguments: [true, false])
        func slowTakeover(leaves: Bool) throws {
            try Cluster.runFormed(.init(size: 2, postgresql: .init())) { cluster in
                // A new agent refuses a removal until it knows which hosts are up.
                MonotonicClock.sleep(cluster.leaseSeconds)
                // The revocation of the invitations is the only new row, and it is refused for 8 s.
                try #require(cluster.postgresql).run(
                    "CREATE SEQUENCE public.began; GRANT ALL ON public.began TO PUBLIC",
                    """
                    CREATE FUNCTION public.refuse() RETURNS trigger LANGUAGE plpgsql AS 'DECLARE
                    now bigint := extract(epoch FROM clock_timestamp());
                    BEGIN
                    IF NOT (SELECT is_called FROM public.began) THEN PERFORM setval($$public.began$$, now); END IF;
                    IF now < (SELECT last_value + 8 FROM public.began) THEN RAISE query_canceled; END IF;
                    RETURN NULL; END'
                    """,
                    "CREATE TRIGGER refuse AFTER INSERT ON holdfast.holdfast_rows "
                        + "FOR EACH ROW EXECUTE FUNCTION public.refuse()")
                try cluster.expectCommand(
                    leaves ? "holdfast leave" : "holdfast remove h1",
                    at: cluster.hosts[leaves ? 0 : 1], prints: "invitations were revoked")
            }
        }

        @Test("A leave that loses the database during a write reports an unknown outcome")
        func unknownLeave() throws {
            try Cluster.runFormed(.init(size: 2, postgresql: .init())) { cluster in
                MonotonicClock.sleep(cluster.leaseSeconds)
                let database = try #require(cluster.postgresql)
                // Only the removal fails, which follows the revocation of the invitations. If an earlier
                // commit failed, such as one of the standby's takeover, the removal would never be sent.
                try database.run(
                    """
                    CREATE FUNCTION public.refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN
                    IF EXISTS (SELECT FROM holdfast.holdfast_rows WHERE key LIKE $$%/revocation$$)
                    THEN RAISE query_canceled; END IF;
                    RETURN NULL; END'
                    """,
                    "CREATE TRIGGER refuse AFTER UPDATE ON holdfast.holdfast_rows "
                        + "FOR EACH ROW WHEN (NEW.key = '.hosts/h1') EXECUTE FUNCTION public.refuse()"
                )
                try cluster.expectCommand(
                    "holdfast leave 2>&1; test $? = 75", at: cluster.hosts[0],
                    prints: "it may have been removed")
                try database.run("DROP FUNCTION public.refuse CASCADE")
                try cluster.retryUntilSuccess("holdfast leave", at: cluster.hosts[0])
            }
        }

        @Test("A warning of the server is shown, and a stalled commit blocks no takeover")
        func warningAndStalledCommit() throws {
            try Cluster.runFormed(.init(size: 2, postgresql: .init())) { cluster in
                let database = try #require(cluster.postgresql)
                try database.run(
                    "CREATE FUNCTION public.warn() RETURNS trigger LANGUAGE plpgsql "
                        + "AS 'BEGIN RAISE WARNING $$vacuum soon$$; RETURN NULL; END'",
                    "CREATE TRIGGER warn AFTER UPDATE ON holdfast.holdfast_heads "
                        + "FOR EACH ROW EXECUTE FUNCTION public.warn()")
                try cluster.expectCommand(
                    "holdfast kv put kept 1 && holdfast status", at: cluster.voter,
                    prints: "warns: vacuum soon")
                cluster.hosts[0].kill()
                // To the server, this session is a client that has not finished its commit.
                try cluster.expectCommand(
                    """
                    (echo "BEGIN; WITH swap AS (UPDATE holdfast_heads SET head = head RETURNING 1) TABLE swap;"
                        sleep 15) | psql -X -U holdfast -h \(database.primary.home) -p \(database.primary.port) ops &
                    sleep 8; holdfast kv put late 1; status=$?; wait; exit $status
                    """, at: cluster.hosts[1])
            }
        }

        @Test(
            "A standby shows the failed jobs of all hosts, and both warn about a database on a member"
        )
        func sameStatus() throws {
            try Cluster.runFormed(.init(size: 2, postgresql: .init())) { cluster in
                _ = try cluster.shell("holdfast run broken --require host=h1 -- false")
                for host in cluster.hosts {
                    try cluster.retryUntilSuccess(
                        "holdfast status | grep '^jobs .*1 failed'", at: host)
                    for command in ["status", "doctor"] {
                        try cluster.retryUntilSuccess(
                            "holdfast \(command) | grep 'only postgresql server seems to run on'",
                            at: host)
                    }
                }
            }
        }

        @Test("A development cluster runs its own server, which only its user can reach")
        func development() throws {
            try Cluster.run(Cluster.Options(size: 1, postgresql: nil)) { cluster in
                let port = try FreePorts.find(1)[0]
                let output = try cluster.expectCommand(
                    """
                    mkdir -m 700 'a b'; export HOLDFAST_SOCKET="$PWD/a b/dev/h2/holdfast.sock"
                    for options in '--engine postgresql --hosts 2' ''; do
                        holdfast dev --directory 'a b/dev' --base-port \(port) --term 2s $options &
                        for _ in $(seq 200); do holdfast kv put k${#options} kept >/dev/null 2>&1 && break; sleep 0.2; done
                        echo value=$(holdfast kv get k29); holdfast status; stat -c mode=%a a*/dev/postgresql
                        kill $!; wait $! || exit
                    done
                    ! pgrep -x postgres | xargs -r pwdx | grep $PWD/
                    """, prints: "postgresql responds", "mode=700")
                #expect(output.matches(of: /value=kept/).count == 2)
            }
        }
    }
}
