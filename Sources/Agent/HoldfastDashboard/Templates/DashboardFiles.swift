internal import CHoldfastDashboard

/// The files in `Sources/Agent/CHoldfastDashboard/Files`, which are compiled into the program.
package enum DashboardFiles {
    /// The files that browsers load, each with its media type.
    package static let assets = [
        (name: "dashboard.css", type: "text/css; charset=utf-8"),
        (name: "dashboard.js", type: "text/javascript; charset=utf-8"),
        (name: "icon.svg", type: "image/svg+xml"),
    ]

    /// The text of each file, by name.
    package static let texts: [String: String] = {
        var texts: [String: String] = [:]
        var index = 0
        while let file = holdfast_dashboard_file_at(index)?.pointee {
            texts[String(cString: file.name)] = String(cString: file.text)
            index += 1
        }
        return texts
    }()

    private static let templates = Self.texts.filter { $0.key.hasSuffix(".html") }.mapValues {
        text in
        Result { () throws(HTMLTemplate.Invalid) in
            try HTMLTemplate(text) { Self.texts["\($0).html"] }
        }
    }

    /// Returns the template in the file `name.html`.
    static func template(_ name: String) throws(HTMLTemplate.Invalid) -> HTMLTemplate {
        guard let template = Self.templates["\(name).html"] else {
            throw HTMLTemplate.Invalid(reason: "the file is missing")
        }
        return try template.get()
    }
}
