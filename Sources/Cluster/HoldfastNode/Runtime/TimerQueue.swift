/// A priority queue of named timers, implemented as an indexed binary heap.
///
/// A timer that is canceled or rescheduled leaves no stale entry in the heap. Timers with the same
/// due time fire in the order in which they were set, so that runs are reproducible.
struct TimerQueue<Name: Hashable & Sendable>: Sendable {
    /// An element of the heap, which contains no references so that moving it is cheap.
    private struct Entry: Sendable {
        var dueNanoseconds: Int64
        var sequence: UInt64
        /// The timer's index in `names` and `heapIndices`, which is stable while the timer is set.
        var slot: Int

        func isBefore(_ other: Entry) -> Bool {
            (self.dueNanoseconds, self.sequence) < (other.dueNanoseconds, other.sequence)
        }
    }

    private var heap: [Entry] = []
    /// The name of each slot's timer, or `nil` if the slot is free.
    private var names: [Name?] = []
    /// The heap index of each slot's timer.
    private var heapIndices: [Int] = []
    private var freeSlots: [Int] = []
    private var slots: [Name: Int] = [:]
    private var lastSequence: UInt64 = 0

    /// Sets a timer, or reschedules it if it is already set.
    mutating func set(_ name: Name, dueNanoseconds: Int64) {
        self.lastSequence += 1
        let free = self.freeSlots.last ?? self.names.count
        // An inout access inserts the default, so the name is hashed only once.
        let slot = { (slot: inout Int) in slot }(&self.slots[name, default: free])
        let entry = Entry(dueNanoseconds: dueNanoseconds, sequence: self.lastSequence, slot: slot)
        guard slot == free else { return self.place(entry, from: self.heapIndices[slot]) }
        if self.freeSlots.popLast() == nil {
            self.names.append(nil)
            self.heapIndices.append(0)
        }
        self.names[slot] = name
        self.heap.append(entry)
        self.place(entry, from: self.heap.count - 1)
    }

    /// The number of timers that are set.
    var count: Int { self.heap.count }

    mutating func cancel(_ name: Name) {
        guard let slot = self.slots.removeValue(forKey: name) else { return }
        self.remove(at: self.heapIndices[slot])
    }

    func isSet(_ name: Name) -> Bool { self.slots[name] != nil }

    /// Returns the monotonic time at which a timer is due, or `nil` if it is not set.
    func dueNanoseconds(_ name: Name) -> Int64? {
        self.slots[name].map { self.heap[self.heapIndices[$0]].dueNanoseconds }
    }

    /// Removes and returns the earliest timer if it is due at `now`, in monotonic nanoseconds.
    mutating func pop(at now: Int64) -> Name? {
        guard let first = self.heap.first, first.dueNanoseconds <= now,
            let name = self.names[first.slot]
        else { return nil }
        self.cancel(name)
        return name
    }

    /// The monotonic time at which the earliest timer is due.
    var earliestNanoseconds: Int64? { self.heap.first?.dueNanoseconds }

    private mutating func remove(at index: Int) {
        let slot = self.heap[index].slot
        self.names[slot] = nil
        self.freeSlots.append(slot)
        let last = self.heap.removeLast()
        if index < self.heap.count { self.place(last, from: index) }
        // Release the memory of a large burst of timers once the queue is empty.
        if self.heap.isEmpty, self.names.count > 1024 { self = Self() }
    }

    /// Overwrites the entry at `start`, and moves the new entry up or down to restore the order.
    private mutating func place(_ entry: Entry, from start: Int) {
        var index = start
        while index > 0, entry.isBefore(self.heap[(index - 1) / 2]) {
            let parent = (index - 1) / 2
            self.store(self.heap[parent], at: index)
            index = parent
        }
        while 2 * index + 1 < self.heap.count {
            var child = 2 * index + 1
            if child + 1 < self.heap.count, self.heap[child + 1].isBefore(self.heap[child]) {
                child += 1
            }
            guard self.heap[child].isBefore(entry) else { break }
            self.store(self.heap[child], at: index)
            index = child
        }
        self.store(entry, at: index)
    }

    private mutating func store(_ entry: Entry, at index: Int) {
        self.heap[index] = entry
        self.heapIndices[entry.slot] = index
    }
}
