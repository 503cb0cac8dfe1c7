package import HoldfastAPI
package import HoldfastCore

extension APIAuthorizationPolicy {
    /// Checks that a client may acquire a lock with this name.
    ///
    /// Operators may use any name.
    package func checkLockName(_ key: Key, for peer: APIClientIdentity) throws(APIFailure) {
        guard !self.mayWrite(peer) else { return }
        func refusal(_ why: String, _ next: String = "choose another name") -> APIFailure {
            APIFailure(
                status: 403, summary: "cannot lock '\(key)'", why: why, next: next,
                exit: .notPermitted
            )
        }
        // A lock would block an internal job with the same key, such as an alert.
        guard !ReservedKeyPrefixes.isReserved(key.text) else {
            throw refusal("the name is reserved for Holdfast's internal jobs")
        }
        // An operator could not pass such a name to 'holdfast lock --break'.
        guard key.text.utf8.first != UInt8(ascii: "-") else {
            throw refusal("the name begins with '-'")
        }
        guard let names = self.lockNames, !names.contains(where: { Self.matches($0, key) }) else {
            return
        }
        throw refusal(
            "'access.locks' in the host configuration allows ordinary users "
                + (names.isEmpty
                    ? "no locks" : "only these names: \(names.joined(separator: ", "))"),
            "run the command as an operator, or add the name to 'access.locks'")
    }

    private static func matches(_ pattern: String, _ key: Key) -> Bool {
        pattern.utf8.last == UInt8(ascii: "*")
            ? key.text.utf8.starts(with: pattern.utf8.dropLast())
            : key.text.utf8.elementsEqual(pattern.utf8)
    }
}
