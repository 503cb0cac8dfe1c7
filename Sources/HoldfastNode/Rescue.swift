import HoldfastCore
import HoldfastPaxos

/// The way on after a majority was lost: first the rows of those that are left (R1), then the wait
/// for every lease that the lost ones may have given (R2).
struct Rescue: Sendable {
    /// A recovery that waits for the rows of the other voters that are left.
    struct Recovery: Sendable {
        let lost: [ClusterConfiguration.Voter]
        let survivors: [HostName]
        let request: RequestID
        let expires: Int64
    }

    private(set) var recovery: Recovery?
    /// Since when this voter waits for the leases of lost ones to end.
    private(set) var began: Moment?

    var isCollecting: Bool { self.recovery != nil }

    mutating func begin(
        without lost: [ClusterConfiguration.Voter], beside survivors: [HostName], _ id: RequestID,
        within timeout: Duration, _ outbox: inout Outbox
    ) {
        self.recovery = Recovery(
            lost: lost, survivors: survivors, request: id, expires: outbox.deadline(after: timeout))
        outbox.setTimer(.recovery, after: timeout)
    }

    /// All rows are here.
    mutating func didCollect(_ outbox: inout Outbox) {
        self.recovery = nil
        outbox.timers.cancel(.recovery)
    }

    /// Gives a recovery up, and says why.
    mutating func giveUp(_ refusal: MembershipRefusal, _ outbox: inout Outbox) {
        guard let recovery = self.recovery.take() else { return }
        outbox.add(.respond(recovery.request, .membership(.refused(refusal))))
    }

    mutating func beginWait(at moment: Moment) { self.began = moment }

    /// Waits, or goes on to wait, for the longest lease.
    ///
    /// - Returns: When the wait began, once it is over.
    mutating func wait(for longest: Duration, _ outbox: inout Outbox) -> Moment? {
        let began = self.began ?? outbox.now.moment
        self.beginWait(at: began)
        let left = longest - outbox.now.moment.voterElapsed(since: began)
        // mutant r2Waits: true
        guard left <= .zero else {
            outbox.setTimer(.recovery, after: left + .milliseconds(1))
            return nil
        }
        // mutant r2WaitsEachTime: began
        self.began = nil
        return began
    }
}
