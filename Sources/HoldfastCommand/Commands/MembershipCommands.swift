internal import ArgumentParser
internal import Glibc
internal import HoldfastAPI
internal import HoldfastCore

/// How a command that changes hosts or votes prints the result.
struct MembershipOptions: ParsableArguments {
    @Flag(help: "Print the hosts and voters as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    /// Prints a text for the operator without mixing it into JSON output.
    func tell(_ text: String) {
        if self.json { Output.error(text) } else { Output.line(text) }
    }

    func show(_ document: MembershipDocument) throws {
        if self.json {
            try Output.json(document)
        } else {
            Output.line(Words.spoken(document.summary))
        }
        if let warning = document.warning { Output.error("warning: \(Printable.text(warning))") }
    }
}

/// Makes a cluster of this host alone.
struct InitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Make a cluster of this host, which is at work at once.",
        discussion: """
            'holdfast invite' lets others in. With three hosts it outlives any one of them.

            With --from it begins with all that a backup has: values, locks and jobs. Make only one \
            cluster of a backup, and only when nothing of the old one runs any more. Work that may have \
            been done since the backup is held, and the command first lists it with the way to release \
            it. New fencing tokens are derived from this host's clock, so check the clock first.

            With --accept the others may come by an invitation that was made before: 'holdfast invite \
            --new'.

            Exit status: 0 it runs; 65 the backup is damaged, or no backup; 77 the invitation is none; \
            78 this host belongs to a cluster already, or its clock is wrong.
            """)

    @Argument(help: "The name of the cluster.")
    var name: String

    @Option(
        help: .init("A file that 'holdfast backup' has written.", valueName: "file"),
        completion: .file())
    var from: String?

    @Option(help: RecoveryNotice.aboveHelp)
    var above: UInt64?

    @Flag(help: "With --from: only check the backup and list what would be held.")
    var dryRun = false

    @Option(
        help: .init("A file with an invitation that was made before.", valueName: "file"),
        completion: .file())
    var accept: String?

    @Option(help: "How many hosts that one is good for.")
    var uses: Int?

    @OptionGroup var options: MembershipOptions

    func validate() throws {
        if self.uses != nil, self.accept == nil { throw ValidationError("--uses needs --accept") }
        if self.from == nil, self.above != nil || self.dryRun {
            throw ValidationError("--above and --dry-run need --from")
        }
    }

    func run() throws {
        let backup = try self.from.map(BackupInput.init)
        if let backup {
            let notice = RecoveryNotice.lines(backup.holds).joined(separator: "\n")
            guard !self.dryRun else {
                return self.options.json ? try Output.json(backup.holds) : Output.line(notice)
            }
            self.options.tell(notice)
        }
        let client = try self.options.connection.clientAtBeginning()
        let invitation = try self.accept.map(InvitationInput.read)
        let document =
            try backup?.found(self.name, above: self.above, client) ?? client.found(self.name)
        if let invitation {
            _ = try client.invite(
                uses: self.uses, for: .seconds(86_400), accepting: invitation.text)
        }
        try self.options.show(document)
    }
}

/// Takes this host out of its cluster.
struct LeaveCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leave",
        abstract: "Take this host out of its cluster.",
        discussion: """
            What runs here is stopped and starts on other hosts, its vote goes to another one, and \
            it forgets everything, so that it can enter another cluster.

            If the quorum is lost and no reachable host can recover the cluster, --destroy \
            empties this host without a quorum.

            Exit status: 0 it is in no cluster; 69 there is no quorum; 75 too few votes would be \
            left; 77 it is the last host.
            """)

    @Option(
        help: .init(
            "For the last host: the name of the cluster, whose jobs and values are gone then.",
            valueName: "cluster"))
    var destroy: String?

    @OptionGroup var options: MembershipOptions

    func run() throws {
        let client = try self.options.connection.client()
        let document = try client.leave(destroying: self.destroy)
        // The agent begins anew: whatever is typed next finds it there.
        for _ in 0..<100 {
            if let status = try? client.status(), status.clusterID == nil { break }
            usleep(50_000)
        }
        try self.options.show(document)
    }
}

/// Removes another host from the cluster.
struct RemoveCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Remove a host from the cluster, for good.",
        discussion: """
            Use this for a host that has failed permanently. On a working host, run 'holdfast leave' \
            instead. The vote moves to another host, and the jobs fail over when the lease expires.

            Fewer than three hosts tolerate no failure. To keep three, replace the failed host with \
            'holdfast join --replace HOST' instead of removing it.

            Exit status: 0 removed; 65 no such host; 69 there is no quorum; 75 too few votes would \
            be left.
            """)

    @Argument(help: "The host.", completion: .hosts)
    var host: String

    @OptionGroup var options: MembershipOptions

    func run() throws {
        try self.options.show(self.options.connection.client().remove(self.host))
    }
}

