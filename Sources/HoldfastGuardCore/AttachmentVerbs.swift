package import HoldfastCore

/// What an agent asks about attachments: processes that the guard did not start and is to hold.
///
/// An attachment has a nonce of its own and comes in once. The guard hardly minds it while it waits for
/// its key. Once the key is granted, it is under the deadline like any child. After it has left,
/// nothing can be granted to it: that revokes its token (C8).
package enum AttachmentRequest: Hashable, Sendable {
    /// Answered by `entered` or `refused`.
    case enter(AttachmentOrder)
    /// The attachment holds its key under this token from now on. Answered by `granted`, or by `denied`
    /// where a launch would be refused now (G5).
    case grant(Nonce, epoch: Epoch, Token)
    /// Nothing is granted to the attachment any more. If it waits, it goes free, and without `kills`
    /// also if it holds: it gives back, or was never told that it holds. Otherwise all of it is
    /// killed first. Answered by `left` once that is done, also where there is no such attachment.
    case leave(Nonce, kills: Bool)
}

/// What the guard reports of attachments.
package enum AttachmentReport: Hashable, Sendable {
    /// One attachment of the list that follows a hello.
    ///
    /// It is also reported when the first process of an attachment that holds has ended and its tree
    /// holds on, then with the number of another process of that tree.
    case present(PresentAttachment)
    /// The list that follows a hello is complete.
    case listed
    case entered(Nonce, Containment)
    /// The attachment did not come in: its process is inside of one that holds the key, under this
    /// token.
    case inside(Nonce, Token)
    /// The attachment did not come in.
    case refused(Nonce, AttachmentRefusal)
    case granted(Nonce, Containment)
    /// The grant is refused, and the attachment goes on waiting.
    case denied(Nonce, RefusalReason)
    /// Nothing of the attachment executes under this guard, and nothing will (C8).
    case left(Nonce, AttachmentEnd)
}

/// How an attachment is held.
package enum AttachmentHold: UInt8, Hashable, Sendable, CaseIterable {
    /// The process and what it starts, in a control group of their own from the beginning. Before
    /// the grant, the process executes nothing of the user's.
    case treeAtOnce = 1
    /// The same, but only from the grant on: while the process waits, it stays where it is.
    case treeOnceGranted = 2
    /// The process alone, where it is.
    case processAlone = 3
}

package struct AttachmentOrder: Hashable, Sendable {
    package var attachment: Nonce
    package var key: String
    package var processID: Int32
    /// When the process began, in ticks since boot (proc(5), field 22); unique together with its
    /// number.
    package var started: UInt64
    package var hold: AttachmentHold
    package var stopSignal: Int32
    package var stopGrace: Duration
    package var onDeadline: DeadlineAction

    package init(
        attachment: Nonce, key: String, processID: Int32, started: UInt64, hold: AttachmentHold,
        stopSignal: Int32 = 15, stopGrace: Duration = .seconds(10), onDeadline: DeadlineAction
    ) {
        self.attachment = attachment
        self.key = key
        self.processID = processID
        self.started = started
        self.hold = hold
        self.stopSignal = stopSignal
        self.stopGrace = stopGrace
        self.onDeadline = onDeadline
    }
}

package struct PresentAttachment: Hashable, Sendable {
    package var attachment: Nonce
    package var key: String
    /// `nil` as long as it waits.
    package var token: Token?
    package var processID: Int32
    package var hold: AttachmentHold
    package var containment: Containment

    package init(
        attachment: Nonce, key: String, token: Token?, processID: Int32, hold: AttachmentHold,
        containment: Containment
    ) {
        self.attachment = attachment
        self.key = key
        self.token = token
        self.processID = processID
        self.hold = hold
        self.containment = containment
    }
}

package enum AttachmentRefusal: UInt8, Hashable, Sendable, CaseIterable {
    /// There is no such process any more.
    case gone = 1
    /// The guard may not hold it.
    case notPermitted = 2
    case tooMany = 3
    /// The guard is ending.
    case ending = 4
}

/// Why an attachment left.
package enum AttachmentEnd: UInt8, Hashable, Sendable, CaseIterable {
    /// Everything of it has ended by itself.
    case itself = 1
    /// It was asked for.
    case asked = 2
    /// The deadline.
    case fenced = 3
    case guardEnding = 4
    /// There is no such attachment.
    case unknown = 5
}

/// What happened to an attachment, in its slot.
package enum AttachmentEvent: Hashable, Sendable {
    /// Answers `AttachmentEffect.enter`.
    case entered(slot: Int, Containment)
    case notEntered(slot: Int, AttachmentRefusal)
    case isInside(slot: Int, holder: Int)
    /// Answers `AttachmentEffect.grant`.
    case granted(slot: Int, Containment)
    case notGranted(slot: Int, RefusalReason)
    /// The first process of the attachment has ended; `isEmpty`: nothing else is left of its tree.
    case mainEnded(slot: Int, isEmpty: Bool)
    /// After `mainEnded`: this process of its tree lives on.
    case inherited(slot: Int, processID: Int32)
}

/// What the guard's driver must do about attachments; each is answered before anything else.
package enum AttachmentEffect: Hashable, Sendable {
    case enter(AttachmentOrder, slot: Int)
    /// Hold the attachment as its order says, tell the sentinel of it (G10), and then answer; nothing may
    /// be granted at or after `before`.
    case grant(slot: Int, before: Moment)
}
