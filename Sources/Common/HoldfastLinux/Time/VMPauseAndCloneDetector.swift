import CHoldfastLinux

/// Detects migrations, restored snapshots and clones of this virtual machine, whose pauses its clocks
/// do not show, using /dev/vmclock0 (S8, M4).
///
/// Only one thread at a time may use an instance. It may move between threads, because this process
/// never writes to the mapped page and never unmaps it.
package final class VMPauseAndCloneDetector: @unchecked Sendable {
    /// The counters in the vmclock page at one point in time.
    package struct Reading: Equatable, Sendable {
        /// A value that changes whenever the machine's clocks are disrupted.
        package var disruptionMarker: UInt64
        /// A counter that changes only when the machine is restored from a snapshot, or `nil` if
        /// the hypervisor does not provide it.
        package var generation: UInt64?

        package init(disruptionMarker: UInt64, generation: UInt64? = nil) {
            self.disruptionMarker = disruptionMarker
            self.generation = generation
        }
    }

    /// A change to the virtual machine since the previous call of `pollChange`.
    package enum Change: Equatable, Sendable {
        case none
        /// The machine's clocks have missed some time.
        case disrupted
        /// This machine is a clone, and the original may still be running.
        case cloned
    }

    package let page: UnsafeRawPointer
    /// The reading from the previous call of `pollChange`.
    package private(set) var last: Reading

    /// Maps the vmclock device, or returns `nil` if the hypervisor does not provide one.
    ///
    /// - Parameters:
    ///   - path: The path of the device.
    ///   - last: The last reading before a re-exec, or `nil` to start from the current reading.
    package init?(path: String = "/dev/vmclock0", since last: Reading? = nil) {
        guard let page = holdfast_vmclock_map(path) else { return nil }
        self.page = page
        self.last = last ?? Self.read(page).reading
    }

    /// Whether `pollChange` would report a change.
    ///
    /// Reading this property does not consume the change.
    package var isDisrupted: Bool {
        let (reading, isSettled) = Self.read(self.page)
        return !isSettled || reading != self.last
    }

    /// Whether this machine has become a clone.
    ///
    /// Reading this property does not consume the change. It is `false` while the hypervisor is
    /// updating the page.
    package var isCloned: Bool {
        let (reading, isSettled) = Self.read(self.page)
        return isSettled && Self.isClone(reading, of: self.last)
    }

    /// Returns the change since the previous call.
    ///
    /// It only reads memory and makes no system call. A page that the hypervisor leaves partially
    /// written counts as a disruption until it can be read.
    package func pollChange() -> Change {
        let (current, isSettled) = Self.read(self.page)
        guard isSettled else { return .disrupted }
        defer { self.last = current }
        if Self.isClone(current, of: self.last) { return .cloned }
        return current == self.last ? .none : .disrupted
    }

    /// Returns whether the generation counter differs between two readings.
    ///
    /// A counter that appears or disappears indicates a different hypervisor, not a clone.
    private static func isClone(_ current: Reading, of last: Reading) -> Bool {
        guard let now = current.generation, let before = last.generation else { return false }
        return now != before
    }

    private static func read(_ page: UnsafeRawPointer) -> (reading: Reading, isSettled: Bool) {
        var raw = holdfast_vmclock()
        let isSettled = holdfast_vmclock_read(page, &raw)
        let generation = raw.has_generation ? raw.generation : nil
        return (Reading(disruptionMarker: raw.marker, generation: generation), isSettled)
    }
}
