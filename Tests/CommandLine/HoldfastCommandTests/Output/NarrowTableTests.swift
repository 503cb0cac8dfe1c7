import HoldfastCommand
import Testing

@Suite("Tables in a narrow terminal")
struct NarrowTableTests {
    private static func lines(width: Int?, optionalColumns: [String] = []) -> [String] {
        var table = Table(["KEY", "SCHEDULE", "NOTE"])
        table.add(["web", "every 5s", "exited 3 on h2; next attempt in 4s"])
        table.add(["a-key-that-is-very-long", "every 1h"])
        return table.lines(
            TerminalStyle(usesColor: false, width: width), optionalColumns: optionalColumns)
    }

    @Test("A long key does not widen other rows, and a long note wraps within its column")
    func wrapsLongCells() {
        #expect(
            Self.lines(width: 40) == [
                "KEY  SCHEDULE  NOTE", "web  every 5s  exited 3 on h2; next",
                "               attempt in 4s", "a-key-that-is-very-long", "     every 1h",
            ])
        #expect(Self.lines(width: 30)[1...2] == ["web  every 5s", "    exited 3 on h2; next"])
    }

    @Test("An optional column is dropped only if it does not fit, and piped rows never wrap")
    func dropsOptionalColumn() {
        #expect(Self.lines(width: 30, optionalColumns: ["SCHEDULE"])[0] == "KEY  NOTE")
        #expect(Self.lines(width: 40, optionalColumns: ["SCHEDULE"]) == Self.lines(width: 40))
        #expect(Self.lines(width: nil).count == 3)
    }
}
