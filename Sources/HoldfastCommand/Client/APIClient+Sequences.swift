internal import Holdfast
package import HoldfastAPI
package import HoldfastCore

/// Sequences of numbers from a command's side.
extension APIClient {
    private static let lookingCommand = "holdfast seq info"

    package func next(
        _ name: SequenceName, count: Int = 1, isAgreed: Bool = false
    ) throws(APIFailure) -> NumbersDocument {
        try self.ask(
            Request("POST", "sequences", name.text, "next").with("count", count)
                .with("agreed", isAgreed ? 1 : nil), lookWith: Self.lookingCommand)
    }

    package func mine(
        _ name: SequenceName, isAgreed: Bool = false
    ) throws(APIFailure) -> NumberDocument {
        try self.ask(
            Request("POST", "sequences", name.text, "mine").with("agreed", isAgreed ? 1 : nil),
            lookWith: Self.lookingCommand)
    }

    package func resume(
        _ name: SequenceName, after number: UInt64
    ) throws(APIFailure) -> NumberDocument {
        try self.ask(
            Request("POST", "sequences", name.text, "resume").with("after", number),
            lookWith: Self.lookingCommand)
    }

    package func sequences(_ name: SequenceName? = nil) throws(APIFailure) -> SequenceList {
        guard let name else { return try self.ask(Request("GET", "sequences")) }
        return try self.ask(Request("GET", "sequences", name.text))
    }

    package func map(
        _ name: SequenceName, _ number: UInt64
    ) throws(APIFailure) -> NumberDocument {
        try self.ask(Request("GET", "sequences", name.text, "map").with("number", number))
    }

    /// Follows what is renumbered until the agent ends the stream.
    ///
    /// `receive` gets one at a time.
    package func followRenumberings(
        _ name: SequenceName, reader: String,
        _ receive: @escaping @Sendable (RenumberingDocument) -> Void
    ) throws(APIFailure) {
        try self.follow(
            Request("GET", "sequences", name.text, "changes")
                .with("reader", reader.isEmpty ? nil : reader), receive)
    }

    @discardableResult
    package func acknowledge(
        _ name: SequenceName, reader: String, through index: UInt64
    ) throws(APIFailure) -> AcknowledgedDocument {
        try self.ask(
            Request("POST", "sequences", name.text, "acknowledge").with("through", index)
                .with("reader", reader.isEmpty ? nil : reader),
            lookWith: Self.lookingCommand)
    }
}
