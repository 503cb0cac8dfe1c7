package import HoldfastCore

/// What happened to a host, one thing at a time.
package enum SequenceEvent: Equatable, Sendable {
    /// All hosts of the cluster, this one among them, whenever they are others than before.
    ///
    /// Before it no number is given. `hasJoined`: the cluster was there before this host (N11).
    case members([HostName], hasJoined: Bool = false)
    /// Bytes that `SequenceEffect.send` had on another host. They may be lost, late or repeated.
    case received([UInt8], from: HostName)
    /// All writes up to and including this number are durable.
    case wrote(through: UInt64)
    /// All writes up to and including this number that were not yet reported as durable failed, and
    /// nothing of them is on disk.
    case writeFailed(through: UInt64)
    case requested(UInt64, SequenceRequest)
    /// The time asked for by `SequenceHost.nextWakeUp` has come, or any time after it.
    case woke
}

/// What a user asks of a sequence through this host.
package enum SequenceRequest: Hashable, Sendable {
    /// Numbers that nobody was ever given, as far as this partition knows. The first call makes the
    /// sequence.
    ///
    /// - Precondition: `count` is at least 1; above `SequenceHost.countLimit` it is refused.
    case next(SequenceName, count: Int)
    /// The one number that stands for this host. The first call takes it.
    case mine(SequenceName)
    /// One sequence, or all of them.
    case info(SequenceName?)
    /// What has become of a number that this host was given.
    case map(SequenceName, UInt64)
    /// The renumberings of this host after a position, oldest first, as many as
    /// `SequenceHost.renumberingLimit`; without a position those that this reader has not
    /// acknowledged.
    case renumberings(SequenceName, reader: SequenceReader, after: UInt64?)
    /// A reader needs to hear no more of those up to a position.
    case acknowledge(SequenceName, reader: SequenceReader, through: UInt64)
}

/// Who hears of the renumberings of a host, each at its own pace: a job, a program, or nobody in
/// particular.
///
/// UTF-8, at most `Limits.keyBytes`.
package typealias SequenceReader = ExactText

package enum SequenceAnswer: Hashable, Sendable {
    /// To `next`: ascending.
    case numbers([ClosedRange<UInt64>])
    /// To `mine` and `map`.
    case number(UInt64)
    /// To `info`, in the order of their names.
    case summaries([SequenceSummary])
    /// To `renumberings`.
    case renumberings([Renumbering])
    /// To `acknowledge`, once it is durable.
    case acknowledged
}

package enum SequenceFailure: Error, Hashable, Sendable {
    /// No such sequence in this partition.
    case unknownSequence
    /// The number was never given, as far as this partition knows.
    case unknownNumber
    /// More numbers in one request than `SequenceHost.countLimit`, or none.
    case badCount
    /// The sequence has no more numbers.
    case exhausted
    /// More sequences than `SequenceHost.sequenceLimit`.
    case tooMany
    /// The disk took nothing, and nothing was given.
    case notWritten
    /// The hosts of the cluster are not known yet.
    case noMembers
    /// Nothing was given within `SequenceHost.timeout`.
    case unavailable
}

/// What is known of a sequence, alike on all hosts of a partition once it is at rest.
package struct SequenceSummary: Hashable, Sendable {
    package struct Owner: Hashable, Sendable {
        package var host: HostName
        /// How many numbers it has.
        package var numbers: UInt64
        /// How many of its numbers were replaced.
        package var renumbered: UInt64
        /// The newest of them, oldest first.
        package var recent: [Renumbering]

        package init(
            host: HostName, numbers: UInt64, renumbered: UInt64, recent: [Renumbering]
        ) {
            self.host = host
            self.numbers = numbers
            self.renumbered = renumbered
            self.recent = recent
        }
    }

    package var name: SequenceName
    /// How many numbers were ever given.
    package var given: UInt64
    /// The greatest of them.
    package var last: UInt64
    package var owners: [Owner]
    /// The hosts that agree on the next number now; none while that is being found out.
    package var view: [HostName]

    package init(
        name: SequenceName, given: UInt64, last: UInt64, owners: [Owner], view: [HostName]
    ) {
        self.name = name
        self.given = given
        self.last = last
        self.owners = owners
        self.view = view
    }
}

/// A number of this host was somebody else's, too, and another took its place.
package struct Renumbering: Hashable, Sendable {
    /// 1 for the first of a sequence on this host, then one more each.
    package var position: UInt64
    package var old: UInt64
    package var new: UInt64
    package var time: WallTime

    package init(position: UInt64, old: UInt64, new: UInt64, time: WallTime) {
        self.position = position
        self.old = old
        self.new = new
        self.time = time
    }
}
