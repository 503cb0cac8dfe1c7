internal import HoldfastAPI

/// Tracks each user's usage of server resources and enforces quotas, so that one user cannot starve
/// the others.
///
/// Root and the agent's user have no per-user limit, and part of each resource is reserved for
/// them.
struct UserQuotas {
    typealias Resource = APILimits.Resource

    /// The limit that a reservation would exceed.
    enum ExceededLimit: Equatable {
        /// The user has reached the per-user limit.
        case perUser
        /// The total limit is reached, or only the part reserved for root and the agent's user
        /// remains.
        case total
    }

    /// The reserved amount of each resource.
    ///
    /// It is a vector instead of a dictionary, because every request reserves and releases.
    private struct Usage {
        private var counts = SIMD8<Int>.zero

        subscript(resource: Resource) -> Int { self.counts[resource.rawValue] }

        /// Adds to the amount of a resource, and returns whether anything is still reserved.
        @discardableResult
        mutating func add(_ count: Int, _ resource: Resource) -> Bool {
            self.counts[resource.rawValue] += count
            return self.counts != .zero
        }
    }

    /// The quota of each resource, by its raw value.
    private let limits: [APILimits.Quota]
    private let agentUserID: UInt32
    private var users: [UInt32: Usage] = [:]
    private var totalUsage = Usage()
    /// The combined usage of all users except root and the agent's user.
    private var unprivilegedUsage = Usage()

    init(_ limits: APILimits, agentUserID: UInt32) {
        self.limits = Resource.allCases.map {
            switch $0 {
            case .connections: limits.connections
            case .longRequests: limits.longRequests
            case .audits: limits.audits
            case .logStreams: limits.logStreams
            case .bytes: limits.bufferedBytes
            }
        }
        self.agentUserID = agentUserID
    }

    private func isPrivileged(_ user: UInt32) -> Bool { user == 0 || user == self.agentUserID }

    /// Reserves `count` units of a resource for a user.
    ///
    /// Returns `nil` on success, or the limit that would be exceeded.
    ///
    /// A user with no reserved bytes may exceed the memory quota once, because a single response
    /// cannot be made smaller.
    mutating func reserve(_ count: Int, _ resource: Resource, for user: UInt32) -> ExceededLimit? {
        if let exceeded = self.exceededLimit(of: resource, for: user, count) { return exceeded }
        self.add(count, resource, to: user)
        return nil
    }

    /// Reserves `count` units of a resource even if that exceeds the quota, because they are
    /// already in use.
    mutating func forceReserve(_ count: Int, _ resource: Resource, for user: UInt32) {
        self.add(count, resource, to: user)
    }

    func exceededLimit(of resource: Resource, for user: UInt32, _ count: Int = 1) -> ExceededLimit?
    {
        let limit = self.limits[resource.rawValue]
        func exceeds(_ used: Int, _ limit: Int) -> Bool {
            used + count > limit && (used > 0 || resource != .bytes)
        }
        if exceeds(self.totalUsage[resource], limit.total) { return .total }
        guard !self.isPrivileged(user) else { return nil }
        if exceeds(self.usage(of: resource, by: user), limit.perUser) { return .perUser }
        return exceeds(self.unprivilegedUsage[resource], limit.total - limit.reserved)
            ? .total : nil
    }

    mutating func release(_ count: Int, _ resource: Resource, from user: UInt32) {
        self.add(-count, resource, to: user)
    }

    private mutating func add(_ count: Int, _ resource: Resource, to user: UInt32) {
        self.totalUsage.add(count, resource)
        if !self.isPrivileged(user) { self.unprivilegedUsage.add(count, resource) }
        if !self.users[user, default: Usage()].add(count, resource) { self.users[user] = nil }
    }

    /// Whether no user has any resource reserved.
    var isUnused: Bool { self.users.isEmpty }

    func usage(of resource: Resource, by user: UInt32) -> Int {
        self.users[user]?[resource] ?? 0
    }

    /// Returns the user with the highest usage of a resource.
    ///
    /// Root and the agent's user are considered only if no other user has a reservation.
    func heaviestUser(of resource: Resource) -> UInt32? {
        let others = self.users.filter { !self.isPrivileged($0.key) }
        return (others.isEmpty ? self.users : others).max {
            ($0.value[resource], $0.key) < ($1.value[resource], $1.key)
        }?.key
    }

    // MARK: Error messages

    func failure(_ exceeded: ExceededLimit, of resource: Resource, for user: UInt32) -> APIFailure {
        let limit = self.limits[resource.rawValue]
        let noun =
            switch resource {
            case .connections: "connections"
            case .longRequests: "waiting or streaming requests"
            case .audits: "audits in progress"
            case .logStreams: "open log streams"
            case .bytes: "bytes of requests and unread responses"
            }
        let why: String
        switch exceeded {
        case .perUser:
            why =
                "\(StatusPage.displayName(ofUser: user)) has \(self.usage(of: resource, by: user)) "
                + "\(noun), and the limit per user is \(limit.perUser)"
        case .total:
            why =
                "all users together have \(self.totalUsage[resource]) \(noun), and the limit is "
                + "\(limit.total), including \(limit.reserved) reserved for root and the agent's "
                + "user"
        }
        return APIFailure(
            status: 503, summary: "API quota exceeded", why: why,
            next: "close some clients, or try again later; nothing was changed", exit: .temporary)
    }
}
