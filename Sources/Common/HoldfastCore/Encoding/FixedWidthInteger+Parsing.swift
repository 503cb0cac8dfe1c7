extension FixedWidthInteger {
    /// Parses an integer that consists only of digits, and returns `nil` for any other string.
    ///
    /// The standard library's initializer also accepts a sign, and even accepts `-0` for unsigned
    /// types.
    package init?(digits text: some StringProtocol, radix: Int = 10) {
        guard let first = text.utf8.first, first != UInt8(ascii: "+"), first != UInt8(ascii: "-")
        else { return nil }
        self.init(text, radix: radix)
    }
}
