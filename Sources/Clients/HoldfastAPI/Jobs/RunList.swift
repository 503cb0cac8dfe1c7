/// The response to `GET /v1/keys/KEY/runs`, which lists the outcomes of recent runs, oldest first.
public struct RunList: Codable, Hashable, Sendable {
    /// The outcomes of recent runs, oldest first.
    public var runs: [RunDocument]

    package init(runs: [RunDocument] = []) { self.runs = runs }
}
