import HoldfastCommand
import Testing

@Suite("Tables in a narrow terminal")
struct NarrowTableTests {
    private static func lines(width: Int?, spare: [String] = []) -> [String] {
        var table = Table(["KEY", "SCHEDULE", "NOTE"])
        table.add(["web", "every 5s", "exited 3 on h2; next attempt in 4s"])
        table.add(["a-key-that-is-very-long", "every 1h"])
        return table.lines(Style(isColoured: false, width: width), spare: spare)
    }

    @Test("one long key widens no other row, and a long note goes on below itself")
    func wrapping() {
        #expect(
            Self.lines(width: 40) == [
                "KEY  SCHEDULE  NOTE", "web  every 5s  exited 3 on h2; next",
                "               attempt in 4s", "a-key-that-is-very-long", "     every 1h",
            ])
        #expect(Self.lines(width: 30)[1...2] == ["web  every 5s", "    exited 3 on h2; next"])
    }

    @Test("a spare column is left out only where it doesn't fit, and a pipe gets a line a row")
    func spare() {
        #expect(Self.lines(width: 30, spare: ["SCHEDULE"])[0] == "KEY  NOTE")
        #expect(Self.lines(width: 40, spare: ["SCHEDULE"]) == Self.lines(width: 40))
        #expect(Self.lines(width: nil).count == 3)
    }
}
