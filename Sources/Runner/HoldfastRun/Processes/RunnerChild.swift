import CHoldfastLinux
import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastRunCore

/// A process that the runner has started, in a process group of its own.
///
/// A signal that the job sends to its group thus misses the runner. The guard's kill switch covers
/// only the runner's group, so each child has another, which fires if the runner dies (G10).
final class RunnerChild {
    let processID: Int32
    /// The task that the process performs, or `nil` for the job's command.
    let task: RunTask?
    /// The read end of a pipe that the exec closes, or on which the child explains a failure.
    private(set) var startPipe: Int32?
    /// The read end of a task's standard output and standard error.
    var output: Int32?
    var lastLine = LastLineBuffer()
    /// Whether the runner has stopped reading `output` until the job's log takes more.
    var isOutputPaused = false
    private let hasOwnGroup: Bool
    private var killSwitch: [Int32] = []

    /// Starts a command without waiting for its exec.
    ///
    /// `streams` replace its standard input, standard output and standard error.
    init(
        _ command: RunnableCommand, for task: RunTask?, in run: PreparedRun, streams: [Int32] = []
    ) throws(RunStepFailure) {
        var start: [Int32] = [-1, -1]
        var output: [Int32] = [-1, -1]
        var killSwitch: [Int32] = [-1, -1]
        let parent = getpid()
        var result = holdfast_run_pipe(&start)
        if result == 0 { result = holdfast_kill_switch_create(&killSwitch) }
        if result == 0, task != nil { result = holdfast_run_pipe(&output) }
        if result == 0 {
            // The child can then open /dev/stderr as another user.
            if task != nil { fchmod(output[1], 0o622) }
            result = holdfast_run_fork()
        }
        if result == 0 {
            if !run.sharesProcessGroup { setpgid(0, 0) }
            // The orphans of a probe stay below it, so that `killDescendants` finds them.
            if task?.isProbe == true { _ = holdfast_become_subreaper() }
            holdfast_run_block_signals(false)
            if task != nil {
                dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), 0)
                dup2(output[1], 1)
                dup2(output[1], 2)
            }
            for (number, fd) in streams.enumerated() { dup2(fd, Int32(number)) }
            let failure = command.execute(in: run, parent: parent)
            var report = ByteWriter()
            report.write(failure.details)
            _ = write(start[1], report.bytes, report.count)
            _exit(127)
        }
        for fd in [start[1], output[1]] + (result < 0 ? [start[0], output[0]] + killSwitch : [])
        where fd >= 0 {
            close(fd)
        }
        self.processID = try System.check(result, "start a process")
        self.task = task
        self.startPipe = start[0]
        self.output = task == nil ? nil : output[0]
        self.hasOwnGroup = !run.sharesProcessGroup
        self.killSwitch = killSwitch
        guard self.hasOwnGroup else { return }
        setpgid(result, result)
        for fd in killSwitch { holdfast_kill_switch_arm(fd, result) }
    }

    /// Closes `startPipe`, and returns why the command was not executed, or `nil` if it was.
    func takeStartFailure() -> RunStepFailure? {
        guard let pipe = self.startPipe else { return nil }
        var report = ByteReader(System.read(pipe, upTo: 4096) ?? [])
        close(pipe)
        self.startPipe = nil
        return (try? report.runDetails()).map {
            RunStepFailure($0.message ?? "", lastLine: $0.lastLine, cause: $0.launchFailure)
        }
    }

    /// Signals the child's process group.
    ///
    /// The child must not have been reaped.
    func signal(_ number: Int32) {
        kill(self.hasOwnGroup ? -self.processID : self.processID, number)
    }

    /// Stops a probe's process, and kills all below it, in whichever process group they are.
    ///
    /// A stopped process reaps no child, so no PID is reused in the meantime.
    func killDescendants() {
        func state(of processID: Int32) -> UInt8 {
            RunOwnershipCheck.process(processID).map { UInt8(clamping: $0.state) }
                ?? UInt8(ascii: "Z")
        }
        kill(self.processID, SIGSTOP)
        for _ in 0..<200 {
            let isStopped = "TtZ".utf8.contains(state(of: self.processID))
            let live = RunOwnershipCheck.children(of: self.processID).filter {
                state(of: $0) != UInt8(ascii: "Z")
            }
            if isStopped, live.isEmpty { return }
            for child in live where isStopped { kill(child, SIGKILL) }
            usleep(1000)
        }
    }

    /// Closes the kill switch, which kills what is left of the process group unless it is spared.
    func release(sparingGroup: Bool) {
        for fd in self.killSwitch where sparingGroup { holdfast_kill_switch_arm(fd, 0) }
        for fd in self.killSwitch { close(fd) }
        self.killSwitch = []
    }
}
