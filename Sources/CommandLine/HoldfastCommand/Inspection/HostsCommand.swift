internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI

/// `holdfast hosts`: lists the hosts of the cluster, as seen by the queried host.
struct HostsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hosts",
        abstract: "List the hosts of the cluster.",
        discussion: """
            The list shows the view of the queried host, which is marked with an asterisk. RTT is \
            the round-trip time from that host. It is empty between two hosts that do not vote, \
            unless they have exchanged messages.

            EXIT STATUS:
              0   Success.
              69  The agent is unreachable.

            EXAMPLES:
              # List the hosts with their addresses, versions and labels.
              holdfast hosts
            """)

    @Flag(help: "Print the list as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let list = try self.connection.client().send(.listHosts)
        guard !self.json else { return try Output.json(list) }
        for line in Self.table(list).lines(.standardOutput) { Output.line(line) }
        if let warning = list.warning {
            Output.error("warning: \(TerminalSanitizer.sanitize(warning))")
        }
    }

    static func table(_ list: HostList) -> Table {
        var table = Table(
            ["HOST", "VOTER", "SEEN", "RTT", "ADDRESS", "JOBS", "VERSION", "LABELS", "NOTE"],
            rightAligned: ["RTT", "JOBS"])
        for host in list.hosts {
            let labels = host.labels.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
            table.add([
                .init(host.host + (host.isSelf ? " *" : "")),
                .init(host.isVoter ? "yes" : host.isStandby == true ? "standby" : ""),
                .init(Self.lastSeen(host), host.state.color),
                .init(host.roundTripSeconds.map(Self.roundTrip) ?? ""),
                .init(host.address), .init(String(host.running)), .init(host.version ?? ""),
                .init(labels.joined(separator: " ")), .init(Self.note(host)),
            ])
        }
        return table
    }

    private static func roundTrip(_ seconds: Double) -> String {
        let tenths = (seconds * 10_000).rounded()
        return tenths < 100 ? "\(tenths / 10)ms" : "\(Int(min(tenths / 10, 1e9).rounded()))ms"
    }

    private static func lastSeen(_ host: HostDocument) -> String {
        switch host.state {
        case .up: "now"
        case .removed: ""
        case .suspected, .down, .neverSeen, .unknown:
            host.lastSeenSeconds.map { "\(Formatting.duration($0)) ago" } ?? "never"
        }
    }

    private static func note(_ host: HostDocument) -> String {
        var notes: [String] = []
        switch host.state {
        case .up, .unknown: break
        case .suspected: notes.append("not responding")
        case .down: notes.append("down")
        case .neverSeen: notes.append("never connected")
        case .removed:
            notes.append("removed " + (host.removedAt.map(Formatting.localizingTimes) ?? ""))
        }
        if host.isWitness == true { notes.append("witness") }
        if host.isReplica == true, host.isStandby != true { notes.append("replica") }
        if host.isDrained == true {
            let until = host.drainedUntil.map { " until \(Formatting.localizingTimes($0))" } ?? ""
            notes.append("draining\(until)")
        }
        return notes.joined(separator: "; ")
    }
}
