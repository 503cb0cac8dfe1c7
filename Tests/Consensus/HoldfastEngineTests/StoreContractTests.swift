import HoldfastEngine
import HoldfastEtcd
import HoldfastPostgreSQL
import HoldfastStoreSettings
import MemoryStore
import NIOPosix
import Testing

@testable import ClusterHarness

/// The contract of `StoreCall`, on the store in memory and, in the gate, on the real stores.
@Suite("Store contract", .serialized, .timeLimit(.minutes(5)))
struct StoreContractTests {
    enum Kind: CaseIterable { case memory, etcd, postgresql, pooledPostgreSQL }

    private typealias Perform = (StoreCall, _ cluster: String) throws -> StoreResponse

    private static let kinds: [Kind] =
        [.memory] + (EtcdServers.Options.fromEnvironment == nil ? [] : [.etcd])
        + (PostgreSQLServers.Options.fromEnvironment == nil
            ? [] : [.postgresql, .pooledPostgreSQL])

    private static func withStore(_ kind: Kind, _ body: (Perform) throws -> Void) throws {
        guard kind != .memory else {
            var stores: [String: MemoryStore] = [:]
            return try body { try stores[$1, default: MemoryStore()].perform($0) }
        }
        let scratch = try ScratchDirectory()
        defer { scratch.remove() }
        guard kind == .etcd else {
            let servers = try PostgreSQLServers(.init(hasPooler: kind != .postgresql), in: scratch)
            defer { servers.destroy() }
            try servers.create()
            let client = PostgreSQLClient(
                .init(url: servers.url, passwordFile: servers.passwordFile))
            return try body { try client.perform($0, cluster: $1, timeout: .seconds(30)) }
        }
        let servers = try EtcdServers(.init(), in: scratch)
        defer { servers.destroy() }
        try servers.create()
        let endpoint = try #require(EtcdSettings.Endpoint(servers.members[0].clientURL))
        let client = EtcdClient(
            EtcdSettings(endpoints: [endpoint]), on: MultiThreadedEventLoopGroup.singleton.next())
        try body { try client.perform($0, cluster: $1, timeout: .seconds(30)) }
    }

    private static func commit(
        _ expected: [UInt8]?, _ head: [UInt8], puts: [StoreRow] = [], deletes: [[UInt8]] = [],
        deletesAllRows: Bool = false
    ) -> StoreCall {
        var commit = StoreCommit(expected: expected, head: head)
        (commit.puts, commit.deletes, commit.deletesAllRows) = (puts, deletes, deletesAllRows)
        return .commit(commit)
    }

    private static func row(_ key: UInt8...) -> StoreRow { StoreRow(key: key, value: [0] + key) }
    private static let all = StoreCall.list(after: [], limit: 1000)

    @Test(
        "A commit applies only over the exact head, and returns the head (V1, V3)", arguments: kinds
    )
    func compareAndSwap(kind: Kind) throws {
        try Self.withStore(kind) { perform throws in
            let (first, second) = ([Self.row(1)], [Self.row(2)])
            #expect(try perform(.readHead, "a").head == nil)
            #expect(try perform(Self.commit([1], [2], puts: second), "a").head == nil)
            let creation = Self.commit(nil, [1, 0], puts: first)
            #expect(try perform(creation, "a").head == [1, 0])
            #expect(try perform(creation, "a").head == [1, 0])
            for expected: [UInt8]? in [nil, [1], [1, 0, 0], [1, 1]] {
                let change = Self.commit(expected, [9], puts: second, deletes: [[1]])
                #expect(try perform(change, "a").head == [1, 0])
                #expect(
                    try perform(Self.commit(expected, [], deletesAllRows: true), "a").head == [
                        1, 0,
                    ])
            }
            #expect(try perform(Self.all, "a") == StoreResponse(head: [1, 0], rows: first))
            let change = Self.commit([1, 0], [2], puts: second, deletes: [[1], [7]])
            #expect(try perform(change, "a").head == [2])
            #expect(try perform(creation, "a").head == [2])
            for _ in 1...2 { _ = try perform(.trialWrite, "a") }
            #expect(try perform(Self.all, "a") == StoreResponse(head: [2], rows: second))
        }
    }

    @Test("Pages list every row once, in byte order, with their head (V4)", arguments: kinds)
    func pages(kind: Kind) throws {
        try Self.withStore(kind) { perform throws in
            let rows = [
                Self.row(1), Self.row(1, 0), Self.row(1, 47), Self.row(127), Self.row(128),
                Self.row(255, 255),
            ]
            _ = try perform(Self.commit(nil, [5], puts: rows.reversed()), "a")
            for start in 0...rows.count {
                let page = try perform(
                    .list(after: start == 0 ? [] : rows[start - 1].key, limit: 2), "a")
                #expect(page == StoreResponse(head: [5], rows: Array(rows[start...].prefix(2))))
            }
        }
    }

    @Test("The largest commit is accepted (V6)", arguments: kinds)
    func limits(kind: Kind) throws {
        try Self.withStore(kind) { perform throws in
            let value = [UInt8](
                repeating: 7, count: StoreCommit.byteLimit / StoreCommit.rowLimit - 1)
            let rows = (1...UInt8(StoreCommit.rowLimit)).map { StoreRow(key: [$0], value: value) }
            #expect(try perform(Self.commit(nil, [1], puts: rows), "a").head == [1])
            #expect(try perform(Self.all, "a").rows == rows)
        }
    }

    @Test("A cluster neither sees nor deletes the data of one with a longer name", arguments: kinds)
    func separation(kind: Kind) throws {
        try Self.withStore(kind) { perform throws in
            _ = try perform(Self.commit(nil, [1], puts: [Self.row(1)]), "prod")
            _ = try perform(Self.commit(nil, [2], puts: [Self.row(2)]), "prod2")
            #expect(try perform(Self.all, "prod").rows == [Self.row(1)])
            #expect(try perform(Self.commit([1], [], deletesAllRows: true), "prod").head == nil)
            #expect(try perform(Self.all, "prod") == StoreResponse(head: nil))
            #expect(try perform(Self.all, "prod2") == StoreResponse(head: [2], rows: [Self.row(2)]))
        }
    }
}
