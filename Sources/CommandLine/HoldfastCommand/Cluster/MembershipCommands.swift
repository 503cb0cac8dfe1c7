internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// The output and connection options of the commands that change cluster membership or voters.
struct MembershipOptions: ParsableArguments {
    @Flag(help: "Print the hosts and voters as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    /// Prints a message for the operator.
    ///
    /// With `--json`, the message goes to standard error, so that standard output remains valid
    /// JSON.
    func printMessage(_ text: String) {
        if self.json { Output.error(text) } else { Output.line(text) }
    }

    func show(_ document: MembershipDocument) throws {
        if self.json {
            try Output.json(document)
        } else {
            Output.wrappedLine(Formatting.localizingTimes(document.summary))
        }
        self.showWarning(of: document)
    }

    func showWarning(of document: MembershipDocument) {
        guard let warning = document.warning else { return }
        Output.error("warning: \(TerminalSanitizer.sanitize(warning))")
    }
}

/// `holdfast init`: creates a cluster on this host, or restores one from a backup.
struct InitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Create a cluster on this host, or restore one from a backup.",
        discussion: """
            The new cluster can run jobs immediately. Add two more hosts with 'holdfast invite' \
            to tolerate one failure. On a host that is already in a cluster of this name, the \
            command succeeds and changes nothing, unless you pass --from. Until another host has \
            joined, --accept renews the invitation. The command is refused if an address from \
            'discover' in the host configuration answers as a member of a cluster.

            If the host configuration has an 'engine', the cluster keeps its state in etcd or \
            PostgreSQL, and one more host is enough. The command tests that store first.

            With --from, the cluster starts with the jobs, locks and values of a backup. It is \
            on hold, and starts nothing until 'holdfast recover' releases it. Even then, work that \
            may have been done since the backup is held. The command first lists that \
            work and how to release it. New fencing tokens are derived from this host's clock, so \
            check the clock first.

            If all hosts of a cluster on etcd or PostgreSQL are lost, '--from store' restores the \
            data that the store has under the cluster's name. It is refused while an old host \
            still uses the store.

            EXIT STATUS:
              0   The cluster is running, or with --from is on hold.
              65  The file is not a backup, or is damaged.
              77  The invitation is invalid.
              78  This host is in another cluster, its clock is wrong, or the
                  store is unusable.

            EXAMPLES:
              # Create a cluster named 'prod'.
              holdfast init prod

              # Check a backup, then restore it.
              holdfast init prod --from prod.backup --dry-run
              holdfast init prod --from prod.backup

              # Continue with the data in the external store.
              holdfast init prod --from store

              # Let two hosts join with an invitation from 'holdfast invite --new'.
              holdfast init prod --accept invitation.txt --uses 2
            """)

    @Argument(help: "The name of the cluster.")
    var name: String

    @Option(
        help: .init(
            "Restore this file, written by 'holdfast backup', or 'store' for the external store.",
            valueName: "file"),
        completion: .file())
    var from: String?

    @Option(help: RecoveryHoldNotice.aboveHelp)
    var above: UInt64?

    @Flag(help: "With --from, only check the backup and list the work to be held.")
    var dryRun = false

    @Option(
        help: .init(
            """
            Accept the invitation in this file for 24 hours. Create the file with 'holdfast \
            invite --new'.
            """, valueName: "file"),
        completion: .file())
    var accept: String?

    @Option(help: "With --accept, the number of hosts that can join. (default: 1)")
    var uses: Int?

    @OptionGroup var options: MembershipOptions

    func validate() throws {
        if self.uses != nil, self.accept == nil {
            throw ValidationError("--uses requires --accept")
        }
        if self.from == nil, self.above != nil || self.dryRun {
            throw ValidationError("--above and --dry-run require --from")
        }
        if self.isFromStore, access("store", F_OK) == 0 {
            throw ValidationError(
                "'store' is also a file here; pass './store' for the file, or run the command elsewhere"
            )
        }
    }

    private var isFromStore: Bool { self.from == "store" }

    /// Prints the work that a restore holds.
    private func show(_ holds: [RecoveryHoldDocument]) throws {
        let notice = RecoveryHoldNotice.lines(holds).joined(separator: "\n")
        guard self.dryRun else { return self.options.printMessage(notice) }
        return self.options.json ? try Output.json(holds) : Output.line(notice)
    }

    func run() throws {
        let backup = try self.isFromStore ? nil : self.from.map(BackupInput.init)
        if let backup {
            try self.show(backup.holds)
            guard !self.dryRun else { return }
        }
        let client = try self.options.connection.bootstrapClient()
        let invitation = try self.accept.map(InvitationInput.read)
        var document: MembershipDocument
        if self.isFromStore {
            document = try client.send(
                EndpointRequest(.restore).with(self.dryRun ? .checkStoreOnly : .fromStore, true)
                    .with(.newClusterName, self.name).with(
                        .highestToken, text: self.above?.description))
            try self.show(document.holds ?? [])
            guard !self.dryRun else { return self.options.showWarning(of: document) }
        } else {
            document =
                try backup?.restore(self.name, above: self.above, client)
                ?? client.send(EndpointRequest(.createCluster).with(.newClusterName, self.name))
        }
        // A repeated command must not renew the invitation after other hosts have joined.
        if let invitation, document.hosts.count <= 1 {
            try client.send(
                EndpointRequest(.invite).with(.uses, self.uses).with(.validity, .seconds(86_400))
                    .with(.pregeneratedInvitation, text: invitation.text))
            document.summary += ". It accepts the invitation for 24 hours"
        } else if invitation != nil {
            document.warning =
                "--accept has no effect once other hosts have joined; to add more hosts, run "
                + "'holdfast invite'"
        }
        try self.options.show(document)
    }
}

