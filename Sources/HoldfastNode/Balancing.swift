import HoldfastCore
import HoldfastRecords

/// One `NodeRequest.balance`, from the question to the last move.
struct Balancing: Sendable {
    /// A service on its way.
    struct Journey: Sendable {
        let from: HostName
        let to: HostName
        /// The holding that ends.
        let token: Token
        /// How long it may take.
        let timeout: Duration
        /// When it is given up, on the monotonic clock.
        var deadline: Int64
        /// The run on the new host, and when it has lasted long enough, on the monotonic clock.
        var run: (token: Token, lasts: Int64)?
        /// The last holding that was to end for it, and how many there were.
        var ended: (token: Token, count: Int)?
        /// Whether the service didn't come to run where it was to, and goes back.
        var isReturn = false
    }

    enum Phase: Equatable, Sendable {
        /// Looks for services, after this key.
        case looking(after: Key?)
        case planning
        /// So many services move at a time.
        case moving(width: Int)
    }

    /// Of so many services one is on its way at a time.
    private static let partUnderWay = 20
    private static let limitUnderWay = 32

    let asker: RequestID
    let isTrial: Bool
    var phase = Phase.looking(after: nil)
    var plan: BalancePlan
    /// What has yet to begin to move, the next one last.
    var left: [BalancePlan.Move] = []
    var underWay: [Key: Journey] = [:]
    var moved = 0

    init(asker: RequestID, isTrial: Bool, among candidates: [Ranking.Candidate]) {
        self.asker = asker
        self.isTrial = isTrial
        self.plan = BalancePlan(among: candidates)
    }

    mutating func begin(_ moves: [BalancePlan.Move]) {
        self.left = moves.reversed()
        let width = min(Self.limitUnderWay, self.plan.serviceCount / Self.partUnderWay)
        self.phase = .moving(width: max(1, width))
    }
}
