import HoldfastCore
import HoldfastRecords

/// Stores join invitations in internal entries, and records the hosts that use them.
struct InvitationController: EntryCompareAndSwapController {
    static let bucket = BucketName.invitations
    /// How long an expired invitation is kept, so that a late host gets a precise error.
    private static let retention = Duration.seconds(86_400)

    var pending = PendingCASOperation()

    func plan(
        _ batch: [ControllerOperation], over record: EntryRecord?, on host: HostName,
        at now: WallTime
    ) -> PendingCASOperation.Plan {
        var invitation = InvitationRecord(record)
        // The remaining validity of the invitation, or `nil` while it is unchanged.
        var validity: Duration?
        let results = batch.map { work -> ControllerOperationResult in
            if case .createInvitation(_, let new, let duration) = work {
                guard invitation == nil, record?.value == nil else {
                    guard invitation?.verifier == new.verifier else { return .invitationExists }
                    return invitation?.revocation == new.revocation
                        ? .done : .invitationRejected(.revoked)
                }
                (invitation, validity) = (new, duration)
                return .done
            }
            guard case .useInvitation(_, let guest) = work, var changed = invitation else {
                return .unknownInvitation
            }
            do throws(InvitationRecord.Rejection) {
                guard try changed.admit(guest) else { return .done }
            } catch {
                return .invitationRejected(error)
            }
            invitation = changed
            validity = .milliseconds(changed.expiresAt.milliseconds - guest.admittedAt.milliseconds)
            return .done
        }
        guard let invitation, let validity else {
            return PendingCASOperation.Plan(results: results)
        }
        // Clamp the time to live, because the clock of a single host may be wrong by decades.
        let timeToLive = min(validity + Self.retention, DurationFormat.maximum)
        // mutant c14InvitationCompareAndSwap: .any
        let condition: EntryCondition = .unchanged(record)
        let put = EntryPut(
            value: invitation.bytes, bindings: EntryLifetimeBindings(timeToLive: timeToLive),
            condition: condition, at: now)
        return PendingCASOperation.Plan(put: put, results: results)
    }
}
