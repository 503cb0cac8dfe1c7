package import HoldfastCore

/// An API error, consisting of an HTTP status code and the JSON body of the response.
package struct APIFailure: UserFacingError, Hashable {
    /// The HTTP status code, from 400 to 599.
    package var status: Int
    package var document: ErrorDocument
    /// The document for a client that sees only the names in its grants, if `document` has others.
    package var restrictedDocument: ErrorDocument?
    /// The value of the `Allow` header for status 405, which lists the methods that the path
    /// supports.
    package var allow: String?

    package init(status: Int, document: ErrorDocument) {
        self.status = status
        self.document = document
        self.document.code =
            document.code ?? ErrorCode(status: status, exit: document.exit).rawValue
    }

    package init(
        status: Int, code: ErrorCode? = nil, summary: String, why: String, next: String,
        exit: ExitStatusCode
    ) {
        self.init(
            status: status,
            document: ErrorDocument(
                code: code, message: summary, cause: why, hint: next, exit: exit.rawValue))
    }

    package var summary: String { self.document.message }
    package var why: String { self.document.cause }
    package var next: String { self.document.hint }
    package var exitStatus: ExitStatusCode {
        ExitStatusCode(rawValue: self.document.exit) ?? .software
    }
}

extension APIFailure {
    /// The HTTP status for a key-value write whose precondition failed.
    ///
    /// The response contains a result, not an error document.
    package static let preconditionFailedStatus = 412

    /// The advice for every record that a later release has written.
    package static let unreadableHint =
        "upgrade this host, or use one that has the newer version. To keep this version, remove the new fields there"

    /// Returns the error for a request that needs a record which a later release has written.
    package static func unreadable(_ summary: String, record name: String) -> APIFailure {
        APIFailure(
            status: 503, code: .newerVersion, summary: summary,
            why: "a newer version of Holdfast has written \(name), and this host cannot read it",
            next: Self.unreadableHint, exit: .unavailable)
    }

    /// Whether other requests would fail too, because the cluster or the agent is unavailable.
    package var isOutage: Bool {
        self.status == 503 && self.document.code != ErrorCode.newerVersion.rawValue
    }

    /// This error as the end of an operation that has already changed something.
    ///
    /// Status 503 and exit status 69 would promise that nothing was changed.
    package var afterChange: APIFailure { self.afterChange(next: nil) }

    /// Returns `afterChange` with advice that is specific to the operation.
    package func afterChange(next: String?) -> APIFailure {
        guard self.status != 504 else { return self }
        return APIFailure(
            status: 504, code: .partlyDone, summary: self.summary, why: self.why,
            next: next
                ?? "an earlier step has taken effect; check the state before you repeat anything",
            exit: .temporary)
    }

    package static func unknownKey(_ key: Key) -> APIFailure {
        APIFailure(
            status: 404, summary: "cannot find '\(key)'",
            why: "no job or lock has this name",
            next: "list jobs with 'holdfast ps', or create this one with 'holdfast apply'",
            exit: .unknownKey)
    }

    /// Returns the error for a change that was not proposed because there was no quorum.
    ///
    /// `reachable` is the number of voters that respond now.
    package static func noQuorum(
        _ summary: String, reachable: Int, of total: Int, next: String? = nil
    ) -> APIFailure {
        let hasQuorumNow = reachable > total / 2
        return APIFailure(
            status: 503, code: .noQuorum, summary: summary,
            why: hasQuorumNow
                ? "no quorum before the timeout; \(reachable) of \(total) voters reachable now"
                : "no quorum: \(reachable) of \(total) voters reachable",
            next: next
                ?? (hasQuorumNow
                    ? "try again; nothing was changed"
                    : "bring the unreachable voters back, or wait for them; nothing was changed"),
            exit: .unavailable)
    }

    /// Returns the error for a change that may or may not have been committed.
    ///
    /// The hint tells the user to check with `command`.
    package static func outcomeUnknown(
        _ summary: String, why: String, checkWith command: String = "holdfast ps"
    ) -> APIFailure {
        APIFailure(
            status: 504, summary: summary, why: why,
            next: "check with '\(command)' before you retry; the request may have succeeded, or "
                + "can until ten seconds after all voters are back",
            exit: .temporary)
    }

    /// Returns the error for an invalid request, which would fail again if retried unchanged.
    package static func badRequest(
        _ summary: String, why: String, next: String, status: Int = 400
    ) -> APIFailure {
        APIFailure(status: status, summary: summary, why: why, next: next, exit: .badData)
    }
}
