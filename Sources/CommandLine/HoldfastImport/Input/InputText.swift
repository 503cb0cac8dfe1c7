internal import HoldfastCore

/// An input file, split into lines.
struct InputText {
    static let standardInputName = "(standard input)"

    /// The path, or `nil` for standard input.
    var path: String?
    var lines: [InputLine]
    var problem: UserText.Problem?

    /// A position that stands for the whole file.
    var whole: InputLine { InputLine(file: self.path ?? Self.standardInputName) }

    /// Decodes a file.
    ///
    /// Invalid UTF-8 becomes U+FFFD, and `ImportValidator` rejects fields with that character.
    init(_ input: JobImporter.Input) {
        let file = UserText(input.file.bytes)
        (self.path, self.problem) = (input.path, file.problem)
        self.lines = file.text.utf8.split(separator: 0x0A, omittingEmptySubsequences: false)
            .enumerated().map { index, bytes in
                InputLine(
                    file: input.path ?? Self.standardInputName, number: index + 1,
                    text: String(decoding: bytes, as: UTF8.self))
            }
    }

    /// The lines that are neither blank nor `#` comments.
    var contentLines: [InputLine] {
        self.lines.filter { ![nil, UInt8(ascii: "#")].contains($0.text.trimmed.utf8.first) }
    }
}

/// A line of an input file.
struct InputLine: Hashable {
    var file: String
    /// The line number from 1, or 0 for the whole file.
    var number = 0
    var text = ""
}
