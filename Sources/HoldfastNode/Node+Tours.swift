import HoldfastCore
import HoldfastRecords

/// Looks again at many keys and entries, in slices.
extension Node {
    /// A part of a tour.
    private struct Slice {
        var keys: [Key] = []
        var entries: [EntryID] = []
        /// The last key of the slice, be it looked at or passed by.
        var lastKey: Key?
        var passedCount = 0
    }

    /// So many keys that are passed by cost as much as one that is looked at.
    private static let passedForOne = 16
    private static let forgettingPause = Duration.milliseconds(5)

    /// Looks again at everything that an event may concern.
    ///
    /// The first slice is looked at now, unless another tour is under way. Before each of the
    /// others, the events that have come meanwhile are taken.
    mutating func look(at grounds: Tour.Ground...) {
        let isFirst = self.tours.isEmpty
        for ground in grounds { self.tours.begin(ground) }
        if isFirst { self.goOn() }
    }

    /// Looks at the next slice.
    mutating func goOn() {
        var left = self.settings.stepLimit
        while left > 0, let tour = self.tours.current {
            let slice = self.slice(of: tour, limit: left)
            // The tour moves on first: looking at a key may begin another tour.
            self.tours.current = tour.moved(to: slice.lastKey, slice.entries.last)
            left -= max(
                1,
                slice.keys.count + slice.entries.count + slice.passedCount / Self.passedForOne)
            if tour.ground == .schedules {
                for key in slice.keys { self.calendars.renew(key, &self.outbox) }
            }
            self.forgetForeign(slice.keys, slice.entries)
            for key in slice.keys { self.reconcile(key) }
            for entry in slice.entries { self.reconcile(entry) }
        }
        guard let next = self.tours.current else { return }
        // A host that has lost its vote forgets nearly all entries. Nobody waits for that, and this
        // thread takes the processor from all others.
        let isForgetting = next.ground == .entries && next.hasBegun && !self.hasVote
        if isForgetting, !self.tours.giveWay() {
            return self.outbox.setTimer(.tour, after: Self.forgettingPause)
        }
        // After the shortest time there is: the events that have come meanwhile are taken first.
        self.outbox.setTimer(.tour, after: .nanoseconds(1))
    }

    private func slice(of tour: Tour, limit: Int) -> Slice {
        let interests = self.learner.interests
        switch tour.ground {
        case .keysOf(let host):
            return Self.slice(interests.keysOfHosts[host], after: tour.lastKey, limit)
        case .entriesOf(let host):
            return Self.slice(interests.entriesOfHosts[host], after: tour.lastEntry, limit)
        case .entriesBoundTo(let key):
            return Self.slice(interests.entriesOfKeys[key], after: tour.lastEntry, limit)
        case .entriesOfProcess(let mark):
            return Self.slice(interests.entriesOfProcesses[mark], after: tour.lastEntry, limit)
        case .schedules:
            let keys = self.calendars.keys(after: tour.lastKey, limit: limit)
            return Slice(keys: keys, lastKey: keys.last)
        case .keys: return self.sliceOfKeys(after: tour.lastKey, limit)
        case .entries where !self.hasVote:
            // It forgets those that don't concern it.
            return Slice(entries: self.learner.entries.keys(after: tour.lastEntry, limit: limit))
        case .entries: return Self.slice(interests.boundEntries, after: tour.lastEntry, limit)
        }
    }

    /// Passes deleted keys by, of which there may be more than of others.
    private func sliceOfKeys(after last: Key?, _ limit: Int) -> Slice {
        var slice = Slice()
        self.learner.keys.walk(after: last) { key, known in
            guard slice.keys.count + slice.passedCount / Self.passedForOne < limit else {
                return false
            }
            slice.lastKey = key
            if known.record.isKnown || self.locks.concern(key) || !self.hasVote {
                slice.keys.append(key)
            } else {
                slice.passedCount += 1
            }
            return true
        }
        return slice
    }

    private static func slice(
        _ keys: OrderedKeys<Key>?, after last: Key?, _ limit: Int
    ) -> Slice {
        let keys = keys?.keys(after: last, limit: limit) ?? []
        return Slice(keys: keys, lastKey: keys.last)
    }

    private static func slice(
        _ entries: OrderedKeys<EntryID>?, after last: EntryID?, _ limit: Int
    ) -> Slice {
        Slice(entries: entries?.keys(after: last, limit: limit) ?? [])
    }
}

extension Tour {
    /// The tour further on, or once more from its beginning; `nil` at the end.
    fileprivate func moved(to key: Key?, _ entry: EntryID?) -> Tour? {
        guard key != nil || entry != nil else {
            return self.isRepeated ? Tour(ground: self.ground) : nil
        }
        var tour = self
        tour.lastKey = key ?? self.lastKey
        tour.lastEntry = entry ?? self.lastEntry
        return tour
    }
}