/// `holdfast leave`: removes this host from its cluster.
struct LeaveCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leave",
        abstract: "Remove this host from its cluster.",
        discussion: """
            The host's jobs are stopped and start on other hosts. If the host is a voter, its \
            vote moves to another host. The host then erases its cluster data, and can join \
            another cluster.

            If the quorum is lost and no reachable host can recover the cluster, --destroy leaves \
            without a quorum. With that option, and on a host that was removed earlier, the data \
            may be the last copy. It is moved to a subdirectory, which the command names.

            EXIT STATUS:
              0   This host is no longer in a cluster.
              69  There is no quorum, or the agent is unreachable.
              75  Too few voters would remain, the agent has just started, or the
                  command has not finished. Repeat it.
              77  This is the last host, and --destroy was not given.

            EXAMPLES:
              # Leave the cluster.
              holdfast leave

              # On the last host, delete the cluster 'prod' and all of its data.
              holdfast leave --destroy prod
            """)

    @Option(
        help: .init(
            "On the last host, delete this cluster with all of its jobs and values.",
            valueName: "cluster"))
    var destroy: String?

    @OptionGroup var options: MembershipOptions

    func run() throws {
        let client = try self.options.connection.client()
        let document = try client.send(EndpointRequest(.leave).with(.destroy, self.destroy))
        // The agent restarts after it leaves. Wait for it, so that the user's next command can
        // connect.
        for _ in 0..<100 {
            if let status = try? client.send(.status), status.clusterID == nil { break }
            usleep(50_000)
        }
        try self.options.show(document)
    }
}

/// `holdfast remove`: permanently removes a failed host from the cluster.
struct RemoveCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Permanently remove a failed host from the cluster.",
        discussion: """
            On a working host, run 'holdfast leave' instead. The removed host's vote moves to \
            another host, and its jobs fail over when its lease expires.

            Fewer than three hosts tolerate no failure. To keep three, replace the failed host \
            with 'holdfast join --in-place-of HOST' instead of removing it.

            EXIT STATUS:
              0   The host was removed.
              65  The host does not exist.
              69  There is no quorum, or the agent is unreachable.
              75  Too few voters would remain.

            EXAMPLES:
              # Remove the failed host h3.
              holdfast remove h3
            """)

    @Argument(help: "The host to remove.", completion: .hosts)
    var host: String

    @OptionGroup var options: MembershipOptions

    func run() throws {
        try self.options.show(
            self.options.connection.client().send(EndpointRequest(.removeHost, self.host)))
    }
}

