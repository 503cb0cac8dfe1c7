import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastRunCore

@testable import ClusterHarness

/// Measures the cost of `holdfast-run`: its start, its memory and its probes.
///
/// The guard runs alone, and the benchmark acts as its agent.
struct RunnerBenchmark {
    private static let startCount = 300
    private static let jobCount = 1000
    private static let probeSeconds = 10.0

    private let agent: GuardBenchmark
    private let listener: Int32
    private var address = sockaddr_in()
    private var token: Token = 0

    static func measure(
        _ directory: String, _ baselines: Baselines, _ report: inout BenchmarkReport
    ) throws {
        let agent = try GuardBenchmark(directory, part: "runner")
        defer { agent.process.terminate(within: 20) }
        var benchmark = try RunnerBenchmark(agent)
        defer { close(benchmark.listener) }
        try benchmark.measureStarts(JobStartPipe(directory + "/runner/starts"), baselines, &report)
        try benchmark.measureProbes(&report)
        agent.connection.close()
    }

    private init(_ agent: GuardBenchmark) throws {
        self.agent = agent
        let type = SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue
        let listener = socket(AF_INET, Int32(type), 0)
        self.listener = listener
        self.address.sin_family = sa_family_t(AF_INET)
        self.address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
        let isListening = self.withAddress { address, size in
            bind(listener, address, size) == 0 && listen(listener, 4096) == 0
                && getsockname(listener, address, &size) == 0
        }
        guard isListening else { throw BenchmarkError.system("listen on a loopback port") }
    }

