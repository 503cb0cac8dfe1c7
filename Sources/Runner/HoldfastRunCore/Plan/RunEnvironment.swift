import HoldfastCore

/// The sources of the environment of a job and of its hooks and probes.
///
/// From weakest to strongest, they are the defaults, the environment files in order, the job's
/// `env` with Holdfast's variables, and the runner's variables.
package struct RunEnvironment: Sendable {
    package struct File: Sendable {
        package var contents: EnvironmentFileContents
        /// Whether only root can change the file, so that hooks that run as root may use it.
        package var isTrusted: Bool

        package init(_ contents: EnvironmentFileContents, isTrusted: Bool) {
            self.contents = contents
            self.isTrusted = isTrusted
        }
    }

    private static let rootEntries = [
        "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root",
        "USER=root", "LOGNAME=root", "SHELL=/bin/sh", "LANG=" + JobVariable.defaultLocale,
    ]

    private static let withheldNotice =
        "\nThe output is not quoted, because an env_file has changed since the run began."

    private var launchEntries: [String]
    private let defaultCount: Int
    package var files: [File] = []
    /// The variables that the files no longer have, whose values the job may still print.
    private var earlierVariables: [EnvironmentFileContents.Variable] = []
    /// Whether every process gets the job's variables only under `JobVariable.inertPrefix`.
    package var isInert = false
    /// The runner's entries for all processes, such as `RUNTIME_DIRECTORY`.
    package var runnerEntries: [String] = []

    /// Creates an environment from `NAME=value` entries, which start with `defaultCount` defaults.
    package init(_ launchEntries: [String], defaultCount: Int) {
        self.launchEntries = launchEntries
        self.defaultCount = min(defaultCount, launchEntries.count)
    }

    package mutating func replaceFile(at index: Int, with file: File) {
        let values = file.contents.variables.map(\.value)
        self.earlierVariables += self.files[index].contents.variables.filter {
            !values.contains($0.value)
        }
        self.files[index] = file
    }

    /// Returns the environment of one process.
    ///
    /// - Parameters:
    ///   - extra: Entries that replace all others of the same name.
    ///   - isRootHook: Whether the process runs as root for a job that does not. It gets the job's
    ///     variables only under `JobVariable.inertPrefix`, and only from trusted files.
    /// - Returns: The `NAME=value` entries, with each name once.
    package func entries(adding extra: [String] = [], isRootHook: Bool = false) -> [String] {
        let prefix = isRootHook || self.isInert ? JobVariable.inertPrefix : ""
        var all: [String] = []
        for index in 0..<self.defaultCount { all.append(self.launchEntries[index]) }
        if isRootHook { all += Self.rootEntries }
        for file in self.files where file.isTrusted || !isRootHook {
            for variable in file.contents.variables { all.append(prefix + variable.entry) }
        }
        for index in self.defaultCount..<self.launchEntries.count {
            let entry = self.launchEntries[index]
            all.append(prefix.isEmpty || JobVariable.isSetByAgent(entry) ? entry : prefix + entry)
        }
        all += self.runnerEntries + extra
        return Self.removingReplaced(all)
    }

    /// Returns a command whose shell line can expand the inert variables that it names.
    ///
    /// They become variables of the shell, so the programs that it starts do not inherit them. Any
    /// other command than `sh -c LINE` or `bash -c LINE` is returned unchanged.
    package static func command(_ arguments: [String], expanding entries: [String]) -> [String] {
        guard arguments.count >= 3, arguments[1] == "-c",
            let shell = arguments[0].fields(separatedBy: "/").last, shell == "sh" || shell == "bash"
        else { return arguments }
        func isName(_ byte: UInt8) -> Bool {
            byte == 0x5F || (0x30...0x39).contains(byte) || (0x61...0x7A).contains(byte | 0x20)
        }
        var assignments = ""
        for part in ("-" + arguments[2]).fields(separatedBy: "$").dropFirst() {
            let bytes = part.utf8.drop { $0 == UInt8(ascii: "{") }.prefix(while: isName)
            let name = String(decoding: bytes, as: UTF8.self)
            func isSet(_ name: String) -> Bool {
                entries.contains { $0.suffix(after: name + "=") != nil }
            }
            // An assignment to an inherited variable, such as PATH, would be exported.
            guard !name.isEmpty, isSet(JobVariable.inertPrefix + name), !isSet(name) else {
                continue
            }
            assignments += "\(name)=$\(JobVariable.inertPrefix)\(name); "
        }
        var arguments = arguments
        arguments[2] = assignments + arguments[2]
        return arguments
    }

    /// Removes each entry whose name appears again later.
    ///
    /// It sorts instead of using a set, whose first use would add a search of all protocol
    /// conformances to every start of a job.
    private static func removingReplaced(_ entries: [String]) -> [String] {
        func precedes(_ left: Int, _ right: Int) -> Bool {
            var (left, right) = (
                entries[left].utf8.makeIterator(), entries[right].utf8.makeIterator()
            )
            let separator = UInt8(ascii: "=")
            while true {
                let (one, other) = (left.next() ?? separator, right.next() ?? separator)
                if one != other || one == separator { return one < other }
            }
        }
        // The sort is stable, so the entries of one name stay in their order.
        var order = Array(entries.indices)
        order.sort(by: precedes)
        var kept: [Int] = []
        for index in order {
            if let last = kept.last, !precedes(last, index) { kept.removeLast() }
            kept.append(index)
        }
        kept.sort()
        return kept.map { entries[$0] }
    }

    /// Returns the name of the variable that passes `port` to the job, such as `PORT_METRICS`.
    package func variable(forPort port: UInt16) -> Substring? {
        self.launchEntries.last { $0.hasPrefix("PORT") && $0.hasSuffix("=\(port)") }?
            .prefix { $0 != "=" }
    }

    /// Converts a line of the job's output to a text that may leave the host.
    ///
    /// The values of `env` and of environment files become `***`, and control characters become spaces.
    ///
    /// - Parameters:
    ///   - line: The line, of a few kilobytes at most.
    ///   - isCut: Whether the end of the line is missing, so that it may end inside a value.
    /// - Returns: A text of at most `Limits.runMessageBytes`, or `nil` if it would be empty.
    package func masked(_ line: [UInt8], isCut: Bool = false) -> String? {
        let bytes = SecretMask.trimmed(
            self.mask.apply(to: line, isCut: isCut).map { $0 < 0x20 || $0 == 0x7F ? 0x20 : $0 })
        return bytes.isEmpty ? nil : RunDetails.truncated(String(decoding: bytes, as: UTF8.self))
    }

    private var mask: SecretMask {
        let own = self.launchEntries.dropFirst(self.defaultCount).filter {
            !JobVariable.isSetByAgent($0)
        }
        .map {
            String(decoding: $0.utf8.drop { $0 != UInt8(ascii: "=") }.dropFirst(), as: UTF8.self)
        }
        return SecretMask(
            own + (self.files.flatMap(\.contents.variables) + self.earlierVariables).map(\.value))
    }

    /// Moves the output of failed runs into the text of an alert, masked with the files that have been read.
    ///
    /// - Parameter lastChange: Returns when one of the files last changed, in milliseconds. The output is dropped
    ///   if its first line has an earlier time, because the runs have then had other values.
    /// - Returns: The new text, or `nil` if there is no such output.
    package mutating func completeAlertText(lastChange: () -> Int64) -> String? {
        let (textPrefix, outputPrefix) = (
            JobVariable.alertText + "=", JobVariable.alertOutput + "="
        )
        guard let output = self.launchEntries.compactMap({ $0.suffix(after: outputPrefix) }).last,
            let index = self.launchEntries.lastIndex(where: { $0.suffix(after: textPrefix) != nil })
        else { return nil }
        let (mask, lines) = (self.mask, output.fields(separatedBy: "\n", keepingEmpty: true))
        let isCurrent = lastChange() < Int64(lines[0]) ?? .min
        // The headings are not indented, and name the jobs.
        for line in isCurrent ? Array(lines.dropFirst()) : [Self.withheldNotice] {
            self.launchEntries[index] +=
                (line.utf8.first == 0x20 ? mask.apply(to: line) : line) + "\n"
        }
        let text = self.launchEntries[index].suffix(after: textPrefix)
        self.launchEntries.removeAll { $0.suffix(after: outputPrefix) != nil }
        return text
    }
}
