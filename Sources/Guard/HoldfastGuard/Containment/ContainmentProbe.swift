import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Tests a containment strategy by launching, freezing, thawing and killing a test process (G9).
///
/// The probe also warms up the code that enforces deadlines. That code and its stack are then
/// resident when the host runs out of memory (G1).
package struct ContainmentProbe {
    package struct Latencies: Equatable, Sendable {
        package var launch: Duration
        package var freeze: Duration
        package var kill: Duration

        package init(launch: Duration, freeze: Duration, kill: Duration) {
            self.launch = launch
            self.freeze = freeze
            self.kill = kill
        }
    }

    /// The `argv[0]` that makes the guard's executable act as the test process, which only sleeps.
    static let probeName = "holdfast-guard-probe"
    /// How long the test process sleeps.
    ///
    /// This is longer than any step of the probe may take.
    static let probeSeconds: UInt32 = 30
    private let stepTimeout: Duration
    private let strategy: any ContainmentStrategy
    private let launcher: ChildLauncher

    init(
        _ strategy: any ContainmentStrategy, _ launcher: ChildLauncher,
        stepTimeout: Duration = .seconds(5)
    ) {
        self.strategy = strategy
        self.launcher = launcher
        self.stepTimeout = stepTimeout
    }

    /// Returns the requested containment strategy, or else the strongest one that works on this
    /// host.
    ///
    /// - Parameters:
    ///   - requested: The class to use, or `nil` for the strongest one that works.
    ///   - tag: The tag of this guard.
    ///   - previousTag: The tag of the previous guard, whose runs are killed.
    ///   - launcher: Starts the test process.
    /// - Returns: A strategy with which a test process was launched, frozen, thawed and killed, and
    ///   the text of `GuardHello.cgroupFailure`.
    /// - Throws: `GuardStartupError` if the requested class, or the last class tried, does not
    ///   work.
    static func choose(
        _ requested: Containment?, _ tag: RunEnvironmentTag, after previousTag: RunEnvironmentTag,
        _ launcher: ChildLauncher
    ) throws(GuardStartupError) -> (strategy: any ContainmentStrategy, cgroupFailure: String?) {
        var cgroupFailure = "the guard has the option --contain; remove it to use cgroups"
        let candidates = requested.map { only in [only] } ?? Containment.allCases
        var lastFailure = GuardStartupError(
            "cannot contain job processes", why: "no containment method was tried", next: "",
            .system)
        for candidate in candidates {
            do throws(GuardStartupError) {
                let strategy: any ContainmentStrategy =
                    candidate == .cgroup
                    ? try CgroupContainment(tag, after: previousTag)
                    : try ProcScanContainment(candidate, tag, after: previousTag)
                do throws(GuardStartupError) {
                    _ = try ContainmentProbe(strategy, launcher).run()
                } catch {
                    // Dropping the strategy unlocks its cgroup. The next guard with this name would
                    // then kill every process that is still in it.
                    strategy.tearDown()
                    throw error
                }
                return (strategy, candidate == .cgroup ? nil : RunDetails.truncated(cgroupFailure))
            } catch {
                // Do not fall back to another class if another guard owns the cgroup.
                if error.exitStatus == .temporary { throw error }
                lastFailure = error
                if candidate == .cgroup { cgroupFailure = "\(error.why); \(error.next)" }
                guard requested == nil else { throw error }
                GuardLog.write(
                    "containment method is unavailable",
                    ["containment": candidate.description, "cause": error.why])
            }
        }
        throw lastFailure
    }

    func run() throws(GuardStartupError) -> Latencies {
        let start = Clocks.read()
        let child: SupervisedProcessTree
        do {
            child = try self.launch()
        } catch {
            throw Self.failure(error)
        }
        let launched = Clocks.read()
        self.strategy.setFrozen(child, true)
        let isFrozen = self.wait(child) { state in state.contains(.frozen) }
        let frozen = Clocks.read()
        self.strategy.setFrozen(child, false)
        let isThawed = self.wait(child) { state in !state.contains(.frozen) }
        let thawed = Clocks.read()
        self.strategy.kill(child)
        // Reap the child first. Without a cgroup, a zombie stays visible until it is reaped.
        _ = ChildReaper.waitAndReap(child.pidfd)
        let isEmpty = self.wait(child) { state in !state.contains(.populated) }
        self.strategy.release(child.cgroup, processID: child.processID)
        guard isFrozen, isThawed, isEmpty else {
            let failed = !isFrozen ? "frozen" : !isThawed ? "thawed" : "killed"
            throw GuardStartupError(
                "cannot contain job processes", why: "a test process was not \(failed) in time",
                next: "use --contain subreaper or group", .system)
        }
        return Latencies(
            launch: launched.holderElapsed(since: start),
            freeze: frozen.holderElapsed(since: launched),
            kill: Clocks.read().holderElapsed(since: thawed))
    }

    private static func failure(_ failure: ChildLauncher.Failure) -> GuardStartupError {
        let reason =
            switch failure {
            case .step(let step, let errorNumber):
                "a test process could not \(step): \(SystemCallFailure.text(of: errorNumber))"
            case .deadlinePassed: "a test process did not start in time"
            case .killedAtClone: "a test process was killed as it started"
            }
        var next = "check the resource limits of the guard's user"
        // EPERM and ENOSYS.
        if case .step(_, let number) = failure, number == 1 || number == 38 {
            next = MissingKernelFeature.advice
        }
        return GuardStartupError("cannot start job processes", why: reason, next: next, .system)
    }

    private func launch() throws(ChildLauncher.Failure) -> SupervisedProcessTree {
        let spec = Self.testProcessSpec
        let pipe: (reading: OwnedDescriptor, writing: OwnedDescriptor)
        do {
            pipe = try LogPipe.make()
        } catch {
            throw .step(.pipe, errorNumber: error.errorNumber)
        }
        for attempt in 0... {
            let cgroup: ChildCgroup
            let placement: ChildLauncher.CgroupPlacement
            do {
                cgroup = try self.strategy.makeCgroup("probe.0.\(attempt)", launchNumber: 0)
                placement = try self.strategy.placement(cgroup)
            } catch {
                throw .step(.containment, errorNumber: error.errorNumber)
            }
            do {
                let launched = try self.launcher.launch(
                    spec, in: placement, output: pipe.writing,
                    extraEnvironment: self.strategy.environmentTag(cgroup),
                    before: Clocks.read().advanced(by: self.stepTimeout))
                let child = SupervisedProcessTree(
                    name: spec.name, generation: 0, cgroup: cgroup, processID: launched.processID,
                    pidfd: launched.pidfd, stopSignal: spec.stopSignal)
                self.strategy.register(child)
                return child
            } catch {
                self.strategy.release(cgroup, processID: 0)
                guard error == .killedAtClone, self.strategy.enablePlacementFallback() else {
                    throw error
                }
            }
        }
        throw .killedAtClone
    }

    private static var testProcessSpec: LaunchSpec {
        LaunchSpec(
            name: RunID(key: "probe", token: 0), epoch: 0, executable: "/proc/self/exe",
            arguments: [Self.probeName], environment: [], directory: "/",
            userID: CurrentProcess.userID, groupID: CurrentProcess.groupID, supplementaryGroups: [],
            stopSignal: 15, stopGrace: .zero, onDeadline: .kill, freezeLimit: nil)
    }

    private func wait(_ child: SupervisedProcessTree, _ condition: (Cgroup.State) -> Bool) -> Bool {
        let start = Clocks.read()
        while Clocks.read().holderElapsed(since: start) < self.stepTimeout {
            self.strategy.invalidateScan()
            self.strategy.continueScan()
            if let state = self.strategy.state(child), condition(state) { return true }
            CurrentProcess.sleep(milliseconds: 1)
        }
        return false
    }
}
