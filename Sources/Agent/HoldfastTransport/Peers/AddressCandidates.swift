import HoldfastAddresses
internal import HoldfastCore

/// The addresses at which a peer may be listening, and the order in which to dial them.
///
/// Each round of attempts starts with the advertised address. A wrong address is harmless, because
/// peers are authenticated by key.
struct AddressCandidates {
    /// The address that the peer advertises, or `nil` if it is not known yet.
    private(set) var advertised: PeerAddress?
    /// The address at which the peer was last authenticated.
    private(set) var verified: PeerAddress?
    /// An untested address, such as the source of the peer's connection to this host.
    var guess: PeerAddress?
    /// The addresses that have failed in the current round of connection attempts.
    private var failed: Set<PeerAddress> = []

    init(advertised: PeerAddress?, verified: PeerAddress? = nil) {
        self.advertised = advertised
        self.verified = verified
    }

    /// The address to dial next, or `nil` if none is known.
    var next: PeerAddress? { self.untried ?? self.all.first }

    private var all: [PeerAddress] {
        [self.advertised, self.verified, self.guess].compactMap(\.self)
    }

    private var untried: PeerAddress? { self.all.first { !self.failed.contains($0) } }

    mutating func startRound() { self.failed = [] }

    /// Records the address that the peer advertises.
    ///
    /// - Returns: Whether the address has changed.
    mutating func recordAdvertised(_ address: PeerAddress) -> Bool {
        guard exchange(&self.advertised, with: address) != address else { return false }
        self.startRound()
        return true
    }

    /// Records that the peer was authenticated at `address`.
    ///
    /// A newly verified fallback address starts another round. The advertised address may have
    /// failed only because of an outage that has just ended, and must not be reported as unusable
    /// in that case.
    ///
    /// - Returns: Whether a connection to `address` may be used immediately.
    mutating func recordVerified(_ address: PeerAddress) -> Bool {
        let isKnown = exchange(&self.verified, with: address) == address
        guard !isKnown, address != self.advertised else { return true }
        self.startRound()
        return false
    }

    /// Records a failed attempt to connect to `address`.
    ///
    /// - Returns: Whether the current round has another address to try.
    mutating func recordFailure(_ address: PeerAddress) -> Bool {
        self.failed.insert(address)
        guard self.untried == nil else { return true }
        self.startRound()
        return false
    }

    /// Returns the report that `address` is used as a fallback, or `nil` unless the advertised
    /// address has failed.
    func fallback(to address: PeerAddress) -> PeerAddressFallbackReport? {
        guard let advertised, advertised != address, self.failed.contains(advertised) else {
            return nil
        }
        return PeerAddressFallbackReport(failed: advertised, used: address)
    }
}
