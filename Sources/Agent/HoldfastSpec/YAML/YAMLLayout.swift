/// The facts about a file's text that libyaml's events omit, and that show a `YAMLNode.Misreading`.
struct YAMLLayout {
    /// The positions of the blanks that a `#word` follows.
    private(set) var hashWords: Set<SourcePosition> = []
    /// The lines that end with an anchor, whose value begins on the next line.
    private(set) var anchorLines: Set<Int> = []
    /// The lines that have only the dash of a list item.
    private(set) var dashLines: Set<Int> = []

    init(_ text: [UInt8]) {
        for (index, line) in text.split(separator: 0x0A, omittingEmptySubsequences: false)
            .enumerated()
        {
            let end = line.reversed().drop(while: Self.isBlank)
            let lastWord = end.prefix { !Self.isBlank($0) }.reversed()
            if lastWord.first == UInt8(ascii: "&"), lastWord.count > 1,
                !lastWord.dropFirst().contains(UInt8(ascii: "&"))
            {
                self.anchorLines.insert(index + 1)
            } else if end.first == UInt8(ascii: "-"), end.dropFirst().allSatisfy(Self.isBlank) {
                self.dashLines.insert(index + 1)
            }
            if line.contains(UInt8(ascii: "#")) { self.addHashWords(in: line, number: index + 1) }
        }
    }

    private mutating func addHashWords(in line: ArraySlice<UInt8>, number: Int) {
        var (column, firstBlank) = (1, Int?.none)
        for index in line.indices where line[index] & 0xC0 != 0x80 {
            if line[index] == UInt8(ascii: "#"), let firstBlank,
                line[index...].first(where: { $0 != UInt8(ascii: "#") }) ?? 0 > 0x20
            {
                self.hashWords.insert(SourcePosition(line: number, column: firstBlank))
            }
            firstBlank = Self.isBlank(line[index]) ? firstBlank ?? column : nil
            column += 1
        }
    }

    private static func isBlank(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 }
}
