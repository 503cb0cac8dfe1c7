internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import NIOPosix
internal import Synchronization

/// Streams the events of a development cluster from any of its hosts that is reachable.
struct DevEventFollower {
    /// Calls `report` once for each event, from a background thread that runs until the process
    /// exits.
    static func follow(
        _ sockets: [String], _ report: @escaping @Sendable (EventDocument) -> Void
    ) {
        let filter = Mutex(DevEventDeduplicator())
        let reportIfNew: @Sendable (EventDocument) -> Void = { event in
            if filter.withLock({ $0.isNew(event) }) { report(event) }
        }
        let thread = NIOThreadPool(numberOfThreads: 1)
        thread.start()
        thread.submit { _ in
            var attempt = 0
            while true {
                let client = HoldfastClient(socket: sockets[attempt % sockets.count])
                // When the stream ends for any reason, try the next host in round-robin order.
                try? client.follow(EndpointRequest(.followEvents).with(.sinceIndex, 0), reportIfNew)
                attempt += 1
                usleep(200_000)
            }
        }
    }
}
