import HoldfastCore
import HoldfastPaxos

/// The progress of a paginated scan of the ballots that the voters have accepted (P8).
struct BallotScan: Sendable {
    /// One voter's accepted ballots for the registers that follow `last`.
    struct Page: Sendable {
        var ballots: [BallotScanEntry]
        var isLast: Bool
    }

    /// The ID of the request for the current page.
    var attempt: UInt64
    /// The last register that the scan has processed.
    var last: RegisterID?
    /// The delay between two pages.
    let pageDelay: Duration
    var pages: [HostName: Page] = [:]

    /// The last register that all received pages cover, or `nil` if all of them are final.
    private var commonEnd: RegisterID? {
        self.pages.values.compactMap { $0.isLast ? nil : $0.ballots.last?.register }.min()
    }

    /// Groups the reported ballots by register, within the range that all received pages cover.
    func tally() -> (registers: SortedMap<RegisterID, [BallotScanEntry]>, commonEnd: RegisterID?) {
        let commonEnd = self.commonEnd
        var registers = SortedMap<RegisterID, [BallotScanEntry]>()
        for host in self.pages.keys.sorted() {
            for stored in self.pages[host]?.ballots ?? []
            where commonEnd.map({ stored.register <= $0 }) ?? true {
                registers[stored.register] = (registers[stored.register] ?? []) + [stored]
            }
        }
        return (registers, commonEnd)
    }
}
