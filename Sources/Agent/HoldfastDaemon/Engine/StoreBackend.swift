import HoldfastEngine
import HoldfastEtcd
import HoldfastPaxos
import HoldfastPostgreSQL
import HoldfastStoreSettings
import NIOCore

/// Everything in which one external store differs from the others.
struct StoreBackend: Sendable {
    let engine: Engine
    let layout: any StoreLayout
    /// Creates a client, which calls `makeLoop` if it needs an event loop.
    let makeClient: @Sendable (_ makeLoop: () -> any EventLoop) -> sending any StoreClient

    init(_ settings: StoreSettings) {
        switch settings {
        case .etcd(let etcd):
            (self.engine, self.layout) = (.etcd, etcd)
            self.makeClient = { makeLoop in EtcdClient(etcd, on: makeLoop()) }
        case .postgresql(let database):
            (self.engine, self.layout) = (.postgresql, database)
            self.makeClient = { _ in PostgreSQLClient(database) }
        }
    }
}
