internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore

/// Goes on without hosts that are lost for good, though no majority is left.
struct RecoverCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Go on without hosts whose disks are gone, though no majority is left.",
        discussion: """
            It says first what is lost, then asks for the name of the cluster. Run it on a voter if \
            one is left, and otherwise on any host that has data, such as the replica. It uses \
            the newest data of all surviving hosts. Once the longest lease is over, jobs restart with tokens above all old ones.

            Every other member must answer or be named in --lost, even one without a vote. A named \
            host is removed, and can join again with an empty data directory.

            Every run and lock from before ends. Work that the lost hosts may have done is held, and \
            the command lists it with the way to release it. New tokens are derived from this host's \
            clock, so check the clock first.

            If hosts are only off, start them: nothing is lost then. With a majority left, type \
            'holdfast remove' instead.

            Exit status: 0 it goes on; 65 no such host; 75 one of them answers, or another one \
            doesn't, or a majority is left; 78 that is not the name of the cluster, or the clock \
            is wrong.
            """)

    @Option(help: .init("The hosts that never come back.", valueName: "host,host"))
    var lost: String

    @Option(
        help: .init("The name of the cluster, which is asked for without it.", valueName: "name"))
    var name: String?

    @Option(help: RecoveryNotice.aboveHelp)
    var above: UInt64?

    @OptionGroup var options: MembershipOptions

    private var hosts: [String] {
        self.lost.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
    }

    func validate() throws {
        guard self.hosts.allSatisfy({ !$0.isEmpty }) else {
            throw ValidationError("--lost takes names with commas between them, such as h2,h3")
        }
    }

    func run() throws {
        let client = try self.options.connection.client()
        let loss = try client.loss(of: self.hosts, above: self.above)
        self.options.tell(Self.text(loss))
        let name = try self.name ?? self.askForName()
        let result = try client.recover(without: self.hosts, cluster: name, above: self.above)
        if let holds = result.holds, holds != loss.holds {
            let heading = "Other hosts had newer data. This list replaces the one above."
            self.options.tell(([heading] + RecoveryNotice.lines(holds)).joined(separator: "\n"))
        }
        try self.options.show(result)
    }

    private func askForName() throws(CommandFailure) -> String {
        guard Output.canAsk else {
            throw CommandFailure(
                what: "nothing was changed",
                why: "there is no terminal on which to confirm the cluster's name",
                next: "add it with --name", exitStatus: .usage)
        }
        return Output.askForWord("Name of the cluster, to go on") ?? ""
    }

    /// Where the recovered data comes from, and which changes it may lack.
    private static func text(_ source: LossDocument.Source) -> String {
        let (host, time) = (source.host, Words.spoken(source.time))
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

    /// What is lost, and what must not be done any more.
    static func text(_ loss: LossDocument) -> String {
        let heard = loss.lost.filter { $0.lastHeardAt != nil }.enumerated().map { index, host in
            "\(host.host) \(index == 0 ? "last answered " : "")\(Words.spoken(host.lastHeardAt ?? ""))"
        }
        let silent = loss.lost.filter { $0.lastHeardAt == nil }.map(\.host)
        var sentences = heard.isEmpty ? [] : [heard.joined(separator: ", ")]
        if !silent.isEmpty {
            sentences.append(
                "\(silent.joined(separator: ", ")) never answered since this agent began")
        }
        let isOne = loss.lost.count == 1
        sentences.append(
            "Never connect \(isOne ? "its disk" : "their disks") again: a host that runs jobs "
                + "there would run second copies")
        let wait = DurationText.format(.seconds(Int(loss.wait.rounded(.up))))
        let rest = [
            "Changes that only the lost \(isOne ? "host" : "hosts") stored are gone",
            "Every run and lock ends", "Jobs restart in \(wait)",
            "New fencing tokens are derived from this host's clock, which shows \(loss.clock)",
        ]
        var source = loss.source.map { [[Self.text($0)]] } ?? []
        if let other = loss.source, !other.isSelf {
            source.append([
                "Only this host's data was checked for work to hold",
                "The recovery also holds such work in the data of \(other.host)",
            ])
        }
        let lines = ([sentences] + source + [rest]).map {
            Printable.text($0.joined(separator: ". ")) + "."
        }
        return (lines + RecoveryNotice.lines(loss.holds)).joined(separator: "\n")
    }
}
