package import HoldfastCore

/// The endpoints for number sequences.
extension AnyEndpoint {
    static let sequences: [AnyEndpoint] = [
        listSequences, getSequence, nextNumbers, hostNumber, resumeSequence, mapNumber,
        watchRenumberings, acknowledgeRenumberings, createSequence, deleteSequence,
    ]

    package static let listSequences = Endpoint(
        .get, "/v1/sequences", permission: .read, summary: "List sequences.",
        parameters: [.stale], response: .json(IDSequenceList.self))

    package static let getSequence = Endpoint(
        .get, "/v1/sequences/{sequence}", permission: .read, grant: .sequence,
        summary: "Get a sequence.",
        parameters: [.sequence], response: .json(IDSequenceList.self))

    package static let createSequence = Endpoint(
        .put, "/v1/sequences/{sequence}", permission: .write,
        summary: "Create an agreed sequence with a first and a highest number.",
        parameters: [.sequence, .firstNumber, .maximumNumber],
        response: .json(IDSequenceDocument.self), checkWith: "holdfast seq list")

    package static let deleteSequence = Endpoint(
        .delete, "/v1/sequences/{sequence}", permission: .write,
        summary: "Delete an agreed sequence, and return its last state.", parameters: [.sequence],
        response: .json(IDSequenceDocument.self), checkWith: "holdfast seq list")

    package static let nextNumbers = Endpoint(
        .post, "/v1/sequences/{sequence}/next", permission: .write, grant: .sequence,
        summary: "Allocate the lowest unused numbers.",
        parameters: [.sequence, .numberCount, .agreed],
        response: .json(AllocatedNumbersDocument.self),
        checkWith: "holdfast seq list")

    package static let hostNumber = Endpoint(
        .post, "/v1/sequences/{sequence}/mine", permission: .write, grant: .sequence,
        summary: "Get this host's own number. Repeated calls return the same number.",
        parameters: [.sequence, .agreed], response: .json(SequenceNumberDocument.self),
        checkWith: "holdfast seq list")

    package static let resumeSequence = Endpoint(
        .post, "/v1/sequences/{sequence}/resume", permission: .write,
        summary: "Resume an agreed sequence after a recovery.",
        parameters: [.sequence, .highestInUse], response: .json(SequenceNumberDocument.self),
        checkWith: "holdfast seq list")

    package static let mapNumber = Endpoint(
        .get, "/v1/sequences/{sequence}/map", permission: .read, grant: .sequence,
        summary: "Get the current value of a number that may have been renumbered.",
        parameters: [.sequence, .issuedNumber], response: .json(SequenceNumberDocument.self))

    /// Streams renumberings.
    ///
    /// It requires write access, because a reader that cannot acknowledge would receive the same
    /// renumberings forever.
    package static let watchRenumberings = Endpoint(
        .get, "/v1/sequences/{sequence}/changes", permission: .write, grant: .sequence,
        summary: "Stream the renumberings of this host's numbers.",
        parameters: [.sequence, .reader], response: .events(RenumberingDocument.self))

    package static let acknowledgeRenumberings = Endpoint(
        .post, "/v1/sequences/{sequence}/acknowledge", permission: .write, grant: .sequence,
        summary: "Acknowledge renumberings.", parameters: [.sequence, .throughIndex, .reader],
        response: .json(RenumberingAckDocument.self), checkWith: "holdfast seq list")
}

extension AnyParameter {
    package static let sequence: Parameter<IDSequenceName> = path(
        "sequence", "The name of the sequence.", noun: "sequence name", IDSequenceName.init(_:))
    package static let numberCount = number(
        "count", in: 1...Limits.numbersPerCall, "How many numbers to allocate. Default: 1.")
    package static let agreed = optionalFlag(
        "agreed",
        "Require an agreed sequence with 1, or a free one with 0. By default, a sequence keeps its kind, and a new one is agreed."
    )
    /// The number after which a sequence is resumed.
    ///
    /// The upper bound keeps later numbers exactly representable in JavaScript.
    package static let highestInUse = number(
        "after", in: 0...1_000_000_000_000_000, "The highest number in use."
    ).required(hint: "pass the highest number in use")
    package static let firstNumber = number(
        "start", in: 1...1_000_000_000_000_000, "The first number. Default: 1.")
    package static let maximumNumber = number(
        "max", in: 1...1_000_000_000_000_000, "The highest number. Default: no limit.")
    package static let issuedNumber = unsigned("number", "The number as it was issued.")
        .required(hint: "pass a number that this host issued")
    package static let throughIndex = unsigned("through", "Index of the last one handled.")
        .required(hint: "pass the index of the last renumbering that you handled")
    package static let reader = optional(
        "reader", .text, "Name of the reader. Each reader has its own position."
    ) { name throws(APIFailure) -> String in
        guard name.utf8.count <= Limits.keyBytes else {
            throw .invalidQuery(
                "'reader' is longer than \(Limits.keyBytes) bytes",
                next: "use a shorter reader name")
        }
        return name
    }
}

extension RenumberingDocument: ResumableEvent {}
