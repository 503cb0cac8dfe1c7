import ArgumentParser
import HoldfastCore
import HoldfastLinux
import HoldfastSpec
import HoldfastTrust

/// The entry point of `holdfastd`.
package enum AgentProgram {
    package static func main() {
        CurrentProcess.reportCrashes(withinMilliseconds: 500)
        if CommandLine.arguments.dropFirst() == [PrerequisiteQuery.agentOption] {
            HoldfastDaemonCommand.exit(withError: ExitCode(CallerRehearsal.run()))
        }
        CryptoLibrary.initialize()
        HoldfastDaemonCommand.main()
    }
}

/// The command-line interface of `holdfastd`.
struct HoldfastDaemonCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "holdfastd",
        abstract: "Run the Holdfast agent on this host.",
        discussion: """
            The agent takes part in consensus, schedules jobs and serves the API. It starts jobs \
            through holdfast-guard, which must run on the same host with the same configuration. \
            Restarting the agent does not stop jobs. If it stays down, the guard fences them \
            before the lease expires. With systemd, 'systemctl start holdfast' starts both programs.

            After each successful start, the agent saves a copy of the configuration. If the file \
            later cannot be used, the agent starts with that copy, and 'holdfast status' reports \
            the problem 'config-invalid'.

            If the agent cannot use its data directory, the error lists the recovery steps. \
            --adopt-data and --reset-data modify the directory and exit. Run them as root or as \
            the agent's user, while the agent is stopped.

            Exit status: 0 after SIGTERM or SIGINT, or a successful check; \
            64 invalid command line; 69 address or socket \
            in use; 71 other system error; 73 or 74 cannot create, read or write a file or \
            directory; 77 permission denied; 78 invalid host configuration.

            EXAMPLES:
              # Run the agent in the foreground.
              holdfastd --config /etc/holdfast/holdfast.yaml

              # Validate the configuration before a restart.
              holdfastd --config /etc/holdfast/holdfast.yaml --check

              # Accept a single host's data directory after moving it to a new disk.
              holdfastd --config /etc/holdfast/holdfast.yaml --adopt-data

              # Set damaged data aside, so that the host can join again.
              holdfastd --config /etc/holdfast/holdfast.yaml --reset-data
            """,
        version: Version.text)

    @Option(help: ArgumentHelp("Path of the host configuration.", valueName: "FILE"))
    var config: String

    @Flag(help: "Validate the configuration, try its users, paths and addresses, and exit.")
    var check = false

    @Option(
        help: ArgumentHelp(
            "Path of the last good copy of the configuration. (default: FILE.last-good)",
            valueName: "PATH"))
    var lastGood: String?

    @Flag(help: "Exit when the parent process exits.")
    var exitWithParent = false

    @Flag(help: "Enable debug logging.")
    var verbose = false

    @Flag(
        help: """
            Continue from a data directory that was moved, copied or restored, as after 'holdfast \
            recover'. No other copy of it may ever run again.
            """)
    var adoptData = false

    @Option(
        help: ArgumentHelp(
            "With --adopt-data: all other hosts of the cluster. They are declared lost.",
            valueName: "HOST,..."))
    var lost: String?

    @Option(
        help: ArgumentHelp(
            "With --adopt-data: the highest fencing token ever issued, if a clock is or was wrong.",
            valueName: "TOKEN"))
    var above: UInt64?

    @Flag(help: "Move the data into a subdirectory, so that the host starts without a cluster.")
    var resetData = false

    // Only the guard passes these options. See `PrintPolicyCommand`.
    @Option(help: .private) var printPolicy: String?
    @Option(help: .private) var agentUser: UInt32 = 0
    @Flag(help: .private) var anyDirectoryOwner = false

    func validate() throws {
        if [self.check, self.adoptData, self.resetData].count(where: \.self) > 1 {
            throw ValidationError("--check, --adopt-data and --reset-data cannot be used together")
        }
        if self.lost != nil || self.above != nil, !self.adoptData {
            throw ValidationError("--lost and --above require --adopt-data")
        }
    }

    func run() throws {
        let lastGood = self.lastGood.map(LastGoodConfiguration.init)
        if self.check { throw ExitCode(AgentProcess.check(self.config, lastGood: lastGood)) }
        if let user = self.printPolicy {
            let userID = UInt32(user)
            guard userID != nil || user == "default" else {
                throw ValidationError("--print-policy takes a user ID or 'default'")
            }
            let command = PrintPolicyCommand(
                userID: userID, agentUserID: self.agentUser,
                acceptsAnyDirectoryOwner: self.anyDirectoryOwner, lastGood: lastGood)
            throw ExitCode(AgentProcess.run(command, configuration: self.config))
        }
        if self.adoptData || self.resetData {
            let lost = (self.lost ?? "").split(separator: ",").map(String.init)
            let command: OfflineDataDirectoryChange =
                self.adoptData ? .adopt(lost: lost, above: self.above) : .reset
            throw ExitCode(AgentProcess.run(command, configuration: self.config))
        }
        let status = AgentProcess.run(
            configuration: self.config, lastGood: lastGood ?? .beside(self.config),
            exitWithParent: self.exitWithParent, isVerbose: self.verbose)
        throw ExitCode(status)
    }
}
