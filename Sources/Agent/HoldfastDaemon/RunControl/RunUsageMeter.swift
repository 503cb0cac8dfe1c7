import HoldfastAPI
import HoldfastCore
import HoldfastLinux
import HoldfastRecords
import HoldfastServer
import NIOCore

/// The processor and memory use of a run at one moment.
struct CurrentUsage: Codable, Equatable, Sendable {
    /// The recent processor use, in thousandths of a core.
    var millicores: UInt32
    var memoryBytes: UInt64
}

/// Measures what a run uses now, on this host or on another.
///
/// Nothing is measured until a client asks. Confined to the API loop.
final class RunUsageMeter {
    private struct Sample {
        var time = NIODeadline.now()
        var total: ProcessTreeUsage
        /// The use since the previous sample, if there was one.
        var usage: CurrentUsage?
    }

    /// The maximum number of local runs that are being measured.
    private static let maxRequests = 64
    private static let timeout = Duration.seconds(1)
    /// How long a result is reused.
    private static let reuseTime = TimeAmount.seconds(1)
    /// How long a sample can serve as the start of a measurement.
    private static let sampleLifetime = TimeAmount.seconds(10)
    /// The length of a measurement that has no earlier sample.
    private static let firstInterval = TimeAmount.milliseconds(200)

    private let node: APILoopNodeClient
    /// The last sample of each local run, by the ID of its main process.
    private var samples: [Int32: Sample] = [:]
    private var waiters: [Int32: [(CurrentUsage?) -> Void]] = [:]

    init(_ node: APILoopNodeClient) {
        self.node = node
    }

    /// Calls `completion` with the usage of the run that `record` shows, or with `nil` if there is
    /// no run or no answer.
    func measure(_ key: Key, _ record: KeyRecord, _ completion: @escaping (CurrentUsage?) -> Void) {
        guard let holder = record.holder, case .running(let processID) = holder.phase,
            !self.node.cache.isClosed(holder.session)
        else { return completion(nil) }
        let host = holder.session.host
        guard host != self.node.host else { return self.measure(processID, completion) }
        guard !self.node.cache.isUnreachable(host, at: NodeDriver.now()) else {
            return completion(nil)
        }
        self.node.members.send(
            EndpointRequest(.localUsage, key.text), to: host, within: Self.timeout
        ) {
            completion(try? $0.get())
        }
    }

    func register(withMemberRouter router: Router) {
        router.handle(.localUsage) { request in
            let key = request[.key]
            guard let record = self.node.cache.keys[key]?.record,
                record.holder?.session.host == self.node.host
            else { throw APIFailure.unknownKey(key) }
            self.measure(key, record) {
                request.reply($0.map { .success($0) } ?? .failure(.unknownKey(key)))
            }
        }
    }

    private func measure(_ processID: Int32, _ completion: @escaping (CurrentUsage?) -> Void) {
        let now = NIODeadline.now()
        self.samples = self.samples.filter { now < $1.time + Self.sampleLifetime }
        if let last = self.samples[processID], last.usage != nil, now < last.time + Self.reuseTime {
            return completion(last.usage)
        }
        guard self.waiters.count < Self.maxRequests else { return completion(nil) }
        self.waiters[processID, default: []].append(completion)
        if self.waiters[processID]?.count == 1 { self.sample(processID) }
    }

    private func sample(_ processID: Int32) {
        self.node.blocking.run(in: .usage, timeout: TimeAmount(Self.timeout)) {
            let root = ProcessAncestry.root(ofRun: processID)
            return ProcessTreeUsage(root: root, countsRoot: root == processID)
        } then: { result in
            var sample = (result ?? nil).map { Sample(total: $0) }
            defer { self.samples[processID] = sample }
            if let new = sample {
                guard let old = self.samples[processID] else {
                    self.node.loop.assumeIsolated().scheduleTask(in: Self.firstInterval) {
                        self.sample(processID)
                    }
                    return
                }
                // The total falls when a process leaves the tree.
                let used = max(.zero, new.total.processorTime - old.total.processorTime)
                let cores = used / .nanoseconds(max(1, (new.time - old.time).nanoseconds))
                sample?.usage = CurrentUsage(
                    millicores: UInt32(min(cores * 1000, 1e9)), memoryBytes: new.total.residentBytes
                )
            }
            for waiter in self.waiters.removeValue(forKey: processID) ?? [] {
                waiter(sample?.usage)
            }
        }
    }
}
