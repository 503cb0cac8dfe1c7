package import HoldfastCore
package import HoldfastNode
package import HoldfastRecords

/// An operation that a client asks a controller to perform.
package enum ControllerOperation: Sendable {
    /// Stages one batch of a deployment.
    case deploy(DeploymentRequest)
    /// Abandons the deployment of the request with this nonce, unless it is being committed.
    case cancelDeployment(nonce: UInt64)
    /// Opens or closes the maintenance window (C40).
    case changeWindow(WindowChange)
    /// Saves the revision of a job that is about to be deleted.
    case saveRevision(Key, JobRevision)
    /// Stores an invitation under its ID, unless the same invitation is already stored.
    case createInvitation(UInt64, InvitationRecord, validity: Duration)
    /// Records that a host joins with the invitation that has this ID.
    case useInvitation(UInt64, InvitationRecord.AdmittedHost)
    /// Allocates the next numbers of an agreed sequence.
    case allocate(IDSequenceName, count: Int)
    /// Returns this host's number in an agreed sequence, and allocates it on first use.
    case hostNumber(IDSequenceName)
    /// Releases the hold that a recovery placed on a sequence (R8).
    ///
    /// The result is the highest issued number.
    case resumeSequence(IDSequenceName, after: UInt64)
    /// Replaces the problems that a host has reported about itself.
    case reportProblems(HostName, [HostProblem])
    /// Binds floating addresses to a run that holds its key (C31).
    case reserveAddresses([IPPrefix], for: EntryBoundKeyHolding)
    /// Finds or starts the run of a key for a caller.
    case locate(Key, KeyQuestion)
    /// Takes a host out of the cluster (M22).
    ///
    /// `revocation` has 16 random bytes. `isRemoved` says whether a member has reported the removal of this host.
    case depart(Departure, revocation: [UInt8], isRemoved: Bool)

    /// The internal entry that the operation changes.
    var entry: EntryID? {
        switch self {
        case .deploy, .cancelDeployment, .changeWindow, .reserveAddresses, .locate, .depart: nil
        case .saveRevision(let key, _): RevisionHistory.entry(of: key)
        case .createInvitation(let id, _, _), .useInvitation(let id, _): EntryID(invitation: id)
        case .allocate(let name, _), .hostNumber(let name), .resumeSequence(let name, _):
            EntryID(sequence: name)
        case .reportProblems(let host, _):
            (try? Key(host.text)).map { EntryID(bucket: .hostProblems, key: $0) }
        }
    }
}

/// The driver's identifier for one submitted `ControllerOperation`.
package typealias ControllerOperationID = UInt64

/// The outcome of a `ControllerOperation`.
package enum ControllerOperationResult: Equatable, Sendable {
    case done
    case location(KeyLocation)
    case departure(Departure.Outcome)
    /// `superseded` has the deployments that this request has ended, even if it was then refused.
    case deployment(DeploymentRequest.Result, superseded: [UInt64])
    case windowClosed(WindowClosure)
    case numbers(ClosedRange<UInt64>)
    /// The definition was not saved, because too many jobs were deleted in the last minute.
    case rateLimited
    /// Another invitation has the same ID.
    case invitationExists
    case unknownInvitation
    case invitationRejected(InvitationRecord.Rejection)
    /// The name belongs to a free sequence (N12).
    case sequenceIsFree
    /// A recovery holds the sequence, whose highest known number is `last` (R8).
    case sequenceHeld(last: UInt64)
    /// The request does not fit between the highest issued number and the sequence's maximum.
    case sequenceExhausted(last: UInt64, maximum: UInt64)
    /// A floating address was not reserved.
    case addressRefused(reason: String, isTransient: Bool)
    /// Every attempt conflicted with a write by another host, so nothing was changed.
    case contention
    /// The node did not confirm the write.
    case failed(NodeResponse)
}
