import HoldfastCore
import HoldfastPaxos

/// Asks all voters what they have accepted, a page after another (P8).
struct Stocktaking: Sendable {
    /// What one voter has accepted after `last`.
    struct Page: Sendable {
        var ballots: [HeldBallot]
        var isEnd: Bool
    }

    /// The number of the question for the present page.
    var attempt: UInt64
    /// The last register that is done with.
    var last: RegisterID?
    /// Between two pages.
    let pause: Duration
    var pages: [HostName: Page] = [:]
    /// How often the present page was asked for.
    var rounds = 0
    /// Whether the other voters are of a version that can't answer: then only the own disk tells
    /// what there is to be read.
    var isAlone = false

    /// How far all pages reach; `nil`: to the end.
    private var reach: RegisterID? {
        self.pages.values.compactMap { $0.isEnd ? nil : $0.ballots.last?.register }.min()
    }

    /// What was accepted, by how many voters at each ballot, as far as all pages reach.
    func tally() -> (registers: OrderedMap<RegisterID, [HeldBallot]>, reach: RegisterID?) {
        let reach = self.reach
        var registers = OrderedMap<RegisterID, [HeldBallot]>()
        for host in self.pages.keys.sorted() {
            for known in self.pages[host]?.ballots ?? []
            where reach.map({ known.register <= $0 }) ?? true {
                registers[known.register] = (registers[known.register] ?? []) + [known]
            }
        }
        return (registers, reach)
    }
}
