/// The quotas, size limits and timeouts that the API server enforces on its clients.
package struct APILimits: Hashable, Sendable {
    /// A server resource that is limited by a quota.
    package enum Resource: Int, Hashable, Sendable, CaseIterable {
        case connections
        /// Long-polling and streaming requests.
        case longRequests
        /// Schedule audits, each of which reads all keys in the cluster.
        case audits
        /// Log streams, which other hosts may have to serve.
        case logStreams
        /// Memory for partially received request bodies and unread responses, in bytes.
        case bytes
    }

    /// The limits on one resource, in total and per user.
    package struct Quota: Hashable, Sendable {
        /// The limit for all users combined.
        package var total: Int
        /// The limit for each user other than root and the agent's user.
        package var perUser: Int
        /// The part of `total` that is reserved for root and the agent's user.
        package var reserved: Int

        package init(total: Int, perUser: Int, reserved: Int) {
            self.total = total
            self.perUser = perUser
            self.reserved = reserved
        }

        /// Returns this quota scaled down proportionally, so that its total is at most `count`.
        package func scaledDown(to count: Int) -> Quota {
            guard count < self.total else { return self }
            return Quota(
                total: count, perUser: max(1, self.perUser * count / self.total),
                reserved: self.reserved * count / self.total)
        }
    }

    /// The maximum size of any request body, in bytes.
    ///
    /// Most endpoints have a much lower limit of their own.
    package var maxBodyBytes = 8 * 1024 * 1024
    package var connections = Quota(total: 4096, perUser: 1024, reserved: 512)
    /// The quota for long-polling and streaming requests.
    ///
    /// It is lower than the per-user connection quota, so that a user with many waiting requests
    /// can still send short ones.
    package var longRequests = Quota(total: 4096, perUser: 768, reserved: 512)
    /// The quota for concurrent schedule audits.
    ///
    /// All ordinary users share one audit, and another is reserved for root and the agent's user.
    package var audits = Quota(total: 2, perUser: 1, reserved: 1)
    /// The quota for open log streams.
    ///
    /// A host serves at most 256 log streams to all other hosts combined. This quota prevents one
    /// user, or the users of one host, from occupying all of them.
    package var logStreams = Quota(total: 4096, perUser: 32, reserved: 4000)
    /// The memory quota, in bytes, for partially received request bodies and unread responses.
    package var bufferedBytes = Quota(
        total: 64 * 1024 * 1024, perUser: 16 * 1024 * 1024, reserved: 16 * 1024 * 1024)
    package var maxHeaderBytes = 64 * 1024
    package var maxHeaderCount = 64
    /// The maximum number of unread bytes in a stream.
    ///
    /// A client that exceeds it is disconnected.
    package var maxUnreadStreamBytes = 4 * 1024 * 1024
    /// The maximum number of events in one response to `GET /v1/events`.
    ///
    /// The oldest events are omitted.
    package var maxEventsPerResponse = 10_000
    package var maxLogLines = 100_000
    /// The maximum value of a request's `wait` parameter.
    package var maxWait: Duration = .seconds(3600)
    /// How long a handler may take to respond, in addition to the request's `wait`.
    package var handlerTimeout: Duration = .seconds(60)
    /// How long a connection may stay open without sending a complete request.
    package var idleTimeout: Duration = .seconds(60)
    /// The minimum interval between two log reports of the same fault by the same user.
    package var faultReportInterval: Duration = .seconds(10)

    package init() {}
}
