internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastFastPath
internal import HoldfastRecords
internal import HoldfastShell
internal import SystemPackage

/// `holdfast lock`: holds a cluster-wide lock while a command runs or a process lives.
struct LockCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lock",
        abstract: "Run a command while holding a cluster-wide lock.",
        usage: """
            holdfast lock KEY [options] -- COMMAND [ARGUMENT …]
            holdfast lock KEY [options] --pid PID
            holdfast lock KEY --break [--all]
            """,
        discussion: """
            The command runs on this host, without a shell, and keeps the terminal. Its \
            environment has HOLDFAST_KEY and the fencing token HOLDFAST_TOKEN. Signals that \
            terminate, stop or continue 'holdfast lock' are forwarded to the command.

            The lock is held until the command and all of its descendants have exited, even if \
            'holdfast lock' is killed. A nested request for the same lock succeeds immediately, \
            and keeps the lock held until its own command has ended. Other requests are served in order of arrival. If this host loses the quorum, the \
            holder is killed when the lease expires, unless --on-lost says otherwise.

            The lock does not cover work that the command hands to a daemon or another machine. \
            Such work can continue after the lock is released or lost.

            With --number, the command also gets HOLDFAST_NUMBER: the lowest number from 1 to -n \
            that no other holder has. The number is free again when the lock is released.

            With --pid, an existing process holds the lock, for example your shell with '--pid \
            $$'. The fencing token is printed when the lock is acquired. The lock is released \
            when that process and the descendants it started afterwards have exited.

            With --break, the holders are killed on any host, and listed. The lock passes to the \
            next waiter once they are certain to have exited. A program that uses a client has one second to release the \
            lock instead. If it has chosen 'on_lost: notify', it is never killed, and may still be \
            working. Only operators can break a lock.

            A lock belongs to the user of its process. A user other than root can hold or wait \
            for 1024 locks on each host. 'access.locks' in the host configuration can restrict \
            the names.

            EXIT STATUS:
              The command's exit status, or 128 plus its signal number. Otherwise:
              64  The command line is invalid.
              65  The name belongs to a job, or to a lock with a different -n.
              69  There is no quorum, or the agent is unreachable.
              74  The command was terminated because the lock was lost.
              75  The lock was still held by another process when --timeout expired.
              77  Permission denied.
              126 The command cannot be executed.
              127 The command was not found.

            EXAMPLES:
              # Allow one deployment at a time in the cluster.
              holdfast lock deploy -- ./deploy.sh

              # Exit with status 75 instead of waiting.
              holdfast lock deploy --timeout 0 -- ./deploy.sh

              # Allow three imports at a time.
              holdfast lock imports -n 3 -- ./import.sh

              # Give each running worker its own number from 1 to 512.
              holdfast lock ids/workers -n 512 --number -- ./worker

              # Kill a holder that is stuck.
              holdfast lock deploy --break
            """)

    @Argument(help: "The lock's name.", completion: .keys, transform: Key.argument)
    var key: Key

    @Option(
        help: .init(
            "Maximum time to wait for the lock, such as 30s. 0 does not wait. (default: no limit)",
            valueName: "duration"),
        transform: Duration.argument)
    var timeout: Duration?

    @Option(
        help: .init(
            "Action when the lease expires without a quorum: kill, freeze (until the quorum "
                + "returns), or signal:NAME (send the signal, then kill). (default: kill)",
            valueName: "action"),
        transform: Self.parseLossPolicy)
    var onLost = LossPolicy(action: .kill, signal: nil)

    @Option(
        name: .customShort("n"),
        help: .init(
            """
            Allow this many holders at once (a semaphore). All requests must use the same \
            number.
            """,
            valueName: "permits"))
    var permits = 1

    @Flag(help: "Set HOLDFAST_NUMBER to a number from 1 to -n that no other holder has.")
    var number = false

    @Option(
        help: .init(
            "Require cgroup containment. The only value is 'cgroup'.", valueName: "class"),
        completion: .list(["cgroup"]))
    var contain: String?

    @Option(
        help: .init(
            "Hold the lock for one of your running processes on this host.", valueName: "pid"))
    var pid: Int32?

    @Flag(
        help: """
            Release the lock when the command exits, even if its descendants are still \
            running. A nested request for the same lock still keeps it.
            """)
    var leave = false

    @Flag(name: .customLong("break"), help: "Kill the holders of the lock, on any host.")
    var breaks = false

    @Flag(help: "With --break, first refuse all waiting requests.")
    var all = false

    @OptionGroup var connection: ConnectionOptions

    @Argument(
        parsing: .postTerminator, help: .init("The command, after '--'.", valueName: "command"))
    var command: [String] = []

    /// The parsed `--on-lost` option: the action that is applied to the lock holder when the lease
    /// expires.
    struct LossPolicy {
        var action: AcquireLockRequest.OnLost
        var signal: Int32?
    }

    /// The time that `--pid` lets pass after the grant.
    ///
    /// Without a cgroup, the guard tells later children from earlier ones by their start time, which
    /// has this resolution.
    private static let clockTickMicroseconds: useconds_t = 10_000

    private static func parseLossPolicy(_ text: String) throws -> LossPolicy {
        switch text {
        case "kill": return LossPolicy(action: .kill, signal: nil)
        case "freeze": return LossPolicy(action: .freeze, signal: nil)
        default: break
        }
        guard text.hasPrefix("signal:"),
            let number = SignalName.number(String(text.dropFirst("signal:".count)))
        else { throw ValidationError("expected kill, freeze or signal:NAME, such as signal:TERM") }
        return LossPolicy(action: .signal, signal: number)
    }

    func validate() throws {
        guard !self.number || !self.command.isEmpty else {
            throw ValidationError("--number requires a command after '--'")
        }
        // A descendant would keep using a number that the next holder gets.
        guard !self.number || !self.leave else {
            throw ValidationError("--number cannot be used with --leave")
        }
        guard !self.breaks else {
            guard self.command.isEmpty, self.pid == nil, !self.leave else {
                throw ValidationError("--break cannot be used with a command, --pid or --leave")
            }
            return
        }
        guard !self.all else { throw ValidationError("--all requires --break") }
        guard !self.leave || self.pid == nil else {
            throw ValidationError("--leave cannot be used with --pid")
        }
        switch (self.command.isEmpty, self.pid) {
        case (true, nil):
            throw ValidationError("missing command; add one after '--', or use --pid")
        case (false, .some):
            throw ValidationError("a command and --pid cannot be used together")
        case (true, .some(let number)):
            guard number > 0 else {
                throw ValidationError("--pid must be a process ID greater than 0")
            }
        case (false, nil): break
        }
        guard (1...Limits.lockPermitCount).contains(self.permits) else {
            throw ValidationError("-n must be between 1 and \(Limits.lockPermitCount)")
        }
        guard self.contain == nil || self.contain == "cgroup" else {
            throw ValidationError("--contain must be 'cgroup'")
        }
    }

    func run() throws {
        guard !self.breaks else {
            return try LockBreaker(client: try self.connection.client(), key: self.key)
                .run(within: self.timeout ?? LockBreaker.defaultTimeout, all: self.all)
        }
        let client = try self.connection.localClient(for: "hold a lock")
        if let handoff = DaemonDelegatingCommand.find(in: self.command) {
            Output.error(TerminalSanitizer.sanitize("warning: \(handoff.problem)"))
            Output.error("hint: \(handoff.hint)")
        }
        // Fork the child before any thread is started.
        let child =
            self.command.isEmpty ? nil : try HoldfastProgram.handoff.child ?? self.fork(for: client)
        defer { child?.cleanUp() }
        let request = AcquireLockRequest(
            pid: child?.processID ?? self.pid ?? 0, scope: child == nil ? .process : .command,
            timeout: self.timeout == .zero ? 0 : nil, onLost: self.onLost.action,
            signal: self.onLost.signal, permits: self.permits, contain: self.contain)
        let lock = LockHolderCommandMonitor(self.key, request, child, client)
        let grant = try lock.acquire(wait: CommandDeadline.remaining)
        // The limit applies to the wait for the lock, not to holding or releasing it.
        CommandDeadline.set(nil)
        // The guard's cgroup tracks all descendants.
        let isTracked = grant.document.containment == "cgroup"
        guard let child else {
            if !isTracked { usleep(Self.clockTickMicroseconds) }
            return Output.line("\(grant.token)")
        }
        let number = self.number ? try self.readNumber(of: grant, from: client) : nil
        do {
            try child.resume(
                key: self.key, token: grant.token.rawValue, number: number,
                asSubreaper: !isTracked && !self.leave)
        } catch {
            _ = child.waitForExit()
            Output.report(
                CommandFailure(
                    summary: "cannot execute '\(self.command[0])'",
                    why: Errno(rawValue: error.errorNumber).description,
                    next: "check the program name and PATH; the lock is released",
                    exitStatus: .unavailable))
            throw ExitCode(error.errorNumber == ENOENT ? 127 : 126)
        }
        throw ExitCode(
            lock.waitForExit(of: child, holding: grant, releasesOnExit: self.leave && isTracked))
    }

    /// Reads the number of a grant from the lock's record.
    ///
    /// A holder's number never changes, so any record that lists the grant's token has it.
    private func readNumber(of grant: LockGrant, from client: HoldfastClient)
        throws(CommandFailure) -> Int
    {
        let (name, token) = (self.key.text, grant.token.rawValue)
        var why = "the lock was lost before the command started"
        do {
            let lock = try client.wait { try await $0.describe(name) }.lock
            if let number = lock?.holders.first(where: { $0.token == token })?.number {
                return number
            }
        } catch {
            why = error.why
        }
        throw CommandFailure(
            summary: "cannot get a number from lock '\(self.key)'", why: why,
            next: "check 'holdfast status', then try again; the command was not started",
            exitStatus: .unavailable)
    }

    private func fork(for client: HoldfastClient) throws(CommandFailure) -> SuspendedChild {
        do {
            return try SuspendedChild(self.command, agentSocket: client.address)
        } catch {
            throw CommandFailure(
                summary: "cannot prepare the command",
                why: Errno(rawValue: error.errorNumber).description,
                next: "check the memory and process limits, then try again", exitStatus: .system)
        }
    }
}
