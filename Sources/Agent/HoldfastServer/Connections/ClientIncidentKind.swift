internal import HoldfastAPI

/// A problem with a client's request or connection that the server handled.
///
/// Faults are counted and logged.
package enum ClientIncidentKind: String, Hashable, Sendable, CaseIterable {
    /// The input was not valid HTTP, or its headers exceeded the limits.
    case garbage
    case bodyTooLarge
    case notPermitted
    /// A connection was rejected, or an idle connection was evicted to admit it.
    case tooManyConnections
    /// A request was rejected because its user has too many long-running requests.
    case tooManyWaits
    /// A request was rejected because its user exceeded the memory quota.
    case tooManyBytes
    /// A client was disconnected because it read its response too slowly.
    case slowReader
    /// The handler did not reply before its timeout.
    case noAnswer
    case connectionFailed
}

/// A rate-limited log report of client faults.
///
/// The first fault of a kind is reported immediately, and repeats are reported later as a count.
package struct ClientIncidentReport: Hashable, Sendable {
    package var fault: ClientIncidentKind
    package var userID: UInt32
    /// The number of faults since the last report of the same kind for the same user.
    package var count: Int

    /// The name of the client for the log, which is either a user or the status page.
    package var client: String { StatusPage.displayName(ofUser: self.userID) }
}

/// Rate-limits reports of client faults, so that a flood of identical faults produces one log line
/// per interval.
struct ClientIncidentLogThrottle {
    private struct Source: Hashable {
        var fault: ClientIncidentKind
        var userID: UInt32
    }

    /// The number of faults since the last report, for each recently reported fault and user.
    private var unreported: [Source: Int] = [:]

    /// Counts a fault.
    ///
    /// - Returns: A report to log now, or `nil` if the fault is suppressed. After the report
    ///   interval, pass the report to `flush(after:)`.
    mutating func add(_ fault: ClientIncidentKind, by user: UInt32) -> ClientIncidentReport? {
        let source = Source(fault: fault, userID: user)
        guard let count = self.unreported[source] else {
            self.unreported[source] = 0
            return ClientIncidentReport(fault: fault, userID: user, count: 1)
        }
        self.unreported[source] = count + 1
        return nil
    }

    /// Returns a report of the faults that were suppressed since `report`.
    ///
    /// - Returns: `nil` if there were none. The next such fault is then reported immediately.
    mutating func flush(after report: ClientIncidentReport) -> ClientIncidentReport? {
        let source = Source(fault: report.fault, userID: report.userID)
        guard let count = self.unreported[source], count > 0 else {
            self.unreported[source] = nil
            return nil
        }
        self.unreported[source] = 0
        return ClientIncidentReport(fault: report.fault, userID: report.userID, count: count)
    }
}
