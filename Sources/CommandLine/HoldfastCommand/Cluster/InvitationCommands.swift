internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
import HoldfastAddresses
internal import HoldfastCore

/// `holdfast invite`: creates an invitation that lets other hosts join the cluster.
struct InviteCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "invite",
        abstract: "Create an invitation that lets a host join the cluster.",
        discussion: """
            An invitation is a secret: anyone who has it can add a host. By default it is valid \
            for one host and one hour. Run 'holdfast join' on the new host and paste the \
            invitation.

            --revoke revokes all open invitations. So does every host that leaves, is removed or \
            is replaced.

            For unattended provisioning, create the invitation in advance with 'holdfast invite \
            --new > FILE'. Run 'holdfast init NAME --accept FILE --uses 2' on the first host, and \
            'holdfast join --wait --via ADDRESS < FILE' on the others.

            EXIT STATUS:
              0   The invitation was printed, or all were revoked.
              69  There is no quorum, or this host is not in a cluster.

            EXAMPLES:
              # Invite one host.
              holdfast invite

              # Invite two hosts, which must join within 10 minutes.
              holdfast invite --uses 2 --for 10m

              # Invite a replacement for the failed host h3.
              holdfast invite --in-place-of h3

              # Respond to a leaked invitation.
              holdfast invite --revoke
            """)

    @Option(help: "The number of hosts that can use the invitation. (default: 1)")
    var uses: Int?

    @Option(
        name: .customLong("for"),
        help: .init("How long the invitation is valid. (default: 1h)", valueName: "duration"),
        transform: Duration.argument)
    var duration: Duration?

    @Option(help: .init("Allow only the host with this name to join.", valueName: "host"))
    var host: String?

    @Option(
        help: .init("The permanently failed host that the new host replaces.", valueName: "host"))
    var inPlaceOf: String?

    @Flag(help: "Generate an invitation offline, for 'holdfast init --accept'.")
    var new = false

    @Flag(help: "Revoke all open invitations, and create none.")
    var revoke = false

    @Flag(help: "Print the invitation as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        if let uses, !(1...Invitation.useLimit).contains(uses) {
            throw ValidationError("--uses must be between 1 and \(Invitation.useLimit)")
        }
        if let duration, duration <= .zero { throw ValidationError("--for must be greater than 0") }
        let hasTerms =
            self.uses != nil || self.duration != nil || self.host != nil || self.inPlaceOf != nil
        if self.revoke, self.new || hasTerms {
            throw ValidationError("--revoke applies to all invitations, and takes no other options")
        }
        if self.new, hasTerms {
            throw ValidationError(
                "--new cannot be used with --uses, --for, --host or --in-place-of; pass "
                    + "--uses to 'holdfast init --accept' instead")
        }
    }

    func run() throws {
        guard !self.revoke else {
            let document = try self.connection.client().send(.revokeInvitations)
            return self.json ? try Output.json(document) : Output.line(document.summary)
        }
        try Output.makePrivate()
        guard !self.new else {
            var random = SystemRandomNumberGenerator()
            return Output.line(Invitation(using: &random).text)
        }
        let document = try self.connection.client().send(
            EndpointRequest(.invite).with(.uses, self.uses).with(.validity, self.duration)
                .with(.invitedHost, text: self.host).with(.replacedHost, text: self.inPlaceOf))
        guard !self.json else { return try Output.json(document) }
        Output.line(document.invitation)
        for warning in document.warnings ?? [] {
            Output.error("holdfast: warning: " + TerminalSanitizer.sanitize(warning))
        }
        if Output.isTerminal {
            let hosts = Formatting.count(document.uses, "host")
            Output.error(
                "Valid for \(hosts) until \(Formatting.localizingTimes(document.until)). Run 'holdfast "
                    + "join' on the new host and paste the invitation."
            )
        }
    }
}

/// Reads an invitation from a file, a prompt or standard input.
///
/// An invitation is a secret, so it is never passed as an argument, which other users could see.
enum InvitationInput {
    /// Reads an invitation from a file, or from standard input if `path` is `-`.
    ///
    /// - Throws: `CommandFailure` if the file is unreadable or does not contain a valid invitation.
    static func read(_ path: String) throws -> Invitation {
        let file = UserText(try InputFile.read(path))
        return try Self.parse(file.text, problem: file.problem)
    }

    /// Prompts for an invitation, or reads it from standard input if there is no terminal.
    static func prompt() throws -> Invitation {
        guard Output.isInteractive else { return try Self.read("-") }
        return try Self.parse(Output.prompt("Invitation (from 'holdfast invite')") ?? "")
    }

