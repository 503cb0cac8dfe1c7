internal import HoldfastCore
internal import HoldfastRecords

/// Parsing of scalar values.
///
/// If a value is invalid, each function reports the expected format and returns `nil`.
extension DiagnosticCollector {
    /// Parses a mapping key as a field name.
    mutating func parseFieldName(_ key: YAMLNode) -> String? {
        guard case .scalar(let text, _) = key.content else {
            self.report(key.position, "a field name must be a string, not \(key.kind)")
            return nil
        }
        return text
    }

    /// Parses a string.
    ///
    /// A number or Boolean is accepted as its literal text.
    mutating func parseString(_ node: YAMLNode, of field: String) -> Located<String>? {
        guard case .scalar(let text, _) = node.content, !node.isNull else {
            let hint = node.isNull ? "; for an empty string, write \"\"" : ""
            self.report(node.position, "'\(field)' must be a string, not \(node.kind)\(hint)")
            return nil
        }
        guard !text.unicodeScalars.contains("\0") else {
            self.report(node.position, "'\(field)' contains a NUL byte")
            return nil
        }
        return Located(value: text, position: node.position)
    }

    mutating func parseInteger(
        _ node: YAMLNode, of field: String, in range: ClosedRange<Int64>
    ) -> Int64? {
        guard case .scalar = node.content, !node.isNull else {
            self.report(
                node.position,
                "'\(field)' must be a whole number from \(range.lowerBound) to \(range.upperBound)")
            return nil
        }
        guard let text = self.parseString(node, of: field) else { return nil }
        guard let value = Int64(text.value), range.contains(value) else {
            self.report(
                text.position,
                "'\(field)' is \(quoted(text.value)), which is not a whole number from "
                    + "\(range.lowerBound) to \(range.upperBound)")
            return nil
        }
        return value
    }

    mutating func parseBool(_ node: YAMLNode, of field: String) -> Bool? {
        guard let text = self.parseString(node, of: field) else { return nil }
        switch text.value.lowercased() {
        case "true": return true
        case "false": return false
        default:
            self.report(
                text.position, "'\(field)' is \(quoted(text.value)), which is not true or false",
                didYouMean: ["yes": "true", "no": "false", "on": "true", "off": "false"][
                    text.value.lowercased()])
            return nil
        }
    }

    mutating func parseDuration(
        _ node: YAMLNode, of field: String,
        in range: ClosedRange<Duration> = .zero...Limits.jobDuration
    ) -> Located<Duration>? {
        guard let text = self.parseString(node, of: field) else { return nil }
        return self.parseDuration(text, of: field, in: range)
            .map { Located(value: $0, position: text.position) }
    }

    mutating func parseDuration(
        _ text: Located<String>, of field: String, in range: ClosedRange<Duration>
    ) -> Duration? {
        let value: Duration
        do throws(InvalidDuration) {
            value = try DurationFormat.parse(text.value)
        } catch {
            self.report(
                text.position, "'\(field)' is \(quoted(text.value)), which is \(error.reason)",
                didYouMean: error.suggestion.map { "'\($0)'" })
            return nil
        }
        guard range.contains(value) else {
            self.report(
                text.position,
                "'\(field)' is \(quoted(text.value)), which is not between "
                    + "\(DurationFormat.format(range.lowerBound)) and "
                    + "\(DurationFormat.format(range.upperBound))")
            return nil
        }
        return value
    }

    /// Parses one of a fixed set of keywords and returns the corresponding value.
    mutating func parseChoice<Value>(
        _ node: YAMLNode, of field: String, among words: [(String, Value)]
    ) -> Value? {
        guard let text = self.parseString(node, of: field) else { return nil }
        if let match = words.first(where: { $0.0 == text.value }) { return match.1 }
        let names = words.map(\.0)
        self.report(
            text.position,
            "'\(field)' is \(quoted(text.value)), which is not one of "
                + names.joined(separator: ", "),
            didYouMean: SpellingSuggestion.nearest(to: text.value, among: names).map { "'\($0)'" })
        return nil
    }

    mutating func parseSize(
        _ node: YAMLNode, of field: String, in range: ClosedRange<UInt64>
    ) -> UInt64? {
        guard let text = self.parseString(node, of: field) else { return nil }
        guard let value = ByteSizeFormat.parse(text.value) else {
            self.report(
                text.position,
                "'\(field)' is \(quoted(text.value)), which is not a size such as 512K, 10M or 1G",
                didYouMean: ByteSizeFormat.correction(of: text.value).map { "'\($0)'" })
            return nil
        }
        guard range.contains(value) else {
            self.report(
                text.position,
                "'\(field)' is \(quoted(text.value)), which is not between "
                    + "\(ByteSizeFormat.format(range.lowerBound)) and "
                    + "\(ByteSizeFormat.format(range.upperBound))")
            return nil
        }
        return value
    }

    mutating func parseSignal(_ node: YAMLNode, of field: String) -> Int32? {
        guard let text = self.parseString(node, of: field) else { return nil }
        guard let number = SignalName.number(text.value) else {
            let word = text.value.uppercased()
            let nearest = SpellingSuggestion.nearest(
                to: word.hasPrefix("SIG") ? String(word.dropFirst(3)) : word,
                among: SignalName.names)
            self.report(
                text.position,
                "'\(field)' is \(quoted(text.value)), which is not a signal such as TERM, "
                    + "SIGTERM or 15",
                didYouMean: nearest.map { "'\($0)'" })
            return nil
        }
        return number
    }
}
