import Glibc
import HoldfastCore
import HoldfastLinux
import HoldfastRunCore

/// The `ulimits` of a job.
///
/// The runner only raises its own limits, so that a low one does not hinder it. Each child sets the
/// exact values, which then needs no privilege.
struct JobUlimits {
    private var limits: [RunPlan.Ulimit] = []

    /// Raises the runner's limits to at least the given ones, as far as it can and may.
    ///
    /// Like systemd, it lowers a limit that the host cannot grant.
    init(_ requested: [RunPlan.Ulimit], mayRaise: Bool) {
        for var limit in requested {
            let (resource, name) = Self.describe(limit.resource)
            var current = rlimit()
            getrlimit(resource, &current)
            var highest = limit.hard
            if limit.resource == .nofile, highest > current.rlim_max {
                let text = ProcFile.text(of: "/proc/sys/fs/nr_open")?.fields(separatedBy: "\n")
                highest = min(highest, text?.first.flatMap { UInt64($0) } ?? .max)
            }
            var raised = rlimit(rlim_cur: current.rlim_cur, rlim_max: rlim_t(highest))
            if highest > current.rlim_max, mayRaise, setrlimit(resource, &raised) == 0 {
                current = raised
            }
            if limit.hard > current.rlim_max, limit.hard != .max || limit.resource != .nofile {
                JobLogPipeWriter.write(
                    "'ulimits.\(name)' is lowered to \(current.rlim_max), the most that this host "
                        + "grants the job; raise Limit\(name.uppercased())= in holdfast.service")
            }
            limit.hard = min(limit.hard, UInt64(current.rlim_max))
            limit.soft = min(limit.soft, limit.hard)
            current.rlim_cur = max(current.rlim_cur, rlim_t(limit.soft))
            setrlimit(resource, &current)
            self.limits.append(limit)
        }
    }

    /// Sets the exact limits for this process.
    func apply() throws(RunStepFailure) {
        for limit in self.limits {
            let (resource, name) = Self.describe(limit.resource)
            var value = rlimit(rlim_cur: rlim_t(limit.soft), rlim_max: rlim_t(limit.hard))
            try System.checkErrno(setrlimit(resource, &value), "set 'ulimits.\(name)'")
        }
    }

    private static func describe(_ resource: RunPlan.Ulimit.Resource) -> (Int32, String) {
        switch resource {
        case .nofile: (Int32(RLIMIT_NOFILE.rawValue), "nofile")
        case .memlock: (Int32(__RLIMIT_MEMLOCK.rawValue), "memlock")
        case .core: (Int32(RLIMIT_CORE.rawValue), "core")
        case .nproc: (Int32(__RLIMIT_NPROC.rawValue), "nproc")
        }
    }
}
