/// Scans one word of a schedule expression, and tracks its offset in the whole expression.
struct TextCursor {
    private let scalars: ArraySlice<Unicode.Scalar>
    private(set) var offset: Int

    /// Creates a cursor at the start of a word.
    ///
    /// - Parameter scalars: A slice of the whole expression, so that its indices are offsets in the
    ///   expression.
    init(_ scalars: ArraySlice<Unicode.Scalar>) {
        self.scalars = scalars
        self.offset = scalars.startIndex
    }

    /// Splits `text` into words at spaces and tabs.
    static func words(of text: String) throws(ScheduleSyntaxError) -> [ArraySlice<Unicode.Scalar>] {
        let scalars = Array(text.unicodeScalars)
        guard scalars.count <= Self.maxLength else {
            throw ScheduleSyntaxError(
                offset: Self.maxLength, reason: "longer than \(Self.maxLength) characters")
        }
        return scalars.split { $0 == " " || $0 == "\t" }
    }

    private static let maxLength = 1_024

    var isAtEnd: Bool { self.offset == self.scalars.endIndex }

    var next: Unicode.Scalar? { self.isAtEnd ? nil : self.scalars[self.offset] }

    /// The unread part of the word.
    var rest: String { self.scalars[self.offset...].text }

    mutating func consume(_ scalar: Unicode.Scalar) -> Bool {
        guard self.next == scalar else { return false }
        self.offset += 1
        return true
    }

    mutating func consume(_ text: String) -> Bool {
        guard self.scalars[self.offset...].starts(with: text.unicodeScalars) else { return false }
        self.offset += text.unicodeScalars.count
        return true
    }

    /// Consumes a decimal number, or returns `nil` if no digit follows.
    ///
    /// A number of more than nine digits is returned as `Int.max`, which no field accepts.
    mutating func scanNumber() -> Int? {
        let digits = self.scalars[self.offset...].prefix { ("0"..."9").contains($0) }
        guard !digits.isEmpty else { return nil }
        self.offset += digits.count
        return digits.count <= 9 ? digits.reduce(0) { 10 * $0 + Int($1.value - 0x30) } : .max
    }

    mutating func scanLetters() -> String {
        let letters = self.scalars[self.offset...].prefix(while: \.isLetter)
        self.offset += letters.count
        return letters.text
    }

    func syntaxError(_ reason: String, suggestion: String? = nil) -> ScheduleSyntaxError {
        ScheduleSyntaxError(offset: self.offset, reason: reason, suggestion: suggestion)
    }
}

extension Unicode.Scalar {
    var isLetter: Bool { ("a"..."z").contains(self) || ("A"..."Z").contains(self) }

    /// Whether the scalar is a non-ASCII letter, which no month or weekday name contains.
    var isNonASCIILetter: Bool { !self.isASCII && self.properties.isAlphabetic }
}

extension Sequence<Unicode.Scalar> {
    var text: String {
        var view = String.UnicodeScalarView()
        view.append(contentsOf: self)
        return String(view)
    }
}
