/// The end of a job's output, or the reason why it is not shown.
package enum OutputExcerpt: Sendable {
    case text([UInt8])
    case unavailable(String)

    /// Decodes output as UTF-8, without the escape sequences that color it in a terminal.
    ///
    /// A carriage return ends a line, so that each step of a progress bar has its own.
    static func plainText(_ bytes: [UInt8]) -> String {
        var (plain, rest) = ([UInt8](), bytes[...])
        while let byte = rest.popFirst() {
            if byte == 0x1B, rest.first == UInt8(ascii: "[") {
                // A control sequence has parameter bytes and one final byte (ECMA-48, 5.4).
                rest = rest.dropFirst().drop { (0x20...0x3F).contains($0) }
                if case 0x40...0x7E = rest.first ?? 0 { rest.removeFirst() }
            } else if byte != 0x0D || rest.first != 0x0A {
                plain.append(byte == 0x0D ? 0x0A : byte)
            }
        }
        return String(decoding: plain, as: UTF8.self)
    }

    /// Returns the fields of `output.html`.
    ///
    /// `source` is the address of the same output as plain text.
    func fields(title: String, isLive: Bool, source: DashboardURL, latest: DashboardURL?)
        -> TemplateFields
    {
        switch self {
        case .unavailable(let why): ["outputTitle": title, "output": false, "outputNote": why]
        case .text(let bytes):
            [
                "outputTitle": title, "outputNote": "",
                "output": [
                    "text": Self.plainText(bytes), "isLive": isLive,
                    "textLink": source.description, "latestLink": latest?.description,
                ] as TemplateFields,
            ]
        }
    }
}
