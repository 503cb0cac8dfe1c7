internal import HoldfastCore

/// The addresses at which a peer may listen, and the order in which they are dialled.
///
/// Each round starts with the advertised address. A wrong candidate is harmless, because the peer
/// is authenticated by its key.
struct AddressCandidates {
    /// The address that the peer advertises; `nil` until it is known.
    private(set) var advertised: PeerAddress?
    /// The address at which the peer last showed its key.
    private(set) var verified: PeerAddress?
    /// An untested address, such as the source of the peer's connection to this host.
    var guess: PeerAddress?
    /// The addresses that have failed in this round.
    private var failed: Set<PeerAddress> = []

    init(advertised: PeerAddress?, verified: PeerAddress? = nil) {
        self.advertised = advertised
        self.verified = verified
    }

    /// The address to dial next; `nil` if none is known.
    var next: PeerAddress? { self.untried ?? self.all.first }

    private var all: [PeerAddress] {
        [self.advertised, self.verified, self.guess].compactMap(\.self)
    }

    private var untried: PeerAddress? { self.all.first { !self.failed.contains($0) } }

    mutating func startRound() { self.failed = [] }

    /// Records a new advertised address.
    ///
    /// - Returns: Whether it differs from the previous one.
    mutating func advertise(_ address: PeerAddress) -> Bool {
        guard exchange(&self.advertised, with: address) != address else { return false }
        self.startRound()
        return true
    }

    /// Records that the peer has shown its key at `address`.
    ///
    /// A new alternative starts another round. The advertised address may have failed during an
    /// outage that has just ended, and it must not be reported as unusable for that reason.
    ///
    /// - Returns: Whether a connection to `address` may be used at once.
    mutating func verify(_ address: PeerAddress) -> Bool {
        let isKnown = exchange(&self.verified, with: address) == address
        guard !isKnown, address != self.advertised else { return true }
        self.startRound()
        return false
    }

    /// Records a failed attempt.
    ///
    /// - Returns: Whether this round has another address to try.
    mutating func fail(_ address: PeerAddress) -> Bool {
        self.failed.insert(address)
        guard self.untried == nil else { return true }
        self.startRound()
        return false
    }

    /// Describes a connection to `address`; `nil` unless the advertised address has failed.
    func fallback(to address: PeerAddress) -> AddressFallback? {
        guard let advertised, advertised != address, self.failed.contains(advertised) else {
            return nil
        }
        return AddressFallback(failed: advertised, used: address)
    }
}
