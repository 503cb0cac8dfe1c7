import HoldfastGuardCore
import HoldfastLinux

/// Whether any process of a run is still alive outside the run's cgroup.
enum CgroupEscapeStatus {
    case notEscaped
    /// The last processes in the cgroup are still exiting, or the scan of /proc has not finished.
    case undecided
    case escaped
}

/// A mechanism that tracks, freezes and kills whole process trees (G9).
///
/// There is one implementation for hosts with cgroups and one for hosts without.
///
/// `signal`, `kill`, `setFrozen` and `state` run when a deadline is enforced. They do not allocate
/// for a process tree in a cgroup.
protocol ContainmentStrategy: AnyObject {
    var containment: Containment { get }
    /// Whether process trees must be polled, because no event reports that they are empty or
    /// frozen.
    var requiresPolling: Bool { get }
    /// The state that the guard needs to restore this strategy after it re-executes itself.
    var serialized: SerializedGuardState.Strategy { get }

    /// Creates the containment unit for one launch.
    func makeCgroup(_ name: String, launchNumber: Int32) throws(SystemCallFailure) -> ChildCgroup
    /// Returns whether the main process is still in its tree, or `nil` if the process is gone.
    ///
    /// Another process can move it out of its cgroup. This method does not allocate for a run.
    func containsMainProcess(_ child: SupervisedProcessTree) -> Bool?
    func placement(_ cgroup: ChildCgroup) throws(SystemCallFailure) -> ChildLauncher.CgroupPlacement
    /// Returns the environment entry that tags the processes of a launch.
    func environmentTag(_ cgroup: ChildCgroup) -> String?
    /// Switches to another way of placing children in their cgroups, after a child was killed
    /// immediately by clone3(2).
    ///
    /// Some kernels do that because they compare the kill counters of cgroups incorrectly.
    ///
    /// - Returns: Whether a fallback was available and is used from now on.
    func enablePlacementFallback() -> Bool
    func register(_ child: SupervisedProcessTree)
    /// Forgets the PID of a main process that was reaped, because the kernel may reuse it.
    func forgetMainProcess(of child: SupervisedProcessTree)
    /// Returns the launch number of an orphan that has exited and is not reaped yet, if it is known.
    func launch(ofOrphan processID: Int32) -> Int32?
    /// Returns the PID of an orphan that was killed since the last call because its run is unknown.
    func takeKilledOrphan() -> Int32?
    /// Records the PID of the sentinel, which belongs to no run and must not be killed.
    ///
    /// Pass `nil` if there is no sentinel.
    func exemptSentinel(_ processID: Int32?)

    /// Sends a signal to the remaining processes of the child's tree.
    func signal(_ child: SupervisedProcessTree, _ signalNumber: Int32)
    func kill(_ child: SupervisedProcessTree)
    func setFrozen(_ child: SupervisedProcessTree, _ isFrozen: Bool)
    /// Returns the state of the child's process tree, or `nil` if it cannot be read.
    func state(_ child: SupervisedProcessTree) -> Cgroup.State?
    /// Returns whether no process of a killed tree can execute any longer (G11).
    func isHalted(_ child: SupervisedProcessTree) -> Bool
    /// Returns the IDs of the live processes in the child's tree.
    func processes(_ child: SupervisedProcessTree) -> [Int32]
    /// Returns a process that is outside the child's cgroup, from a small sample of the main process's descendants.
    func findStray(of child: SupervisedProcessTree) -> Int32?
    /// Looks for processes outside their cgroups.
    ///
    /// Afterward, `escapeStatus(of:)` is valid for every run whose cgroup was empty before this
    /// call.
    func checkForEscapes()
    /// Returns whether any process remains of a run whose main process has exited and whose cgroup
    /// is empty.
    func escapeStatus(of child: SupervisedProcessTree) -> CgroupEscapeStatus
    /// Returns whether a run whose main process is alive has a process that a freeze would not
    /// reach.
    ///
    /// - Returns: `nil` until a scan that began after `child.changedAt` has finished.
    func hasEscaped(_ child: SupervisedProcessTree) -> Bool?
    /// Reads the next slice of the /proc scan in progress (G12).
    func continueScan()
    /// Whether a scan of /proc is in progress.
    var isScanning: Bool { get }
    /// Marks the last scan as outdated.
    ///
    /// The event loop calls this once per iteration.
    func invalidateScan()

    /// Releases the containment unit of an empty process tree.
    func release(_ cgroup: ChildCgroup, processID: Int32)
    /// Removes the guard's own cgroup before the guard exits.
    func tearDown()
}
