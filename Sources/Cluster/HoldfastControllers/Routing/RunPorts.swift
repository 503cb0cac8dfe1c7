package import HoldfastCore
package import HoldfastRecords

/// Chooses the TCP ports of this host's runs, and decides how long a run keeps them (C39).
///
/// Each run gets different ports, so that connections for a new run never reach an old, frozen one.
package struct RunPorts: Sendable {
    /// The ports to choose from, which lie below the kernel's ephemeral range.
    package static let range: ClosedRange<UInt16> = 20_000...32_767
    private static let maxAttempts = 1000

    private let range: ClosedRange<UInt16>
    private var randomness: SeededRandom
    /// The runs that have their ports or their socket, and to which a route may therefore lead.
    private var runs: [Key: Set<Token>] = [:]
    /// The guard's runs from an earlier agent, of which this one has yet to learn the record or the exit.
    private var unconfirmed: [Key: Token] = [:]

    init(range: ClosedRange<UInt16>, randomness: SeededRandom) {
        self.range = range
        self.randomness = randomness
    }

    var keys: some Sequence<Key> { self.runs.keys }
    var isInUse: Bool { !self.runs.isEmpty }
    func isHeld(by key: Key) -> Bool { self.runs[key] != nil }
    package func isHeld(by key: Key, _ token: Token) -> Bool {
        self.runs[key]?.contains(token) == true
    }

    /// Takes over the runs of a guard that has just connected.
    mutating func adopt(_ guardRuns: [Key: Token]) {
        self.unconfirmed = self.unconfirmed.filter { guardRuns[$0] == $1 }
        for (key, token) in guardRuns where self.runs[key, default: []].insert(token).inserted {
            self.unconfirmed[key] = token
        }
    }

    mutating func runDidExit(_ key: Key, _ token: Token) {
        if self.unconfirmed[key] == token { self.unconfirmed[key] = nil }
    }

    /// Returns the number on which a new run must listen for each of `ports`, or `nil` if none is free.
    ///
    /// It is none that a job declares, because that job could not start beside the run. `reserve` takes a
    /// number for the run, unless any process on the machine has it.
    package mutating func assign(
        _ ports: [JobPort.TCP], to key: Key, _ token: Token, declared: [JobPort.TCP],
        reserve: (UInt16) -> Bool
    ) -> [UInt16]? {
        self.runs[key, default: []].insert(token)
        let taken = Set((ports + declared).flatMap { [$0.listen, $0.target ?? 0] })
        var numbers: [UInt16] = []
        for port in ports {
            guard
                let number = port.target ?? self.draw(where: { !taken.contains($0) && reserve($0) })
            else { return nil }
            numbers.append(number)
        }
        return numbers
    }

    private mutating func draw(where isAccepted: (UInt16) -> Bool) -> UInt16? {
        for _ in 0..<Self.maxAttempts {
            let number =
                self.range.lowerBound + UInt16(self.randomness.next() % UInt64(self.range.count))
            if isAccepted(number) { return number }
        }
        return nil
    }

    /// Forgets the runs of a key that have ended according to its record, and returns their tokens.
    mutating func releaseEndedRuns(of key: Key, _ cache: ClusterCache) -> [Token] {
        guard let held = self.runs[key] else { return [] }
        // A non-voter evicts a record once it no longer holds the key, and a deleted one has no token.
        let record = cache.keys[key]?.record ?? KeyRecord()
        if record.token >= self.unconfirmed[key] ?? .max { self.unconfirmed[key] = nil }
        let current = record.holder?.session.host == cache.host ? record.token : nil
        // mutant c39PortOutlastsRun: held
        let ended = held.filter { $0 != current && $0 != self.unconfirmed[key] }
        self.runs[key] = ended == held ? nil : held.subtracting(ended)
        self.runs.shrink()
        return ended.sorted()
    }
}
