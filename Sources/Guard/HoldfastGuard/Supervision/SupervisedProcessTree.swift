import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// The event loop's state for one live run or attached lock holder.
struct SupervisedProcessTree {
    let name: RunID
    /// Distinguishes this child's events from late events of a previous child in the same slot.
    let generation: UInt32
    /// The child's cgroup.
    ///
    /// It is a placeholder for an attachment that has no cgroup.
    var cgroup: ChildCgroup
    let processID: Int32
    let pidfd: OwnedDescriptor
    let stopSignal: Int32
    /// Kills the run's process group if the guard dies.
    ///
    /// `nil` for an attachment.
    var killSwitch: ProcessGroupKillSwitch?
    /// The lock state of a process that the guard did not start.
    ///
    /// `nil` for a run.
    var attachment: Attachment?
    /// Whether the attached process leads its process group.
    ///
    /// If so, the whole group belongs to the attachment.
    var isGroupLeader = false
    /// The PID last reported to the agent as the lock holder after the attached process exited, or
    /// 0 if none was reported.
    var survivorID: Int32 = 0
    /// Whether the main process has exited.
    ///
    /// For a run, it has also been reaped.
    var hasExited = false
    /// Whether the run may have private temporary directories.
    var mayHaveTemporaryFiles = false
    /// Whether the guard has sent the stop signal to the child.
    var wasSignaled = false
    /// Whether the guard has killed the child's process tree.
    var isKilled = false
    /// The number of checks for stuck processes that the child has survived since it was killed.
    var checksSinceKill = 0
    /// Whether the guard has requested a freeze and has not yet verified that the process tree is
    /// frozen.
    var isFreezePending = false
    /// Whether the guard has frozen the process tree and not thawed it since.
    var isFreezeRequested = false

    /// When the child was last started, granted, frozen, thawed or killed, or its main process
    /// exited.
    ///
    /// A scan of /proc that began before this time is not evidence about the child.
    var changedAt = Clocks.read()
    /// The launch in progress, or `nil` once its result is known.
    var launch: PendingExec?

    struct PendingExec {
        /// The socket on which the child reports its progress.
        ///
        /// See `ChildLauncher.progress(of:)`.
        let reportSocket: OwnedDescriptor
        /// When the child's own timer kills it, unless it has called execve(2) by then.
        let deadline: ClockReading
        /// Whether the log says that the child is stuck.
        var isLogged = false
    }

    /// The connection to the run's runner, or `nil` if there is none or it has closed.
    var channel: RunnerChannel?
    /// The number of packets read from `channel` since the last check for timeouts.
    var reportCount = 0
    /// The total CPU time of the run's processes that the guard has reaped.
    var cpuMicroseconds: UInt64 = 0
    /// The peak memory of the largest of those processes.
    var peakMemoryBytes: UInt64 = 0
    /// The exit status of the main process, until it is reported to the state machine.
    var unreportedExit: RunExit.Status?
    /// Whether the child is queued for `GuardLoop.verifyExits()`.
    var awaitsExitVerification = false
    /// Whether one of the child's processes was seen outside its cgroup.
    var hasEscaped = false
    /// The PID of the helper that judges the run's programs, if any does (G32).
    var execHelperID: Int32?
    /// The process that the latest search for strays has found outside the run's cgroup.
    var strayID: Int32?

    struct Attachment {
        let nonce: Nonce
        let mode: ProcessAttachmentMode
        /// Whether the lock was granted.
        ///
        /// A granted attachment is registered with the sentinel.
        var isHeld = false
    }

    /// Whether the guard waits for the process tree to end or freeze, or must notice if it thaws.
    var awaitsChange: Bool {
        self.isKilled || self.isFreezePending || self.hasExited
            || (self.isFreezeRequested && self.attachment != nil && self.cgroup.group != nil)
    }

    /// Whether the child is an attachment without a cgroup, which `AttachedProcessTrees`
    /// supervises.
    var isAttachedWithoutCgroup: Bool { self.attachment != nil && self.cgroup.group == nil }
}

/// The containment unit of one launch or attachment, usually a cgroup.
///
/// It is never reused, except by the single-process locks of one process (G26).
struct ChildCgroup {
    /// The directory name `<hash of the key>.<epoch>.<number>` of a run, or the name of an
    /// attachment's entry in `LockCgroups`.
    let name: String
    /// The sequence number of the launch within this guard.
    let launchNumber: Int32
    /// The open cgroup, or `nil` if the child is not contained by a cgroup.
    var group: Cgroup?
    /// The directory of `group` for an attachment, and `nil` for a run.
    var path: String?

    /// Returns whether a process is in or below an attachment's cgroup, or `nil` if it is gone.
    func containsProcess(_ processID: Int32) -> Bool? {
        guard let path = self.path.flatMap({ CgroupPath.path(of: $0) }) else { return false }
        return CgroupPath.isProcess(processID, under: "", name: String(path.dropFirst()))
    }
}
