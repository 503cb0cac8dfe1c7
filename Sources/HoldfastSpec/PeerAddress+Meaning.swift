package import HoldfastCore

/// What an address means, however it is written.
extension PeerAddress {
    /// Whether the host means "every interface", to which no other host can connect.
    package var isWildcard: Bool {
        switch IPLiteral(self.host) {
        case .version4(let bytes)?: bytes == [0, 0, 0, 0]
        case .version6(let groups)?:
            groups == [0, 0, 0, 0, 0, 0, 0, 0] || groups == [0, 0, 0, 0, 0, 0xFFFF, 0, 0]
        case nil: false
        }
    }
}
