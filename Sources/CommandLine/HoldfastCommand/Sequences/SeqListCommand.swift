internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast seq list`: lists all sequences, or shows the details of one.
struct SeqListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the sequences, or the numbers that each host has issued in one.",
        discussion: """
            Connected hosts show the same result.

            Exit status: 0 success; 65 unknown sequence; 69 no agent.

            EXAMPLES:
              # List all sequences.
              holdfast seq list

              # Show the details of one sequence.
              holdfast seq list orders
            """,
        aliases: ["ls"])

    @Argument(help: "The name of the sequence. (default: all)", transform: IDSequenceName.argument)
    var name: IDSequenceName?

    @Flag(help: "Print the result as JSON.")
    var json = false

    @OptionGroup var stale: StaleOption
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        if let name { return try self.print(client.send(EndpointRequest(.getSequence, name.text))) }
        try self.stale.print {
            try self.print(client.send(EndpointRequest(.listSequences).with(.stale, $0)))
        }
    }

    private func print(_ list: IDSequenceList) throws {
        guard !self.json else { return try Output.json(list) }
        guard self.name == nil else {
            for line in list.sequences.flatMap({ Self.lines($0) }) {
                Output.line(line)
            }
            return
        }
        guard !list.sequences.isEmpty else {
            return Output.error("no sequences; to create one, run 'holdfast seq next NAME'")
        }
        for line in Self.table(list).lines(.standardOutput) { Output.line(line) }
        for warning in list.sequences.compactMap(\.warning) { Output.error("warning: \(warning)") }
    }

    static func table(_ list: IDSequenceList) -> Table {
        var table = Table(
            ["SEQUENCE", "KIND", "ISSUED", "RENUMBERED", "OWNERS"],
            rightAligned: ["ISSUED", "RENUMBERED"])
        for sequence in list.sequences {
            table.add([
                .init(sequence.sequence),
                .init(sequence.kind.rawValue + (sequence.held == true ? ", held" : "")),
                .init(String(sequence.issued)), .init(String(sequence.renumbered)),
                .init(sequence.owners.map(\.host).joined(separator: " ")),
            ])
        }
        return table
    }

    private static func lines(_ sequence: IDSequenceDocument) -> [String] {
        var lines = [
            "\(sequence.sequence): \(Formatting.count(sequence.issued, "number")) issued, "
                + "\(sequence.renumbered) renumbered, highest \(sequence.last)",
            sequence.hosts.map { "in sync on \($0.joined(separator: ", "))" }
                ?? "agreed: a quorum confirms each number",
        ]
        if let start = sequence.start {
            if sequence.last < start { lines[0] = "\(sequence.sequence): no numbers issued" }
            lines.append("starts at \(start)" + (sequence.max.map { ", ends at \($0)" } ?? ""))
        }
        if sequence.held == true {
            lines.append(
                "held after a recovery; to release it, run 'holdfast seq resume "
                    + "\(shell: sequence.sequence) --above NUMBER'")
        }
        if let warning = sequence.warning { lines.append("warning: \(warning)") }
        var table = Table(
            ["OWNER", "ISSUED", "RENUMBERED"], rightAligned: ["ISSUED", "RENUMBERED"])
        for owner in sequence.owners {
            table.add([
                .init(owner.host), .init(String(owner.issued)), .init(String(owner.renumbered)),
            ])
        }
        if !sequence.owners.isEmpty { lines += table.lines(.standardOutput) }
        guard !sequence.latest.isEmpty else { return lines }
        var changes = Table(["OLD", "NEW", "OWNER", "AT"], rightAligned: ["OLD", "NEW"])
        for change in sequence.latest {
            changes.add([
                .init(String(change.old)), .init(String(change.new)), .init(change.host),
                .init(change.at),
            ])
        }
        return lines + changes.lines(.standardOutput)
    }
}
