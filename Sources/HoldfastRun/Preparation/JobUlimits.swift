import Glibc
import HoldfastCore
import HoldfastRunCore

/// The `ulimits` of a job.
///
/// The runner only raises its own limits, so that a low one does not hinder it. Each child sets the
/// exact values, which then needs no privilege.
struct JobUlimits {
    private var limits: [RunPlan.Ulimit] = []

    /// Raises the runner's limits to at least the given ones.
    ///
    /// - Throws: `RunStepFailure` if a hard limit exceeds the guard's and cannot or may not be
    ///   raised.
    init(_ requested: [RunPlan.Ulimit], mayRaise: Bool) throws(RunStepFailure) {
        for var limit in requested {
            let (resource, name) = Self.describe(limit.resource)
            var current = rlimit()
            getrlimit(resource, &current)
            let available = UInt64(current.rlim_max)
            // The kernel has no unlimited number of open files.
            if limit.resource == .nofile, limit.hard == .max {
                let text = System.text(ofFile: "/proc/sys/fs/nr_open")?.fields(separatedBy: "\n")
                let highest = text?.first.flatMap { UInt64($0) } ?? available
                var trial = rlimit(rlim_cur: current.rlim_cur, rlim_max: rlim_t(highest))
                limit.hard = mayRaise && setrlimit(resource, &trial) == 0 ? highest : available
            }
            limit.soft = min(limit.soft, limit.hard)
            let problem = "'ulimits.\(name)' exceeds the guard's hard limit of \(available)"
            let advice = "lower it, or raise Limit\(name.uppercased())= in holdfast.service"
            guard limit.hard <= available || mayRaise else {
                throw RunStepFailure("\(problem), and the job may not run as root; \(advice)")
            }
            current.rlim_cur = max(current.rlim_cur, rlim_t(limit.soft))
            current.rlim_max = max(current.rlim_max, rlim_t(limit.hard))
            guard setrlimit(resource, &current) == 0 else {
                throw RunStepFailure("\(problem), which the kernel refuses to raise; \(advice)")
            }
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
