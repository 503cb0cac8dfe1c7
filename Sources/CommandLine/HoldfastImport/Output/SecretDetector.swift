/// Finds text that looks like a password, a token or a URL with credentials.
enum SecretDetector {
    private static let secretWords: Set = [
        "pass", "passwd", "passphrase", "pwd", "secret", "token", "key", "apikey", "credentials",
    ]
    /// The last words of names whose value only says where a secret is.
    private static let locationWords: Set = ["file", "path", "dir", "id"]

    /// Returns the byte offset at which the first secret in `text` begins.
    static func start(in text: String) -> Int? {
        let bytes = Array(text.utf8)
        var nameStart = 0
        for (index, byte) in bytes.enumerated() where !byte.isWordByte && byte != 0x2D {
            let name = bytes[nameStart..<index]
            let rest = bytes[(index + 1)...].prefix(300)
            nameStart = index + 1
            if byte == UInt8(ascii: ":"), rest.starts(with: "//".utf8) {
                let authority = rest.dropFirst(2).prefix { !$0.isBlank && $0 != 0x2F }
                if authority.drop(while: { $0 != 0x3A }).contains(0x40) { return index + 3 }
            }
            // The forms are `NAME=value`, `--name=value`, `--name value` and `Bearer value`.
            let isOption = name.starts(with: "--".utf8) || name.elementsEqual("Bearer".utf8)
            guard byte == UInt8(ascii: "=") || (byte == 0x20 && isOption),
                let first = rest.first(where: { !"\"'".utf8.contains($0) }),
                !"/$%- ".utf8.contains(first)
            else { continue }
            let words = String(utf8: name).lowercased().parts(separatedBy: "_-")
            let isSecret = words.contains {
                Self.secretWords.contains($0) || $0.hasSuffix("password") || $0 == "bearer"
            }
            if isSecret, !Self.locationWords.contains(words.last ?? "") { return index + 1 }
        }
        return nil
    }
}
