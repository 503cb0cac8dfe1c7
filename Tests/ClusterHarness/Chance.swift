import Glibc

/// Randomness with a seed that a failure can be repeated with.
///
/// SplitMix64: Steele, Lea, Flood, "Fast splittable pseudorandom number generators" (2014).
struct Chance: RandomNumberGenerator {
    let seed: UInt64
    private var state: UInt64

    /// Seeded by `HOLDFAST_SEED`, or with a fixed seed if that is not set.
    init() {
        let given = getenv("HOLDFAST_SEED").flatMap { UInt64(String(cString: $0)) }
        self.init(seed: given ?? 1)
    }

    init(seed: UInt64) {
        self.seed = seed
        self.state = seed
    }

    mutating func next() -> UInt64 {
        self.state &+= 0x9E37_79B9_7F4A_7C15
        var mixed = self.state
        mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
        return mixed ^ (mixed >> 31)
    }
}
