package import HoldfastCore

/// Distinguishes a virtual machine from a clone that runs alongside it (M4).
///
/// A clone that was loaded from a snapshot has the same boot ID but a different generation. The
/// generation may restart after a reboot, so generations from different boots are not comparable.
package struct VMGeneration: Hashable, Sendable {
    /// The random ID that the kernel generated at boot.
    package var bootID: Identifier128
    /// The hypervisor's generation counter, which is different in every clone.
    package var generation: UInt64

    package init(bootID: Identifier128, generation: UInt64) {
        self.bootID = bootID
        self.generation = generation
    }

    /// Returns whether this machine is a clone of `other`.
    package func isClone(of other: VMGeneration) -> Bool {
        self.bootID == other.bootID && self.generation != other.generation
    }
}
