@testable import ClusterHarness

extension PostgreSQLServers {
    /// Starts one server with its default sizes, and waits until it accepts connections.
    convenience init(_ directory: String) throws {
        try self.init(Options(hasDefaultSizes: true), in: ScratchDirectory(creating: directory))
        try self.create()
        try self.run("SET ROLE holdfast", "CREATE TABLE bare AS SELECT 0 AS number")
    }

    /// The number of transactions that wrote, and the sizes of the log and of Holdfast's tables.
    var usage: (commits: Double, logBytes: Double, tableBytes: Double) {
        get throws {
            let numbers = try self.run(
                "SELECT txid_current(), pg_current_wal_lsn() - '0/0', "
                    + "pg_total_relation_size('holdfast.holdfast_heads') + pg_total_relation_size('holdfast.holdfast_rows')"
            ).split { !$0.isNumber }.compactMap { Double($0) }
            guard numbers.count == 3 else { throw BenchmarkError("cannot read the tables' sizes") }
            return (numbers[0], numbers[1], numbers[2])
        }
    }

    /// Returns the mean time of an `UPDATE` of one row, in seconds.
    func updateLatency() throws -> Double {
        let output = try self.runPrograms(
            "echo 'UPDATE bare SET number = number + 1' | PGPASSWORD=\(Self.password) pgbench -n -M extended -t 500 -f - \(self.url)"
        )
        guard let match = output.firstMatch(of: /latency average = ([0-9.]+) ms/),
            let milliseconds = Double(match.1)
        else { throw BenchmarkError("pgbench printed no latency: \(output)") }
        return milliseconds / 1000
    }
}
