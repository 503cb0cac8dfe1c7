import HoldfastCore
import HoldfastRecords

/// The state of one rebalance operation, from the user's request until the last service has moved.
struct Rebalance: Sendable {
    /// An in-flight move of a service to another host.
    struct Migration: Sendable {
        let plan: ServiceRebalancePlan.Move
        var watch: MoveWatch
        /// How often the service has been stopped and has started on its original host again.
        var returnCount = 0
    }

    enum Phase: Equatable, Sendable {
        /// The keys after `after` are being scanned for services.
        case scanning(after: Key?)
        case planning
        case moving
    }

    let request: RequestID
    let isDryRun: Bool
    var phase = Phase.scanning(after: nil)
    var plan: ServiceRebalancePlan
    /// The moves that have not started, in reverse order.
    var pending: [ServiceRebalancePlan.Move] = []
    var inFlight: [Key: Migration] = [:]
    /// For each destination that is not up, the monotonic time in nanoseconds until which moves wait.
    var destinationDeadlines: [HostName: Int64] = [:]
    var movedCount = 0
    var pace = MovePace()

    init(request: RequestID, isDryRun: Bool, among candidates: [PlacementOrder.Candidate]) {
        self.request = request
        self.isDryRun = isDryRun
        self.plan = ServiceRebalancePlan(among: candidates)
    }

    mutating func startMoves(_ moves: [ServiceRebalancePlan.Move]) {
        self.pending = moves.reversed()
        self.pace.serviceCount = self.plan.serviceCount
        self.phase = .moving
    }
}
