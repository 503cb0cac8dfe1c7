@testable import ClusterHarness

/// What one round does: a function of the seed and its number, whatever became of those before it.
struct StormPlan: CustomStringConvertible {
    struct Blow {
        let fault: StormFault
        /// The place of the host in the order of the names.
        let victim: Int
        /// Seconds after the one before it.
        let delay: Double
        let chance: Chance
    }

    let blows: [Blow]
    /// From the last blow until all are undone, in seconds.
    let span: Double

    /// - Parameters:
    ///   - number: Of the round, from 1.
    ///   - faults: Sets of them, of which each comes once before any comes again.
    ///   - partners: What may join one that comes by itself.
    ///   - hostCount: How many there are to choose from.
    ///   - term: T, in seconds.
    ///   - seed: Of the whole storm.
    init(
        _ number: Int, of faults: [[StormFault]], partners: [StormFault], hostCount: Int,
        term: Double, seed: UInt64
    ) {
        var shuffling = Chance(seed: seed &+ UInt64((number - 1) / faults.count))
        let order = faults.shuffled(using: &shuffling)
        // Far from the seeds of all shuffles.
        var chance = Chance(seed: ~(seed &* 0x1_0001 &+ UInt64(number)))
        var chosen = order[(number - 1) % faults.count]
        let partner = partners.randomElement(using: &chance)
        if Bool.random(using: &chance), chosen.count == 1, !chosen[0].comesAlone, let partner {
            chosen.append(partner)
        }
        var blows: [Blow] = []
        for fault in chosen {
            let victim = Int.random(in: 0..<hostCount, using: &chance)
            let blow = Blow(
                fault: fault, victim: fault.needs.contains(.clock) ? hostCount - 1 : victim,
                delay: Double.random(in: 0...0.5, using: &chance) * term,
                chance: Chance(seed: chance.next()))
            // A disk that stands still can't be stopped once more.
            let isThere = blows.contains {
                $0.fault.name == fault.name && $0.victim == blow.victim
            }
            if !isThere { blows.append(blow) }
        }
        self.blows = blows
        self.span = Double.random(in: 0.05...1.8, using: &chance) * term
    }

    /// No host may lose anything by it.
    ///
    /// Of two faults at once each may strike what the other leaves.
    var isHarmless: Bool { self.blows.count == 1 && self.blows[0].fault.cost == .nothing }

    /// How many hosts surely have no part in any quorum, once all blows have fallen.
    var absentees: Int {
        Dictionary(grouping: self.blows, by: \.victim).values.count { blows in
            // Some faults start again what others ended.
            blows.allSatisfy { $0.fault.cost >= .quorum }
        }
    }

    /// Whether the host may end as one that votes no more, of whose kind a cluster bears only one.
    var mayCostVotes: Bool { self.blows.contains { $0.fault.cost == .vote } }

    var description: String {
        let blows = self.blows.map { blow in
            "\(blow.fault.name) h\(blow.victim + 1) after \(blow.delay.tenths) s"
        }
        return blows.joined(separator: ", ") + ", for \(self.span.tenths) s"
    }
}

extension Double {
    /// For people: one digit after the point.
    var tenths: Double { (self * 10).rounded() / 10 }
}
