import Glibc
import HoldfastAPI

@testable import ClusterHarness

/// Measures the keys of a stored template: the cost of a start and of a connection, and what remains of them.
enum TemplateKeyBenchmark {
    /// A server that returns each client's byte, and exits after an `x`.
    private static let workerSource = """
        #include <arpa/inet.h>
        #include <stdio.h>
        #include <stdlib.h>
        #include <unistd.h>
        int main(void) {
            struct sockaddr_in address = {AF_INET, htons(atoi(getenv("PORT"))), {htonl(INADDR_LOOPBACK)}};
            int server = socket(AF_INET, SOCK_STREAM, 0), yes = 1;
            setsockopt(server, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
            if (bind(server, (struct sockaddr *)&address, sizeof address) || listen(server, 16)) return 1;
            puts("listening");
            for (char byte = 0; byte != 'x';) {
                int client = accept(server, 0, 0);
                if (read(client, &byte, 1) == 1 && write(client, &byte, 1) != 1) return 1;
                close(client);
            }
        }

        """

    private static func applyTemplates(_ cluster: BenchmarkCluster) throws -> String {
        let worker = cluster.directory + "/worker"
        try BenchmarkExecutables.write(Self.workerSource, to: worker + ".c")
        let compile = [try BenchmarkExecutables.find("clang"), "-O", "-o", worker, worker + ".c"]
        guard try ChildProcess.run(compile, output: worker + ".log") == .exited(0) else {
            throw BenchmarkError("cannot compile \(worker).c")
        }
        let fields = "command: [\(worker)], max_instances: 5000, port: {}"
        try cluster.apply(
            "jobs: {key@: {\(fields)}, local@: {\(fields), hosts: {require: {host: \(cluster.hosts[0].name)}}}}"
        )
        return worker
    }

    private static func ask(_ connection: BufferedSocket, _ request: Character) throws {
        try connection.send(Array(request.utf8))
        try connection.receive()
    }

    private static func ask(_ key: String, _ request: Character, at socket: String) throws {
        let connection = try BufferedSocket(
            unixSocket: JobSocketDirectory(beside: socket).anyJobSocketPath)
        try connection.send(Array("\(key)\traw\n".utf8))
        try connection.receive()
        guard connection.unread == [0x0A] else {
            throw BenchmarkError(String(decoding: connection.unread, as: UTF8.self))
        }
        connection.consume(1)
        try Self.ask(connection, request)
    }

    /// Returns the processor time that the whole machine has used, in seconds.
    private static func busySeconds() throws -> Double {
        let ticks = try ProcessMetrics.read("/proc/stat").prefix { $0 != "\n" }
            .split(separator: " ").compactMap { Double($0) }
        return [0, 1, 2, 5, 6].reduce(0) { $0 + ticks[$1] } / Double(sysconf(Int32(_SC_CLK_TCK)))
    }

    /// Returns the processor time that each of `count` calls adds to `idle` processors, in milliseconds.
    private static func cost(of count: Int, idle: Double = 0, _ body: (Int) throws -> Void) throws
        -> Double
    {
        let (before, start) = (try Self.busySeconds(), BenchmarkClock.now())
        for index in 0..<count { try body(index) }
        return try (Self.busySeconds() - before - idle * (BenchmarkClock.now() - start)) * 1000
            / Double(count)
    }

    /// Returns the cost of starting and asking the worker without Holdfast, and of asking it again.
    private static func floor(_ worker: String) throws -> (cold: Double, warm: Double) {
        let port = try FreePorts.find(1)[0]
        func start() throws -> ChildProcess {
            let process = try ChildProcess(
                [worker], output: "/dev/null", environment: ["PORT=\(port)"])
            for _ in 0..<5000 {
                if let connection = try? BufferedSocket(port: port) {
                    try Self.ask(connection, "y")
                    return process
                }
                usleep(200)
            }
            throw BenchmarkError("the worker does not listen")
        }
        func stop(_ process: ChildProcess) throws {
            try Self.ask(BufferedSocket(port: port), "x")
            _ = process.waitForExit(5)
        }
        let cold = try Self.cost(of: 1000) { _ in try stop(start()) }
        let process = try start()
        let warm = try Self.cost(of: 5000) { _ in try Self.ask(BufferedSocket(port: port), "y") }
        try stop(process)
        return (cold, warm)
    }

