internal import HoldfastAPI

/// Text in aligned columns: two spaces between them, none at the end of a line.
///
/// Columns at the right without any text are left out. On a terminal the last column goes on in further
/// lines, and a first cell that is too long has a line to itself.
package struct Table: Sendable {
    package struct Cell: Sendable, ExpressibleByStringLiteral {
        var text: String
        var colour: Style.Colour?

        package init(_ text: String, _ colour: Style.Colour? = nil) {
            self.text = Printable.text(text)
            self.colour = colour
        }

        package init(stringLiteral text: String) {
            self.init(text)
        }
    }

    /// What is taken for the width where there is no terminal.
    private static let usualWidth = 80
    /// What the last column needs to be read, if it has more.
    private static let textWidth = 24

    private var titles: [String]
    private let rightAligned: Set<String>
    private var rows: [[Cell]] = []
    /// The widths of the columns, from the lines that were taken.
    private var widths: [Int] = []
    private var leastWidths: [Int] = []

    /// - Parameters:
    ///   - titles: One title for each column.
    ///   - rightAligned: The titles of columns with numbers.
    package init(_ titles: [String], rightAligned: Set<String> = []) {
        self.titles = titles
        self.rightAligned = rightAligned
    }

    /// Adds a row; cells that are missing at its end are empty.
    package mutating func add(_ row: [Cell]) {
        self.rows.append(row)
    }

    /// Makes columns as wide as these texts, which come later.
    package mutating func widen(to rows: [[String]]) {
        var widths = self.titles.map(\.count)
        for row in rows {
            for (column, text) in row.enumerated().prefix(widths.count) {
                widths[column] = max(widths[column], text.count)
            }
        }
        self.leastWidths = widths
    }

    /// All lines; of the `spare` columns one after the other is left out until the rest fits.
    package func lines(_ style: Style, spare: [String] = []) -> [String] {
        var copy = self
        for title in spare where copy.neededWidth(style) > style.width ?? Self.usualWidth {
            guard let column = copy.titles.firstIndex(of: title) else { continue }
            copy.titles.remove(at: column)
            for row in copy.rows.indices where column < copy.rows[row].count {
                copy.rows[row].remove(at: column)
            }
        }
        return copy.takeLines(style)
    }

    private func neededWidth(_ style: Style) -> Int {
        let widths = Self.widths(self.titles.map(\.count), self.rows, style)
        return widths.dropLast().reduce(min(widths.last ?? 0, Self.textWidth)) { $0 + $1 + 2 }
    }

    private static func widths(_ least: [Int], _ rows: [[Cell]], _ style: Style) -> [Int] {
        var widths = least
        for row in rows {
            for (column, cell) in row.enumerated().prefix(widths.count) {
                let count = cell.text.count
                if column == 0, let width = style.width, count > width / 3 { continue }
                widths[column] = max(widths[column], count)
            }
        }
        return widths
    }

    /// The lines of the rows that were added since the last call.
    ///
    /// Titles come with the first lines, and columns are as wide as the widest text in them so far.
    package mutating func takeLines(_ style: Style) -> [String] {
        var all = self.rows
        guard !all.isEmpty || self.widths.isEmpty && self.leastWidths.isEmpty else { return [] }
        self.rows = []
        if self.widths.isEmpty {
            // The titles of empty columns at the end would only be in the way.
            let filled =
                self.leastWidths.isEmpty
                ? all.compactMap { row in row.lastIndex { !$0.text.isEmpty } }.max() ?? 0
                : self.titles.count - 1
            all.insert(self.titles.prefix(filled + 1).map { Cell($0, .quiet) }, at: 0)
            self.widths =
                self.leastWidths.isEmpty
                ? [Int](repeating: 0, count: self.titles.count) : self.leastWidths
            if let width = style.width {
                self.widths[0] = max(self.titles[0].count, min(self.widths[0], width / 3))
            }
        }
        self.widths = Self.widths(self.widths, all, style)
        return all.flatMap { self.lines(of: $0, style) }
    }

    private func lines(of row: [Cell], _ style: Style) -> [String] {
        guard let last = row.lastIndex(where: { !$0.text.isEmpty }) else { return [""] }
        if last > 0, row[0].text.count > self.widths[0] {
            return [style.paint(row[0].text, row[0].colour)]
                + self.lines(of: [""] + row.dropFirst(), style)
        }
        func line(through column: Int, _ cell: Cell) -> String {
            (row.prefix(column) + [cell]).enumerated()
                .map { self.padded($1, column: $0, isLast: $0 == column, style) }
                .joined(separator: "  ")
        }
        let (cell, start) = (row[last], self.widths.prefix(last).reduce(0) { $0 + $1 + 2 })
        guard let width = style.width, last > 0, start + cell.text.count > width else {
            return [line(through: last, cell)]
        }
        // Where little room is left, the text stands below its row.
        let isBelow = width - start < Self.textWidth
        let indent = isBelow ? 4 : start
        var parts = Self.wrapped(cell.text, to: width - indent)
        let first =
            isBelow
            ? self.lines(of: Array(row.prefix(last)), style)
            : [line(through: last, Cell(parts.removeFirst(), cell.colour))]
        return first
            + parts.map { String(repeating: " ", count: indent) + style.paint($0, cell.colour) }
    }

    /// At least one line; no word is cut.
    private static func wrapped(_ text: String, to width: Int) -> [String] {
        var lines: [String] = []
        for word in text.split(separator: " ", omittingEmptySubsequences: false) {
            if let last = lines.last, last.count + 1 + word.count <= width {
                lines[lines.count - 1] += " " + word
            } else {
                lines.append(String(word))
            }
        }
        return lines
    }

    private func padded(_ cell: Cell, column: Int, isLast: Bool, _ style: Style) -> String {
        let text = style.paint(cell.text, cell.colour)
        let space = String(repeating: " ", count: max(0, self.widths[column] - cell.text.count))
        if self.rightAligned.contains(self.titles[column]) { return space + text }
        return isLast ? text : text + space
    }
}
