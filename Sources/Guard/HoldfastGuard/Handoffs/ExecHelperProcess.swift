import CCap
import CHoldfastLinux
import Glibc
import HoldfastLinux

/// The process `hf-exec`, which judges each program that a run starts (G32).
///
/// Each launching child hands it the listener of a seccomp filter. It runs until the guard kills it or dies.
enum ExecHelperProcess {
    static func start() throws(SystemCallFailure) -> HelperProcess {
        let guardID = CurrentProcess.processID
        return try HelperProcess { parent in
            Self.prepare(guardID)
            while true {
                _ = parent.waitForInput(orOn: nil)
                switch parent.receive() {
                case .packet(let bytes, let listener?):
                    guard case .watch(let run, let cgroup)? = try? ExecHelperMessage(bytes: bytes)
                    else { continue }
                    let keeper = cgroup.map { RunCgroupKeeper(directory: $0, guardID: guardID) }
                    Self.serve(
                        WatchedRun(run, listener, keeper, guardID: guardID, reportingTo: parent))
                // Without its listener, the child cannot execute its command, and reports that itself.
                case .packet, .wouldBlock: continue
                // A guard that has closed the socket may still have runs that need this helper.
                case .closed: while true { pause() }
                case .failed: return
                }
            }
        }
    }

    private static func prepare(_ guardID: Int32) {
        holdfast_rename_process("hf-exec")
        // A signal interrupts an exec until the helper has read it, so the helper must not wait for jobs.
        if !CurrentThread.enableRealtimePriority(isInherited: true) { _ = nice(-20) }
        try? Capabilities.dropPermanently(keeping: [CAP_SYS_PTRACE])
        _ = holdfast_set_parent_death_signal(SIGKILL)
        if CurrentProcess.parentID != guardID { _exit(0) }
    }

    /// Serves a run on a thread of its own, because its memory can be on a file system that hangs.
    private static func serve(_ run: WatchedRun) {
        let retained = Unmanaged.passRetained(run)
        let result = holdfast_start_thread(
            { pointer in
                if let pointer {
                    Unmanaged<WatchedRun>.fromOpaque(pointer).takeRetainedValue().serve()
                }
                return nil
            }, retained.toOpaque())
        if result < 0 { retained.release() }
    }
}
