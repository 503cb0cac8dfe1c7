import HoldfastCore

/// Generates identifiers and seeds from the system's random source, getrandom(2).
enum SystemRandomness {
    static func identifier() -> Identifier128 {
        var system = SystemRandomNumberGenerator()
        return Identifier128(high: system.next(), low: system.next())
    }

    static func seed() -> SeededRandom {
        var system = SystemRandomNumberGenerator()
        // The lowest bit is set because the generator could never leave a state of all zeros.
        return SeededRandom(words: system.next() | 1, system.next(), system.next(), system.next())
    }
}