    static func measureStarts(_ cluster: BenchmarkCluster, _ report: inout BenchmarkReport) throws {
        let floor = try Self.floor(Self.applyTemplates(cluster))
        let sockets = cluster.hosts.map(\.socket)
        report.add("floor: start and ask the worker", floor.cold, "ms")
        report.add("floor: ask it again", floor.warm, "ms")
        var (alive, costs) = (0, [Double]())
        for count in [10, 2000] {
            for index in alive..<count { try Self.ask("key@alive\(index)", "y", at: sockets[0]) }
            alive = count
            BenchmarkClock.sleep(5)
            // Some kernels keep scanning the memory of all processes, which no start has caused.
            let idle = try Self.cost(of: 1) { _ in BenchmarkClock.sleep(20) } / 20_000
            report.add("\(count) keys alive: the idle machine, of one processor", idle * 100, "%")
            let cold = try Self.cost(of: 900, idle: idle) {
                try Self.ask("key@cold\(count)-\($0)", "x", at: sockets[$0 % 3])
            }
            let warm = try Self.cost(of: 6000, idle: idle) {
                try Self.ask("key@alive\($0 % 10)", "y", at: sockets[$0 % 3])
            }
            costs.append(cold)
            report.add("\(count) keys alive: cold start, processor time", cold, "ms")
            report.add("\(count) keys alive: cold start, of the floor", cold / floor.cold, "×")
            report.add("\(count) keys alive: warm connection, processor time", warm, "ms")
            report.add("\(count) keys alive: warm connection, of the floor", warm / floor.warm, "×")
        }
        report.add(
            "cold start with 2,000 keys, of that with 10", costs[1] / costs[0], "×", target: 1.3)

        // No quorum can answer while the other agents are stopped.
        try Self.ask("local@1", "y", at: sockets[0])
        let others = cluster.hosts.dropFirst().compactMap { $0.agent?.processID }
        for process in others { kill(process, SIGSTOP) }
        defer { for process in others { kill(process, SIGCONT) } }
        let (end, before) = (BenchmarkClock.now() + 0.3, BenchmarkClock.now())
        var count = 0
        while BenchmarkClock.now() < end {
            try Self.ask("local@1", "y", at: sockets[0])
            count += 1
        }
        report.add(
            "warm connections without a quorum", Double(count) / (BenchmarkClock.now() - before),
            "/s",
            atLeast: 100)
    }

    static func measureChurn(_ cluster: BenchmarkCluster, _ report: inout BenchmarkReport) throws {
        _ = try Self.applyTemplates(cluster)
        let sockets = cluster.hosts.map(\.socket)
        var (used, sizes) = (0, [[Double]]())
        for count in [20_000, 100_000] {
            let start = BenchmarkClock.now()
            try WorkerThreads.run(12) { [used] number in
                for index in stride(from: used + number, to: count, by: 12) {
                    try Self.ask("key@\(index)", "x", at: sockets[number % 3])
                }
            }
            report.add(
                "up to \(count) keys", Double(count - used) / (BenchmarkClock.now() - start), "/s")
            used = count
            // Old logs are removed, and free memory is returned to the system, once a minute.
            BenchmarkClock.sleep(190)
            sizes.append(try Self.footprint(of: cluster))
        }
        for (index, (name, unit)) in [("memory", "MB"), ("files", ""), ("database", "MB")]
            .enumerated()
        {
            report.add("after 20,000 keys: \(name)", sizes[0][index], unit)
            report.add(
                "after 100,000 keys: \(name)", sizes[1][index], unit, target: 1.2 * sizes[0][index])
        }
    }

    /// Returns the resident memory of all agents and guards, the number of their files, and the size of their databases.
    private static func footprint(of cluster: BenchmarkCluster) throws -> [Double] {
        let processes = cluster.hosts.flatMap { [$0.agent, $0.guardProcess] }.compactMap {
            $0?.processID
        }
        let listing = cluster.directory + "/files.txt"
        unlink(listing)
        _ = try ChildProcess.run(
            [try BenchmarkExecutables.find("find")] + cluster.hosts.map(\.directory),
            output: listing)
        return [
            try processes.reduce(0) { try $0 + ProcessMetrics.memoryKilobytes($1, "Rss") } / 1000,
            Double(try ProcessMetrics.read(listing).utf8.count { $0 == 0x0A }),
            try cluster.hosts.reduce(0) {
                try $0 + BenchmarkExecutables.fileMegabytes($1.directory + "/data/store.db")
            },
        ]
    }
}
