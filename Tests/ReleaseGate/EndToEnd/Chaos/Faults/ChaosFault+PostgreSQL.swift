import Glibc
import HoldfastAPI

@testable import ClusterHarness

/// Chaos faults of PostgreSQL, and of the links between it and the hosts.
extension ChaosFault {
    static let postgresqlFaults = [
        Self.restartDatabase, .killDatabase, .stallConnections, .loseResponses, .fillDatabaseDisk,
        .slowCommits, .refuseConnections,
        .promoteStandby, .promoteLaggingStandby("a lagging standby", bySeconds: 3),
        .promoteLaggingStandby("a slightly lagging standby", bySeconds: 0),
        .promoteLaggingStandby("a standby and kill all agents", bySeconds: 0, killsAgents: true),
    ]

    private static func databaseFault(
        _ name: String, impact: Impact = .disruptsProcesses,
        _ inject: @escaping @Sendable (FaultContext, PostgreSQLServers) throws -> Revert
    ) -> ChaosFault {
        ChaosFault(name, impact: impact, requirements: [.postgresql], isExclusive: true) {
            context in
            guard let database = context.cluster.postgresql else {
                throw HarnessError("there is no PostgreSQL")
            }
            return try inject(context, database)
        }
    }

    private static let restartDatabase = Self.databaseFault("restart postgresql") { _, database in
        database.stop(database.primary)
        try database.start(database.primary)
        return {}
    }

    private static let killDatabase = Self.databaseFault("kill postgresql") { _, database in
        database.kill(database.primary)
        return { try database.start(database.primary) }
    }

    private static let stallConnections = Self.databaseFault("stall connections") {
        context, database in
        try context.setLinks(
            from: context.cluster.hosts.map(\.name), to: [database.primary.name], .cut)
    }

    private static let slowCommits = Self.databaseFault("slow commits", impact: .harmless) {
        context, database in
        try database.delayCommits(bySeconds: context.cluster.leaseSeconds / 6)
        return { try database.delayCommits(bySeconds: 0) }
    }

    /// Stops the voter while the other hosts can keep their connections, but cannot open any.
    private static let refuseConnections = Self.databaseFault("refuse connections") {
        context, database in
        let voter = try context.cluster.voter
        try database.run("ALTER USER holdfast CONNECTION LIMIT 0")
        let resume = context.suspend([voter.agent])
        return {
            try database.run("ALTER USER holdfast CONNECTION LIMIT -1")
            try resume()
        }
    }

    /// Ends the voter's connection, again and again, after its commit is durable on the primary.
    ///
    /// Without the standby, each commit waits at exactly that point.
    private static let loseResponses = Self.databaseFault("lose connections after commits") {
        context, database in
        let standby = database.servers[1]
        database.stop(standby)
        for function in ["pg_terminate_backend", "pg_cancel_backend", "pg_terminate_backend"] {
            try MonotonicClock.wait(30, until: "a commit to wait for the standby") {
                try database.run(
                    "SELECT \(function)(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
                    != ""
            }
        }
        return { try database.start(standby) }
    }

    private static let fillDatabaseDisk = Self.databaseFault("full postgresql") {
        context, database in
        let ballast = database.primary.home + "/ballast"
        _ = try context.cluster.shell("cat /dev/zero > \(ballast)")
        // The server stops when it needs more log files than it has recycled.
        try MonotonicClock.wait(60, until: "the primary to run out of space") {
            _ = try? database.run(
                "SELECT pg_logical_emit_message(false, '', repeat('x', 20000000))")
            return database.primary.process?.isAlive != true
        }
        try context.waitForProblem(.storeUnavailable, saying: "PostgreSQL")
        return {
            unlink(ballast)
            try database.start(database.primary)
        }
    }

    private static let promoteStandby = Self.databaseFault("promote the standby") { _, database in
        try database.promoteStandby()
        return {}
    }

    /// Promotes a standby that lacks acknowledged commits.
    ///
    /// The voter repairs that by itself (V13), unless it has restarted.
    private static func promoteLaggingStandby(
        _ name: String, bySeconds lag: Double, killsAgents: Bool = false
    ) -> ChaosFault {
        Self.databaseFault(
            "promote \(name)", impact: killsAgents ? .stopsStore : .disruptsProcesses
        ) { context, database in
            try database.set("synchronous_standby_names", to: "")
            database.stop(database.servers[1])
            let cluster = context.cluster
            try cluster.retryUntilSuccess("holdfast kv put unreplicated \(lag) --replace")
            MonotonicClock.sleep(lag)
            if killsAgents {
                database.kill(database.primary)
                for host in cluster.hosts { try host.restartAgent() }
            }
            try database.promoteStandby()
            if killsAgents { try context.waitForProblem(.storeLost, saying: "lagging standby") }
            return {
                if killsAgents {
                    try cluster.retryUntilSuccess("holdfast recover --name test", at: cluster.voter)
                }
                try cluster.retryUntilSuccess("holdfast kv get unreplicated | grep -x \(lag)")
            }
        }
    }
}
