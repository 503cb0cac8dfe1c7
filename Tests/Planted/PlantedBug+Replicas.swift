import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastSimulation

/// Mutants of replicas, and of recoveries on hosts without a vote (M14, R10 to R12).
extension PlantedBug {
    static var aboutReplicas: [PlantedBug] {
        [
            Self.core(.m14DiskIsTested, "a host whose disk hangs is not ready to vote", .liveness) {
                var host = LoneNode()
                host.hear(.copyAhead(attempt: 1), from: 1)
                host.fetch(from: 1, serving: host.configuration.version)
                host.isDiskStalled = true
                host.hear(.copyAhead(attempt: 2), from: 1)
                return host.said(to: 1).contains(.isAhead(attempt: 2, false))
            },
            Self.core(.r10ScanDropsRows, "a replica drops a collected row", .linearizable) {
                var host = Self.formerVoter()
                host.hear(.replica(.appoint), from: 1)
                let attempt = host.last(to: 1) {
                    if case .replica(.poll(let poll)) = $0 { poll.attempt } else { nil }
                }
                var update = ReplicaUpdate(
                    attempt: attempt ?? 0, life: 1, position: 0,
                    mark: DataMark(version: 3, floor: 1000, time: host.now.wall), ceiling: 1000)
                update.scan = RowsPage(through: 1, ceiling: 1000)
                host.hear(.replica(.update(update)), from: 1)
                return !host.holdsValue
            },
            Self.weather(.members, .r10GapIsNoticed, breaks: [.replicaIsComplete], within: 60),
            Self.core(.r10OldRowsStay, "a copy begins without clearing the disk", .linearizable) {
                var host = Self.formerVoter()
                host.hear(.copyAhead(attempt: 1), from: 1)
                return host.holdsValue
            },
            Self.core(.r11OldRowsStayOut, "a collected row is not recovered", .linearizable) {
                var host = Self.recoveringFormerVoter(hearsOther: true)
                host.collect([], from: 2, version: 3)
                guard case .membership(.done) = host.response else { return false }
                return !host.holdsValue
            },
            Self.core(.r12AllMembersAnswer, "a silent member stops a recovery", .oneConfiguration) {
                Self.recoveringFormerVoter(hearsOther: false).response
                    == .membership(.refused(.isSilent([Self.names[2]])))
            },
            Self.core(.r12OneAtATime, "two hosts recover at the same time", .oneConfiguration) {
                var host = Self.recoveringFormerVoter(hearsOther: true)
                host.hear(.replica(.collect(attempt: 1, after: nil)), from: 2)
                return host.last(to: 2) { if case .replica(.collected) = $0 { true } else { nil } }
                    == nil
            },
        ]
    }

    /// A host that accepted a value before `h1` became the only voter.
    private static func formerVoter() -> LoneNode {
        var host = LoneNode()
        host.accept(LoneNode.value)
        host.seal(for: [1])
        return host
    }

    /// That host is told to recover without `h1`; `h2` is the other member.
    private static func recoveringFormerVoter(hearsOther: Bool) -> LoneNode {
        var host = Self.formerVoter()
        host.wait(milliseconds: 7000)
        if hearsOther { host.hear(.probe(sequence: 1), from: 2) }
        host.take(.requested(2, .recover(lost: [Self.names[1]])))
        return host
    }
}

extension LoneNode {
    /// Has a surviving host, whose rows are of `version`, answer the last request of a recovery.
    mutating func collect(_ rows: [Row], from host: Int, version: UInt64) {
        let attempt = self.last(to: host) {
            if case .replica(.collect(let attempt, _)) = $0 { attempt } else { nil }
        }
        let report = DataReport(mark: DataMark(version: version, floor: 1000, time: self.now.wall))
        let page = RowsPage(rows: rows, through: 1, ceiling: 1000)
        self.hear(.replica(.collected(attempt: attempt ?? 0, report, page)), from: host)
    }
}
