import CHoldfastLinux
import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastRunCore

/// The entry point of `holdfast-run`, which the guard starts for each launch that has a plan.
package enum RunnerProgram {
    package static func run() -> Never {
        guard holdfast_memfd_size(RunnerRequest.launchDescriptor) > 0 else { Self.explainUsage() }
        holdfast_run_block_signals(true)
        _ = holdfast_run_forbid_tracing()
        _ = fcntl(RunnerRequest.channelDescriptor, F_SETFD, FD_CLOEXEC)
        // This must precede any call that could reuse the number of a closed descriptor.
        let hasCgroup = fcntl(RunnerRequest.cgroupDescriptor, F_SETFD, FD_CLOEXEC) == 0
        do throws(RunStepFailure) {
            let (spec, plan) = try Self.readLaunch()
            let run = try PreparedRun(
                spec, plan, cgroup: hasCgroup ? RunnerRequest.cgroupDescriptor : nil,
                sharesProcessGroup: Self.hasArgument("--shared-group", at: 2))
            try Runner(run).supervise()
        } catch {
            JobLogPipeWriter.write("cannot start the job: \(error.fullText)")
            Self.send(.failed(.setupFailed, error.details))
            _exit(127)
        }
    }

    /// Sends a report to the guard, and waits if the guard has not read the earlier ones.
    static func send(_ report: RunnerReport) {
        let bytes = report.bytes
        _ = Glibc.send(RunnerRequest.channelDescriptor, bytes, bytes.count, Int32(MSG_NOSIGNAL))
    }

    private static func readLaunch() throws(RunStepFailure) -> (LaunchSpec, RunnerPlan) {
        let fd = RunnerRequest.launchDescriptor
        defer { close(fd) }
        var bytes = [UInt8](repeating: 0, count: Int(holdfast_memfd_size(fd)))
        guard pread(fd, &bytes, bytes.count, 0) == bytes.count,
            case .launch(let spec)? = try? GuardFrame.decodeRequest(bytes),
            let plan = try? RunnerPlan(bytes: spec.plan)
        else {
            throw RunStepFailure(
                "holdfast-run cannot read its plan; install the same version of holdfastd, "
                    + "holdfast-guard and holdfast-run")
        }
        return (spec, plan)
    }

    static func hasArgument(_ text: String, at index: Int) -> Bool {
        guard index < CommandLine.argc, let argument = CommandLine.unsafeArgv[index] else {
            return false
        }
        return strcmp(argument, text) == 0
    }

    private static func explainUsage() -> Never {
        if Self.hasArgument("--version", at: 1) {
            puts("holdfast-run \(Version.text)")
            exit(0)
        }
        let text =
            "holdfast-run prepares and supervises one run of a job. Only holdfast-guard starts it.\n"
            + "To run a command in the cluster, use 'holdfast run'.\n"
        let wantsHelp = Self.hasArgument("--help", at: 1)
        _ = write(wantsHelp ? 1 : 2, text, text.utf8.count)
        _exit(wantsHelp ? 0 : 64)
    }
}
