package import HoldfastCore

/// An input to the sequence state machine.
package enum IDSequenceEvent: Equatable, Sendable {
    /// The cluster's membership has changed.
    ///
    /// The list includes this host.
    ///
    /// No number is allocated before the first such event. `hasJoined` is `true` if this host
    /// joined an existing cluster (N11).
    case members([HostName], hasJoined: Bool = false)
    /// A message from another host has arrived.
    ///
    /// Messages may be dropped, delayed or duplicated.
    case received([UInt8], from: HostName)
    /// All writes through this write number are durable.
    case wrote(through: UInt64)
    /// All writes through this write number that were not yet reported as durable have failed.
    ///
    /// None of their data is on disk.
    case writeFailed(through: UInt64)
    case requested(UInt64, IDSequenceRequest)
    /// The timer that `IDSequenceStateMachine.nextWakeUp` requested has fired, possibly late.
    case timerFired
}

/// A client's request to a sequence on this host.
package enum IDSequenceRequest: Hashable, Sendable {
    /// Allocates numbers that are unused as far as this partition knows.
    ///
    /// The first request creates the sequence.
    ///
    /// - Precondition: `count` is at least 1. A count above `IDSequenceStateMachine.countLimit` is rejected.
    case next(IDSequenceName, count: Int)
    /// Returns the number that identifies this host in the sequence.
    ///
    /// The first request allocates it.
    case mine(IDSequenceName)
    /// Returns the summary of one sequence, or of all sequences if the name is `nil`.
    case info(IDSequenceName?)
    /// Returns the current replacement of a number that this host allocated, or the number itself
    /// if it was not replaced.
    case map(IDSequenceName, UInt64)
    /// Returns up to `IDSequenceStateMachine.renumberingLimit` of this host's renumberings after a position,
    /// oldest first.
    ///
    /// Without a position, it returns those that the reader has not acknowledged.
    case renumberings(IDSequenceName, reader: RenumberingConsumerName, after: UInt64?)
    /// Acknowledges the renumberings through a position, so that the reader does not receive them
    /// again.
    case acknowledge(IDSequenceName, reader: RenumberingConsumerName, through: UInt64)
}

/// The name of a consumer of a host's renumberings, such as a job or a program.
///
/// Each reader has its own cursor, and a reader may be anonymous.
///
/// The name is UTF-8 of at most `Limits.keyBytes`.
package typealias RenumberingConsumerName = ByteEqualString

/// The successful response to a `IDSequenceRequest`.
package enum IDSequenceResponse: Hashable, Sendable {
    /// The response to `next`: the allocated numbers in ascending order.
    case numbers([ClosedRange<UInt64>])
    /// The response to `mine` and `map`: a single number.
    case number(UInt64)
    /// The response to `info`: the summaries, sorted by sequence name.
    case summaries([IDSequenceSummary])
    /// The response to a request for renumberings, oldest first.
    case renumberings([Renumbering])
    /// The response to `acknowledge`, sent when the acknowledgment is durable.
    case acknowledged
}

/// The reason why a `IDSequenceRequest` failed.
package enum IDSequenceFailure: Error, Hashable, Sendable {
    /// The sequence does not exist in this partition.
    case unknownSequence
    /// The number was never allocated, as far as this partition knows.
    case unknownNumber
    /// The request asks for no numbers, or for more than `IDSequenceStateMachine.countLimit`.
    case badCount
    /// The sequence has no unallocated numbers left.
    case exhausted
    /// The request would exceed the maximum number of sequences, `IDSequenceStateMachine.sequenceLimit`.
    case tooMany
    /// The disk write failed, so no number was allocated.
    case notWritten
    /// The cluster's membership is not known yet.
    case noMembers
    /// No number could be allocated within `IDSequenceStateMachine.timeout`.
    case unavailable
}

/// A summary of one sequence.
///
/// It is the same on all hosts of a partition once they have converged.
package struct IDSequenceSummary: Hashable, Sendable {
    package struct Owner: Hashable, Sendable {
        package var host: HostName
        /// The count of numbers that the host owns.
        package var numbers: UInt64
        /// The count of the host's numbers that were replaced.
        package var renumbered: UInt64
        /// The host's latest renumberings, oldest first.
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

    package var name: IDSequenceName
    /// The count of numbers that were ever allocated.
    package var allocatedCount: UInt64
    /// The highest allocated number.
    package var last: UInt64
    package var owners: [Owner]
    /// The members of the current view.
    ///
    /// The list is empty while a view is being formed.
    package var view: [HostName]
}

/// The replacement of one of this host's sequence numbers, after it turned out to belong to another
/// host.
package struct Renumbering: Hashable, Sendable {
    /// The position in this host's renumbering log for the sequence, starting at 1.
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
