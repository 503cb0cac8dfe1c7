internal import Glibc
internal import Holdfast
internal import HoldfastCore
internal import HoldfastProcesses

/// The systemd unit `holdfast.service` that the package installs.
///
/// The unit is not started until the host creates or joins a cluster.
enum InstalledSystemdUnit {
    private static let name = "holdfast.service"
    private static let pollIntervalMicroseconds: useconds_t = 50_000
    private static let maxPollAttempts = 200

    /// Starts the service if it is installed and no agent responds, and enables it at boot.
    ///
    /// - Throws: `CommandFailure` if the caller is not root or the service fails to start.
    static func startIfNeeded() throws(CommandFailure) {
        guard Self.isInstalled else { return }
        let locator = AgentSocketLocator.fromEnvironment()
        if let path = try? locator.find() {
            if path == locator.systemPath { Self.enableIfActive() }
            return
        }
        guard geteuid() == 0 else {
            throw CommandFailure(
                summary: "cannot find an agent", why: "\(Self.name) is installed but not running",
                next: "run this command with sudo, or start an agent for your own user with "
                    + "'systemctl --user enable --now holdfast'", exitStatus: .unavailable)
        }
        if Output.errorIsTerminal {
            Output.error("Starting holdfast.service and enabling it at boot.")
        }
        let hasStarted = Self.systemctl("enable", "--now")
        for _ in 0..<Self.maxPollAttempts where hasStarted {
            if AgentSocketLocator.isListening(locator.systemPath) { return }
            usleep(Self.pollIntervalMicroseconds)
        }
        throw CommandFailure(
            summary: "cannot find an agent", why: "\(Self.name) failed to start",
            next: "see 'journalctl -u holdfast -u holdfast-agent'", exitStatus: .unavailable)
    }

    /// Enables a service that was started by hand, so that the host returns after a reboot.
    private static func enableIfActive() {
        guard Self.systemctl("is-active", "--quiet"), !Self.systemctl("is-enabled", "--quiet")
        else { return }
        if geteuid() == 0, Self.systemctl("enable", "--quiet") { return }
        Output.error(
            "warning: \(Self.name) will not start at boot; run 'systemctl enable holdfast' as root")
    }

    private static func systemctl(_ arguments: String...) -> Bool {
        (try? ChildProcess(["systemctl"] + arguments + [Self.name]))?.wait() == .exited(0)
    }

    /// The hint for a command that finds no running agent on this machine.
    static var startHint: String {
        guard Self.isInstalled else {
            return
                "start 'holdfast dev' for a trial, or pass the agent's socket with --socket. For a "
                + "real host, start holdfast-guard and holdfastd; see \"Run Holdfast without "
                + "systemd\" in the installation guide"
        }
        guard access("/etc/systemd/system/multi-user.target.wants/\(Self.name)", F_OK) == 0 else {
            return "as root, run 'holdfast init NAME' or 'holdfast join' on a new host, or "
                + "'systemctl enable --now holdfast' on a member of a cluster"
        }
        return "run 'systemctl start holdfast holdfast-agent' as root. If that fails, see "
            + "'journalctl -u holdfast -u holdfast-agent'"
    }

    private static var isInstalled: Bool {
        ["/usr/lib", "/lib", "/etc", "/usr/local/lib"].contains { (directory: String) in
            access("\(directory)/systemd/system/\(Self.name)", F_OK) == 0
        } && access("/run/systemd/system", F_OK) == 0
    }
}
