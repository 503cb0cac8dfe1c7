import Glibc
import Synchronization

@testable import ClusterHarness

/// The workloads that run identically against Holdfast and etcd.
extension CoordinationService {
    /// Returns the median duration of one client's writes or reads, in seconds.
    func latency(of operation: ValueOperation) throws -> Double {
        let client = try self.preparedClient(0)
        return try LatencySample.measure(500) {
            try operation.start(client, number: 0)
            while try !client.receive() {}
        }.median
    }

    /// Returns the operations per second of 64 clients, each with its own connection and key.
    ///
    /// One thread drives all clients, so that they take little CPU time from the servers.
    func throughput(of operation: ValueOperation) throws -> Double {
        let clients = try (0..<64).map(self.preparedClient)
        var requests = clients.map { pollfd(fd: $0.descriptor, events: Int16(POLLIN), revents: 0) }
        var (completed, busy) = (0.0, clients.count)
        let start = BenchmarkClock.now()
        for (number, client) in clients.enumerated() { try operation.start(client, number: number) }
        while busy > 0 {
            guard poll(&requests, nfds_t(requests.count), 20_000) > 0 else {
                throw BenchmarkError("no response arrived within 20 s")
            }
            for number in clients.indices where requests[number].revents != 0 {
                guard try clients[number].receive() else { continue }
                completed += 1
                if BenchmarkClock.now() < start + 1.5 {
                    try operation.start(clients[number], number: number)
                } else {
                    busy -= 1
                }
            }
        }
        return completed / (BenchmarkClock.now() - start)
    }

    /// Returns the median time to acquire and release an uncontended lock, in seconds.
    func lockLatency() throws -> Double {
        let client = try self.lockClient(0, key: "alone")
        return try LatencySample.measure(200) {
            try client.lock()
            try client.unlock()
        }.median
    }

    /// Returns the median time from the start of an unlock until the next of 8 contenders holds the
    /// lock, in seconds.
    func handoverLatency() throws -> Double {
        let state = Mutex((releasedAt: 0.0, sample: LatencySample()))
        try WorkerThreads.run(8) { number in
            let client = try self.lockClient(number, key: "contended")
            for _ in 0..<10 {
                try client.lock()
                let now = BenchmarkClock.now()
                state.withLock { state in
                    if state.releasedAt > 0 { state.sample.add(now - state.releasedAt) }
                }
                // Hold the lock until all other clients are waiting again.
                BenchmarkClock.sleep(0.01)
                state.withLock { $0.releasedAt = BenchmarkClock.now() }
                try client.unlock()
            }
        }
        return state.withLock(\.sample.median)
    }

    /// Returns the median wall time of one of the service's commands, in seconds.
    func wallTime(of command: [String]) throws -> Double {
        var sample = LatencySample()
        for _ in 0..<15 {
            // The kernel moves a process between cgroups faster if it has just moved another one.
            BenchmarkClock.sleep(0.02)
            let start = BenchmarkClock.now()
            guard try ChildProcess.run(command) == .exited(0) else {
                throw BenchmarkError("'\(command.joined(separator: " "))' failed")
            }
            sample.add(BenchmarkClock.now() - start)
        }
        return sample.median
    }

    /// Returns a connected client whose key exists.
    private func preparedClient(_ number: Int) throws -> any ValueClient {
        let client = try self.valueClient(number)
        try ValueOperation.put.start(client, number: number)
        while try !client.receive() {}
        return client
    }
}

/// A request that a client repeats.
enum ValueOperation {
    case put
    /// A write to a key that was never used.
    case putNewKey
    /// A linearizable read.
    case get

    private static let newKeyCount = Atomic(0)

    func start(_ client: any ValueClient, number: Int) throws {
        switch self {
        case .put: try client.startPut("benchmark-client-\(number)")
        case .get: try client.startGet("benchmark-client-\(number)")
        case .putNewKey:
            let count = Self.newKeyCount.add(1, ordering: .relaxed).newValue
            try client.startPut("benchmark-new-\(count)")
        }
    }
}
