import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastLinux
import HoldfastRunCore

/// The mounts of `protect`, which the job shares with its hooks and probes.
enum Sandbox {
    /// Moves the runner into a mount namespace with the plan's protections, if it has any.
    static func enter(_ plan: RunnerPlan, _ identity: JobCredentials) throws(RunStepFailure) {
        let protections = plan.job.protections.filter { $0 != .privileges }
        guard let first = protections.first else { return }
        try identity.requireRootGuard(for: "'protect: \(Self.describe(first).name)'")
        try System.check(holdfast_run_unshare_mounts(), "create a mount namespace for 'protect'")
        for protection in protections {
            let (name, paths) = Self.describe(protection)
            for path in paths where access(path, F_OK) == 0 {
                if case .socket(let socket) = plan.listener, socket.suffix(after: path + "/") != nil
                {
                    throw RunStepFailure(
                        "the job's socket cannot be in \(path) with 'protect: \(name)'; put it "
                            + "into a 'runtime_directory'")
                }
                try System.check(
                    Self.apply(protection, to: path), "apply 'protect: \(name)' to \(path)")
            }
        }
    }

    /// Makes one mount, and returns 0 or -errno.
    private static func apply(_ protection: RunPlan.Protection, to path: String) -> Int32 {
        if protection == .system { return holdfast_run_mount_read_only(path) }
        guard protection == .tmp else { return holdfast_run_mount_hidden(path) }
        // A tmpfs would keep the job's files in memory, where they count toward its limit.
        do {
            return holdfast_run_mount_bind(try PrivateTemporaryDirectory.create(in: path), path)
        } catch {
            return -error.errorNumber
        }
    }

    private static func describe(_ protection: RunPlan.Protection) -> (
        name: String, paths: [String]
    ) {
        switch protection {
        case .tmp: ("tmp", PrivateTemporaryDirectory.parents)
        case .system: ("system", ["/usr", "/boot", "/efi", "/etc"])
        case .home: ("home", ["/home", "/root", "/run/user"])
        case .privileges: ("privileges", [])
        }
    }
}
