import HoldfastCore
import HoldfastLinux

/// Finds descendants of the guard that have left the cgroup of their run, which a root process can
/// do.
///
/// The guard adopts orphans (`PR_SET_CHILD_SUBREAPER`). Every process of a run therefore descends
/// from the run's main process or from another child of the guard. No process has escaped as long
/// as all those other children are in the cgroups of runs. A full scan of /proc is needed only if
/// one of them is not.
final class CgroupEscapeScanner {
    /// The maximum number of orphans that `checkOrphans` examines.
    ///
    /// With more, all of /proc is scanned in slices.
    private static let orphanLimit = 1024

    private let scanner: ProcScanContainment
    /// The path of the runs' parent cgroup as it appears in /proc/PID/cgroup, with a trailing
    /// slash.
    private let runsPath: String
    /// The names of the run cgroups that contain orphans.
    private var cgroupsOfOrphans: Set<Substring> = []
    private var isEscapeSuspected = false
    /// The launch numbers of runs that have an escaped process.
    private var escaped: Set<Int32> = []

    /// Creates a tracker for the runs of one guard.
    ///
    /// - Parameters:
    ///   - tag: The tag of this guard.
    ///   - runsPath: The path of the runs' parent cgroup as it appears in /proc/PID/cgroup.
    /// - Throws: `SystemCallFailure` if /proc cannot be read.
    init(_ tag: RunEnvironmentTag, runsPath: String) throws(SystemCallFailure) {
        self.runsPath = runsPath + "/"
        let home = String(runsPath.dropLast("/runs".count))
        self.scanner = try ProcScanContainment(inheriting: .subreaper, tag) { pid in
            // A process that is gone yields `nil`, and counts as inside.
            CgroupPath.isProcess(pid, under: home, name: "runs") != false
        }
    }

    /// Kills the processes that have a previous guard's tag (G8).
    func killTagged(_ previousTag: RunEnvironmentTag) { self.scanner.killTagged(previousTag) }
    func environmentTag(_ cgroup: ChildCgroup) -> String? { self.scanner.environmentTag(cgroup) }
    func register(_ child: SupervisedProcessTree) { self.scanner.register(child) }
    func forgetMainProcess(of child: SupervisedProcessTree) {
        self.scanner.forgetMainProcess(of: child)
    }
    func takeKilledOrphan() -> Int32? { self.scanner.takeKilledOrphan() }
    func exemptSentinel(_ processID: Int32?) { self.scanner.exemptSentinel(processID) }

    func release(_ cgroup: ChildCgroup, processID: Int32) {
        self.escaped.remove(cgroup.launchNumber)
        self.scanner.release(cgroup, processID: processID)
    }

    /// Lists the orphans that the guard has adopted, and determines the cgroup of each.
    func checkOrphans() {
        self.scanner.invalidateScan()
        self.cgroupsOfOrphans = []
        guard
            let children = CurrentProcess.children(
                upTo: self.scanner.mainProcessCount + Self.orphanLimit)
        else {
            self.isEscapeSuspected = true
            return
        }
        self.isEscapeSuspected = false
        for pid in children where !self.scanner.isKnown(pid) {
            guard let path = CgroupPath.path(ofProcess: pid) else { continue }
            if path.hasPrefix(self.runsPath) {
                let cgroup = path.dropFirst(self.runsPath.count).prefix { character in
                    character != "/"
                }
                self.cgroupsOfOrphans.insert(cgroup)
            } else {
                self.isEscapeSuspected = true
            }
        }
    }

    /// Returns whether any process remains of a run whose cgroup was empty before the last call of
    /// `checkOrphans`.
    func escapeStatus(of child: SupervisedProcessTree) -> CgroupEscapeStatus {
        if self.cgroupsOfOrphans.contains(child.cgroup.name[...]) { return .undecided }
        guard self.isEscapeSuspected else { return .notEscaped }
        return self.hasEscaped(child).map { $0 ? .escaped : .notEscaped } ?? .undecided
    }

    /// Returns whether a process of the run is outside its cgroup, or `nil` until a scan has
    /// finished.
    ///
    /// It scans /proc at most once per iteration of the event loop.
    func hasEscaped(_ child: SupervisedProcessTree) -> Bool? {
        guard let state = self.scanner.state(child) else { return nil }
        guard state.contains(.populated) else {
            self.escaped.remove(child.cgroup.launchNumber)
            return false
        }
        self.escaped.insert(child.cgroup.launchNumber)
        return true
    }

    /// Returns whether no process of a killed run can execute outside its cgroup.
    func isHalted(_ child: SupervisedProcessTree) -> Bool { self.scanner.isHalted(child) }

    func invalidateScan() { self.scanner.invalidateScan() }

    var isScanning: Bool { self.scanner.isScanning }

    func continueScan() { self.scanner.continueScan() }

    func processes(_ child: SupervisedProcessTree) -> [Int32] {
        self.escaped.contains(child.cgroup.launchNumber) ? self.scanner.processes(child) : []
    }

    /// Signals the processes that were found outside the run's cgroup.
    func signal(_ child: SupervisedProcessTree, _ signalNumber: Int32) {
        if self.escaped.contains(child.cgroup.launchNumber) {
            self.scanner.signal(child, signalNumber)
        }
    }
}
