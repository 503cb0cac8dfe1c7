package import HoldfastAPI
package import HoldfastCore

/// The facts about a key by which lists are counted, filtered and sorted.
///
/// They are cheap to compute for every key. Only the rows that are shown get a `KeyDocument`.
package struct JobSummary: Sendable {
    package enum Kind: String, Sendable {
        case service, schedule, queue, lock
    }

    package var key: Key
    package var kind: Kind
    package var state: KeyDocument.State
    package var host: HostName?
    package var description: String?

    package init(
        key: Key, kind: Kind, state: KeyDocument.State, host: HostName?, description: String?
    ) {
        self.key = key
        self.kind = kind
        self.state = state
        self.host = host
        self.description = description
    }

    /// Returns the keys that match the parameters `q`, `type` and `host`, with failed keys first.
    ///
    /// Each word of `q` must occur in the name or the description, in any case.
    package static func filter(_ keys: [Self], by url: DashboardURL) -> [Self] {
        let words = (url["q"] ?? "").lowercased().split(separator: " ").prefix(8)
            .map { Array($0.utf8) }
        let (type, host) = (url["type"], url["host"])
        let matches = keys.filter { summary in
            guard type == nil || type == summary.kind.rawValue,
                host == nil || host == summary.host?.text
            else { return false }
            guard !words.isEmpty else { return true }
            let text = Array("\(summary.key.text) \(summary.description ?? "")".lowercased().utf8)
            return words.allSatisfy { word in
                text.indices.contains { text[$0] == word[0] && text[$0...].starts(with: word) }
            }
        }
        return matches.filter { $0.state == .failed } + matches.filter { $0.state != .failed }
    }
}