    private static func parse(_ text: String, problem: UserText.Problem? = nil) throws -> Invitation
    {
        do throws(Invitation.ParseError) {
            return try Invitation(text)
        } catch {
            throw CommandFailure(
                summary: "invalid invitation", why: problem?.message ?? error.reason,
                next: "copy the whole invitation, or run 'holdfast invite' on a cluster "
                    + "member for a new one",
                exitStatus: .notPermitted)
        }
    }
}

/// `holdfast join`: joins this host to a cluster with an invitation.
struct JoinCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join",
        abstract: "Join this host to a cluster with an invitation.",
        discussion: """
            First run 'holdfast invite' on a cluster member. 'holdfast join' prompts for the \
            invitation, or reads it from standard input. The invitation is not an argument, \
            because other users can read command lines.

            Voters are assigned automatically. When the third host joins, the cluster goes from \
            one voter to three.

            EXIT STATUS:
              0   This host is a member of the cluster.
              69  The cluster is unreachable or has no quorum.
              75  Temporary failure. Try again.
              77  The invitation is invalid, used up, expired, revoked, or unknown
                  to the contacted host.
              78  This host's configuration or name conflicts with the cluster,
                  or the host belongs to another cluster.

            EXAMPLES:
              # Join a cluster. The command prompts for the invitation.
              holdfast join

              # Join through a specific address, and retry until that succeeds.
              holdfast join --wait --via 10.1.0.2:7411

              # Take the place of the failed host h3.
              holdfast join --in-place-of h3

              # Give two servers the third vote that they need to fail over.
              holdfast join --witness
            """)

    private static let retryDelayMicroseconds: useconds_t = 1_000_000

    @Option(
        help: .init(
            "The address of a cluster member. (default: from the invitation)",
            valueName: "address"))
    var via: String?

    @Option(
        help: .init(
            """
            The permanently failed host to replace. This host can have the same name or a \
            different one.
            """, valueName: "host"))
    var inPlaceOf: String?

    @Flag(help: "Vote, but never run a job. A host that replaces a witness becomes one too.")
    var witness = false

    @Flag(help: "Retry until the cluster admits this host.")
    var wait = false

    @OptionGroup var options: MembershipOptions

    func run() throws {
        let client = try self.options.connection.bootstrapClient()
        let invitation = try InvitationInput.prompt().text
        var lastError = ""
        while true {
            do {
                let document = try client.send(
                    EndpointRequest(.join).with(.invitation, text: invitation).with(
                        .memberAddress, text: self.via
                    )
                    .with(.replacedHost, text: self.inPlaceOf).with(.witness, self.witness))
                return try self.options.show(document)
            } catch let failure as APIFailure
                where self.wait && failure.exitStatus != .configuration
            {
                if lastError != failure.description { Output.report(failure) }
                lastError = failure.description
                usleep(Self.retryDelayMicroseconds)
            }
        }
    }
}

/// `holdfast reach`: reconnects this host to its cluster through the new address of another member.
struct ReachCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reach",
        abstract: "Give this host the new address of another cluster member.",
        discussion: """
            This is needed only if all hosts change their addresses at once. Run it on every host \
            but one, with the new address of that one.

            If a single host moves, or hosts exchange addresses, they reconnect automatically. \
            Hosts identify each other by host key, not by address.

            EXIT STATUS:
              0   The other host was reached.
              69  The address is unreachable, or there is no quorum yet.
              77  The host at that address is not a member of this cluster.

            EXAMPLES:
              # Reconnect after the whole cluster has moved to a new network.
              holdfast reach 10.1.0.2:7411
            """)

    @Argument(help: "The address of the other host, such as 10.1.0.2:7411.")
    var address: String

    @OptionGroup var options: MembershipOptions

    func run() throws {
        try self.options.show(
            self.options.connection.client().send(
                EndpointRequest(.join).with(.memberAddress, text: self.address)))
    }
}

/// `holdfast rekey`: rotates this host's key.
struct RekeyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rekey",
        abstract: "Rotate this host's key.",
        discussion: """
            Use this if the host key may have been exposed. Jobs keep running, and invitations \
            stay valid.

            The old key signs the new one, so a host that is down or partitioned accepts the new \
            key when it returns. Each host refuses the old key once it has learned of the change. \
            The output names the hosts that have not confirmed it.

            EXIT STATUS:
              0   The cluster has recorded the new key.
              69  There is no quorum. The key is unchanged.
              75  The agent will record the new key later.

            EXAMPLES:
              # Rotate the key of this host.
              holdfast rekey
            """)

    @OptionGroup var options: MembershipOptions

    func run() throws {
        try self.options.show(self.options.connection.client().send(.rotateKey))
    }
}
