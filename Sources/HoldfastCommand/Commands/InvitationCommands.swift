internal import ArgumentParser
internal import Glibc
internal import HoldfastAPI
internal import HoldfastCore

/// Makes what lets other hosts in.
struct InviteCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "invite",
        abstract: "Let another host into the cluster.",
        discussion: """
            Prints an invitation: whoever has it can bring one host into the cluster, within an \
            hour. On that host, type 'holdfast join' and paste it, or let it read a file.

            For machines that nobody looks after: 'holdfast invite --new > FILE' makes one before there \
            is a cluster, 'holdfast init NAME --accept FILE --uses 2' begins it, and the others type \
            'holdfast join --wait --at ADDRESS < FILE'.

            Exit status: 0 printed; 69 there is no quorum, or this host is in no cluster.
            """)

    @Option(help: "How many hosts it is good for.")
    var uses: Int?

    @Option(
        name: .customLong("for"),
        help: .init("How long it is good for; without it, an hour.", valueName: "duration"),
        transform: Duration.argument)
    var span: Duration?

    @Option(help: .init("The only host that may use it.", valueName: "name"))
    var host: String?

    @Option(
        help: .init("A host that is gone for good, whose place it gives away.", valueName: "host"))
    var replace: String?

    @Flag(help: "Make one before there is a cluster; asks nobody.")
    var new = false

    @Flag(help: "Print it as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        if let uses, !(1...Invitation.useLimit).contains(uses) {
            throw ValidationError("--uses is 1 to \(Invitation.useLimit)")
        }
        if let span, span <= .zero { throw ValidationError("--for is longer than nothing") }
        guard self.new else { return }
        if self.uses != nil || self.span != nil || self.host != nil || self.replace != nil {
            throw ValidationError("--new stands alone; 'holdfast init --accept' has --uses")
        }
    }

    func run() throws {
        guard !self.new else {
            var random = SystemRandomNumberGenerator()
            return Output.line(Invitation(using: &random).text)
        }
        let document = try self.connection.client().invite(
            uses: self.uses, for: self.span, host: self.host, replacing: self.replace)
        guard !self.json else { return try Output.json(document) }
        Output.line(document.invitation)
        for warning in document.warnings ?? [] {
            Output.error("holdfast: warning: " + Printable.text(warning))
        }
        if Output.isTerminal {
            let hosts = Words.count(document.uses, "host")
            Output.error(
                "Good for \(hosts) until \(Words.spoken(document.until)). On the other host: holdfast join"
            )
        }
    }
}

/// Reads an invitation from where nobody else sees it.
enum InvitationInput {
    /// - Throws: Why there is none.
    static func read(_ path: String) throws -> Invitation {
        try Self.parse(String(decoding: try InputFile.read(path), as: UTF8.self))
    }

    /// Asks for it, or reads standard input if nobody is there to ask.
    static func ask() throws -> Invitation {
        guard Output.canAsk else { return try Self.read("-") }
        return try Self.parse(Output.askForWord("Invitation (holdfast invite prints one)") ?? "")
    }

    private static func parse(_ text: String) throws -> Invitation {
        do throws(Invitation.Flaw) {
            return try Invitation(text)
        } catch {
            throw CommandFailure(
                what: "cannot take the invitation", why: error.why,
                next: "copy it whole; any host gives another: holdfast invite",
                exitStatus: .notPermitted)
        }
    }
}

/// Has this host enter a cluster.
struct JoinCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join",
        abstract: "Have this host enter a cluster, by an invitation.",
        discussion: """
            Type 'holdfast invite' on a host of the cluster, and 'holdfast join' here: it asks for the \
            invitation, or reads it from standard input. It is no argument, because others could read \
            that. Votes follow by themselves: the third host brings them from 1 to 3.

            With --replace it takes the place of a host that is gone for good, under the same name \
            or another one.

            Exit status: 0 it belongs to the cluster; 69 nobody answers there, or there is no \
            quorum; 75 try again; 77 the invitation is wrong, used or over, or who answers doesn't know \
            it; 78 this host's file or name doesn't fit, or it belongs to another cluster.
            """)

    private static let interval: useconds_t = 1_000_000

    @Option(
        help: .init(
            "Where a host of the cluster listens, instead of what the invitation says.",
            valueName: "address"))
    var at: String?

    @Option(help: .init("The host whose place this one takes.", valueName: "host"))
    var replace: String?

    @Flag(help: "Try again until somebody there lets this host in.")
    var wait = false

    @OptionGroup var options: MembershipOptions

    func run() throws {
        let client = try self.options.connection.clientAtBeginning()
        let invitation = try InvitationInput.ask().text
        var last = ""
        while true {
            do {
                let document = try client.join(invitation, at: self.at, replacing: self.replace)
                return try self.options.show(document)
            } catch let failure as APIFailure
                where self.wait && failure.exitStatus != .configuration
            {
                if last != failure.description { Output.error("holdfast: " + failure.description) }
                last = failure.description
                usleep(Self.interval)
            }
        }
    }
}

/// Has this host find the others again.
struct ReachCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reach",
        abstract: "Tell this host where another one of its cluster is now.",
        discussion: """
            Needed only if all hosts have moved to new addresses at once. A host that moves alone \
            tells the others, and hosts that exchange addresses find each other. They know each other by their keys, wherever they are.

            Exit status: 0 found; 69 nobody answers there, or there is no quorum yet; 77 who answers is \
            no host of this cluster.
            """)

    @Argument(help: "Where the other one listens, such as 10.1.0.2:7411.")
    var address: String

    @OptionGroup var options: MembershipOptions

    func run() throws {
        try self.options.show(self.options.connection.client().join(at: self.address))
    }
}

/// Gives this host another key.
struct RekeyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rekey",
        abstract: "Give this host another key, because somebody may know the old one.",
        discussion: """
            The old key signs the new one, so a host that is down or partitioned accepts the new \
            key when it returns. Each host refuses the old key once it has learned of the change. \
            The output names the hosts that have not confirmed it. Jobs keep running, and \
            invitations stay valid.

            Exit status: 0 the cluster has recorded the new key; 69 there is no quorum, and the \
            key is unchanged; 75 see the message: a host has an earlier release, or the agent \
            records the new key later.
            """)

    @OptionGroup var options: MembershipOptions

    func run() throws {
        try self.options.show(self.options.connection.client().rekey())
    }
}
