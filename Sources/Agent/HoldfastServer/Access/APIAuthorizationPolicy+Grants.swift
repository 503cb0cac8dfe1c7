package import HoldfastAPI
package import HoldfastCore
package import HoldfastSpec

/// The access of ordinary users to named buckets, queues, locks and sequences.
extension APIAuthorizationPolicy {
    /// Returns whether the host configuration grants a local client this access to `name`.
    package func isGranted(_ access: GrantedAccess, _ name: String, to peer: APIClientIdentity)
        -> Bool
    {
        self.grants(of: peer).contains { Self.matches($0.names[access] ?? [], name) }
    }

    /// Returns the grants of a client's user and groups.
    package func grants(of peer: APIClientIdentity) -> [HostConfiguration.AccessControl.Grant] {
        guard peer.remote == nil else { return [] }
        return self.grants.flatMap { id, grants in
            grants.filter { $0.isGroup ? peer.isMember(of: id) : peer.userID == id }
        }
    }

    /// Checks that a client may acquire a lock with this name.
    ///
    /// Operators may use any name. A name that some grant covers is closed to all other users.
    ///
    /// - Returns: `false` if the client needs a grant for the name.
    /// - Throws: ``APIFailure`` with status 403 if no grant can allow the name.
    package func allowsLockName(_ key: Key, for peer: APIClientIdentity) throws(APIFailure) -> Bool
    {
        guard !self.mayWrite(peer) else { return true }
        func refusal(_ why: String) -> APIFailure {
            APIFailure(
                status: 403, summary: "cannot lock '\(key)'", why: why, next: "choose another name",
                exit: .notPermitted)
        }
        // A lock would block an internal job with the same key, such as an alert.
        guard !ReservedKeyPrefixes.isReserved(key.text) else {
            throw refusal("the name is reserved for Holdfast's internal jobs")
        }
        // An operator could not pass such a name to 'holdfast lock --break'.
        guard key.text.utf8.first != UInt8(ascii: "-") else {
            throw refusal("the name begins with '-'")
        }
        guard !self.isGranted(.lock, key.text, to: peer) else { return true }
        // A lock would also keep a queue or a job with the same name from being defined.
        let isProtected = self.grants.values.joined().contains { grant in
            [.lock, .queue, .job].contains { Self.matches(grant.names[$0] ?? [], key.text) }
        }
        return !isProtected && self.lockNames.map { Self.matches($0, key.text) } != false
    }

    /// Returns whether a client may learn the name of a job or lock.
    package func maySee(key name: String, _ peer: APIClientIdentity) -> Bool {
        self.mayRead(peer) || self.isGranted(.lock, name, to: peer)
    }

    package static func matches(_ patterns: [String], _ name: String) -> Bool {
        patterns.contains {
            $0.utf8.last == UInt8(ascii: "*")
                ? name.utf8.starts(with: $0.utf8.dropLast()) : name.utf8.elementsEqual($0.utf8)
        }
    }
}

extension Arguments {
    /// The grant that permits this request, or `nil` if only a role does.
    var grant: (access: GrantedAccess, name: String)? {
        guard let access = self.endpoint.grant else { return nil }
        return switch access {
        case .readBucket, .writeBucket: (access, self[.bucket].text)
        case .queue: (access, self[.queue].text)
        case .lock, .job: (access, self[.key].text)
        case .sequence: (access, self[.sequence].text)
        }
    }
}

extension APIRequest {
    /// Sends the error that names the grant that this request needs, and how to add it.
    package func failWithoutGrant() {
        guard let (access, name) = self.arguments.grant else {
            preconditionFailure("no grant permits \(self.arguments.endpoint.path)")
        }
        let item = YAMLWriter.inlineScalar(name)
        let (action, field) =
            switch access {
            case .readBucket: ("read bucket", "buckets: {\(item): read}")
            case .writeBucket: ("write to bucket", "buckets: {\(item): write}")
            case .queue: ("use queue", "queues: [\(item)]")
            case .lock where self.arguments.endpoint.permission == .read:
                ("look up", "locks: [\(item)]")
            case .lock: ("take lock", "locks: [\(item)]")
            case .job: ("connect to", "jobs: [\(item)]")
            case .sequence: ("use sequence", "sequences: [\(item)]")
            }
        self.server.userNames.resolve(self.peer.userID) { userName in
            let user = userName ?? String(self.peer.userID)
            self.fail(
                APIFailure(
                    status: 403, summary: "permission denied",
                    why: "user \(user) has no grant to \(action) '\(name)'",
                    next: "add {user: \(user), \(field)} to the list 'access.grants' in the host "
                        + "configuration, and restart the agent", exit: .notPermitted))
        }
    }

    /// Calls `body` with a name for the client's user that is the same on every host.
    ///
    /// That is the user's name, or the ID if there is no such account. If the lookup fails, the
    /// client receives an error instead.
    package func withUserName(_ body: @escaping (String) -> Void) {
        let (names, userID) = (self.server.userNames, self.peer.userID)
        names.resolve(userID) { name in
            guard self.isActive else { return }
            guard name == nil, names.hasFailed(userID) else { return body(name ?? String(userID)) }
            self.fail(
                APIFailure(
                    status: 503, summary: "cannot identify user \(userID)",
                    why: "the user database did not respond",
                    next: "try again in a minute; nothing was changed", exit: .temporary))
        }
    }
}

extension APIRequest {
    /// The grants of the one account that pays for this request: the user, or else the first group whose grant covers it.
    package var payingGrants: [HostConfiguration.AccessControl.Grant] {
        guard let (kind, name) = self.arguments.grant else { return [] }
        let grants = self.access.grants(of: self.peer)
        let covering = grants.filter { APIAuthorizationPolicy.matches($0.names[kind] ?? [], name) }
        // A lock with a free name needs no grant.
        let payer = (covering.isEmpty ? grants : covering)
            .min { ($0.isGroup ? 1 : 0, $0.account) < ($1.isGroup ? 1 : 0, $1.account) }
        return grants.filter { $0.account == payer?.account && $0.isGroup == payer?.isGroup }
    }
}
