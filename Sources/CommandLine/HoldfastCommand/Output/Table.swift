internal import CHoldfastLinux
internal import HoldfastAPI

/// Formats rows of text as aligned columns, separated by two spaces and without trailing
/// whitespace.
///
/// Empty columns on the right are omitted. On a terminal, the last column wraps, and an overlong
/// first cell is printed on its own line.
package struct Table: Sendable {
    package struct Cell: Sendable, ExpressibleByStringLiteral {
        var text: String
        var color: TerminalStyle.Color?

        package init(_ text: String, _ color: TerminalStyle.Color? = nil) {
            self.text = TerminalSanitizer.sanitize(text)
            self.color = color
        }

        package init(stringLiteral text: String) {
            self.init(text)
        }
    }

    /// The line width to assume when the output is not a terminal.
    private static let defaultWidth = 80
    /// The minimum width at which the last column is still readable when it wraps.
    private static let minLastColumnWidth = 24

    private var titles: [String]
    private let rightAligned: Set<String>
    private var rows: [[Cell]] = []
    /// The column widths of the lines that have been rendered so far.
    private var widths: [Int] = []
    private var minWidths: [Int] = []

    /// Creates an empty table.
    ///
    /// - Parameters:
    ///   - titles: The title of each column.
    ///   - rightAligned: The titles of the columns to align right, usually numeric ones.
    package init(_ titles: [String], rightAligned: Set<String> = []) {
        self.titles = titles
        self.rightAligned = rightAligned
    }

    /// Appends a row.
    ///
    /// Missing cells at the end of the row are treated as empty.
    package mutating func add(_ row: [Cell]) {
        self.rows.append(row)
    }

    /// Makes the columns wide enough for rows that will be added later.
    package mutating func reserveWidths(for rows: [[String]]) {
        var widths = self.titles.map(\.count)
        for row in rows {
            for (column, text) in row.enumerated().prefix(widths.count) {
                widths[column] = max(widths[column], text.columnCount)
            }
        }
        self.minWidths = widths
    }

    /// Renders the whole table.
    ///
    /// The columns in `optionalColumns` are dropped, in order, until the table fits the width of
    /// the terminal.
    package func lines(_ style: TerminalStyle, optionalColumns: [String] = []) -> [String] {
        var copy = self
        for title in optionalColumns
        where copy.neededWidth(style) > style.width ?? Self.defaultWidth {
            guard let column = copy.titles.firstIndex(of: title) else { continue }
            copy.titles.remove(at: column)
            for row in copy.rows.indices where column < copy.rows[row].count {
                copy.rows[row].remove(at: column)
            }
        }
        return copy.drainLines(style)
    }

    private func neededWidth(_ style: TerminalStyle) -> Int {
        let widths = Self.widths(self.titles.map(\.count), self.rows, style)
        return widths.dropLast().reduce(min(widths.last ?? 0, Self.minLastColumnWidth)) {
            $0 + $1 + 2
        }
    }

    private static func widths(_ minimums: [Int], _ rows: [[Cell]], _ style: TerminalStyle) -> [Int]
    {
        var widths = minimums
        for row in rows {
            for (column, cell) in row.enumerated().prefix(widths.count) {
                let count = cell.text.columnCount
                if column == 0, let width = style.width, count > width / 3 { continue }
                widths[column] = max(widths[column], count)
            }
        }
        return widths
    }

    /// Renders and removes the rows that were added since the last call.
    ///
    /// The first call includes the titles. Each column is as wide as its widest cell so far.
    package mutating func drainLines(_ style: TerminalStyle) -> [String] {
        var all = self.rows
        guard !all.isEmpty || self.widths.isEmpty && self.minWidths.isEmpty else { return [] }
        self.rows = []
        if self.widths.isEmpty {
            // Omit the titles of trailing columns that are empty.
            let filled =
                self.minWidths.isEmpty
                ? all.compactMap { row in row.lastIndex { !$0.text.isEmpty } }.max() ?? 0
                : self.titles.count - 1
            all.insert(self.titles.prefix(filled + 1).map { Cell($0, .dim) }, at: 0)
            self.widths =
                self.minWidths.isEmpty
                ? [Int](repeating: 0, count: self.titles.count) : self.minWidths
            if let width = style.width {
                self.widths[0] = max(self.titles[0].count, min(self.widths[0], width / 3))
            }
        }
        self.widths = Self.widths(self.widths, all, style)
        return all.flatMap { self.lines(of: $0, style) }
    }

    private func lines(of row: [Cell], _ style: TerminalStyle) -> [String] {
        guard let last = row.lastIndex(where: { !$0.text.isEmpty }) else { return [""] }
        if last > 0, row[0].text.columnCount > self.widths[0] {
            return [style.colorize(row[0].text, row[0].color)]
                + self.lines(of: [""] + row.dropFirst(), style)
        }
        func line(through column: Int, _ cell: Cell) -> String {
            (row.prefix(column) + [cell]).enumerated()
                .map { self.padded($1, column: $0, isLast: $0 == column, style) }
                .joined(separator: "  ")
        }
        let (cell, start) = (row[last], self.widths.prefix(last).reduce(0) { $0 + $1 + 2 })
        guard let width = style.width, last > 0, start + cell.text.columnCount > width else {
            return [line(through: last, cell)]
        }
        // If little space remains, print the last cell below its row.
        let isBelow = width - start < Self.minLastColumnWidth
        let indent = isBelow ? 4 : start
        var parts = Self.wrapped(cell.text, to: width - indent)
        let first =
            isBelow
            ? self.lines(of: Array(row.prefix(last)), style)
            : [line(through: last, Cell(parts.removeFirst(), cell.color))]
        return first
            + parts.map { String(repeating: " ", count: indent) + style.colorize($0, cell.color) }
    }

    /// Wraps text at word boundaries, without splitting words.
    ///
    /// Returns at least one line.
    private static func wrapped(_ text: String, to width: Int) -> [String] {
        var lines: [String] = []
        for word in text.split(separator: " ", omittingEmptySubsequences: false) {
            if let last = lines.last, last.columnCount + 1 + word.columnCount <= width {
                lines[lines.count - 1] += " " + word
            } else {
                lines.append(String(word))
            }
        }
        return lines
    }

    private func padded(_ cell: Cell, column: Int, isLast: Bool, _ style: TerminalStyle) -> String {
        let text = style.colorize(cell.text, cell.color)
        let space = String(
            repeating: " ", count: max(0, self.widths[column] - cell.text.columnCount))
        if self.rightAligned.contains(self.titles[column]) { return space + text }
        return isLast ? text : text + space
    }
}

extension StringProtocol {
    /// The number of columns that the text takes on a terminal.
    fileprivate var columnCount: Int {
        self.unicodeScalars.reduce(0) {
            $0 + ($1.isASCII ? 1 : Int(holdfast_character_width($1.value)))
        }
    }
}
