internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast recover`: recovers the cluster after a majority of voters is permanently lost.
struct RecoverCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Recover the cluster after a majority of voters is permanently lost.",
        discussion: """
            Recovery can lose data. If the hosts are only powered off, start them instead. If a \
            majority is left, use 'holdfast remove' instead.

            Run the command on a surviving voter. If none is left, run it on any host that has \
            data, such as the replica. It describes what will be lost, and asks for the cluster's \
            name as confirmation. It uses the newest data of all surviving hosts.

            A cluster on an external store needs a recovery only if that has lost data, as when a snapshot is \
            restored. 'holdfast status' says where to run it. Omit --lost if all hosts are up.

            After 'holdfast init --from', the command without --lost releases the restored cluster, \
            which has started nothing so far. It asserts that every host of the old cluster has \
            stopped permanently, and is refused while one of them answers at its old address. \
            It is a recovery in which no host is lost, so the last paragraph below applies too.

            Otherwise every other member, including non-voters, must be reachable or be listed in --lost. \
            The listed hosts are removed. They can join again with an empty data directory.

            All runs end and all locks are released. Jobs restart after the longest lease has \
            expired, with fencing tokens above all earlier ones. The new tokens are derived from \
            this host's clock, so check the clock first. Work that the lost hosts may have done \
            is held. The command lists that work and how to release it.

            EXIT STATUS:
              0   The cluster was recovered or released.
              65  A listed host does not exist.
              75  A listed or old host is reachable, an unlisted host is unreachable,
                  or a majority is left.
              78  The cluster name or this host's clock is wrong.

            EXAMPLES:
              # Continue without h2 and h3, whose disks were destroyed.
              holdfast recover --lost h2,h3

              # Do the same without a prompt.
              holdfast recover --lost h2,h3 --name prod

              # Let a restored cluster start its jobs.
              holdfast recover
            """)

    @Option(help: .init("The permanently lost hosts, separated by commas.", valueName: "host,host"))
    var lost: String?

    @Option(
        help: .init("The cluster's name, to confirm without a prompt.", valueName: "name"))
    var name: String?

    @Option(help: RecoveryHoldNotice.aboveHelp)
    var above: UInt64?

    @OptionGroup var options: MembershipOptions

    private var hosts: [String] {
        self.lost?.split(separator: ",", omittingEmptySubsequences: false).map(String.init) ?? []
    }

    func validate() throws {
        guard self.hosts.allSatisfy({ !$0.isEmpty }) else {
            throw ValidationError("--lost must be a comma-separated list of hosts, such as h2,h3")
        }
    }

    func run() throws {
        let client = try self.options.connection.client()
        let loss = try client.send(
            EndpointRequest(.previewRecovery).with(
                .lostHosts, text: self.hosts.joined(separator: ",")
            )
            .with(.highestToken, text: self.above?.description))
        self.options.printMessage(Self.describe(loss))
        let name = try self.name ?? self.promptForClusterName()
        let result = try client.send(
            EndpointRequest(.recover).with(.lostHosts, text: self.hosts.joined(separator: ","))
                .with(.confirmedClusterName, name).with(
                    .highestToken, text: self.above?.description))
        if let holds = result.holds, holds != loss.holds {
            let heading = "Other hosts had newer data. This list replaces the one above."
            self.options.printMessage(
                ([heading] + RecoveryHoldNotice.lines(holds)).joined(separator: "\n"))
        }
        try self.options.show(result)
    }

    private func promptForClusterName() throws(CommandFailure) -> String {
        guard Output.isInteractive else {
            throw CommandFailure(
                summary: "cannot recover without confirmation",
                why: "there is no terminal for the prompt, so nothing was changed",
                next: "confirm with --name and the name of the cluster", exitStatus: .usage)
        }
        return Output.prompt("Type the name of the cluster to continue") ?? ""
    }

    /// Describes the source of the recovered data and the changes that it may lack.
    private static func describe(_ source: RecoveryPreviewDocument.Source) -> String {
        let (host, time) = (source.host, Formatting.localizingTimes(source.time))
        return switch source.kind {
        case .replica:
            "The newest data is the replica on \(host). It is complete up to \(time). "
                + "Later changes may be missing"
        case .snapshot:
            "The newest data is on \(host), which stopped receiving changes at or before "
                + "\(time). Later changes are missing, if there were any"
        case .partial:
            "\(host) had not finished its first copy of the data. Any job or value may be "
                + "missing. Restore a backup instead if you have one"
        }
    }

    /// Describes the data that a recovery loses, and warns against reconnecting the lost hosts.
    static func describe(_ loss: RecoveryPreviewDocument) -> String {
        let wait = DurationFormat.format(.seconds(Int(loss.wait.rounded(.up))))
        guard loss.isRelease != true else {
            let lines = [
                "You assert that every host of the old cluster has stopped permanently. None answers at its old address.",
                "If one runs elsewhere, or starts again, every job runs twice.",
                "Every lock ends. Jobs start in \(wait). Ticks that were due until then do not run. New fencing "
                    + "tokens are derived from this host's clock, which shows \(TerminalSanitizer.sanitize(loss.clock)).",
            ]
            return (lines + RecoveryHoldNotice.lines(loss.holds)).joined(separator: "\n")
        }
        let lastSeen = loss.lost.filter { $0.lastSeenAt != nil }.enumerated().map { index, host in
            let time = Formatting.localizingTimes(host.lastSeenAt ?? "")
            return "\(host.host) \(index == 0 ? "was last seen " : "")\(time)"
        }
        let neverSeen = loss.lost.filter { $0.lastSeenAt == nil }.map(\.host)
        var sentences = lastSeen.isEmpty ? [] : [lastSeen.joined(separator: ", ")]
        if !neverSeen.isEmpty {
            sentences.append(
                "This agent has had no contact with \(neverSeen.joined(separator: ", ")) "
                    + "since it started"
            )
        }
        let isSingleHost = loss.lost.count == 1
        sentences.append(
            loss.lost.isEmpty
                ? "All hosts take part, and their newest data replaces the data in the store"
                : "Never reconnect "
                    + "\(isSingleHost ? "the lost host with its" : "the lost hosts with their") old data: "
                    + "jobs could run twice")
        let consequences = [
            "Changes that only the lost \(isSingleHost ? "host" : "hosts") stored are gone",
            "Every run and lock ends", "Jobs restart in \(wait)",
            "New fencing tokens are derived from this host's clock, which shows \(loss.clock)",
        ].dropFirst(loss.lost.isEmpty ? 1 : 0).map(\.self)
        var source = loss.source.map { [[Self.describe($0)]] } ?? []
        if let other = loss.source, !other.isSelf {
            source.append([
                "Only this host's data was checked for work to hold",
                "The recovery also holds such work in the data of \(other.host)",
            ])
        }
        let lines = ([sentences] + source + [consequences]).map {
            TerminalSanitizer.sanitize($0.joined(separator: ". ")) + "."
        }
        return (lines + RecoveryHoldNotice.lines(loss.holds)).joined(separator: "\n")
    }
}
