import Foundation

/// A PostgreSQL server with default settings on the loopback interface.
final class PostgreSQLServer {
    private static let programs = "/usr/lib/postgresql/15/bin"

    let url: String
    private let directory: String
    private let process: SpawnedProcess

    /// Creates a database, and waits until it accepts connections.
    init(_ directory: String) throws {
        let port = try PortAllocator.allocate(1)[0]
        (self.url, self.directory) = ("postgresql://postgres@127.0.0.1:\(port)/postgres", directory)
        let user = getuid() == 0 ? "--reuid=postgres --regid=postgres --clear-groups" : ""
        let script = """
            install -d \(getuid() == 0 ? "-o postgres" : "") \(directory); cd \(directory)
            setpriv \(user) \(Self.programs)/initdb -D data -U postgres -A trust --no-locale
            exec setpriv \(user) --pdeathsig QUIT \(Self.programs)/postgres -D data -k '' -p \(port)
            """
        self.process = try SpawnedProcess(["/bin/sh", "-ec", script], output: directory + ".log")
        try BenchmarkClock.wait(60, until: "PostgreSQL accepts connections") {
            (try? self.query("CREATE TABLE bare AS SELECT 0 AS number")) != nil
        }
    }

    func stop() { self.process.terminate(within: 10) }

    /// The number of transactions that wrote, and the sizes of the log and of Holdfast's tables.
    var usage: (commits: Double, logBytes: Double, tableBytes: Double) {
        get throws {
            let numbers = try self.query(
                "SELECT txid_current(), pg_current_wal_lsn() - '0/0', "
                    + "pg_total_relation_size('holdfast_heads') + pg_total_relation_size('holdfast_rows')"
            ).split { !$0.isNumber }.compactMap { Double($0) }
            guard numbers.count == 3 else { throw BenchmarkError("cannot read the tables' sizes") }
            return (numbers[0], numbers[1], numbers[2])
        }
    }

    /// Returns the mean time of an `UPDATE` of one row, in seconds.
    func updateLatency() throws -> Double {
        let script = self.directory + ".sql"
        try BenchmarkExecutables.write("UPDATE bare SET number = number + 1\n", to: script)
        let output = try self.run("pgbench", "-n", "-M", "extended", "-t", "500", "-f", script)
        guard let match = output.firstMatch(of: /latency average = ([0-9.]+) ms/),
            let milliseconds = Double(match.1)
        else { throw BenchmarkError("pgbench printed no latency: \(output)") }
        return milliseconds / 1000
    }

    private func query(_ statement: String) throws -> String {
        try self.run("psql", "-XAt", "-c", statement)
    }

    private func run(_ program: String, _ arguments: String...) throws -> String {
        let output = self.directory + ".output"
        unlink(output)
        let status = try SpawnedProcess.run(
            ["\(Self.programs)/\(program)"] + arguments + [self.url], output: output)
        guard status == 0 else { throw BenchmarkError("\(program) failed; see \(output)") }
        return try String(contentsOfFile: output, encoding: .utf8)
    }
}
