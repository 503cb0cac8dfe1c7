internal import HoldfastCore
internal import HoldfastRecords

/// Parsing and validation of structured values, such as mappings, labels and restart limits.
extension DiagnosticCollector {
    /// Parses a mapping with arbitrary keys, and reports duplicate keys.
    mutating func parseMapping(
        _ node: YAMLNode, of field: String
    ) -> [(name: Located<String>, value: YAMLNode)] {
        guard !node.isNull else { return [] }
        guard case .mapping(let pairs) = node.content else {
            self.report(
                node.position,
                "'\(field)' must be a mapping such as {NAME: value}, not \(node.kind)")
            return []
        }
        var seen: Set<ByteEqualString> = []
        var result: [(name: Located<String>, value: YAMLNode)] = []
        for pair in pairs {
            guard let name = self.parseFieldName(pair.key) else { continue }
            guard seen.insert(ByteEqualString(name)).inserted else {
                self.report(pair.key.position, "\(quoted(name)) is given twice")
                continue
            }
            result.append((Located(value: name, position: pair.key.position), pair.value))
        }
        return result
    }

    /// Parses a mapping of labels and returns them sorted by name.
    mutating func parseLabels(_ node: YAMLNode?, of field: String, allowsHostList: Bool = false)
        -> [Located<Label>]
    {
        guard let node else { return [] }
        let pairs = self.parseMapping(node, of: field)
        guard pairs.count <= Limits.labelCount else {
            self.report(node.position, "'\(field)' has more than \(Limits.labelCount) labels")
            return []
        }
        var result: [Located<Label>] = []
        for (name, value) in pairs {
            self.checkLabelName(name)
            var values = [value]
            if allowsHostList, name.value == "host", case .sequence(let items) = value.content {
                values = items
                if items.isEmpty || items.count + pairs.count - 1 > Limits.labelCount {
                    self.report(
                        value.position,
                        "'host' must list 1 to \(Limits.labelCount - pairs.count + 1) hosts")
                    continue
                }
            }
            for value in values {
                guard let text = self.parseString(value, of: name.value) else { continue }
                let label = Label(name: name.value, value: text.value)
                guard !result.contains(where: { $0.value == label }) else { continue }
                result.append(Located(value: label, position: text.position))
            }
        }
        return result.sorted { $0.value < $1.value }
    }

    private mutating func checkLabelName(_ name: Located<String>) {
        let hasValidCharacters = name.value.utf8.allSatisfy { byte in
            switch byte {
            case 0x30...0x39, 0x41...0x5A, 0x61...0x7A, 0x2D, 0x2E, 0x2F, 0x5F: true
            default: false
            }
        }
        guard hasValidCharacters, (1...Limits.labelNameBytes).contains(name.value.utf8.count) else {
            self.report(
                name.position,
                "invalid label name \(quoted(name.value)): use 1 to "
                    + "\(Limits.labelNameBytes) letters, digits, '-', '_', '.' or '/'")
            return
        }
    }

    /// Checks the working directory of a job.
    mutating func checkDirectory(_ text: Located<String>) {
        if !text.value.hasPrefix("/") {
            self.report(
                text.position,
                "'directory' is \(quoted(text.value)), which is not an absolute path")
        } else if text.value.utf8.count >= Limits.textBytes {
            self.report(text.position, "'directory' exceeds the maximum path length")
        }
    }

    /// Checks the value of a label.
    ///
    /// The value of the `host` label must be a valid host name.
    mutating func checkLabelValue(_ label: Located<Label>) {
        let value = label.value.value
        guard value.utf8.count <= Limits.labelValueBytes, !hasControlCharacters(value) else {
            self.report(
                label.position,
                "invalid label value \(quoted(value)): use at most "
                    + "\(Limits.labelValueBytes) bytes and no control characters")
            return
        }
        guard label.value.name == "host" else { return }
        do throws(InvalidName) {
            _ = try HostName(value)
        } catch {
            self.report(label.position, "invalid host name \(quoted(value)): \(error.reason)")
        }
    }

    /// Checks the name or numeric ID of a user or group.
    mutating func checkAccount(_ text: Located<String>, of field: String) {
        let value = text.value
        if !value.isEmpty, value.utf8.allSatisfy({ (0x30...0x39).contains($0) }) {
            // The maximum value is reserved: setresuid(2) treats it as "no change".
            guard let number = UInt32(value), number < UInt32.max else {
                self.report(
                    text.position, "'\(field)' is \(quoted(value)), which is too large for an ID")
                return
            }
            return
        }
        let isName =
            (1...Limits.accountBytes).contains(value.utf8.count) && value.utf8.first != 0x2D
            && !hasControlCharacters(value) && !value.utf8.contains { " :/,".utf8.contains($0) }
        guard isName else {
            self.report(
                text.position,
                "'\(field)' is \(quoted(value)), which is not a valid user or group name")
            return
        }
    }

    /// Parses a restart limit such as `10 in 15m`.
    ///
    /// Returns `nil` for `never`, or after reporting an error.
    mutating func parseRestartLimit(_ node: YAMLNode) -> RestartPolicy.Limit? {
        guard let text = self.parseString(node, of: "limit"), text.value != "never" else {
            return nil
        }
        let words = text.value.split(separator: " ")
        guard words.count == 3, words[1] == "in", let count = UInt32(words[0]),
            (1...100).contains(count)
        else {
            self.report(
                text.position,
                "'limit' is \(quoted(text.value)), which is not 'never' or a count (1 to "
                    + "100) and a period, such as '10 in 15m'")
            return nil
        }
        let period = Located(value: String(words[2]), position: text.position)
        return self.parseDuration(period, of: "limit", in: .milliseconds(1)...Limits.jobDuration)
            .map { RestartPolicy.Limit(count: count, within: $0) }
    }
}

/// Returns whether `text` contains control characters that would corrupt terminal output or a
/// line-based file.
func hasControlCharacters(_ text: String) -> Bool {
    text.unicodeScalars.contains { scalar in
        switch scalar.value {
        case 0...0x1F, 0x7F...0x9F, 0x2028, 0x2029: true
        default: false
        }
    }
}
