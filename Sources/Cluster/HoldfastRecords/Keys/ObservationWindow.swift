import HoldfastCore

/// The services of a group that were stopped on purpose and have yet to work again (C32).
///
/// The first is watched alone. Once it works, the next may stop as soon as all others are ready, while at most a quarter of the
/// group is unproven. A group of up to seven therefore never has two.
package struct ObservationWindow: Hashable, Sendable {
    /// The number of services in the group, including the next one.
    package var groupSize = 0
    /// Whether a service works that the same operation has stopped.
    package var hasProof = false
    private var unprovenCount = 0
    private var isAnyDown = false

    package init(groupSize: Int = 0, hasProof: Bool = false) {
        (self.groupSize, self.hasProof) = (groupSize, hasProof)
    }

    package mutating func addUnproven(isReady: Bool) {
        self.unprovenCount += 1
        // mutant c32ReadinessIsAwaited: false
        let isDown = !isReady
        self.isAnyDown = self.isAnyDown || isDown
    }

    /// Whether another service may be stopped.
    package var isOpen: Bool {
        // mutant c32FirstIsAlone: true
        let hasProof = self.hasProof
        // mutant c32QuarterIsUnproven: self.groupSize >= 8
        let hasRoom = self.unprovenCount < self.groupSize / 4
        return self.unprovenCount == 0 || hasProof && hasRoom && !self.isAnyDown
    }
}
