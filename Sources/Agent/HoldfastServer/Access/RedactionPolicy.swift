package import HoldfastAPI
internal import HoldfastCore

/// Hides job secrets and the commands of lock holders from unprivileged clients.
///
/// Users can always see their own jobs and processes in full.
package struct RedactionPolicy: Equatable, Sendable {
    /// Whether the client may see all data without redaction.
    package var seesSecrets: Bool
    /// The client's user ID, or `nil` for a client that is confined or on another machine.
    var userID: UInt32?
    /// The client's user name.
    ///
    /// It is `nil` if the user has no name or may see all data.
    var userName: String?

    package func owns(jobOf user: String?) -> Bool {
        guard let user, self.userID != nil else { return false }
        return user == self.userName || UInt32(digits: user) == self.userID
    }

    package func redact(_ document: KeyDocument) -> KeyDocument {
        guard !self.seesSecrets else { return document }
        var document = document
        for (index, holder) in (document.lock?.holders ?? []).enumerated()
        where holder.command != nil && (holder.uid != self.userID || self.userID == nil) {
            document.lock?.holders[index].command = nil
            document.withheld = ["lock.holders.command"]
        }
        guard let job = document.job, !self.owns(jobOf: job.user) else { return document }
        let (redactedJob, withheld) = job.withoutSecrets()
        document.job = redactedJob
        document.withheld = withheld.map { "job.\($0)" }
        return document
    }
}

extension APIRequest {
    /// Calls `body` with the client's redaction policy, unless the client has disconnected by then.
    package func withRedactionPolicy(_ body: @escaping (RedactionPolicy) -> Void) {
        if let visibility = self.anonymousVisibility {
            return body(RedactionPolicy(seesSecrets: visibility == .everything))
        }
        let userID = self.peer.remote == nil && !self.peer.isConfined ? self.peer.userID : nil
        guard !self.access.maySeeSecrets(self.peer) else {
            return body(RedactionPolicy(seesSecrets: true, userID: userID))
        }
        // Job definitions refer to users by name, so look up the client's user name first.
        self.server.userNames.resolve(self.peer.userID) { name in
            guard self.isActive else { return }
            body(RedactionPolicy(seesSecrets: false, userID: userID, userName: name))
        }
    }
}

extension APIFailure {
    /// Returns the error for a client that may not see sensitive data.
    ///
    /// `owner` is appended to the hint, and names another user who may see the data.
    package static func secretsDenied(
        _ summary: String, _ peer: APIClientIdentity, _ access: APIAuthorizationPolicy,
        owner: String
    )
        -> Self
    {
        let alternatives =
            "\(owner), or set 'access: {others: everything}' in the host configuration"
        return APIFailure(
            status: 403, summary: summary,
            why: "\(peer.displayName) is permitted to see only the state of jobs",
            next: access.permissionHint(for: peer, needing: .readSecrets)
                + (peer.remote == nil && !peer.isConfined ? alternatives : ""),
            exit: .notPermitted)
    }
}
