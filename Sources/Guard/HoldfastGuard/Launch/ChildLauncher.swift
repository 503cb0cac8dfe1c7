import CHoldfastLinux
import Glibc
package import HoldfastCore
package import HoldfastGuardCore
package import HoldfastLinux

/// Starts child processes with clone3(2).
///
/// The calling thread must outlive all of them.
///
/// The caller does not wait for a child (G12). The steps that the child performs before its exec
/// are in launch.c.
package final class ChildLauncher {
    package struct LaunchedChild: Sendable {
        package let processID: Int32
        /// The child's pidfd, which becomes readable when the child exits.
        package let pidfd: OwnedDescriptor
        /// The socket to pass to `progress(of:)`.
        ///
        /// It hangs up when the child executes its command or exits.
        package let reportSocket: OwnedDescriptor
    }

    /// The progress of a child toward executing its command.
    package enum Progress: Equatable, Sendable {
        /// The child has not reached its exec.
        ///
        /// The given failure applies if it is killed now.
        case preparing(Failure)
        /// A step has failed, and the child is exiting.
        case failed(Failure)
        /// The child has called execve(2), which has not failed so far.
        case executing
    }

    package enum Failure: Error, Equatable, Sendable {
        case step(LaunchStep, errorNumber: Int32)
        /// The deadline passed before the exec (G5), or may have passed while the virtual machine
        /// was paused (S8).
        case deadlinePassed
        /// The child was killed before its first step.
        ///
        /// Some kernels do that because they compare the kill counters of cgroups incorrectly.
        case killedAtClone
    }

    /// How a new child is placed in a cgroup.
    package enum CgroupPlacement {
        case inherited
        case cloneInto(Cgroup)
        /// The child moves itself as its first step, by writing to the given `cgroup.procs` file.
        case selfMove(OwnedDescriptor)
    }

    /// The runner that a child executes in place of the job's command (G19).
    package struct Runner {
        package let path: String
        package let arguments: [String]
        /// The runner's end of its connection to the guard.
        package let channel: OwnedDescriptor
        /// A sealed memfd that contains the frame of the launch.
        package let launch: OwnedDescriptor
        package let cgroup: Cgroup?

        package init(
            path: String, arguments: [String], channel: OwnedDescriptor, launch: OwnedDescriptor,
            cgroup: Cgroup?
        ) {
            self.path = path
            self.arguments = arguments
            self.channel = channel
            self.launch = launch
            self.cgroup = cgroup
        }
    }

    /// The helper that judges the programs of a child (G32).
    package struct ExecFilter {
        let socket: UnixSeqpacketSocket
        /// The packet with which the child hands over its listener.
        let request: [UInt8]
    }

    private let devNull: OwnedDescriptor
    private let openFileLimits: CurrentProcess.OpenFileLimits

    /// Creates a launcher.
    ///
    /// - Parameter openFileLimits: The open-file limits to apply to children.
    /// - Throws: `SystemCallFailure` if /dev/null cannot be opened.
    package init(openFileLimits: CurrentProcess.OpenFileLimits) throws(SystemCallFailure) {
        let null = open("/dev/null", O_RDONLY | O_CLOEXEC)
        guard null >= 0 else { throw SystemCallFailure(call: "open", errorNumber: errno) }
        self.devNull = OwnedDescriptor(null)
        self.openFileLimits = openFileLimits
    }

    /// Starts a child and waits until it executes its command or the deadline passes.
    ///
    /// This method blocks, so use it only with a command and a directory that no user controls. The
    /// parameters are those of `start`.
    ///
    /// - Returns: The running child, which the caller must reap.
    /// - Throws: `Failure` if the command was not executed. No child then remains to be reaped.
    package func launch(
        _ spec: LaunchSpec, in placement: CgroupPlacement, output: OwnedDescriptor,
        extraEnvironment: String? = nil, before deadline: ClockReading,
        watching clock: VMPauseAndCloneDetector? = nil
    ) throws(Failure) -> LaunchedChild {
        let child = try self.start(
            spec, in: placement, output: output, extraEnvironment: extraEnvironment,
            before: deadline, watching: clock)
        let milliseconds =
            max(0, deadline.bootNanoseconds - Clocks.read().bootNanoseconds) / 1_000_000 + 1000
        holdfast_launch_await(child.reportSocket.rawValue ?? -1, Int32(clamping: milliseconds))
        switch Self.progress(of: child.reportSocket) {
        case .executing: return child
        case .preparing(let failure), .failed(let failure):
            ChildReaper.signal(child.pidfd, SIGKILL)
            _ = ChildReaper.waitAndReap(child.pidfd)
            throw failure
        }
    }

    /// Forks a child and returns without waiting for its exec.
    ///
    /// - Parameters:
    ///   - spec: The process to start. Its name and epoch are ignored.
    ///   - placement: How the child is placed in a cgroup.
    ///   - output: The child's standard output and standard error. The caller keeps ownership.
    ///   - extraEnvironment: An additional environment entry.
    ///   - runner: The runner to execute. Its environment is only `extraEnvironment`.
    ///   - filter: The helper for the child's programs, or `nil` if it may start any.
    ///   - rlimitTag: The child's `RunEnvironmentTag.rlimitValue`, or 0 for none.
    ///   - timerSlack: The child's timer slack in nanoseconds, or 0 to inherit it.
    ///   - deadline: The time from which the child must not execute its command.
    ///   - clock: The child does not execute its command if this clock was disrupted since its last
    ///     reading.
    /// - Returns: The child, which the caller must reap whether or not it executes its command.
    /// - Throws: `Failure` if the child cannot be forked.
    package func start(
        _ spec: LaunchSpec, in placement: CgroupPlacement, output: OwnedDescriptor,
        extraEnvironment: String? = nil, runner: Runner? = nil, filter: ExecFilter? = nil,
        rlimitTag: UInt64 = 0,
        timerSlack: UInt64 = 0,
        before deadline: ClockReading, watching clock: VMPauseAndCloneDetector? = nil
    ) throws(Failure) -> LaunchedChild {
        var plan = self.plan(spec, in: placement, before: deadline)
        plan.rlimit_tag = rlimitTag
        plan.timer_slack = timerSlack
        plan.vmclock = clock?.page
        if let seen = clock?.last {
            plan.vmclock_seen = holdfast_vmclock(
                marker: seen.disruptionMarker, generation: seen.generation ?? 0,
                has_generation: seen.generation != nil)
        }
        plan.output = output.rawValue ?? -1
        let attributes = spec.attributes.sorted { $0.key < $1.key }
            .map { holdfast_attribute(number: $0.key, value: $0.value) }
        let environment = (extraEnvironment.map { entry in [entry] } ?? []) + spec.environment
        let input = spec.stdinEntryIndex.map(Int.init).flatMap { entry in
            entry < spec.environment.count ? entry + (extraEnvironment == nil ? 0 : 1) : nil
        }
        plan.input_entry = Int32(input ?? -1)
        let directories = CStringArray(spec.programRules.directories)
        let shells = CStringArray(spec.programRules.shells)
        defer { withExtendedLifetime((directories, shells)) {} }
        plan.allowed_directories = directories.base
        plan.forbidden_programs = shells.base
        let daemonSockets = CStringArray(Self.daemonSockets(for: spec))
        defer { withExtendedLifetime(daemonSockets) {} }
        plan.daemon_sockets = daemonSockets.base
        let request = UnsafeMutableRawBufferPointer.allocate(
            byteCount: filter?.request.count ?? 0, alignment: 1)
        defer { request.deallocate() }
        request.copyBytes(from: filter?.request ?? [])
        plan.exec_helper = filter?.socket.fileDescriptor ?? -1
        plan.exec_request = UnsafeRawPointer(request.baseAddress)
        plan.exec_request_size = request.count
        let runnerTexts = runner.map { runner in
            (
                path: CStringArray([runner.path]),
                arguments: CStringArray(runner.arguments),
                environment: CStringArray(extraEnvironment.map { [$0] } ?? [])
            )
        }
        defer { withExtendedLifetime((runner, runnerTexts)) {} }
        plan.runner = UnsafePointer(runnerTexts?.path.base?.pointee)
        plan.runner_arguments = runnerTexts?.arguments.base
        plan.runner_environment = runnerTexts?.environment.base
        plan.runner_descriptors = (
            runner?.channel.rawValue ?? -1, runner?.launch.rawValue ?? -1,
            runner?.cgroup?.directory ?? -1
        )
        let result = Self.withCStringVector(spec.arguments) { arguments in
            Self.withCStringVector(environment) { environment in
                spec.executable.withCString { executable in
                    spec.directory.withCString { directory in
                        spec.supplementaryGroups.withUnsafeBufferPointer { groups in
                            attributes.withUnsafeBufferPointer { attributes in
                                plan.executable = executable
                                plan.directory = directory
                                plan.arguments = arguments
                                plan.environment = environment
                                plan.groups = groups.baseAddress
                                plan.group_count = UInt32(groups.count)
                                plan.attributes = attributes.baseAddress
                                plan.attribute_count = UInt32(attributes.count)
                                return holdfast_launch(&plan)
                            }
                        }
                    }
                }
            }
        }
        guard result >= 0 else { throw .step(.clone, errorNumber: -result) }
        return LaunchedChild(
            processID: plan.process, pidfd: OwnedDescriptor(plan.pidfd),
            reportSocket: OwnedDescriptor(plan.report))
    }

    /// Returns the sockets for which a run is filtered at any price, or not started (G32).
    ///
    /// Every user may use the system bus, and an unprivileged guard's filter also disables the setgid
    /// programs that send mail.
    private static func daemonSockets(for spec: LaunchSpec) -> [String] {
        guard spec.daemonAccess != .allowed else { return [] }
        let paths = DaemonSocket.containerPaths(of: spec.userID)
        if CurrentProcess.userID == 0 { return paths + DaemonSocket.systemdPaths }
        return spec.daemonAccess == .refused ? paths : []
    }

    private func plan(
        _ spec: LaunchSpec, in placement: CgroupPlacement, before deadline: ClockReading
    ) -> holdfast_launch {
        var plan = holdfast_launch()
        plan.user = spec.userID
        plan.group = spec.groupID
        plan.needs_root_control = spec.userID == 0 && spec.executable != "/proc/self/exe"
        plan.same_identity =
            spec.userID == CurrentProcess.userID && spec.groupID == CurrentProcess.groupID
        plan.input = self.devNull.rawValue ?? -1
        plan.cgroup = -1
        plan.cgroup_procs = -1
        switch placement {
        case .inherited: break
        case .cloneInto(let group): plan.cgroup = group.directory
        case .selfMove(let processes): plan.cgroup_procs = processes.rawValue ?? -1
        }
        plan.open_files_soft = self.openFileLimits.soft
        plan.open_files_hard = self.openFileLimits.hard
        plan.deadline_boot = deadline.bootNanoseconds
        plan.deadline_raw = deadline.rawNanoseconds
        return plan
    }

    /// Returns the child's latest progress report.
    ///
    /// It does not block or consume the report.
    package static func progress(of report: OwnedDescriptor) -> Progress {
        let latest = holdfast_launch_progress(report.rawValue ?? -1)
        if latest.state == HOLDFAST_LAUNCH_EXECUTING { return .executing }
        let step = LaunchStep(rawValue: UInt8(truncatingIfNeeded: latest.step)) ?? .clone
        let failure: Failure =
            switch latest.step {
            case 0: .killedAtClone
            case Int32(HOLDFAST_STEP_DEADLINE.rawValue): .deadlinePassed
            default: .step(step, errorNumber: latest.error)
            }
        return latest.state == HOLDFAST_LAUNCH_FAILED ? .failed(failure) : .preparing(failure)
    }

    /// Returns whether a child that has reached its exec has handed its listener to the helper.
    static func isFiltered(_ report: OwnedDescriptor) -> Bool {
        holdfast_launch_progress(report.rawValue ?? -1).is_filtered
    }

    /// Calls `body` with the strings as a null-terminated array of C strings, as execve(2) expects.
    private static func withCStringVector<R>(
        _ strings: [String], _ body: (UnsafePointer<UnsafeMutablePointer<CChar>?>) -> R
    ) -> R {
        var block: [CChar] = []
        var offsets: [Int] = []
        for text in strings {
            offsets.append(block.count)
            block += text.utf8CString
        }
        return block.withUnsafeMutableBufferPointer { block in
            var pointers: [UnsafeMutablePointer<CChar>?] = offsets.map { offset in
                block.baseAddress?.advanced(by: offset)
            }
            pointers.append(nil)
            return pointers.withUnsafeBufferPointer { buffer in
                // `pointers` is not empty, so its base address is not `nil`.
                body(buffer.baseAddress!)
            }
        }
    }
}
