import HoldfastAddresses
import HoldfastCore
import HoldfastEngine
import HoldfastLinux
import HoldfastNode
import HoldfastPaxos
import HoldfastSpec
import HoldfastStoreSettings
import NIOCore
import NIOPosix
import Synchronization

/// Performs the calls to an external store on threads of its own.
///
/// The node's calls share one connection, so that a standby that reads the head can also take over.
/// Users' requests and checks have another thread and connection, so that they delay no commit.
final class StoreDriver: Sendable {
    private final class Lane: Sendable {
        private let thread = NIOThreadPool(numberOfThreads: 1)
        private let client = Mutex<(any StoreClient)?>(nil)
        private let makeClient: @Sendable () -> sending any StoreClient

        init(isUrgent: Bool, _ backend: StoreBackend) {
            self.makeClient = {
                backend.makeClient {
                    let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()
                    if isUrgent { loop.execute { CurrentThread.enableRealtimePriority() } }
                    return loop
                }
            }
            self.thread.start()
            if isUrgent { self.thread.submit { _ in CurrentThread.enableRealtimePriority() } }
        }

        func run(_ body: @escaping @Sendable (any StoreClient) -> Void) {
            self.thread.submit { _ in
                self.client.withLock { stored in
                    let client = stored ?? self.makeClient()
                    body(client)
                    stored = client
                }
            }
        }
    }

    let engine: Engine
    let layout: any StoreLayout
    private let calls: Lane
    private let requests: Lane

    /// Starts the threads, or returns `nil` if the configuration names no external store.
    init?(_ configuration: HostConfiguration) {
        guard let backend = configuration.store.map(StoreBackend.init) else { return nil }
        (self.engine, self.layout) = (backend.engine, backend.layout)
        self.calls = Lane(isUrgent: true, backend)
        self.requests = Lane(isUrgent: false, backend)
    }

    /// Performs a node's call, and passes the resulting event to `completion` on another thread.
    func perform(_ request: StoreRequest, _ completion: @escaping @Sendable (NodeEvent) -> Void) {
        self.calls.run { client in
            if request.reconnects { client.disconnect() }
            let result = Result { () throws(StoreError) in
                try client.perform(request.call, cluster: request.cluster, timeout: request.timeout)
            }
            completion(.storeResponded(request.id, result))
        }
    }

    /// Performs a call for a user's request, and repeats it twice if it fails.
    func perform(_ call: StoreCall, cluster: String, on loop: any EventLoop)
        -> EventLoopFuture<Result<StoreResponse, StoreError>>
    {
        let promise = loop.makePromise(of: Result<StoreResponse, StoreError>.self)
        self.requests.run { client in
            for attempt in 1...3 {
                do throws(StoreError) {
                    return promise.succeed(
                        .success(try client.perform(call, cluster: cluster, timeout: .seconds(10))))
                } catch {
                    if attempt == 3 { promise.succeed(.failure(error)) }
                }
            }
        }
        return promise.futureResult
    }

    /// Checks the store (V8).
    func inspect(cluster: String?, isNew: Bool, on loop: any EventLoop) -> EventLoopFuture<
        [StoreFinding]
    > {
        let promise = loop.makePromise(of: [StoreFinding].self)
        self.requests.run { client in
            let objection = isNew ? client.objectionToNewCluster() : nil
            promise.succeed(objection.map { [.failure($0)] } ?? client.inspect(cluster: cluster))
        }
        return promise.futureResult
    }

    /// Returns why a new connection could not commit to a cluster, or `nil` if it could.
    func checkLogin(cluster: String, on loop: any EventLoop) -> EventLoopFuture<StoreError?> {
        let promise = loop.makePromise(of: StoreError?.self)
        self.requests.run { client in
            // No head has the expected value, so this only tests the permissions.
            var commit = StoreCommit(expected: [0], head: [1])
            (commit.puts, commit.deletes) = ([StoreRow(key: [1], value: [1])], [[2]])
            client.disconnect()
            defer { client.disconnect() }
            do throws(StoreError) {
                let head = try client.perform(
                    .commit(commit), cluster: cluster, timeout: .seconds(5)
                ).head
                let error = StoreError(
                    "it shows no data of this cluster",
                    advice: "check that 'engine' still leads to the same store and schema")
                promise.succeed(head == nil ? error : nil)
            } catch {
                promise.succeed(error)
            }
        }
        return promise.futureResult
    }

    /// Returns a warning if the store's only server runs on this host or on another member.
    func checkPlacement(host: HostName, members: [Member], on loop: any EventLoop)
        -> EventLoopFuture<StoreError?>
    {
        let promise = loop.makePromise(of: StoreError?.self)
        self.requests.run { client in
            defer { client.disconnect() }
            let server = client.soleServer().map { PeerDiscovery.lookUp($0, 1) } ?? []
            let local = LocalAddresses.all
            func isServer(_ member: Member) -> Bool {
                // In a large cluster, looking up every name would take too long.
                guard let address = try? PeerAddress(member.address),
                    address.isNumeric || members.count <= 16
                else { return false }
                return PeerDiscovery.lookUp(address.host, 1).contains(where: server.contains)
            }
            let isLocal = server.contains { $0.isLoopback || local.contains($0.host) }
            let owner = isLocal ? host : server.isEmpty ? nil : members.first(where: isServer)?.host
            promise.succeed(
                owner.map {
                    StoreError(
                        "the only \(self.engine) server seems to run on \($0), so all jobs stop if \($0) fails",
                        advice: "move it to a machine outside the cluster, or replicate it")
                })
        }
        return promise.futureResult
    }

    /// Measures the bytes that the store uses and may use.
    func space(on loop: any EventLoop) -> EventLoopFuture<(used: Int, quota: Int)?> {
        let promise = loop.makePromise(of: (used: Int, quota: Int)?.self)
        self.requests.run { promise.succeed($0.space()) }
        return promise.futureResult
    }

    /// Deletes the head and the rows of a cluster, and returns whether none of them is left.
    ///
    /// Nothing is deleted unless the head names this cluster, and `host` as its voter.
    func erase(_ cluster: ClusterConfiguration, as host: HostName, on loop: any EventLoop)
        -> EventLoopFuture<Bool>
    {
        let promise = loop.makePromise(of: Bool.self)
        self.requests.run { client in
            var (call, failureCount) = (StoreCall.readHead, 0)
            // The voter keeps committing, so the comparison may fail several times.
            for _ in 0..<50 where failureCount < 3 {
                guard
                    let response = try? client.perform(
                        call, cluster: cluster.name, timeout: .seconds(2))
                else {
                    failureCount += 1
                    continue
                }
                guard !Stored<StoreHead>(response.head).isUnreadable else { break }
                guard let head = response.head, case .present(let owner) = Stored<StoreHead>(head),
                    [cluster.cluster, cluster.origin?.cluster].contains(owner.cluster)
                else { return promise.succeed(true) }
                guard owner.voter.host == host else { break }
                var commit = StoreCommit(expected: head, head: [])
                commit.deletesAllRows = true
                call = .commit(commit)
            }
            promise.succeed(false)
        }
        return promise.futureResult
    }
}
