import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastSimulation

/// Mutation tests for replicas and for recoveries on non-voters (M14, R10 to R12).
extension MutationTest {
    static var replicaTests: [MutationTest] {
        [
            Self.unit(.m14DiskIsTested, "a host whose disk hangs is not ready to vote", .liveness) {
                var host = SingleNodeHarness()
                host.receive(.prefetch(attempt: 1), from: 1)
                host.transfer(from: 1, activeVersion: host.configuration.version)
                host.isDiskStalled = true
                host.receive(.prefetch(attempt: 2), from: 1)
                return host.messages(to: 1).contains(.prefetchStatus(attempt: 2, false))
            },
            Self.unit(.r10ScanDropsRows, "a replica drops a collected row", .linearizable) {
                var host = Self.formerVoter()
                host.receive(.replica(.appoint), from: 1)
                let attempt = host.lastSent(to: 1) {
                    if case .replica(.poll(let poll)) = $0 { poll.attempt } else { nil }
                }
                var update = ReplicaUpdate(
                    attempt: attempt ?? 0, incarnation: 1, position: 0,
                    mark: ReplicaFreshnessMark(version: 3, floor: 1000, time: host.now.wall),
                    ceiling: 1000)
                update.scan = StateTransferPage(newestWrite: 1, ceiling: 1000)
                host.receive(.replica(.update(update)), from: 1)
                return !host.storesValue
            },
            Self.randomized(
                .members, .r10GapIsNoticed, violates: [.replicaIsComplete]),
            Self.unit(
                .r10OldRowsStay, "a state transfer starts without clearing the disk", .linearizable
            ) {
                var host = Self.formerVoter()
                host.receive(.prefetch(attempt: 1), from: 1)
                return host.storesValue
            },
            Self.unit(.r11OldRowsAreExcluded, "a collected row is not recovered", .linearizable) {
                var host = Self.recoveringFormerVoter(isPeerReachable: true)
                host.deliverSurvivorRows([], from: 2, version: 3)
                guard case .membership(.done) = host.response else { return false }
                return !host.storesValue
            },
            Self.unit(.r12AllMembersAnswer, "a silent member stops a recovery", .oneConfiguration) {
                Self.recoveringFormerVoter(isPeerReachable: false).response
                    == .membership(.refused(.unreachableMembers([Self.hostNames[2]])))
            },
            Self.unit(.r12OneAtATime, "two hosts recover at the same time", .oneConfiguration) {
                var host = Self.recoveringFormerVoter(isPeerReachable: true)
                host.receive(.replica(.rowsRequest(attempt: 1, after: nil)), from: 2)
                return host.lastSent(to: 2) {
                    if case .replica(.rowsResponse) = $0 { true } else { nil }
                }
                    == nil
            },
        ]
    }

    /// Returns a host that accepted a value before `h1` became the sole voter.
    private static func formerVoter() -> SingleNodeHarness {
        var host = SingleNodeHarness()
        host.accept(SingleNodeHarness.valueRow)
        host.seal(for: [1])
        return host
    }

    /// Returns a former voter that was asked to recover without `h1`.
    ///
    /// The only other member is `h2`.
    private static func recoveringFormerVoter(isPeerReachable: Bool) -> SingleNodeHarness {
        var host = Self.formerVoter()
        host.advance(milliseconds: 7000)
        if isPeerReachable { host.receive(.probe(sequence: 1), from: 2) }
        host.handle(.requested(2, .recover(lost: [Self.hostNames[1]])))
        return host
    }
}

extension SingleNodeHarness {
    /// Delivers the response of a surviving host to the recovery's last request for rows.
    ///
    /// The rows belong to `version`.
    mutating func deliverSurvivorRows(_ rows: [RegisterRow], from host: Int, version: UInt64) {
        let attempt = self.lastSent(to: host) {
            if case .replica(.rowsRequest(let attempt, _)) = $0 { attempt } else { nil }
        }
        let report = RecoverySurvivorReport(
            mark: ReplicaFreshnessMark(version: version, floor: 1000, time: self.now.wall))
        let page = StateTransferPage(rows: rows, newestWrite: 1, ceiling: 1000)
        self.receive(.replica(.rowsResponse(attempt: attempt ?? 0, report, page)), from: host)
    }
}
