internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

/// `holdfast alert silence`: suppresses failure alerts for a time.
struct SilenceCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "silence",
        abstract: "Suppress the failure alerts of jobs for a time.",
        discussion: """
            A failure that still exists when the silence ends is reported then. The recovery from \
            a failure that was already reported is still sent. A new silence replaces the \
            previous one.

            The key '.cluster' stands for all cluster alerts, and a name such as \
            '.cluster/host-down/h2' for one of them. In a pattern, '*' matches any text and '?' \
            matches one character. A pattern selects the jobs and queues that exist now. One that \
            starts with '.cluster/' selects the cluster alerts about the current hosts.

            EXIT STATUS:
              0   The alerts are silenced.
              4   A job does not exist, or a pattern matches nothing.
              69  There is no quorum, or the agent is unreachable.

            EXAMPLES:
              # Silence a job for two hours, and record the reason.
              holdfast alert silence billing --for 2h --note 'database upgrade'

              # Silence all workers and the cluster alerts.
              holdfast alert silence 'worker@*' .cluster --for 30m

              # Silence the cluster alerts about one host.
              holdfast alert silence '.cluster/*/h2' --for 1h
            """)

    @Argument(
        help: "Job names or quoted patterns.", completion: .keys, transform: KeyPattern.argument)
    var keys: [KeyPattern]

    @Option(
        name: .customLong("for"), help: .init("How long to silence.", valueName: "duration"),
        transform: Duration.argument)
    var duration: Duration

    @Option(help: .init("The reason, shown by 'holdfast alert list'.", valueName: "text"))
    var note: String?

    @Flag(help: "Print each silence as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        guard self.duration > .zero, self.duration <= AnyParameter.maxSilence else {
            throw ValidationError(
                "--for must be greater than 0 and at most "
                    + DurationFormat.format(AnyParameter.maxSilence))
        }
    }

    mutating func run() throws {
        let client = try self.connection.client()
        self.keys = try JobSelection.resolve(self.keys, client)
        for key in try self.matchingKeys(client) {
            let silence = try client.send(
                EndpointRequest(.silence, key).with(.silenceDuration, self.duration)
                    .with(.note, self.note))
            if self.json {
                try Output.json(silence)
            } else {
                Output.line("\(TerminalSanitizer.shellQuote(key)) is silenced \(silence.text)")
            }
        }
    }

    /// Returns the keys to silence, and fails before any change if a pattern matches nothing.
    private func matchingKeys(_ client: HoldfastClient) throws -> [String] {
        var seen: Set<String> = []
        return try self.keys.flatMap { pattern in
            let isAboutCluster = pattern.prefix.hasPrefix(ClusterAlerts.prefix)
            // The agent explains best what is wrong with a single name.
            if pattern.isLiteral, self.keys.count == 1 { return [pattern.prefix] }
            let keys =
                try isAboutCluster
                ? Self.clusterProblems(client).filter(pattern.matches)
                : client.jobs(matching: pattern).map(\.key).filter {
                    !ReservedKeyPrefixes.contains($0)
                }
            guard keys.isEmpty else { return keys }
            let problems = ClusterAlerts.Problem.allCases.map(\.rawValue).joined(separator: ", ")
            let hint =
                isAboutCluster
                ? "use '\(ClusterAlerts.prefix)PROBLEM/HOST'. The problems are \(problems)"
                : "run 'holdfast ps' to list the jobs"
            throw CommandFailure(
                summary: "cannot silence \(TerminalSanitizer.shellQuote(pattern.description))",
                why: isAboutCluster ? "no matching cluster alerts" : "no matching jobs",
                next: hint + "; nothing was changed", exitStatus: .unknownKey)
        }.filter { seen.insert($0).inserted }
    }

    /// Returns the names of all alerts that the current hosts can raise.
    private static func clusterProblems(_ client: HoldfastClient) throws -> [String] {
        try client.send(.listHosts).hosts.filter { $0.state != .removed }.flatMap { host in
            try ClusterAlerts.Problem.allCases.map { $0.key(of: try HostName(host.host)).text }
        }
    }
}

/// `holdfast alert unsilence`: ends silences early.
struct UnsilenceCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unsilence",
        abstract: "End silences early.",
        discussion: """
            A failure that still exists is reported within a few seconds. A pattern selects from \
            the silences that 'holdfast alert list' shows.

            EXIT STATUS:
              0   The silences have ended.
              1   A key is not silenced, or a pattern matches no silence.
              69  There is no quorum, or the agent is unreachable.

            EXAMPLES:
              # End one silence.
              holdfast alert unsilence billing

              # End all silences.
              holdfast alert unsilence '*'
            """)

    @Argument(
        help: "Job names or quoted patterns.", completion: .keys, transform: KeyPattern.argument)
    var keys: [KeyPattern]

    @OptionGroup var connection: ConnectionOptions

    mutating func run() throws {
        let client = try self.connection.client()
        self.keys = try JobSelection.resolve(self.keys, client)
        let silenced =
            self.keys.allSatisfy(\.isLiteral) ? [] : try client.send(.listAlerts).silences
        var (ended, unmatched) = ([String](), [String]())
        for pattern in self.keys {
            for key in pattern.isLiteral
                ? [pattern.prefix] : silenced.map(\.key).filter(pattern.matches)
            where try client.send(EndpointRequest(.unsilence, key)).until != nil {
                ended.append(key)
                Output.line("\(TerminalSanitizer.shellQuote(key)) is no longer silenced")
            }
            if !ended.contains(where: pattern.matches) { unmatched.append(pattern.description) }
        }
        guard !unmatched.isEmpty else { return }
        throw CommandFailure(
            summary: "cannot unsilence "
                + unmatched.map(TerminalSanitizer.shellQuote).joined(separator: " "),
            why: "no such silence", next: "run 'holdfast alert list' to list the silences",
            exitStatus: .negative)
    }
}

extension SilenceDocument {
    /// The end of the silence in local time and its note, such as "until 14:00 today: upgrade".
    var text: String {
        Formatting.localizingTimes("until \(self.until ?? "now")")
            + (self.note.map { ": " + TerminalSanitizer.sanitize($0) } ?? "")
    }
}
