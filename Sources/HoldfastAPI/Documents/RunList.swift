/// The answer to `GET /v1/keys/KEY/runs`: how runs ended, the newest last.
package struct RunList: Codable, Hashable, Sendable {
    package var runs: [EndingDocument]

    package init(runs: [EndingDocument] = []) { self.runs = runs }
}