/// `holdfast voters`: shows the voters, or sets their number or replacement delay.
struct VotersCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "voters",
        abstract: "Show the voters, or set their number.",
        discussion: """
            Three voters tolerate one failure, five tolerate two, and seven tolerate three. \
            Holdfast chooses the voters, and spreads them over the values of the host label \
            'zone'.

            If a voter is down for 5 minutes, a non-voter takes its place. --replace-after \
            changes this delay for the whole cluster. Giving a count chooses the voters again \
            immediately: non-voters replace voters that are down or share a zone.

            EXIT STATUS:
              0   Success.
              69  There is no quorum, or the agent is unreachable.
              75  Too few hosts are up, or the failure is temporary.

            EXAMPLES:
              # Show the voters.
              holdfast voters

              # Tolerate two failures.
              holdfast voters 5

              # Replace a voter only after it has been down for 30 minutes.
              holdfast voters --replace-after 30m
            """)

    @Argument(help: "The number of voters: 1, 3, 5 or 7. (default: unchanged)")
    var count: Int?

    @Option(
        help: .init(
            "How long a voter may be down before it is replaced, or 'off'.", valueName: "duration"))
    var replaceAfter: String?

    @OptionGroup var options: MembershipOptions

    func validate() throws {
        if let count, ![1, 3, 5, 7].contains(count) {
            throw ValidationError("the number of voters must be 1, 3, 5 or 7, not \(count)")
        }
        _ = try self.replacementDelay()
    }

    /// Parses `--replace-after`, and returns `nil` if the option is absent or `off`.
    private func replacementDelay() throws -> Duration? {
        guard let text = self.replaceAfter, text != "off" else { return nil }
        guard let delay = try? DurationFormat.parse(text), delay >= .seconds(1) else {
            throw ValidationError("--replace-after must be 'off' or at least 1s, such as 10m")
        }
        return delay
    }

    func run() throws {
        let client = try self.options.connection.client()
        var document = try self.count.map { count in
            try client.send(EndpointRequest(.setVoterCount).with(.voterCount, count))
        }
        if self.replaceAfter != nil {
            let delay = try self.replacementDelay()
            document = try client.send(
                EndpointRequest(.setVoterReplacement).with(.replacementDelay, delay).with(
                    .neverReplace, delay == nil))
        }
        try self.options.show(document ?? client.send(.listVoters))
    }
}

/// `holdfast drain`: moves services off a host and starts no new jobs there.
struct DrainCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "drain",
        abstract: "Move services off a host and start no new jobs there.",
        discussion: """
            Services move to other hosts, and the command waits until they work there. They continue \
            if you interrupt it. The instances of a template move one at a time, and a service moves \
            before the services that it depends on. The command also waits for the scheduled runs, \
            tasks and one-time jobs that it finds on the host, and for the due ticks that must follow \
            them there. With --timeout, it waits for lock holders and services that cannot move too. A voter remains a voter.

            A drained host still takes work if the other hosts that could do it are down, and takes \
            back a service that fails on them. Run the command again to retry that service.

            The drain lasts until --for expires or you run 'holdfast undrain'.

            EXIT STATUS:
              0   Every moved service works, and those runs have ended. With --timeout, the
                  host is also empty.
              1   A service failed after its move, or could not be stopped safely.
              65  The host does not exist.
              69  There is no quorum, or the agent is unreachable.
              75  Something was still running or moving when --timeout expired, or the drain ended.

            EXAMPLES:
              # Drain this host before a reboot, and wait until it is empty.
              holdfast drain --timeout 10m

              # Drain h2 for 30 minutes.
              holdfast drain h2 --for 30m
            """)

    @Argument(
        help: .init("The host to drain. (default: this host)", valueName: "host"),
        completion: .hosts)
    var named: String?

    @Option(
        name: .customLong("for"),
        help: .init(
            "How long to drain. (default: until 'holdfast undrain')", valueName: "duration"),
        transform: Duration.argument)
    var duration: Duration?

    @Option(
        help: .init(
            "Maximum time to wait until the host is empty. (default: wait only for moves and runs)",
            valueName: "duration"),
        transform: Duration.waitArgument)
    var timeout: Duration?

    @OptionGroup var options: MembershipOptions

    func validate() throws {
        if let duration, duration <= .zero { throw ValidationError("--for must be greater than 0") }
    }

    func run() throws {
        let client = try self.options.connection.client()
        let host = try self.named ?? client.send(.status).host
        try self.options.show(
            client.send(EndpointRequest(.drainHost, host).with(.drainDuration, self.duration)))
        try DrainWatcher(hosts: [host], client: client).wait()
        if self.timeout != nil, !self.options.json { Output.line("\(host) is empty") }
    }
}

