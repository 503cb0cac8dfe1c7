import HoldfastCore
import HoldfastLinux

/// Kills all runs when a re-executed guard cannot read its saved state.
enum ReexecFailureRunKiller {
    /// Kills this process's descendants, the processes tagged with the guard's name, and the
    /// cgroups of the runs.
    ///
    /// - Parameter arguments: The guard's command line, starting with the program name.
    static func killAll(_ arguments: [String]) {
        let name = Self.name(arguments)
        // A process without children was started by hand, not by a re-exec, so it has nothing to
        // kill.
        if CurrentProcess.hasChildren {
            do {
                try ProcScanContainment.killAll(name: name)
            } catch {
                GuardLog.write("cannot kill all remaining job processes", ["cause": error.why])
            }
        }
        guard let directory = CgroupPath.directory(), directory.hasSuffix("/\(name)/guard") else {
            return
        }
        do {
            let runs = try Cgroup.open(directory.dropLast("guard".count) + "runs")
            try CgroupContainment.killAndRemoveChildren(runs)
        } catch {
            GuardLog.write("cannot empty all cgroups", ["cause": error.why])
        }
    }

    private static func name(_ arguments: [String]) -> String {
        let options = arguments.dropFirst().filter { argument in
            !argument.hasPrefix(GuardOptions.resumeOption)
        }
        guard case .serve(let found)? = try? GuardOptions.parse(Array(options)) else { return "" }
        return found.name
    }
}
