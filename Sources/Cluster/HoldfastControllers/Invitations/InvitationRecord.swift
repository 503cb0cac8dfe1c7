package import HoldfastCore
package import HoldfastRecords

/// The replicated state of an invitation to join the cluster, including the hosts that have used
/// it.
package struct InvitationRecord: StoredRecord, Hashable, Sendable {
    /// A host that was admitted with an invitation.
    package struct AdmittedHost: Hashable, Sendable {
        package var key: Identifier128
        package var host: HostName
        package var admittedAt: WallTime

        package init(key: Identifier128, host: HostName, admittedAt: WallTime) {
            self.key = key
            self.host = host
            self.admittedAt = admittedAt
        }
    }

    package enum Rejection: Error, Hashable, Sendable {
        case alreadyUsed(by: HostName, at: WallTime)
        case expired(since: WallTime)
        /// The invitation is valid only for the host with the given name.
        case wrongHost(HostName)
        case revoked
    }

    private static let formatVersion: UInt8 = 2
    /// How long an admitted host may retry its join, in milliseconds.
    private static let retryWindowMilliseconds: Int64 = 600_000

    /// The data that checks a request to join, but cannot make one.
    package var verifier: [UInt8]
    /// The number of hosts that can join with the invitation.
    package var maxUses: Int
    /// The time at which the invitation expires, in cluster time.
    package var expiresAt: WallTime
    /// The only host name that the invitation is valid for, or `nil` for any name.
    package var host: HostName?
    /// The member that the joining host replaces, if any.
    package var replaces: HostName?
    package var admittedHosts: [AdmittedHost] = []
    /// The value of `EntryID.revocation` when the invitation was created, or empty if it had none.
    package var revocation: [UInt8] = []
    /// The data directory of the member that created the invitation.
    package var issuer = Identifier128(high: 0, low: 0)
    /// The fields of a later release, which a rewrite keeps.
    private var unknownFields = UnknownFields()

    package init(
        verifier: [UInt8], maxUses: Int, expiresAt: WallTime, host: HostName? = nil,
        replaces: HostName? = nil
    ) {
        self.verifier = verifier
        self.maxUses = maxUses
        self.expiresAt = expiresAt
        self.host = host
        self.replaces = replaces
    }

    /// Returns whether the invitation was revoked, given the current value of `EntryID.revocation`.
    ///
    /// The check of the issuer covers the moment between a member's departure and the revocation.
    package func isRevoked(by revocation: [UInt8], members: [Identifier128]) -> Bool {
        self.revocation != revocation || !members.contains(self.issuer)
    }

    /// Admits a host, or accepts a retry from a host that was recently admitted.
    ///
    /// - Returns: Whether the record changed.
    /// - Throws: `Rejection` if the invitation is used up, has expired or is for a different host.
    package mutating func admit(_ joiner: AdmittedHost) throws(Rejection) -> Bool {
        if let earlier = self.admittedHosts.first(where: { $0.key == joiner.key }) {
            // A key identifies one host. That host may retry after a crash, but only within the
            // retry window.
            let elapsedMilliseconds =
                joiner.admittedAt.milliseconds - earlier.admittedAt.milliseconds
            guard earlier.host == joiner.host, elapsedMilliseconds < Self.retryWindowMilliseconds
            else {
                throw .alreadyUsed(by: earlier.host, at: earlier.admittedAt)
            }
            return false
        }
        if let last = self.admittedHosts.last, self.admittedHosts.count >= self.maxUses {
            throw .alreadyUsed(by: last.host, at: last.admittedAt)
        }
        guard joiner.admittedAt < self.expiresAt else { throw .expired(since: self.expiresAt) }
        if let host = self.host, host != joiner.host { throw .wrongHost(host) }
        self.admittedHosts.append(joiner)
        return true
    }

    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: 96 + 48 * self.admittedHosts.count)
        out.write(Self.formatVersion)
        out.write(self.verifier)
        out.writeVarint(UInt64(self.maxUses))
        out.write(self.expiresAt)
        out.write(self.host) { $0.write($1.text) }
        out.write(self.replaces) { $0.write($1.text) }
        out.write(list: self.admittedHosts) {
            $0.write($1.key)
            $0.write($1.host.text)
            $0.write($1.admittedAt)
        }
        out.write(self.revocation)
        out.write(self.issuer)
        out.write(self.unknownFields)
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.formatVersion else { throw .unknown }
        let verifier = try input.blob(limit: 64)
        guard let uses = Int(exactly: try input.varint()) else { throw .tooLarge }
        self.init(
            verifier: verifier, maxUses: uses, expiresAt: try input.wallTime(),
            host: try input.optional { (r) throws(WireFormatError) in try r.hostName() },
            replaces: try input.optional { (r) throws(WireFormatError) in try r.hostName() })
        self.admittedHosts = try input.list(limit: uses) {
            (r) throws(WireFormatError) in
            AdmittedHost(
                key: try r.identifier(), host: try r.hostName(), admittedAt: try r.wallTime())
        }
        self.revocation = try input.blob(limit: 32)
        self.issuer = try input.identifier()
        self.unknownFields = try input.finishWithUnknownFields()
    }
}

extension InvitationRecord {
    /// Decodes an invitation's entry, or returns `nil` if it has no value.
    package init?(_ entry: EntryRecord?) {
        guard let record = entry?.value(as: Self.self) else { return nil }
        self = record
    }
}

extension EntryID {
    /// The entry whose value every invitation copies.
    ///
    /// Writing a new random value revokes all invitations at once, without a list of them.
    package static let revocation: EntryID = {
        do { return EntryID(bucket: .invitations, key: try Key("revocation")) } catch {
            preconditionFailure("\(error)")
        }
    }()

    /// Creates the ID of an invitation's internal entry.
    package init?(invitation id: UInt64) {
        guard let key = try? Key("\(id)") else { return nil }
        self.init(bucket: .invitations, key: key)
    }
}
