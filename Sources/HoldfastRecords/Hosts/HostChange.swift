package import HoldfastCore

/// A change of the register of a host.
package enum HostChange: Hashable, Sendable {
    /// The data directory speaks for this host from now on.
    ///
    /// - Parameter replaces: The member directory whose place it may take, and no other (M15).
    case admit(AcceptorID, address: String, replaces: AcceptorID?, request: Nonce, at: WallTime)
    case remove(AcceptorID, request: Nonce, at: WallTime)
    /// Takes no jobs any more, or takes jobs again.
    case drain(AcceptorID, HostRecord.Drain?, request: Nonce, at: WallTime)
    /// Another key speaks for the data directory from now on.
    case rekey(AcceptorID, key: Identifier128, request: Nonce, at: WallTime)

    package enum Result: Hashable, Sendable {
        case write(HostRecord)
        case keep(Refusal)
    }

    package enum Refusal: UInt8, Hashable, Sendable, CaseIterable {
        /// The record is as the change would make it.
        case already = 1
        /// Another data directory speaks for this host.
        case nameTaken = 2
        /// No such host belongs to the cluster.
        case unknownHost = 3
        /// This very data directory was removed: what it holds is out of date for good.
        case wasRemoved = 4
    }

    package var request: Nonce {
        switch self {
        case .admit(_, _, _, let request, _), .remove(_, let request, _),
            .drain(_, _, let request, _), .rekey(_, _, let request, _):
            request
        }
    }

    /// - Parameter record: What is there; `nil` for nothing.
    /// - Returns: The record to propose, or why there is none.
    package func apply(to record: HostRecord?) -> Result {
        switch self {
        case .admit(let acceptor, let address, let replaces, let request, let now):
            if let record {
                guard !record.hasRetired(acceptor) else { return .keep(.wasRemoved) }
                guard record.acceptor != acceptor else { return .keep(.already) }
                // mutant m15ReplacesOnlyThatOne: replaces != nil
                let isReplaced = replaces == record.acceptor
                guard !record.isMember || isReplaced else { return .keep(.nameTaken) }
            }
            var next = HostRecord(
                acceptor: acceptor, standing: .member, address: address, since: now,
                lastRequest: request)
            // The host that created the cluster may have no record.
            let former = record.map { $0.former + [$0.acceptor] } ?? replaces.map { [$0] } ?? []
            next.former = former.filter { $0 != acceptor }.suffix(HostRecord.formerLimit)
            return .write(next)
        case .remove(let acceptor, let request, let now):
            var next = record ?? Self.voter(acceptor, request, now)
            guard next.acceptor == acceptor else { return .keep(.unknownHost) }
            guard next.isMember else { return .keep(.already) }
            next.standing = .removed
            next.drain = nil
            next.since = now
            next.lastRequest = request
            return .write(next)
        case .drain(let acceptor, let drain, let request, let now):
            var next = record ?? Self.voter(acceptor, request, now)
            guard next.acceptor == acceptor, next.isMember else { return .keep(.unknownHost) }
            guard next.drain != drain else { return .keep(.already) }
            next.drain = drain
            next.lastRequest = request
            return .write(next)
        case .rekey(let acceptor, let key, let request, let now):
            var next = record ?? Self.voter(acceptor, request, now)
            guard next.acceptor == acceptor, next.isMember else { return .keep(.unknownHost) }
            guard (next.key ?? acceptor) != key else { return .keep(.already) }
            next.key = key
            next.lastRequest = request
            return .write(next)
        }
    }

    /// The record of the host that created the cluster, which never joined.
    private static func voter(
        _ acceptor: AcceptorID, _ request: Nonce, _ now: WallTime
    ) -> HostRecord {
        HostRecord(
            acceptor: acceptor, standing: .member, address: "", since: now, lastRequest: request)
    }

    package func isApplied(in record: HostRecord?) -> Bool { record?.lastRequest == self.request }
}