    private mutating func withAddress(
        _ body: (UnsafeMutablePointer<sockaddr>, inout socklen_t) -> Bool
    ) -> Bool {
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        return withUnsafeMutablePointer(to: &self.address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, &size) }
        }
    }

    /// A plan for which the runner stays as the job's parent.
    private var probingPlan: RunPlan {
        var plan = RunPlan()
        plan.health = HealthCheck(probe: .tcp(port: UInt16(bigEndian: self.address.sin_port)))
        plan.health?.interval = .seconds(Self.probeSeconds)
        return plan
    }

    private mutating func launch(_ command: [String], _ plan: RunPlan?) throws -> RunID {
        self.token += 1
        if self.token % 100 == 0 { try self.agent.renew() }
        var spec = LaunchSpec(
            name: RunID(key: "shop/service-\(self.token)", token: self.token), epoch: 1,
            executable: command[0], arguments: command,
            environment: ["PATH=/usr/bin:/bin", "HOLDFAST_KEY=key", "HOLDFAST_HOST=host"],
            directory: "/", userID: geteuid(), groupID: getegid(), supplementaryGroups: [],
            stopSignal: SIGKILL, stopGrace: .seconds(1), onDeadline: .kill, freezeLimit: nil)
        spec.plan = plan.map { RunnerPlan($0).bytes } ?? []
        try self.agent.connection.send(.launch(spec))
        return spec.name
    }

    /// Starts the three kinds of job in turn, so that other load affects them equally.
    private mutating func measureStarts(
        _ pipe: JobStartPipe, _ baselines: Baselines, _ report: inout BenchmarkReport
    ) throws {
        var prepared = RunPlan()
        prepared.ulimits = [RunPlan.Ulimit(.core, soft: 0, hard: 0)]
        let plans = [nil, prepared, self.probingPlan]
        var samples = plans.map { _ in LatencySample() }
        for _ in 0..<Self.startCount {
            for (index, plan) in plans.enumerated() {
                let start = BenchmarkClock.now()
                let name = try self.launch(pipe.command, plan)
                samples[index].add(try pipe.next(within: 10).readAt - start)
                try self.agent.connection.send(.stop(name, immediately: true))
                try self.agent.wait { if case .exited(name, _) = $0 { () } else { nil } }
                try self.agent.connection.send(.acknowledge(name))
            }
        }
        let floor = baselines.firstLine.median
        report.add(
            "plain job: launch request → first line", samples[0], baseline: floor,
            target: floor + 1e-3)
        for (sample, kind) in zip(samples.dropFirst(), ["executes the job", "stays as parent"]) {
            report.add(
                "added by holdfast-run, which \(kind)",
                LatencySample(zip(sample.values, samples[0].values).map { $0 - $1 }),
                baseline: floor, target: 2e-3)
        }
    }

    private mutating func measureProbes(_ report: inout BenchmarkReport) throws {
        var (runners, jobs): ([pid_t], [pid_t]) = ([], [])
        // Spread the starts over one interval, because simultaneous probes would share warm caches.
        let began = BenchmarkClock.now()
        for index in 1...Self.jobCount {
            let name = try self.launch(["/bin/sleep", "100000"], self.probingPlan)
            runners.append(
                try self.agent.wait { if case .launched(name, let pid) = $0 { pid } else { nil } })
            jobs.append(
                try self.agent.wait {
                    if case .status(name, let status) = $0 { status.processID } else { nil }
                })
            _ = self.accept(
                until: began + Self.probeSeconds * Double(index) / Double(Self.jobCount))
        }
        try self.agent.renew()
        let processes = runners + [self.agent.process.processID]
        let (start, before) = (BenchmarkClock.now(), try Self.cpuSeconds(processes))
        let probeCount = self.accept(until: start + 3 * Self.probeSeconds)
        let share = (try Self.cpuSeconds(processes) - before) / (BenchmarkClock.now() - start)
        try self.agent.renew()
        guard probeCount >= 5 * Self.jobCount / 2 else {
            throw BenchmarkError("only \(probeCount) probes arrived in three intervals")
        }
        let (memory, jobMemory) = (try Self.privateKB(runners), try Self.privateKB(jobs))
        report.add("holdfast-run: private memory per job", memory, "KB", target: 250)
        report.add("the same, relative to sleep(1)", memory / jobMemory, "×")
        report.add("1,000 TCP probes every 10 s: CPU", share * 100, "% of a core", target: 2)
        report.add("the same, relative to one process", share / (try self.probeFloor()), "×")
    }

    /// Accepts and closes connections until a time, and returns their number.
    private func accept(until end: Double) -> Int {
        var count = 0
        repeat {
            var request = pollfd(fd: self.listener, events: Int16(POLLIN), revents: 0)
            poll(&request, 1, Int32(max(0, end - BenchmarkClock.now()) * 1000 + 0.5))
            while case let connection = Glibc.accept(self.listener, nil, nil), connection >= 0 {
                close(connection)
                count += 1
            }
        } while BenchmarkClock.now() < end
        return count
    }

    /// Returns the share of a core that one process needs to connect at the rate of all probes.
    private mutating func probeFloor() throws -> Double {
        let (rounds, pause) = (300, Self.probeSeconds / Double(Self.jobCount))
        var seconds = 0.0
        for _ in 0..<rounds {
            let before = try Self.cpuSeconds([getpid()])
            BenchmarkClock.sleep(pause)
            let client = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
            let isConnected = self.withAddress { connect(client, $0, $1) == 0 }
            close(client)
            guard isConnected else { throw BenchmarkError.system("connect to a loopback port") }
            seconds += try Self.cpuSeconds([getpid()]) - before
            _ = self.accept(until: 0)
        }
        return seconds / Double(rounds) / pause
    }

    /// Returns the total CPU time of the processes, with the resolution of the scheduler.
    private static func cpuSeconds(_ processes: [pid_t]) throws -> Double {
        try processes.reduce(0) { sum, processID in
            var (clock, time) = (clockid_t(), timespec())
            guard clock_getcpuclockid(processID, &clock) == 0, clock_gettime(clock, &time) == 0
            else { throw BenchmarkError("process \(processID) has exited") }
            return sum + Double(time.tv_sec) + Double(time.tv_nsec) * 1e-9
        }
    }

    /// Returns the mean memory that each of the processes shares with no other, in kilobytes.
    private static func privateKB(_ processes: [pid_t]) throws -> Double {
        try processes.reduce(0) { sum, processID in
            try sum + ProcessMetrics.memoryKilobytes(processID, "Private_Dirty")
                + ProcessMetrics.memoryKilobytes(processID, "Private_Clean")
        } / Double(processes.count)
    }
}
