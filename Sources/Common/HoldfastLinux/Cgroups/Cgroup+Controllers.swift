import CHoldfastLinux
import Glibc

/// The resource controllers of a cgroup.
extension Cgroup {
    package enum Controller: String, CaseIterable, Sendable {
        case memory, pids, cpu
    }

    /// The controllers that are enabled for the children of this cgroup.
    package var childControllers: [Controller] {
        let text = ProcFile.text(of: "/proc/self/fd/\(self.directory)/cgroup.subtree_control")
        let names = text?.split { $0 == " " || $0 == "\n" } ?? []
        return names.compactMap { Controller(rawValue: String($0)) }
    }

    /// Enables or disables each controller for the children of this cgroup, if the kernel allows it.
    ///
    /// Except for the root, a cgroup can have either processes or controllers for its children.
    package func setChildControllers(enabled: Bool) {
        for controller in Controller.allCases {
            self.write((enabled ? "+" : "-") + controller.rawValue, to: "cgroup.subtree_control")
        }
    }

    /// Writes an optional setting, and ignores errors.
    package func write(_ value: String, to file: String) {
        _ = holdfast_write_file(self.directory, file, value)
    }

    /// The maximum number of processes and threads on this host or in this container, if known.
    package static var hostTaskLimit: Int64? {
        ["/proc/sys/kernel/pid_max", "/proc/sys/kernel/threads-max", "/sys/fs/cgroup/pids.max"]
            .map { (path: String) in holdfast_read_number(AT_FDCWD, path, "") }.filter { $0 > 0 }
            .min()
    }
}
