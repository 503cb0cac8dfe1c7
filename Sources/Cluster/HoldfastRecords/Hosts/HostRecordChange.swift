package import HoldfastCore

/// A change function for the register that stores a host's membership.
package enum HostRecordChange: Hashable, Sendable {
    /// Admits a data directory, which represents this host from now on.
    ///
    /// - Parameter replaces: The only member directory that the new directory may replace (M15).
    case admit(
        AcceptorID, address: String, replaces: AcceptorID?, isWitness: Bool = false,
        request: Nonce, at: WallTime)
    case remove(AcceptorID, request: Nonce, at: WallTime)
    /// Starts a drain of the host, or ends it if the drain is `nil`.
    case drain(AcceptorID, HostRecord.Drain?, request: Nonce, at: WallTime)
    /// Replaces the key that authenticates the host's data directory.
    case rekey(AcceptorID, key: Identifier128, request: Nonce, at: WallTime)

    package enum Result: Hashable, Sendable {
        case write(HostRecord)
        case keep(Refusal)
    }

    package enum Refusal: UInt8, Hashable, Sendable, CaseIterable {
        /// The record is already in the requested state.
        case already = 1
        /// Another data directory is a member under this host name.
        case nameTaken = 2
        /// The host is not a member of the cluster.
        case unknownHost = 3
        /// This data directory was removed, so its contents are permanently out of date.
        case wasRemoved = 4
    }

    package var request: Nonce {
        switch self {
        case .admit(_, _, _, _, let request, _), .remove(_, let request, _),
            .drain(_, _, let request, _), .rekey(_, _, let request, _):
            request
        }
    }

    /// Applies the change to the record that a ballot found.
    ///
    /// - Parameter record: The current record, or `nil` if the register is empty.
    /// - Returns: The record to propose, or the reason why the register stays unchanged.
    package func apply(to record: HostRecord?) -> Result {
        switch self {
        case .admit(let acceptor, let address, let replaces, let isWitness, let request, let now):
            if let record {
                guard !record.hasRetired(acceptor) else { return .keep(.wasRemoved) }
                guard record.acceptor != acceptor else { return .keep(.already) }
                // mutant m15ReplacesNamedDirectory: replaces != nil
                let isReplaced = replaces == record.acceptor
                guard !record.isMember || isReplaced else { return .keep(.nameTaken) }
            }
            var next = HostRecord(
                acceptor: acceptor, status: .member, address: address, since: now,
                lastRequest: request)
            next.isWitness = isWitness
            next.drainCount = record?.drainCount ?? 0
            // The host that created the cluster may have no record.
            let former =
                record.map { $0.formerDirectories + [$0.acceptor] } ?? replaces.map { [$0] } ?? []
            next.formerDirectories = former.filter { $0 != acceptor }.suffix(
                HostRecord.formerDirectoryLimit)
            return .write(next)
        case .remove(let acceptor, let request, let now):
            var next = record ?? Self.founderRecord(acceptor, request, now)
            guard next.acceptor == acceptor else { return .keep(.unknownHost) }
            guard next.isMember else { return .keep(.already) }
            next.status = .removed
            next.drain = nil
            next.since = now
            next.lastRequest = request
            return .write(next)
        case .drain(let acceptor, let drain, let request, let now):
            var next = record ?? Self.founderRecord(acceptor, request, now)
            guard next.acceptor == acceptor, next.isMember else { return .keep(.unknownHost) }
            guard drain != nil || next.drain != nil else { return .keep(.already) }
            if drain != nil { next.drainCount = min(next.drainCount + 1, Limits.counter) }
            next.drain = drain
            next.lastRequest = request
            return .write(next)
        case .rekey(let acceptor, let key, let request, let now):
            var next = record ?? Self.founderRecord(acceptor, request, now)
            guard next.acceptor == acceptor, next.isMember else { return .keep(.unknownHost) }
            guard (next.key ?? acceptor) != key else { return .keep(.already) }
            next.key = key
            next.lastRequest = request
            return .write(next)
        }
    }

    /// Returns the implicit record of the host that created the cluster, which never joined.
    private static func founderRecord(
        _ acceptor: AcceptorID, _ request: Nonce, _ now: WallTime
    ) -> HostRecord {
        HostRecord(
            acceptor: acceptor, status: .member, address: "", since: now, lastRequest: request)
    }

    package func isApplied(in record: HostRecord?) -> Bool { record?.lastRequest == self.request }
}
