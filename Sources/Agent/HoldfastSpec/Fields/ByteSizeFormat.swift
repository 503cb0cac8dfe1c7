/// Parses and formats byte sizes such as `512K`, `10M`, `1G` or a plain number.
///
/// Units are powers of 1024.
enum ByteSizeFormat {
    private static let units: [(letter: Character, bytes: UInt64)] = [
        ("G", 1 << 30), ("M", 1 << 20), ("K", 1 << 10),
    ]

    static func parse(_ text: String) -> UInt64? {
        let unit = Self.units.first { $0.letter == text.last }
        let digits = unit == nil ? Substring(text) : text.dropLast()
        guard !digits.isEmpty, digits.utf8.allSatisfy({ (0x30...0x39).contains($0) }),
            let count = UInt64(digits)
        else { return nil }
        let (bytes, overflow) = count.multipliedReportingOverflow(by: unit?.bytes ?? 1)
        return overflow ? nil : bytes
    }

    /// Returns the shortest text that `parse` converts back to `bytes`.
    static func format(_ bytes: UInt64) -> String {
        let unit = Self.units.first { bytes > 0 && bytes.isMultiple(of: $0.bytes) }
        return unit.map { "\(bytes / $0.bytes)\($0.letter)" } ?? "\(bytes)"
    }

    /// Returns the valid spelling of a size such as `10MB`, `10 m` or `1.5Gi`, or `nil` if there is
    /// none.
    static func correction(of text: String) -> String? {
        var compact = text.uppercased().filter { $0 != " " }
        for suffix in ["IB", "B", "I"] where compact.hasSuffix(suffix) {
            compact.removeLast(suffix.count)
        }
        guard Self.parse(compact) == nil else { return compact }
        guard let unit = Self.units.first(where: { $0.letter == compact.last }),
            let count = Double(compact.dropLast()),
            let bytes = UInt64(exactly: count * Double(unit.bytes))
        else { return nil }
        return Self.format(bytes)
    }
}
