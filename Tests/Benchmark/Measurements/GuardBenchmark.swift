import Glibc
import HoldfastCore
import HoldfastGuardClient
import HoldfastGuardCore
import HoldfastLinux

@testable import ClusterHarness

/// Measures the guard's share of launching and reaping a job.
///
/// The guard runs alone, and the benchmark acts as its agent.
final class GuardBenchmark {
    private static let launchCount = 1000
    private static let exitCount = 200

    let process: ChildProcess
    let connection: GuardConnection
    private var processIDs: [Token: pid_t] = [:]
    private var sequence: UInt64 = 0

    static func measure(
        _ directory: String, _ baselines: Baselines, _ report: inout BenchmarkReport
    ) throws {
        let benchmark = try GuardBenchmark(directory, part: "guard")
        defer { benchmark.process.terminate(within: 20) }
        try benchmark.measure(baselines, &report)
        benchmark.connection.close()
    }

    /// Starts a guard in the subdirectory `part`, and gives it a lease.
    init(_ directory: String, part: String) throws {
        let guardDirectory = "\(directory)/\(part)"
        guard mkdir(guardDirectory, 0o755) == 0 else {
            throw BenchmarkError.system("make \(guardDirectory)")
        }
        // The guard uses only the path of the configuration file, so the file can be empty.
        let file = creat(guardDirectory + "/holdfast.yaml", 0o644)
        close(file)
        let name = directory.split(separator: "/").suffix(1).joined() + "-\(part)"
        self.process = try ChildProcess(
            [
                BenchmarkExecutables.guardProgram, "--config", guardDirectory + "/holdfast.yaml",
                "--name", name,
                "--exit-with-parent",
            ], output: guardDirectory + "/guard.log")
        let socket = guardDirectory + "/guard.sock"
        try BenchmarkClock.wait(10, until: "the guard listens") { access(socket, F_OK) == 0 }
        self.connection = try GuardConnection(path: socket)
        try self.connection.send(
            .adopt(
                GuardSession(
                    epoch: 1, nonce: Nonce(high: 1, low: 1), owner: AcceptorID(high: 1, low: 1),
                    fencingBudget: .seconds(60),
                    wakeUpDelay: .seconds(2))))
        try self.renew()
    }

    func renew() throws {
        self.sequence += 1
        let now = Clocks.read()
        try self.connection.send(
            .renew(
                epoch: 1, sequence: self.sequence,
                GuardDeadlines(
                    soft: now.advanced(by: .seconds(50)), hard: now.advanced(by: .seconds(60)))))
    }

    /// Reads the guard's reports until `body` returns a value, and returns that value.
    func wait<Found>(for body: (GuardReport) -> Found?) throws -> Found {
        while true {
            guard case .report(let report, _) = try self.connection.receive() else {
                throw BenchmarkError("the guard closed the connection")
            }
            if let found = body(report) { return found }
        }
    }

    private func measure(_ baselines: Baselines, _ report: inout BenchmarkReport) throws {
        let guardPID = self.process.processID
        _ = try self.wait { if case .renewed = $0 { true } else { nil } }
        let empty = try ProcessMetrics.memoryKilobytes(guardPID, "Pss")
        report.add("guard, no child: PSS", empty / 1000, "MB", target: 4)
        var launches: [Double] = []
        let before = try ProcessMetrics.cpuSeconds(guardPID)
        for token in 1...Token(Self.launchCount) {
            launches.append(try self.launch(token))
            if token % 100 == 0 { try self.renew() }
            if token == 100 {
                let some = try ProcessMetrics.memoryKilobytes(guardPID, "Pss")
                report.add("guard, 100 children: PSS", some / 1000, "MB")
            }
        }
        let full = try ProcessMetrics.memoryKilobytes(guardPID, "Pss")
        report.add("guard, 1,000 children: PSS", full / 1000, "MB")
        report.add(
            "the same, per child", (full - empty) / Double(Self.launchCount), "KB", target: 3)
        let launched = try ProcessMetrics.cpuSeconds(guardPID)
        let exits = try (1...Token(Self.exitCount)).map { try self.measureExit($0) }
        let ended = try ProcessMetrics.cpuSeconds(guardPID)
        // CPU time does not depend on other load on the machine.
        let launch = (launched - before) / Double(Self.launchCount)
        let end = (ended - launched) / Double(Self.exitCount)
        report.add("guard: CPU time per launch", launch * 1e6, "µs")
        report.add("guard: CPU time per exit", end * 1e6, "µs")
        let launchBaseline = baselines.spawn.median + baselines.unixSocket.median
        let exitBaseline = baselines.killAndReap.median + baselines.unixSocket.median
        report.add(
            "guard: launch request → exec reported", LatencySample(launches),
            baseline: launchBaseline)
        report.add(
            "the same, with 900 children", LatencySample(launches.suffix(100)),
            baseline: launchBaseline)
        report.add("guard: child killed → reported", LatencySample(exits), baseline: exitBaseline)
        // Exclude the transit time of both messages and the time that a child takes to exit.
        let externalTime = exitBaseline + baselines.unixSocket.median
        let guardTimes = zip(launches.suffix(Self.exitCount), exits).map { $0 + $1 - externalTime }
        report.add(
            "guard: its share of both", LatencySample(guardTimes), baseline: baselines.spawn.median,
            target: 1e-3)
    }

    private func launch(_ token: Token) throws -> Double {
        let spec = LaunchSpec(
            name: Self.name(token), epoch: 1, executable: "/bin/sleep",
            arguments: ["sleep", "100000"], environment: ["PATH=/usr/bin:/bin"], directory: "/",
            userID: geteuid(), groupID: getegid(), supplementaryGroups: [],
            stopSignal: SIGKILL, stopGrace: .seconds(1), onDeadline: .kill, freezeLimit: nil)
        let start = BenchmarkClock.now()
        try self.connection.send(.launch(spec))
        self.processIDs[token] = try self.wait { report in
            if case .launched(spec.name, let processID) = report { processID } else { nil }
        }
        return BenchmarkClock.now() - start
    }

    private func measureExit(_ token: Token) throws -> Double {
        guard let processID = self.processIDs[token] else {
            throw BenchmarkError("no child \(token)")
        }
        let name = Self.name(token)
        let start = BenchmarkClock.now()
        kill(processID, SIGKILL)
        try self.wait { if case .exited(name, _) = $0 { () } else { nil } }
        let elapsed = BenchmarkClock.now() - start
        try self.connection.send(.acknowledge(name))
        return elapsed
    }

    private static func name(_ token: Token) -> RunID {
        RunID(key: "shop/service-\(token)", token: token)
    }
}
