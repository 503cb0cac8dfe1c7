import CHoldfastLinux
import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastRunCore

/// The directories in which the runner keeps files of its own.
enum RunnerDirectory {
    /// Returns a file name that all runs of a key on this guard share.
    static func name(for spec: LaunchSpec) -> String {
        let tag = getenv("HOLDFAST_GUARD_RUN").map { String(cString: $0) } ?? ""
        let hash = StableHash.of(tag.fields(separatedBy: "/").first ?? "", spec.name.key)
        return String(hash, radix: 16)
    }

    /// Changes to the directory of a root hook whose job's directory another user controls (G25).
    ///
    /// It is not `/`, where a command with a relative path could do great harm.
    static func enterEmptyDirectory(for spec: LaunchSpec) throws(RunStepFailure) {
        var path = "/run"
        let mask = umask(0o022)
        defer { umask(mask) }
        for name in [RunPlan.confinedDirectoryName, ".hooks", Self.name(for: spec)] {
            path += "/" + name
            mkdir(path, 0o755)
        }
        guard holdfast_is_root_controlled(path) else {
            throw RunStepFailure(
                "a hook that runs as root has given its working directory \(path) to another "
                    + "user; use absolute paths in the hook, and remove that directory")
        }
        try System.checkErrno(chdir(path), "change to \(path)")
    }
}
