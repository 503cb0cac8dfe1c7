package import HoldfastCore
package import NIOCore

extension PortProxy {
    /// The location of a job's current run, according to the latest chosen record that this host
    /// knows.
    package struct Route: Equatable, Sendable {
        /// The settings of a port that has no listener on this host.
        package struct KeyPort: Equatable, Sendable {
            var connectTimeout: Duration
            var hasProxyHeader: Bool

            package init(connectTimeout: Duration, hasProxyHeader: Bool) {
                self.connectTimeout = connectTimeout
                self.hasProxyHeader = hasProxyHeader
            }
        }

        /// The fencing token of the current run.
        package var token: Token
        /// The host of the run, or `nil` while no run can accept connections.
        package var host: HostName?
        /// The port, if it is known that clients reach the job only by its key.
        package var keyPort: KeyPort?
        /// The addresses at which the run listens, if it is on this host.
        ///
        /// The key is `PortProxy.mainPort`, or the number at which clients reach an extra port.
        package var targets: [UInt16: SocketAddress] = [:]
        package var processID: Int32 = 0
        /// The process that listens, if the main process is only its wrapper.
        package var serverProcessID: Int32?
        /// Whether the agent can see the run's processes, which a mount option of /proc can prevent.
        package var areProcessesVisible = false
        /// Whether a stop signals all of the run's processes at once.
        package var stopsAllProcesses = false
        /// How long the run may have no connection before it counts as idle, if it is on this host.
        package var idleTimeout: Duration?

        package init(token: Token) { self.token = token }
    }

    /// A report from the proxy to the source of its routes.
    package enum Event: Sendable {
        /// Clients need a route, or another than the one that has just refused them.
        case clientsWait(Key, mayStart: Bool)
        case clientsLeft(Key)
        /// The route was dropped, because the job has no client and no run on this host.
        case routeUnused(Key)
        /// A run on this host accepts no more connections, and must be stopped (C39).
        case runIsIdle(Key, Token)
        /// The promise must be fulfilled after the routes that reflect all of the node's decisions so far.
        case needsCurrentRoutes(EventLoopPromise<Void>)
    }
}

/// The reason that a client which has named a key receives instead of a connection.
package struct ClientRefusal: Sendable {
    /// The HTTP status for a web server.
    var webStatus: Int
    /// The error as a line of JSON.
    var line: [UInt8]

    package init(webStatus: Int, line: [UInt8]) {
        self.webStatus = webStatus
        self.line = line
    }
}