/// Shows or changes how many hosts vote.
struct VotersCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "voters",
        abstract: "Say who votes, or have 1, 3, 5 or 7 hosts vote.",
        discussion: """
            Which ones is chosen so that few of them have the same label 'zone'. 3 votes outlive \
            the loss of one, 5 of two, 7 of three.

            If a voter is down for 5 minutes, a spare host (one without a vote) takes its vote. \
            --replace-after changes this delay for the whole cluster. Giving a count chooses the \
            voters again at once: spare hosts replace voters that are down or share a zone.

            Exit status: 0 it is so; 69 there is no quorum; 75 too few hosts are up, or try again.
            """)

    @Argument(help: "How many; without it nothing is changed.")
    var count: Int?

    @Option(
        help: .init(
            "How long a voter may be down before it is replaced, or 'off'.", valueName: "duration"))
    var replaceAfter: String?

    @OptionGroup var options: MembershipOptions

    func validate() throws {
        if let count, ![1, 3, 5, 7].contains(count) {
            throw ValidationError("there are 1, 3, 5 or 7 votes, not \(count)")
        }
        _ = try self.replacementDelay()
    }

    /// - Returns: `nil` if the option is absent or 'off'.
    private func replacementDelay() throws -> Duration? {
        guard let text = self.replaceAfter, text != "off" else { return nil }
        guard let delay = try? DurationText.parse(text), delay >= .seconds(1) else {
            throw ValidationError("--replace-after takes 'off' or at least 1s, such as 10m")
        }
        return delay
    }

    func run() throws {
        let client = try self.options.connection.client()
        var document = try self.count.map { count in try client.vote(count) }
        if self.replaceAfter != nil {
            document = try client.replaceVoters(after: self.replacementDelay())
        }
        try self.options.show(document ?? client.voters())
    }
}

/// Has a host take no jobs.
struct DrainCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "drain",
        abstract: "Have a host take no jobs for a while.",
        discussion: """
            Its services move to other hosts at once; ticks and locks that are at work there go on \
            to their end, for which --wait waits. It keeps its vote. The end comes by itself after \
            --for, or with 'holdfast undrain'.

            Exit status: 0 decided, and with --wait nothing runs there any more; 65 no such host; \
            69 there is no quorum; 75 something still ran when the wait was over.
            """)

    private static let interval: useconds_t = 200_000

    @Argument(help: "The host; without it, this one.", completion: .hosts)
    var named: String?

    @Option(
        name: .customLong("for"),
        help: .init("For how long; without it, until 'undrain'.", valueName: "duration"),
        transform: Duration.argument)
    var span: Duration?

    @Option(
        help: .init("Wait at most so long until nothing runs there.", valueName: "duration"),
        transform: Duration.wait)
    var wait: Duration?

    @OptionGroup var options: MembershipOptions

    func validate() throws {
        if let span, span <= .zero { throw ValidationError("--for is longer than nothing") }
    }

    func run() throws {
        let client = try self.options.connection.client()
        let host = try self.named ?? client.status().host
        try self.options.show(client.drain(host, for: self.span))
        guard let wait else { return }
        let left = try self.awaitEmptiness(of: host, client, for: wait)
        guard left.isEmpty else {
            let names = left.prefix(5).joined(separator: ", ") + (left.count > 5 ? ", …" : "")
            throw CommandFailure(
                what: "\(Words.count(left.count, "key")) still at \(host)", why: names,
                next: "wait longer, stop them, or see 'holdfast whereis'", exitStatus: .temporary)
        }
        if !self.options.json { Output.line("\(host) is empty") }
    }

    /// - Returns: What is still there when the time is over.
    private func awaitEmptiness(
        of host: String, _ client: APIClient, for wait: Duration
    ) throws -> [String] {
        let start = ContinuousClock.now
        while true {
            let isLast = start.duration(to: .now) >= wait
            // The list of all keys is long, and asked for seldom.
            let running = try client.hosts().hosts.first { $0.host == host }?.running ?? 0
            if running == 0 || isLast {
                let left = try client.keys().keys.filter { key in
                    key.host == host
                        || key.lock?.holders.contains { $0.host == host } == true
                }
                if left.isEmpty || isLast { return left.map(\.key) }
            }
            usleep(Self.interval)
        }
    }
}

/// Spreads services over the hosts.
struct BalanceCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "balance",
        abstract: "Move services until every host has its share.",
        discussion: """
            After hosts were away, all that they ran is on the others, and stays there: a move is an \
            interruption. This says which services move, and they do so a few at a time.

            Exit status: 0 decided; 69 there is no quorum; 75 an earlier one is under way.
            """)

    @Flag(help: "Only say which would move.")
    var dryRun = false

    @Flag(help: "Print the moves as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let document = try self.connection.client().balance(isTrial: self.dryRun)
        guard !self.json else { return try Output.json(document) }
        guard !document.moves.isEmpty else { return Output.line("every host has its share") }
        var table = Table(["KEY", "FROM", "TO"])
        for move in document.moves {
            table.add([.init(move.key), .init(move.from), .init(move.to)])
        }
        for line in table.lines(.ofOutput) { Output.line(line) }
    }
}

/// Has a host take jobs again.
struct UndrainCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undrain", abstract: "Have a drained host take jobs again.",
        discussion: "Exit status: 0 it does; 65 no such host; 69 there is no quorum.")

    @Argument(help: "The host.", completion: .hosts)
    var host: String

    @OptionGroup var options: MembershipOptions

    func run() throws {
        try self.options.show(self.options.connection.client().undrain(self.host))
    }
}
