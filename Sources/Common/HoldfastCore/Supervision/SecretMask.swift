/// Hides the values of a job's variables in text that leaves its log.
package struct SecretMask: Sendable {
    /// The length below which a value is not masked, because it would match ordinary text.
    private static let shortestSecretBytes = 4

    /// The lines of the values, by their first byte.
    private var secrets = [[[UInt8]]](repeating: [], count: 256)

    package init(_ values: [String]) {
        for value in values {
            for part in Array(value.utf8).split(separator: 0x0A) {
                let secret = Self.trimmed(Array(part))
                if secret.count >= Self.shortestSecretBytes {
                    self.secrets[Int(secret[0])].append(secret)
                }
            }
        }
    }

    /// Returns the text with `***` in place of each value.
    ///
    /// `isCut` says that the end of the text is missing, so that it may end inside a value.
    package func apply(to text: [UInt8], isCut: Bool = false) -> [UInt8] {
        var (result, secretEnd) = ([UInt8](), -1)
        for (index, byte) in text.enumerated() {
            for secret in self.secrets[Int(byte)] where index + secret.count > secretEnd {
                let count = min(secret.count, text.count - index)
                guard count == secret.count || isCut,
                    (0..<count).allSatisfy({ text[index + $0] == secret[$0] })
                else { continue }
                if index > secretEnd { result += "***".utf8 }
                secretEnd = index + count
            }
            if index >= secretEnd { result.append(byte) }
        }
        return result
    }

    package func apply(to text: String) -> String {
        String(decoding: self.apply(to: Array(text.utf8)), as: UTF8.self)
    }

    /// Returns the bytes without the blanks and control characters at both ends.
    package static func trimmed(_ bytes: [UInt8]) -> [UInt8] {
        guard let first = bytes.firstIndex(where: { $0 > 0x20 }),
            let last = bytes.lastIndex(where: { $0 > 0x20 })
        else { return [] }
        return Array(bytes[first...last])
    }
}
