internal import Glibc
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastLinux

/// The paths of the `holdfast`, `holdfastd` and `holdfast-guard` executables that a development
/// cluster uses.
struct DevExecutables {
    let cli: String
    let agent: String
    let guardProcess: String

    /// Locates the agent, the guard and `holdfast-run` next to the running executable, or in the
    /// sibling `sbin` directory of a package.
    ///
    /// - Throws: `CommandFailure` if an executable is missing.
    static func find() throws(CommandFailure) -> DevExecutables {
        guard let path = CurrentProcess.realPath("/proc/self/exe") else {
            throw .system(
                "cannot locate the holdfast executable", next: "mount /proc", exitStatus: .system)
        }
        let cliDirectory = path.prefix(upTo: path.lastIndex(of: "/") ?? path.startIndex)
        let packaged =
            cliDirectory.hasSuffix("/bin") ? cliDirectory.dropLast(3) + "sbin" : cliDirectory
        let directory = access("\(cliDirectory)/holdfastd", F_OK) == 0 ? cliDirectory : packaged
        let found = DevExecutables(
            cli: "\(cliDirectory)/holdfast", agent: "\(directory)/holdfastd",
            guardProcess: "\(directory)/holdfast-guard")
        for program in [found.agent, found.guardProcess, "\(directory)/holdfast-run"]
        where access(program, X_OK) != 0 {
            throw .system(
                "cannot use \(program)",
                next: "build or install it in the same directory as holdfast",
                exitStatus: .system)
        }
        return found
    }

    /// Returns the programs to start: for each host, its guard and then its agent.
    func programs(for hosts: [DevDirectory.Host]) -> [DevProcessSpec] {
        hosts.flatMap { host in
            let common = ["--config", "\(host.directory)/holdfast.yaml", "--exit-with-parent"]
            let users = geteuid() == 0 ? ["--users", "any"] : []
            return [
                DevProcessSpec(
                    host: host.name, role: .guardProcess, executable: self.guardProcess,
                    arguments: common + users, logPath: "\(host.directory)/logs/guard.log"),
                DevProcessSpec(
                    host: host.name, role: .agent, executable: self.agent, arguments: common,
                    logPath: "\(host.directory)/logs/holdfastd.log"),
            ]
        }
    }

    /// The shell word that runs the command line: `holdfast` if `PATH` resolves to it, and otherwise
    /// its full path.
    var commandWord: String {
        let path = getenv("PATH").map { String(cString: $0) } ?? ""
        let found = path.split(separator: ":").lazy.compactMap {
            CurrentProcess.realPath("\($0)/holdfast")
        }
        return found.first == self.cli ? "holdfast" : TerminalSanitizer.shellQuote(self.cli)
    }
}
