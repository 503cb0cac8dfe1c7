package import HoldfastCore

/// What the hosts have agreed on about an invitation.
package struct InvitationRecord: Hashable, Sendable {
    /// A host that was let in by it.
    package struct Guest: Hashable, Sendable {
        package var key: Identifier128
        package var host: HostName
        package var at: WallTime

        package init(key: Identifier128, host: HostName, at: WallTime) {
            self.key = key
            self.host = host
            self.at = at
        }
    }

    package enum Refusal: Error, Hashable, Sendable {
        case isUsed(by: HostName, at: WallTime)
        case isOver(since: WallTime)
        /// It is good for a host of this name only.
        case isForOther(HostName)
    }

    private static let format: UInt8 = 1
    /// How many milliseconds a host that was let in may take to come in.
    private static let retryTime: Int64 = 600_000

    package var verifier: InvitationVerifier
    /// How many hosts it is good for.
    package var uses: Int
    /// By the cluster's time.
    package var until: WallTime
    /// The only name that it is good for.
    package var host: HostName?
    /// The host whose place it gives away.
    package var replaces: HostName?
    package var guests: [Guest] = []

    package init(
        verifier: InvitationVerifier, uses: Int, until: WallTime, host: HostName? = nil,
        replaces: HostName? = nil
    ) {
        self.verifier = verifier
        self.uses = uses
        self.until = until
        self.host = host
        self.replaces = replaces
    }

    /// Lets a host in, or the same one once more.
    ///
    /// - Returns: Whether the record has changed.
    package mutating func admit(_ guest: Guest) throws(Refusal) -> Bool {
        if let known = self.guests.first(where: { $0.key == guest.key }) {
            // One key is one host, which may try again after a crash, and not come back next year.
            let since = guest.at.milliseconds - known.at.milliseconds
            guard known.host == guest.host, since < Self.retryTime else {
                throw .isUsed(by: known.host, at: known.at)
            }
            return false
        }
        if let last = self.guests.last, self.guests.count >= self.uses {
            throw .isUsed(by: last.host, at: last.at)
        }
        guard guest.at < self.until else { throw .isOver(since: self.until) }
        if let host = self.host, host != guest.host { throw .isForOther(host) }
        self.guests.append(guest)
        return true
    }

    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: 96 + 48 * self.guests.count)
        out.write(Self.format)
        out.write(self.verifier.bytes)
        out.writeVariable(UInt64(self.uses))
        out.write(self.until)
        out.write(self.host) { $0.write($1.text) }
        out.write(self.replaces) { $0.write($1.text) }
        out.write(list: self.guests) {
            $0.write($1.key)
            $0.write($1.host.text)
            $0.write($1.at)
        }
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        let verifier = InvitationVerifier(bytes: try input.blob(limit: 32))
        guard let uses = Int(exactly: try input.variable()) else { throw .tooLarge }
        self.init(
            verifier: verifier, uses: uses, until: try input.wallTime(),
            host: try input.optional { (r) throws(MalformedBytes) in try r.hostName() },
            replaces: try input.optional { (r) throws(MalformedBytes) in try r.hostName() })
        self.guests = try input.list(limit: Invitation.useLimit) { (r) throws(MalformedBytes) in
            Guest(key: try r.identifier(), host: try r.hostName(), at: try r.wallTime())
        }
        try input.finish()
    }
}
