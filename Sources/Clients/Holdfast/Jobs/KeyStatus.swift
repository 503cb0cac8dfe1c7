public import HoldfastAPI

/// The state and location of a job or lock.
public struct KeyStatus: Hashable, Sendable {
    /// The lifecycle state of a job or lock.
    ///
    /// Later versions may add states.
    public struct State: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
        /// The name of the state, as the command line prints it.
        public let rawValue: String
        /// Creates a state from its name.
        public init(rawValue: String) { self.rawValue = rawValue }
        /// The name of the state.
        public var description: String { self.rawValue }

        /// The local host cannot determine the state.
        public static let unknown = State(rawValue: "unknown")
        /// The job is defined but is not meant to run.
        public static let stopped = State(rawValue: "stopped")
        /// The job is waiting for its next scheduled time, or the key is a queue that accepts
        /// tasks.
        public static let scheduled = State(rawValue: "scheduled")
        /// The job should run, but no host has claimed it yet or no host matches its constraints.
        public static let pending = State(rawValue: "pending")
        /// The job waits for its restart delay to pass.
        public static let backoff = State(rawValue: "backoff")
        /// The job is being launched, or its run has not become ready yet.
        public static let starting = State(rawValue: "starting")
        /// The job is running and ready.
        public static let running = State(rawValue: "running")
        /// The key is a lock that at least one process holds.
        public static let locked = State(rawValue: "locked")
        /// The job is suspended because its host lost the quorum.
        public static let frozen = State(rawValue: "frozen")
        /// The job was asked to stop and has not exited yet.
        public static let stopping = State(rawValue: "stopping")
        /// The job has exited and will not be restarted.
        public static let finished = State(rawValue: "finished")
        /// The job has a failure.
        ///
        /// In this phase, the job stays down until it is started manually.
        public static let failed = State(rawValue: "failed")
    }

    /// The host and process ID of a process in the cluster.
    public struct Location: Hashable, Sendable, CustomStringConvertible {
        /// The name of the host that runs the process.
        public var host: String
        /// The ID of the process on its host.
        public var processID: Int32
        /// The location as `HOST PID`, the format that the command line prints.
        public var description: String { "\(self.host) \(self.processID)" }
    }

    /// A process that holds a lock or waits for it.
    public struct Participant: Hashable, Sendable {
        /// The host and ID of the process.
        public var location: Location
        /// The fencing token if the process holds the lock, or `nil` if it is waiting.
        public var token: FencingToken?
        /// The holder's number, from 1 to the number of permits, or `nil` if it is waiting.
        ///
        /// No other current holder has the same number.
        public var number: Int?
        /// The name of the user that owns the request, or the user ID if there is no name.
        public var user: String?

        init(_ document: LockStateDocument.Participant) {
            self.location = Location(host: document.host, processID: document.pid)
            self.token = document.token.map(FencingToken.init)
            self.number = document.number
            self.user = document.user
        }
    }

    /// The name of the job or lock.
    public var key: String
    /// The state to show: ``State/failed`` if there is a ``failure``, and otherwise ``phase``.
    public var state: State
    /// The current step of the lifecycle, regardless of earlier failures.
    ///
    /// Use it to decide whether a job has a process, or whether it will run again.
    public var phase: State
    /// The reason why the job or queue counts as failed.
    public var failure: KeyDocument.Failure?
    /// A human-readable explanation of the state.
    public var reason: String?
    /// The host and ID of the key's process, or `nil` if there is no process.
    public var location: Location?
    /// The fencing token of the current run or lock holder.
    public var token: FencingToken?
    /// The time at which the key entered its state, by its host's clock, in RFC 3339 format.
    public var since: String?
    /// The number of times the job has been restarted.
    public var restartCount: UInt64
    /// The processes that hold the lock.
    public var holders: [Participant]
    /// The processes that wait for the lock, in order of arrival.
    public var waiters: [Participant]
    /// Whether the status was read from a quorum.
    ///
    /// If `false`, it came from the local host's cache and may be stale.
    public var isConsistent: Bool
    /// The latest `STATUS=` text of the run, if the caller may read the job's logs.
    public var statusText: String?
    /// The outcome of the last run that has ended, with its cause and its resource use.
    public var lastRun: RunDocument?

    init(_ document: KeyDocument) {
        self.key = document.key
        self.state = State(rawValue: document.state.rawValue)
        self.phase = State(rawValue: document.phase.rawValue)
        self.failure = document.failure
        self.reason = document.reason
        if let host = document.host, let processID = document.pid {
            self.location = Location(host: host, processID: processID)
        }
        self.token = document.token.map(FencingToken.init)
        self.since = document.since
        self.restartCount = document.restarts
        self.holders = document.lock?.holders.map(Participant.init) ?? []
        self.waiters = document.lock?.waiters.map(Participant.init) ?? []
        self.isConsistent = document.basis == .consistent
        self.statusText = document.statusText
        self.lastRun = document.last
    }
}
