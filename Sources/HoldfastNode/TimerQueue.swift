/// Named timers, earliest first: a binary heap that knows where each of them is.
///
/// A timer that is cancelled or moved leaves nothing behind in the heap. Ties are broken by the
/// order of setting, so that a run can be repeated.
struct TimerQueue<Name: Hashable & Sendable>: Sendable {
    private struct Entry: Sendable {
        var due: Int64
        var order: UInt64
        /// Its place in `places`, as long as it is set.
        var slot: Int
        var name: Name
    }

    private var heap: [Entry] = []
    /// The place in the heap of each slot's timer.
    private var places: [Int] = []
    private var freeSlots: [Int] = []
    private var slots: [Name: Int] = [:]
    private var order: UInt64 = 0

    /// Sets a timer, or moves it.
    mutating func set(_ name: Name, due: Int64) {
        self.order += 1
        if let slot = self.slots[name] {
            let place = self.places[slot]
            self.heap[place].due = due
            self.heap[place].order = self.order
            self.settle(place)
            return
        }
        let slot = self.freeSlots.popLast() ?? self.places.count
        if slot == self.places.count { self.places.append(0) }
        self.slots[name] = slot
        self.places[slot] = self.heap.count
        self.heap.append(Entry(due: due, order: self.order, slot: slot, name: name))
        self.siftUp(self.heap.count - 1)
    }

    /// Timers that are set.
    var count: Int { self.heap.count }

    mutating func cancel(_ name: Name) {
        guard let slot = self.slots[name] else { return }
        self.remove(at: self.places[slot])
    }

    func isSet(_ name: Name) -> Bool { self.slots[name] != nil }

    /// When a timer is due; `nil` if it is not set.
    func due(_ name: Name) -> Int64? { self.slots[name].map { self.heap[self.places[$0]].due } }

    /// The earliest timer that is due, removed.
    mutating func pop(at now: Int64) -> Name? {
        guard let first = self.heap.first, first.due <= now else { return nil }
        self.remove(at: 0)
        return first.name
    }

    /// When the earliest timer is due.
    var earliest: Int64? { self.heap.first?.due }

    private mutating func remove(at place: Int) {
        let last = self.heap.count - 1
        if place != last { self.swap(place, last) }
        let removed = self.heap.removeLast()
        self.slots[removed.name] = nil
        self.freeSlots.append(removed.slot)
        if place != last { self.settle(place) }
        // The room of a crowd is given back.
        if last == 0, self.places.count > 1024 { self = Self() }
    }

    /// Moves an entry that has changed to where it belongs.
    private mutating func settle(_ place: Int) {
        self.siftUp(place)
        self.siftDown(place)
    }

    private mutating func swap(_ left: Int, _ right: Int) {
        self.heap.swapAt(left, right)
        self.places[self.heap[left].slot] = left
        self.places[self.heap[right].slot] = right
    }

    private func isBefore(_ left: Int, _ right: Int) -> Bool {
        (self.heap[left].due, self.heap[left].order)
            < (self.heap[right].due, self.heap[right].order)
    }

    private mutating func siftUp(_ start: Int) {
        var child = start
        while child > 0 {
            let parent = (child - 1) / 2
            guard self.isBefore(child, parent) else { return }
            self.swap(child, parent)
            child = parent
        }
    }

    private mutating func siftDown(_ start: Int) {
        var parent = start
        while true {
            var least = parent
            for child in [2 * parent + 1, 2 * parent + 2]
            where child < self.heap.count && self.isBefore(child, least) {
                least = child
            }
            guard least != parent else { return }
            self.swap(parent, least)
            parent = least
        }
    }
}
