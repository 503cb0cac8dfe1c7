import CHoldfastLinux
import Glibc
import HoldfastCore
import HoldfastRunCore

/// Writes the `limits` of a job to its run's cgroup.
///
/// The guard has enabled the available controllers, and has set `memory.oom.group`.
enum CgroupLimits {
    /// The period of `cpu.max`, which is the kernel's default.
    private static let periodMicroseconds: UInt64 = 100_000
    /// The smallest quota that the kernel accepts.
    private static let smallestQuotaMicroseconds: UInt64 = 1000

    static func apply(_ limits: RunPlan.ResourceLimits, to cgroup: Int32?) throws(RunStepFailure) {
        if let bytes = limits.memoryBytes {
            try Self.write("\(bytes)", controller: "memory", field: "memory", to: cgroup)
            // The file is missing if the kernel does not account for swap.
            let result = holdfast_write_file(cgroup ?? -1, "memory.swap.max", "0")
            if result != -ENOENT { try System.check(result, "disable swap for 'limits.memory'") }
        }
        if let share = limits.milliCPUs {
            let period = Self.periodMicroseconds
            let quota = max(UInt64(share) * period / 1000, Self.smallestQuotaMicroseconds)
            try Self.write("\(quota) \(period)", controller: "cpu", field: "cpus", to: cgroup)
        }
        if let count = limits.pids {
            do {
                try Self.write("\(count)", controller: "pids", field: "pids", to: cgroup)
            } catch {
                // Without the controller, there is no default limit to remove.
                if limits.restrictsPIDs { throw error }
            }
        }
    }

    private static func write(
        _ value: String, controller: String, field: String, to cgroup: Int32?
    ) throws(RunStepFailure) {
        guard let cgroup else {
            throw RunStepFailure(
                "'limits.\(field)' needs a cgroup, and this host's guard runs jobs without one; "
                    + "run the guard in a unit with Delegate=yes, or remove the limit")
        }
        let result = holdfast_write_file(cgroup, controller + ".max", value)
        guard result != -ENOENT else {
            throw RunStepFailure(
                "'limits.\(field)' needs the cgroup v2 controller '\(controller)', which this "
                    + "host's guard does not have; boot with cgroup v2 only and set Delegate=yes "
                    + "in its unit, or remove the limit")
        }
        try System.check(result, "set 'limits.\(field)'")
    }
}
