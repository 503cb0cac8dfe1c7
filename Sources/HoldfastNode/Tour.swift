import HoldfastCore
import HoldfastRecords

/// A walk over everything that one thing may have changed, a few at a time.
///
/// What a step of the node does must not grow with the number of keys: the loop that runs it renews
/// the lease as well.
struct Tour: Equatable, Sendable {
    /// What is looked at.
    enum Ground: Equatable, Sendable {
        /// Keys that a session of this host has or waits for.
        case keysOf(HostName)
        case entriesOf(HostName)
        case entriesBoundTo(Key)
        case entriesOfProcess(ProcessMark)
        case schedules
        case keys
        case entries

        /// Whether an event concerns just this; the other grounds are looked at for what may have
        /// been missed.
        var isUrgent: Bool {
            switch self {
            case .keysOf, .entriesOf, .entriesBoundTo, .entriesOfProcess: true
            case .schedules, .keys, .entries: false
            }
        }
    }

    let ground: Ground
    /// The last that was looked at.
    var lastKey: Key?
    var lastEntry: EntryID?
    /// Whether the tour begins once more at its end, because there was a new reason on the way.
    var isRepeated = false

    var hasBegun: Bool { self.lastKey != nil || self.lastEntry != nil }
}

/// Tours under way, in their order.
struct Tours: Equatable, Sendable {
    private var urgent: [Tour] = []
    private var others: [Tour] = []

    var isEmpty: Bool { self.urgent.isEmpty && self.others.isEmpty }

    /// Begins a tour; one over the same ground that is under way goes round once more instead.
    mutating func begin(_ ground: Tour.Ground) {
        if ground.isUrgent {
            Self.begin(ground, in: &self.urgent)
        } else {
            Self.begin(ground, in: &self.others)
        }
    }

    private static func begin(_ ground: Tour.Ground, in tours: inout [Tour]) {
        guard let index = tours.firstIndex(where: { $0.ground == ground }) else {
            return tours.append(Tour(ground: ground))
        }
        tours[index].isRepeated = tours[index].isRepeated || tours[index].hasBegun
    }

    func isUnderWay(_ ground: Tour.Ground) -> Bool {
        (self.urgent + self.others).contains { $0.ground == ground }
    }

    /// Has the current tour, which is not urgent, go on after the others.
    ///
    /// - Returns: Whether there are others.
    mutating func giveWay() -> Bool {
        self.others.append(self.others.removeFirst())
        return self.others.count > 1
    }

    /// The tour whose turn it is.
    var current: Tour? {
        get { self.urgent.first ?? self.others.first }
        set {
            if self.urgent.isEmpty {
                Self.replace(&self.others, newValue)
            } else {
                Self.replace(&self.urgent, newValue)
            }
        }
    }

    /// A tour that begins once more comes after the others: there may always be a new reason.
    private static func replace(_ tours: inout [Tour], _ tour: Tour?) {
        tours.removeFirst()
        guard let tour else { return }
        tours.insert(tour, at: tour.hasBegun ? 0 : tours.endIndex)
    }
}
