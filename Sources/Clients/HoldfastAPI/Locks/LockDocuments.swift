internal import HoldfastJSON

/// The body of `POST /v1/locks/KEY`, which requests a lock for a local process.
public struct AcquireLockRequest: Codable, Hashable, Sendable {
    /// The processes that hold a lock, and the events that release it.
    public enum Scope: String, Codable, Hashable, Sendable, CaseIterable {
        /// The lock is held by a process that waits for the grant before it executes its command,
        /// and by all its descendants.
        case command
        /// The lock is held by a running process and by the descendants that it starts afterward.
        ///
        /// The client must confirm the grant with a `PUT` request that contains the ID. If the
        /// client disconnects before that, the lock is released.
        case process
        /// The lock is held until the process exits, the connection closes, or the client releases
        /// it.
        ///
        /// The descendants that the process starts after its request are killed with it, but keep
        /// running after a release.
        case connection
    }

    /// The action to take on a lock holder at its host's lease deadline.
    public enum OnLost: String, Codable, Hashable, Sendable, CaseIterable {
        /// Kills the holder.
        case kill
        /// Freezes the holder, and resumes it if the lock is still held when the quorum returns.
        ///
        /// It is an error with the scope `connection`.
        case freeze
        /// Sends `signal` to the holder before the deadline, and kills it at the deadline.
        case signal
        /// Never stops the holder, so that only the updates and the fencing token protect its work.
        ///
        /// It requires the scope `connection`.
        case notify
    }

    /// The ID of the local process that will hold the lock, in the client's PID namespace.
    ///
    /// The default is the process that has connected.
    package var pid: Int32?
    /// The processes that hold the lock, and the events that release it.
    ///
    /// The default is `connection`.
    package var scope: Scope?
    /// The number of seconds after which the request is refused if the lock is still taken.
    ///
    /// With 0, it does not join the queue. By default it waits indefinitely.
    package var timeout: Double?
    /// The action to take on the holder if its host loses the quorum and reaches the lease
    /// deadline.
    ///
    /// The default is `kill`.
    package var onLost: OnLost?
    /// The signal number for `on_lost: signal`.
    ///
    /// The signal is sent before the lease deadline, and the process is killed at the deadline.
    package var signal: Int32?
    /// The maximum number of simultaneous holders, from 1 to 512.
    ///
    /// The default is 1.
    package var permits: Int?
    /// The required containment.
    ///
    /// The value `cgroup` rejects the request if the host cannot use cgroups.
    package var contain: String?
    /// The ID of an existing grant with the scope `connection`, to resume it after an agent
    /// restart.
    package var id: String?
    /// A unique identifier for this request, made of 128 random bits that the client generates.
    package var nonce: String?
    /// The nonces of earlier attempts whose agent exited before it responded.
    ///
    /// If one of those attempts holds the lock with the scope `connection`, the agent returns that
    /// grant.
    package var earlier: [String]?
    /// Whether to send `renewed` updates, which the holder must keep reading.
    ///
    /// It requires the scope `connection`, and `pid` must be the process that has connected.
    package var renewals: Bool?
    /// Whether to send `expiring` when the host is drained, so that a leader resigns.
    ///
    /// It requires the scope `connection`.
    package var resignsOnDrain: Bool?

    /// Creates a request for a lock on behalf of the process `pid`.
    public init(
        pid: Int32? = nil, scope: Scope? = nil, timeout: Double? = nil, onLost: OnLost? = nil,
        signal: Int32? = nil,
        permits: Int? = nil, contain: String? = nil, id: String? = nil, nonce: String? = nil,
        earlier: [String]? = nil, renewals: Bool? = nil, resignsOnDrain: Bool? = nil
    ) {
        self.pid = pid
        self.scope = scope
        self.timeout = timeout
        self.onLost = onLost
        self.signal = signal
        self.permits = permits
        self.contain = contain
        self.id = id
        self.nonce = nonce
        self.earlier = earlier
        self.renewals = renewals
        self.resignsOnDrain = resignsOnDrain
    }

    enum CodingKeys: String, TypoSuggestingCodingKey {
        case pid, scope, timeout
        case onLost = "on_lost"
        case signal, permits, contain, id, nonce, earlier, renewals
        case resignsOnDrain = "resigns_on_drain"

        static var aliases: [String: String] {
            ["wait": "timeout", "count": "permits", "process": "pid"]
        }
    }
}

