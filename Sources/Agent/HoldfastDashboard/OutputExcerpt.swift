/// The end of a job's output, or the reason why it is not shown.
package enum OutputExcerpt: Sendable {
    case text(String)
    case unavailable(String)

    /// Returns the fields of `output.html`.
    ///
    /// `source` is the address of the same output as plain text.
    func fields(title: String, isLive: Bool, source: DashboardURL, latest: DashboardURL?)
        -> TemplateFields
    {
        switch self {
        case .unavailable(let why): ["outputTitle": title, "output": false, "outputNote": why]
        case .text(let text):
            [
                "outputTitle": title, "outputNote": "",
                "output": [
                    "text": text, "isLive": isLive,
                    "textLink": source.description, "latestLink": latest?.description,
                ] as TemplateFields,
            ]
        }
    }
}
