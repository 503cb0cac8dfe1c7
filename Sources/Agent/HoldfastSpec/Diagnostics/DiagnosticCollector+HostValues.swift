import HoldfastAddresses
internal import HoldfastCore

/// Parsing of values that occur only in the host configuration.
extension DiagnosticCollector {
    mutating func parseHostName(_ text: Located<String>) -> HostName? {
        do throws(InvalidName) {
            return try HostName(text.value)
        } catch {
            self.report(
                text.position, "invalid host name \(quoted(text.value)): \(error.reason)")
            return nil
        }
    }

    /// Parses a network address with a port.
    ///
    /// Wildcard addresses are accepted, although they are valid only for listening.
    mutating func parseAddress(_ node: YAMLNode, of field: String) -> Located<PeerAddress>? {
        guard let text = self.parseString(node, of: field) else { return nil }
        let address: PeerAddress
        do throws(InvalidName) {
            address = try PeerAddress(text.value)
        } catch {
            self.report(
                text.position,
                "'\(field)' is \(quoted(text.value)), which is not an address such as "
                    + "127.0.0.1:7411: \(error.reason)")
            return nil
        }
        return Located(value: address, position: text.position)
    }

    /// Parses a non-negative decimal number, such as `0.002`.
    mutating func parseDecimal(_ node: YAMLNode, of field: String) -> Double? {
        guard let text = self.parseString(node, of: field) else { return nil }
        let isDecimal = text.value.utf8.allSatisfy { (0x30...0x39).contains($0) || $0 == 0x2E }
        guard isDecimal, text.value.utf8.count <= 20, let value = Double(text.value) else {
            self.report(
                text.position,
                "'\(field)' is \(quoted(text.value)), which is not a number such as 0.002")
            return nil
        }
        return value
    }
}
