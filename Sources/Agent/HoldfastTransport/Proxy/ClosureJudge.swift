internal import NIOCore

/// Decides whether a job has closed a connection itself, or the kernel has closed it for a process that died (C43).
///
/// A process loses its memory before its sockets, so a look at the end of file tells the two apart.
/// Confined to the event loop of its `PortProxy`.
final class ClosureJudge {
    /// How long the guard may take to report the exit of a run whose main process is gone.
    private static let exitTimeout = TimeAmount.seconds(30)
    /// How long a wrapper may take to follow its server.
    ///
    /// A run that continues has survived that process.
    private static let wrapperTimeout = TimeAmount.seconds(1)

    /// The process that listens, if the main process may be only its wrapper.
    var serverProcessID: Int32?
    /// Returns whether no stop has begun, if that would kill a worker while the main process lives.
    private let isSpared: (() -> Bool)?
    private var mainProcessID: Int32?
    /// Whether the run has exited by itself and with success, or `nil` while it is running.
    private(set) var hasExitedCleanly: Bool?
    private let proxy: PortProxy
    private var pending: (timer: Scheduled<Void>, completion: (Bool) -> Void)?

    init(mainProcessID: Int32?, _ proxy: PortProxy, isSpared: (() -> Bool)?) {
        self.isSpared = isSpared
        self.mainProcessID = mainProcessID
        self.proxy = proxy
    }

    /// Calls `completion` with whether the job has closed the connection that has just ended.
    func judge(_ completion: @escaping (_ isClosedByJob: Bool) -> Void) {
        if let hasExitedCleanly { return completion(hasExitedCleanly) }
        let isMainGone = self.mainProcessID.map(self.proxy.processes.isExiting) == true
        guard isMainGone || self.serverProcessID.map(self.proxy.processes.isExiting) == true else {
            guard let isSpared else { return completion(true) }
            let routes = self.proxy.loop.makePromise(of: Void.self)
            routes.futureResult.assumeIsolated().whenSuccess { completion(isSpared()) }
            return self.proxy.report(.needsCurrentRoutes(routes))
        }
        let timeout = isMainGone ? Self.exitTimeout : Self.wrapperTimeout
        let timer = self.proxy.loop.assumeIsolated().scheduleTask(in: timeout) {
            self.decide(self.mainProcessID.map(self.proxy.processes.isExiting) != true)
        }
        self.pending = (timer, completion)
    }

    func runDidExit(isClean: Bool) {
        self.hasExitedCleanly = self.hasExitedCleanly ?? isClean
        self.decide(isClean)
    }

    /// Notes that the job has handed over to another main process, after which the old one may exit.
    func follow(_ processID: Int32?) {
        self.mainProcessID = processID
        self.serverProcessID = nil
        self.decide(true)
    }

    private func decide(_ isClosedByJob: Bool) {
        guard let (timer, completion) = self.pending.take() else { return }
        timer.cancel()
        completion(isClosedByJob)
    }
}

/// The source of the proxy's facts about the processes of this host's runs.
package protocol RunProcessInspector {
    /// Returns the process that listens at the other end of a Unix socket, or `nil` unless it belongs to the run.
    func listener(of socket: CInt, inRun mainProcessID: Int32) -> Int32?

    /// Returns whether a process is gone, has been killed, or has begun to close its files because it exits.
    func isExiting(_ processID: Int32) -> Bool
}
