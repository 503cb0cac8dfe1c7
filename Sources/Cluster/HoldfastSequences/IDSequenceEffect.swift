package import HoldfastCore

/// An action that the driver must perform for the sequence state machine, in the order returned.
///
/// The state machine withholds any message or response that depends on a write until it receives
/// the event `wrote`.
package enum IDSequenceEffect: Hashable, Sendable {
    /// Commits the writes in order in one transaction.
    ///
    /// The driver then reports `wrote(through: number)`.
    case write([IDSequenceStoreWrite], number: UInt64)
    /// Sends a message on a best-effort basis.
    ///
    /// The network may drop, duplicate, delay or reorder it.
    case send([UInt8], to: HostName)
    /// Responds to a client request.
    ///
    /// Each request gets exactly one response.
    case respond(UInt64, Result<IDSequenceResponse, IDSequenceFailure>)
    /// Notifies the driver that this host has new renumberings in a sequence.
    ///
    /// The notification is not repeated after a restart, because readers request the renumberings
    /// that they have not acknowledged.
    case renumbered(IDSequenceName)
}

/// An upsert or deletion of one row in the sequence store, which is a key-value table.
package struct IDSequenceStoreWrite: Hashable, Sendable {
    package var key: [UInt8]
    /// The new value of the row, or `nil` to delete the row if it exists.
    package var value: [UInt8]?

    package init(key: [UInt8], value: [UInt8]?) {
        self.key = key
        self.value = value
    }
}