/// A status update for a lock request, sent as one line of the response stream.
package struct LockDocument: Codable, Hashable, Sendable {
    /// The state of a lock request.
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// The request is waiting, and `ahead` is the number of earlier waiters.
        case queued
        /// The lock is held.
        ///
        /// This state is sent again, with a new `pid`, if the process exits and one of its
        /// descendants keeps the lock.
        case held
        /// The process runs inside a holder of the same lock, and shares its token.
        ///
        /// The lock stays held until the process and its descendants have exited. The grant needs
        /// no confirmation, and no further updates follow.
        case inside
        /// The lock stays held until `valid_until`. This is sent only for a request with `renewals`.
        case renewed
        /// The holder must stop its work and release the lock. This is sent only for the scope `connection`.
        ///
        /// `error` gives the reason: the lease is about to expire, the lock is being broken, or the host
        /// is shutting down or draining.
        case expiring
        /// The request was removed from the queue without a grant.
        ///
        /// `error` gives the reason.
        case refused
        /// The lock was lost, and the holder must stop using the protected resource.
        ///
        /// `error` gives the reason.
        case lost
        /// The lock was released, and the release is committed.
        case released
        /// A state that a later version added.
        ///
        /// Skip such an update, unless it has an `error`.
        case unknown
    }

    /// The name of the lock.
    package var key: String
    /// The state of the request.
    package var state: State
    /// The number of earlier waiters, in the state `queued`.
    package var ahead: Int?
    /// The current holders and waiters of the lock.
    package var lock: LockStateDocument?
    /// The fencing token of the grant.
    package var token: UInt64?
    /// The ID of the grant, used in later requests to confirm, resume or release the lock.
    package var id: String?
    /// The mechanism that tracks the holder's processes: `cgroup`, or the weaker `group` if cgroups
    /// are unavailable.
    ///
    /// It is absent for `on_lost: notify`.
    package var containment: String?
    /// The ID of the process that holds the lock.
    package var pid: Int32?
    /// When the holder must stop its work, unless `renewed` arrives first.
    ///
    /// It is in seconds on the holder's `CLOCK_BOOTTIME`, so an update that is read late extends nothing.
    package var validUntil: Double?
    /// The reason for the state `refused`, `expiring` or `lost`.
    package var error: ErrorDocument?

    package init(
        key: String, state: State, ahead: Int? = nil, lock: LockStateDocument? = nil,
        token: UInt64? = nil, id: String? = nil, containment: String? = nil, pid: Int32? = nil,
        error: ErrorDocument? = nil
    ) {
        self.key = key
        self.state = state
        self.ahead = ahead
        self.lock = lock
        self.token = token
        self.id = id
        self.containment = containment
        self.pid = pid
        self.error = error
    }

    enum CodingKeys: String, CodingKey {
        case key, state, ahead, lock, token, id, containment, pid, error
        case validUntil = "valid_until"
    }
}

/// The holders and waiters of a lock.
public struct LockStateDocument: Codable, Hashable, Sendable {
    /// A process that holds a lock or waits for it.
    public struct Participant: Codable, Hashable, Sendable {
        /// The host that runs the process.
        public var host: String
        /// The ID of the process on `host`.
        public var pid: Int32
        /// The fencing token of a holder.
        ///
        /// It is absent for a waiter.
        public var token: UInt64?
        /// The number of a holder, from 1 to `permits`, which no other current holder has.
        ///
        /// It is absent for a waiter.
        public var number: Int?
        /// The time since which the process has held or waited for the lock, in RFC 3339 format.
        public var since: String
        /// The command line of a holder, if it runs on the responding host.
        public var command: String?
        /// The name of the process's owner on `host`, or the user ID if the owner has no name.
        public var user: String?
        /// The user ID of the process's owner on `host`.
        public var uid: UInt32?

        /// A description of the process, its user and its host, for messages.
        package var displayName: String {
            "process \(self.pid)\(self.user.map { " of user \($0)" } ?? "") on \(self.host)"
        }

        package init(
            host: String, pid: Int32, token: UInt64? = nil, number: Int? = nil, since: String,
            command: String? = nil, user: String? = nil, uid: UInt32? = nil
        ) {
            self.host = host
            self.pid = pid
            self.token = token
            self.number = number
            self.since = since
            self.command = command
            self.user = user
            self.uid = uid
        }
    }

    /// The maximum number of simultaneous holders.
    public var permits: Int
    /// The processes that hold the lock.
    public var holders: [Participant]
    /// The waiters in order of arrival.
    ///
    /// The list is empty in a `queued` update, which reports only the count in `ahead`.
    public var waiters: [Participant]

    package init(permits: Int, holders: [Participant], waiters: [Participant]) {
        self.permits = permits
        self.holders = holders
        self.waiters = waiters
    }
}

extension LockDocument.State {
    /// Decodes a state, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    package init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}
