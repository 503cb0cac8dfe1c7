import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

@testable import HoldfastNode

/// Samples of session, host and cluster membership records.
extension RecordSamples {
    func sessions() throws -> [EncodedSample] {
        let details = SessionHostMetadata(
            labels: [SessionLabel(name: "zone", value: "eu")], address: "10.0.0.1:7411",
            leaseDuration: .seconds(6), release: "1.2.3")
        var local = details
        local.timeZone = "Europe/Berlin"
        let phases: [(String, SessionRecord.Phase)] = [
            ("open", .open(details)), ("open-with-time-zone", .open(local)),
            ("expired", .closed(.expired)),
            ("closed-by-holder", .closed(.byHolder)),
        ]
        return phases.map { name, phase in
            let record = SessionRecord(epoch: 3, nonce: self.nonce, phase: phase)
            return EncodedSample(name, record, record.bytes, SessionRecord.init(bytes:))
        }
    }

    func hosts() throws -> [EncodedSample] {
        let member = HostRecord(
            acceptor: self.identifier, status: .member, address: "10.0.0.1:7411",
            since: self.time(0), lastRequest: self.nonce)
        var (rekeyed, drained, drainedUntil, removed) = (member, member, member, member)
        rekeyed.key = Identifier128(high: 5, low: 6)
        drained.drain = HostRecord.Drain(until: nil)
        drainedUntil.drain = HostRecord.Drain(until: self.time(60))
        removed.status = .removed
        removed.formerDirectories = [Identifier128(high: 7, low: 8)]
        return [
            ("member", member), ("rekeyed", rekeyed), ("drained", drained),
            ("drained-until", drainedUntil), ("removed", removed),
        ].map { EncodedSample($0, $1, $1.bytes, HostRecord.init(bytes:)) }
    }

    func configurations() throws -> [EncodedSample] {
        let voters = [
            ClusterConfiguration.Voter(host: self.host, acceptor: self.identifier),
            ClusterConfiguration.Voter(host: self.otherHost, acceptor: self.nonce),
        ]
        let first = ClusterConfiguration(
            cluster: Identifier128(high: 1, low: 2), name: "prod", version: 1, voters: [voters[0]],
            leaseDuration: .seconds(6))
        var changed = first
        (changed.version, changed.voters, changed.previousVoters) = (2, voters, first.voters)
        (changed.desiredVoterCount, changed.longestLeaseDuration) = (3, .seconds(9))
        var recovered = first
        recovered.origin = .init(
            cluster: Identifier128(high: 3, low: 4), lost: [voters[1]], base: 1 << 50,
            time: WallTime(milliseconds: 1_700_000_000_000))
        return [("first", first), ("changed", changed), ("recovered", recovered)].map {
            EncodedSample($0, $1, $1.bytes, ClusterConfiguration.init(bytes:))
        }
    }

    func members() -> [EncodedSample] {
        let plain = Member(host: self.host, acceptor: self.identifier, address: "10.0.0.1:7411")
        let leaving = Member(
            host: self.otherHost, acceptor: self.nonce, key: Identifier128(high: 5, low: 6),
            address: "10.0.0.2:7411", isLeaving: true)
        return [
            EncodedSample("one", Member.bytes(of: [plain])),
            EncodedSample("rekeyed-and-leaving", Member.bytes(of: [plain, leaving])),
        ]
    }

    func storeHeads() -> [EncodedSample] {
        var head = StoreHead(
            cluster: Identifier128(high: 1, low: 2), version: 3,
            voter: .init(host: self.host, acceptor: self.identifier),
            nonce: 4, state: .serving, leaseDuration: .seconds(5),
            longestLeaseDuration: .seconds(6), proposedLeaseDuration: .seconds(8), commitNumber: 12,
            lastChange: 11, takeoverVersion: 2, takeoverCommit: 7,
            unconfirmedTakeover: .init(version: 1, commit: 5), ceiling: 99,
            standbys: [self.nonce], checksum: 13, storedChange: 10,
            takeovers: [.init(version: 2, ceiling: 14)])
        return StoreHead.State.allCases.map {
            head.state = $0
            return EncodedSample("\($0)", head, head.bytes, StoreHead.init(bytes:))
        }
    }

    func externalRows() -> [EncodedSample] {
        let accepted = Accepted(ballot: Ballot(counter: 5, incarnation: 77), value: [1, 2, 3])
        let row = RegisterRow(register: .key(self.key), accepted: accepted).storeRow
        return [EncodedSample("value", row.value), EncodedSample("key", row.key)]
    }
}
