/// A section of a supervisord configuration, such as `[program:web]`.
struct SupervisordSection {
    struct Setting {
        var value: String
        var line: InputLine
    }

    /// The text between the brackets.
    var title: String
    var line: InputLine
    /// The absolute directory of the section's file, which `%(here)s` expands to.
    var directory: String
    var settings: [String: Setting] = [:]

    var kind: String { self.title.cut(at: ":")?.0 ?? self.title }
    var name: String { self.title.cut(at: ":")?.1.trimmed ?? "" }

    /// Parses a file as Python's configparser does.
    static func parse(_ file: InputText, _ context: ImportContext) -> [Self] {
        let directory = context.host.absolute(file.path?.directoryName ?? ".")
        var sections: [Self] = []
        // The setting that a line with more indentation continues.
        var previous: (name: String, indentation: Int)?
        for line in file.lines {
            let bytes = Array(line.text.utf8)
            let end = bytes.indices.first {
                ";#".utf8.contains(bytes[$0]) && ($0 == 0 || bytes[$0 - 1].isBlank)
            }
            let text = String(utf8: bytes[..<(end ?? bytes.count)]).trimmed
            let (indentation, last) = (bytes.prefix(while: \.isBlank).count, sections.count - 1)
            guard !text.isEmpty else { continue }
            if let previous, indentation > previous.indentation {
                sections[last].settings[previous.name]?.value += "\n" + text
            } else if let title = text.after("[")?.before("]") {
                sections.append(Self(title: title, line: line, directory: directory))
                previous = nil
            } else if last >= 0, let (key, value) = text.cut(at: "=:") {
                let name = key.trimmed.lowercased()
                sections[last].settings[name] = Setting(value: value.trimmed, line: line)
                previous = (name, indentation)
            } else {
                context.warn(line, "This is not a setting in a section. Correct the line.")
            }
        }
        return sections
    }
}
