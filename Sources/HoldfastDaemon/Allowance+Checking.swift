import Glibc
import HoldfastRecords
import HoldfastSpec

/// Whether a job is one that this host takes.
extension HostConfiguration.Allowance {
    /// Whether files must be looked at, which may take long.
    var mustLook: Bool { self.directories != nil || !self.shell }

    /// - Throws: What the host's file says against the job.
    func check(
        _ executable: String, _ spec: JobSpec, asRoot isRoot: Bool
    ) throws(LaunchImpossible) {
        guard self.root || !isRoot else {
            throw LaunchImpossible(why: "'allow' of this host lets no job run as root")
        }
        // The launcher looks for it from the job's directory.
        let program = Self.resolve(
            executable.hasPrefix("/") ? executable : "\(spec.directory ?? "/")/\(executable)")
        guard self.shell || !Self.shells.contains(program) else {
            throw LaunchImpossible(why: "'allow' of this host lets no job be a line for a shell")
        }
        guard !self.mustLook || !spec.environment.contains(where: { $0.name.hasPrefix("LD_") })
        else {
            throw LaunchImpossible(
                why: "'allow' of this host lets no job choose its libraries (LD_…)")
        }
        guard let directories = self.directories?.map(Self.resolve) else { return }
        func isInside(_ path: String) -> Bool {
            directories.contains { path == $0 || path.hasPrefix($0 == "/" ? $0 : $0 + "/") }
        }
        guard isInside(program) else {
            throw LaunchImpossible(
                why: "'allow' of this host lets no job run \(program): it is in none of the "
                    + "directories there")
        }
        guard let directory = spec.directory, !isInside(Self.resolve(directory)) else { return }
        throw LaunchImpossible(
            why: "'allow' of this host lets no job work in \(directory)")
    }

    /// The path without links; as it is if there is nothing.
    private static func resolve(_ path: String) -> String {
        guard let found = realpath(path, nil) else { return path }
        defer { free(found) }
        return String(cString: found)
    }

    /// What the system counts as shells, and what stands behind `shell:` in a job.
    private static var shells: Set<String> {
        var shells: Set = [Self.resolve("/bin/sh")]
        setusershell()
        while let shell = getusershell() { shells.insert(Self.resolve(String(cString: shell))) }
        endusershell()
        return shells
    }
}
