import CHoldfastLinux
import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastGuardCore
package import HoldfastRunCore

/// The entry point of `holdfast-run --rehearse`, which tries launches without executing or changing anything (G34).
///
/// Standard input is the frame of a `Rehearsal`, and standard output gets a `RehearsalVerdict` for each launch.
package enum RehearsalProgram {
    /// Returns what this host lacks for the arguments of `holdfast-run container`, besides the volumes that it may skip.
    package typealias ContainerCheck = (_ arguments: [String], _ skipsVolume: (String) -> Bool) ->
        RunStepFailure?

    /// Rehearses and exits, if the command line asks for that.
    package static func runIfRequested(checkingContainersWith check: ContainerCheck) {
        guard RunnerProgram.hasArgument(Rehearsal.runnerOption, at: 1) else { return }
        JobCredentials.tie(to: getppid())
        _ = holdfast_run_forbid_tracing()
        // The steps write notes for the job's log.
        dup2(open("/dev/null", O_WRONLY), 2)
        _ = chdir("/")
        lseek(0, 0, SEEK_SET)
        guard let frame = System.readAll(0, limit: Limits.guardFrameBytes),
            case .rehearse(let rehearsal)? = try? GuardFrame.decodeRequest(frame)
        else { _exit(65) }
        let parent = getpid()
        for launch in rehearsal.launches {
            // A switch of user is permanent.
            let child = holdfast_run_fork()
            guard child != 0 else { Self.rehearse(launch, parent: parent, check) }
            if child > 0 { waitpid(child, nil, 0) }
        }
        _exit(0)
    }

    private static func rehearse(_ spec: LaunchSpec, parent: Int32, _ check: ContainerCheck)
        -> Never
    {
        JobCredentials.tie(to: parent)
        guard let plan = try? RehearsalPlan(bytes: spec.plan) else { _exit(65) }
        let findings: [RehearsalVerdict.Finding]
        do throws(RunStepFailure) {
            var run = RehearsedRun(try PreparedRun(unprepared: spec, plan.run), parent: parent)
            findings = try run.rehearse(plan.programs, checkingContainerWith: check)
        } catch {
            findings = [.init(.credentials, 0, error)]
        }
        let bytes = RehearsalVerdict(token: spec.name.token, findings: findings).bytes
        _ = write(1, bytes, bytes.count)
        _exit(0)
    }
}