/// `holdfast balance`: spreads services evenly across the hosts.
struct BalanceCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "balance",
        abstract: "Spread services evenly across the hosts.",
        discussion: """
            Services do not move back automatically when a host returns, because a move \
            interrupts the service. This command lists the moves, performs a few at a time, and \
            waits until they are complete. They continue if you interrupt it.

            EXIT STATUS:
              0   All listed jobs have moved, or no move is needed.
              1   A job did not move.
              69  There is no quorum, or the agent is unreachable.
              75  An earlier rebalance is still in progress.

            EXAMPLES:
              # Preview the moves, then start them.
              holdfast balance --dry-run
              holdfast balance
            """)

    @Flag(help: "List the moves without starting them.")
    var dryRun = false

    @Flag(help: "Print the moves as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        let document = try client.send(self.dryRun ? .previewBalance : .balance)
        if self.json {
            try Output.json(document)
        } else if document.moves.isEmpty {
            Output.line(try Self.idleText(client))
        } else {
            var table = Table(["JOB", "FROM", "TO"])
            for move in document.moves {
                table.add([.init(move.key), .init(move.from), .init(move.to)])
            }
            for line in table.lines(.standardOutput) { Output.line(line) }
        }
        guard !self.dryRun, !document.moves.isEmpty else { return }
        try TerminalWaitNotice.during("the jobs to move") { try Self.waitForEnd(client) }
        try Self.check(document.moves, client)
    }

    /// Says that no move is planned, and names the running jobs that could not be considered.
    private static func idleText(_ client: HoldfastClient) throws -> String {
        var keys: [KeyDocument] = []
        try client.forEachPage(matching: nil, withJobs: true) { keys += $0 }
        let fixed = keys.filter {
            $0.host != nil && $0.neverRestarts && !ReservedKeyPrefixes.contains($0.key)
        }
        guard !fixed.isEmpty else { return "the cluster is already balanced" }
        return "no move would help; jobs with 'restart: never' cannot move: "
            + Formatting.names(fixed.map(\.key))
    }

    /// Waits until the agent, which bounds the duration of each move, accepts another rebalance.
    private static func waitForEnd(_ client: HoldfastClient) throws(APIFailure) {
        while true {
            do throws(APIFailure) {
                try client.send(.previewBalance)
                return
            } catch {
                guard error.exitStatus == .temporary else { throw error }
                usleep(200_000)
            }
        }
    }

    /// Throws unless each job is on its planned host, or has finished there.
    private static func check(_ moves: [RebalancePlanDocument.Move], _ client: HoldfastClient)
        throws
    {
        var keys: [ByteEqualString: KeyDocument] = [:]
        try client.forEachPage(matching: nil) { page in
            for key in page { keys[ByteEqualString(key.key)] = key }
        }
        let left = moves.filter { move in
            guard let key = keys[ByteEqualString(move.key)] else { return false }
            if key.phase == .running { return key.host != move.to || key.move?.state == .failed }
            return key.last?.host != move.to || key.last?.hasSucceeded != true
        }
        let failed = left.compactMap { keys[ByteEqualString($0.key)] }.first {
            $0.move?.state == .failed
        }
        guard let first = failed?.key ?? left.first?.key else { return }
        throw CommandFailure(
            summary:
                "\(left.count) of \(Formatting.count(moves.count, "job")) did not move as planned",
            why: failed?.move?.reason.map {
                "the move of '\(first)' ended the operation, because \($0)"
            } ?? Formatting.names(left.map(\.key)),
            next: "run 'holdfast show \(shell: first)' for the cause",
            exitStatus: .negative)
    }
}

/// `holdfast undrain`: lets a drained host run jobs again.
struct UndrainCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undrain",
        abstract: "Let a drained host run jobs again.",
        discussion: """
            Services do not move back automatically. Run 'holdfast balance' to spread them across \
            the hosts. Services that had to stay on other drained hosts move now, and the command \
            waits until they work.

            EXIT STATUS:
              0   The host accepts jobs.
              1   The host accepts jobs, but a service failed after its move, or could not be stopped safely.
              65  The host does not exist.
              69  There is no quorum, or the agent is unreachable.

            EXAMPLES:
              # End the drain of h2.
              holdfast undrain h2
            """)

    @Argument(
        help: .init("The drained host. (default: this host)", valueName: "host"),
        completion: .hosts)
    var named: String?

    @OptionGroup var options: MembershipOptions

    func run() throws {
        let client = try self.options.connection.client()
        let host = try self.named ?? client.send(.status).host
        let others = try client.send(.listHosts).hosts.filter {
            $0.isDrained == true && $0.host != host
        }
        var watcher = DrainWatcher(hosts: Set(others.map(\.host)), client: client)
        try watcher.ignoreEarlierFailures()
        try self.options.show(client.send(EndpointRequest(.undrainHost, host)))
        try watcher.wait()
    }
}
