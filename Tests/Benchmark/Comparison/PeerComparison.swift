import Glibc
import HoldfastAPI
import HoldfastCommand

@testable import ClusterHarness

/// Compares Holdfast with etcd, runit and xargs.
///
/// In each round, both sides run every workload, and the side that goes first alternates. Load on
/// the machine therefore affects both equally.
enum PeerComparison {
    private struct Workload {
        var name: String
        var peer: String
        /// Whether the results are operations per second, instead of seconds.
        var isRate = false
        /// The ratio that Holdfast must reach, where a ratio above 1 means that it is faster.
        var target: Double?
        var holdfast: () throws -> Double
        var other: () throws -> Double
    }

    private static let rounds = 5
    private static let taskCount = 400

    static func measure(_ cluster: BenchmarkCluster, _ report: inout BenchmarkReport) throws {
        let holder = try ChildProcess(["/bin/sleep", "3600"], output: "/dev/null")
        defer { holder.kill() }
        try cluster.createJobs(["found"], try cluster.job())
        _ = try cluster.startPipe.next(within: 10)
        let holdfast = HoldfastService(
            sockets: cluster.hosts.map(\.socket), holder: holder.processID, job: "found")
        try EtcdServers.run(cluster.directory + "/etcd") { etcd in
            try self.withRestartWorkload(cluster) { restart in
                let workloads = try self.serviceWorkloads(holdfast, etcd)
                try self.run(workloads + [restart, self.taskWorkload(cluster)], &report)
            }
        }
    }

    private static func run(_ workloads: [Workload], _ report: inout BenchmarkReport) throws {
        var results = workloads.map { _ in (holdfast: [Double](), other: [Double]()) }
        for round in 1...Self.rounds {
            BenchmarkReport.log("round \(round) of \(Self.rounds)")
            for (index, workload) in workloads.enumerated() {
                if round % 2 == 0 { results[index].other.append(try workload.other()) }
                results[index].holdfast.append(try workload.holdfast())
                if round % 2 == 1 { results[index].other.append(try workload.other()) }
            }
        }
        for (workload, result) in zip(workloads, results) {
            report.addComparison(
                workload.name, result.holdfast, with: workload.peer, result.other,
                isRate: workload.isRate, target: workload.target)
        }
    }

    private static func serviceWorkloads(_ holdfast: HoldfastService, _ etcd: EtcdServers) throws
        -> [Workload]
    {
        let peer = "etcd \(try etcd.version)"
        func workload(
            _ name: String, isRate: Bool = false, target: Double?,
            _ measure: @escaping (any CoordinationService) throws -> Double
        ) -> Workload {
            Workload(
                name: name, peer: peer, isRate: isRate, target: target,
                holdfast: { try measure(holdfast) }, other: { try measure(etcd.service()) })
        }
        // etcd never stops a holder either.
        var notifying = holdfast
        notifying.onLost = "notify"
        return [
            workload("put, one client", target: 1.1) { try $0.latency(of: .put) },
            workload("linearizable read, one client", target: 1.1) { try $0.latency(of: .get) },
            workload("puts, 64 clients", isRate: true, target: 1.1) { try $0.throughput(of: .put) },
            workload("puts of new keys, 64 clients", isRate: true, target: 0.9) {
                try $0.throughput(of: .putNewKey)
            },
            workload("linearizable reads, 64 clients", isRate: true, target: 1.1) {
                try $0.throughput(of: .get)
            },
            workload("lock and unlock", target: 0.9) { try $0.lockLatency() },
            Workload(
                name: "lock and unlock, on_lost: notify", peer: peer, target: 0.9,
                holdfast: notifying.lockLatency, other: { try etcd.service().lockLatency() }),
            workload("lock handover, 8 contenders", target: 0.9) { try $0.handoverLatency() },
            workload("whereis, or etcdctl get", target: 0.9) {
                try $0.wallTime(of: $0.readCommand)
            },
            workload("lock KEY -- true", target: 0.9) { try $0.wallTime(of: $0.lockCommand) },
        ]
    }

    /// Starts the same shell script under Holdfast and under runsv, and calls `body` with the
    /// workload that kills it and waits for the first line of its replacement.
    private static func withRestartWorkload(
        _ cluster: BenchmarkCluster, _ body: (Workload) throws -> Void
    ) throws {
        let pipe = cluster.startPipe
        let service = cluster.directory + "/runit"
        guard mkdir(service, 0o755) == 0 else { throw BenchmarkError.system("make \(service)") }
        try BenchmarkExecutables.write(
            "#!/bin/sh\n\(pipe.command[2])\n", to: service + "/run", mode: 0o755)
        try cluster.createJobs(
            ["supervised"],
            try BenchmarkCluster.job(
                "command: ['\(service)/run'], restart: {delay: 0s, move_after: never}"))
        var ours = try pipe.next(within: 10).processID
        // SIGTERM makes runsv stop its service.
        let runsv = try ChildProcess(
            [
                "/usr/bin/setpriv", "--pdeathsig", "TERM", BenchmarkExecutables.find("runsv"),
                service,
            ],
            output: "/dev/null")
        defer { runsv.terminate(within: 5) }
        var theirs = try pipe.next(within: 10).processID
        func restart(_ processID: inout pid_t) throws -> Double {
            var sample = LatencySample()
            for _ in 0..<3 {
                // runsv delays the restart of a service that ran for less than a second.
                BenchmarkClock.sleep(1.1)
                let killed = BenchmarkClock.now()
                kill(processID, SIGKILL)
                let line = try pipe.next(within: 10)
                processID = line.processID
                sample.add(line.readAt - killed)
            }
            return sample.median
        }
        try body(
            Workload(
                name: "restart of a killed job", peer: "runit", target: nil,
                holdfast: { try restart(&ours) }, other: { try restart(&theirs) }))
    }

    private static func taskWorkload(_ cluster: BenchmarkCluster) -> Workload {
        var queueCount = 0
        return Workload(
            name: "tasks of /bin/true, 8 at once", peer: "xargs", isRate: true, target: nil,
            holdfast: {
                queueCount += 1
                return try self.taskRate(cluster, queue: "tasks-\(queueCount)")
            },
            other: {
                let start = BenchmarkClock.now()
                let script = "seq \(Self.taskCount) | xargs -n 1 -P 8 /bin/true"
                guard try ChildProcess.run(["/bin/sh", "-c", script]) == .exited(0) else {
                    throw BenchmarkError("xargs failed")
                }
                return Double(Self.taskCount) / (BenchmarkClock.now() - start)
            })
    }

    /// Fills a stopped queue, starts it, and returns the tasks that it completes per second.
    private static func taskRate(_ cluster: BenchmarkCluster, queue: String) throws -> Double {
        let host = cluster.hosts[0]
        try cluster.apply("queues: {\(queue): {concurrency: 8}}")
        try host.api.send(EndpointRequest(.stopJob, queue))
        let connection = try BlockingHTTPConnection(unixSocket: host.socket)
        for _ in 0..<Self.taskCount {
            try connection.request(
                "POST", "/v1/queues/\(queue)/tasks", Array(#"{"command":["/bin/true"]}"#.utf8))
        }
        let start = BenchmarkClock.now()
        try host.api.send(EndpointRequest(.startJob, queue))
        try BenchmarkClock.wait(120, until: "the tasks are done") {
            let queues = (try? host.api.send(.listQueues).queues) ?? []
            return queues.contains { $0.queue == queue && $0.done >= Self.taskCount }
        }
        return Double(Self.taskCount) / (BenchmarkClock.now() - start)
    }
}
