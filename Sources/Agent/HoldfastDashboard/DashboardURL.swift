internal import HoldfastCore

/// The address of a page, relative to the root of the dashboard.
///
/// All pages are in one directory and link to each other by relative URLs. The dashboard therefore
/// works under any prefix.
package struct DashboardURL: Sendable, CustomStringConvertible {
    /// The name of the page, which is empty for the overview.
    package var page: String
    private var query: [String: String]

    /// Creates an address without the parameters whose value is empty.
    package init(_ page: String, _ query: [String: String] = [:]) {
        self.page = page
        self.query = query.filter { !$0.value.isEmpty }
    }

    package subscript(name: String) -> String? { self.query[name] }

    /// Returns this address with a parameter replaced, or removed if `value` is `nil`.
    package func with(_ name: String, _ value: String?) -> Self {
        var url = self
        url.query[name] = value
        return url
    }

    package var description: String {
        let fields = self.query.sorted { $0.key < $1.key }.map {
            "\(PercentEncoding.encode($0.key))=\(PercentEncoding.encode($0.value))"
        }
        return (self.page.isEmpty ? "./" : self.page)
            + (fields.isEmpty ? "" : "?" + fields.joined(separator: "&"))
    }
}

/// The part of a list that one page shows.
package struct ListWindow: Sendable {
    /// The maximum number of rows on a page.
    package static let size = 50

    /// The length of the whole list.
    package let total: Int
    /// The positions of the rows to show.
    package let range: Range<Int>

    /// Selects the rows that the parameter `page` asks for, or the nearest page that exists.
    package init(total: Int, _ url: DashboardURL) {
        let last = max(0, total - 1) / Self.size + 1
        let number = min(max(url["page"].flatMap { Int($0) } ?? 1, 1), last)
        self.total = total
        self.range = (number - 1) * Self.size..<min(total, number * Self.size)
    }

    /// Returns the fields of `pager.html`, or `nil` if the list fits on one page.
    func pager(_ url: DashboardURL) -> TemplateFields? {
        guard self.total > Self.size else { return nil }
        let number = self.range.lowerBound / Self.size + 1
        func link(_ number: Int) -> String { url.with("page", "\(number)").description }
        return [
            "range": "\(self.range.lowerBound + 1)–\(self.range.upperBound) of \(self.total)",
            "previous": number > 1 ? link(number - 1) : "",
            "next": self.range.upperBound < self.total ? link(number + 1) : "",
        ]
    }
}
