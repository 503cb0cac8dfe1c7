import CHoldfastLinux
import Glibc
import HoldfastLinux
import HoldfastRunCore

/// Decides which processes and sockets belong to this run.
///
/// The runner adopts orphans, so every process of the run descends from it, with or without cgroups.
struct RunOwnershipCheck {
    /// The bound on every walk through processes or cgroups.
    private static let walkLimit = 4096

    /// The directory of the run's cgroup, or `nil` if it has none.
    let cgroup: Int32?
    private let runnerID = getpid()

    init(cgroup: Int32?) { self.cgroup = cgroup }

    static func process(_ processID: Int32) -> holdfast_process? {
        var process = holdfast_process()
        return holdfast_read_state(processID, &process) == 0 ? process : nil
    }

    /// Returns whether a process is in the run, or `nil` if it cannot be found.
    func contains(_ processID: Int32) -> Bool? {
        var current = processID
        var retries = 3
        for _ in 0..<Self.walkLimit {
            guard let parent = Self.process(current)?.parent else {
                guard current != processID else { return nil }
                // An ancestor has exited during the walk, or /proc hides it.
                guard retries > 0 else { return false }
                (current, retries) = (processID, retries - 1)
                continue
            }
            if parent == self.runnerID { return true }
            guard parent > 1 else { break }
            current = parent
        }
        return false
    }

    /// Returns the children of a process in the order in which it got them, including zombies.
    static func children(of processID: Int32) -> [Int32] {
        guard access("/proc/thread-self/children", F_OK) == 0 else {
            return (System.numbers(in: "/proc") ?? []).filter {
                Self.process($0)?.parent == processID
            }
        }
        var children: [Int32] = []
        for thread in System.numbers(in: "/proc/\(processID)/task") ?? [] {
            let text = ProcFile.text(of: "/proc/\(processID)/task/\(thread)/children") ?? ""
            for field in text.fields(separatedBy: " ") {
                if let child = Int32(field) { children.append(child) }
            }
        }
        return children
    }

    /// Signals all processes of the run but the runner, and returns whether each got the signal.
    func signalAll(_ number: Int32) -> Bool {
        var processes = Self.children(of: self.runnerID)
        var index = 0
        while index < min(processes.count, Self.walkLimit) {
            processes += Self.children(of: processes[index])
            index += 1
        }
        var isComplete = index == processes.count
        for processID in processes {
            let pidfd = holdfast_pidfd_open(processID)
            guard pidfd >= 0 else { continue }
            defer { close(pidfd) }
            // The PID may have been reused since it was listed.
            guard self.contains(processID) == true else { continue }
            if holdfast_pidfd_send_signal(pidfd, number) == -EPERM { isComplete = false }
        }
        return isComplete
    }

    /// Returns whether a cgroup is the run's or lies below it, or `nil` if that is unknown.
    func contains(cgroupID: UInt64) -> Bool? {
        // Some kernels attribute every socket to the root cgroup, whose ID is 1.
        guard cgroupID > 1, let cgroup = self.cgroup else { return nil }
        if System.status(of: cgroup).map({ UInt64($0.st_ino) }) == cgroupID { return true }
        var budget = Self.walkLimit
        return Self.search(cgroup, for: cgroupID, depth: 0, &budget)
    }

    private static func search(_ directory: Int32, for id: UInt64, depth: Int, _ budget: inout Int)
        -> Bool
    {
        var isFound = false
        System.forEachEntry(in: directory) { name, inode in
            isFound = isFound || inode == id
            guard !isFound, depth < 16, budget > 0 else { return }
            let child = openat(directory, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
            guard child >= 0 else { return }
            budget -= 1
            isFound = Self.search(child, for: id, depth: depth + 1, &budget)
            close(child)
        }
        return isFound
    }

    /// Returns whether a process of the run has a socket open.
    ///
    /// A process that has changed its user hides its descriptors. If the run has such a process, a
    /// socket counts as the run's if `isPlausible` accepts it, given that process's user.
    func holdsSocket(inode: UInt64, isPlausible: (_ userID: UInt32) -> Bool) -> Bool {
        let target = "socket:[\(inode)]"
        var processes = Self.children(of: self.runnerID)
        var index = 0
        while index < min(processes.count, Self.walkLimit) {
            let processID = processes[index]
            index += 1
            var (isFound, isHidden) = (false, true)
            let directory = open("/proc/\(processID)/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
            if directory >= 0 {
                isHidden = false
                var link = [CChar](repeating: 0, count: 40)
                System.forEachEntry(in: directory) { name, _ in
                    guard !isFound else { return }
                    let count = readlinkat(directory, name, &link, link.count - 1)
                    if count < 0, errno == EACCES { isHidden = true }
                    link[max(0, count)] = 0
                    isFound = strcmp(link, target) == 0
                }
                close(directory)
            }
            if isFound { return true }
            if isHidden, let process = Self.process(processID), process.has_memory,
                isPlausible(process.user)
            {
                return true
            }
            processes += Self.children(of: processID)
        }
        return false
    }
}
