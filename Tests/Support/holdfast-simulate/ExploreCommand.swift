import ArgumentParser
import Glibc
import HoldfastModelChecking

/// A group of finite models that `holdfast-simulate explore` can check.
enum ModelGroup: String, ExpressibleByArgument, CaseIterable {
    case registers
    case successions
    case sessions
    case claims
    case sequences
    case outages
    case durations
    case all
}

/// The `explore` command, which checks finite models exhaustively and prints the results.
struct ExploreCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "explore", abstract: "Model-check the protocol's state machines exhaustively.",
        discussion: """
            Explores every interleaving of small finite models that contain the production code. \
            The search is breadth-first, so a counterexample has minimal length. The number of \
            states and the search depth are printed for each model.

            Examples:
              holdfast-simulate explore sessions
              holdfast-simulate explore all --deep

            Exit status: 0 if all invariants held, 1 if an invariant was violated, 2 if no \
            violation was found but a model exceeded the state limit, 64 for a usage error.
            """)

    /// The maximum number of states per model, which take about 2 GB.
    ///
    /// The table would double in size beyond this.
    private static let stateLimit = 33_000_000

    @Argument(help: "The group of models to check.")
    var group: ModelGroup = .all

    @Flag(name: .customLong("deep"), help: "Check larger models. Needs more time and memory.")
    var isDeep = false

    /// The result of checking a model, ordered by severity.
    ///
    /// The most severe result determines the exit status.
    private enum Status: Int, Comparable {
        case passed, incomplete, violated

        static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    }

    func run() throws {
        switch self.checkAll() {
        case .passed: return
        case .incomplete: throw ExitCode(2)
        case .violated: throw ExitCode.failure
        }
    }

    private func checkAll() -> Status {
        var status = Status.passed
        if self.includes(.registers) {
            typealias Bounds = PaxosModel.Bounds
            for (name, bounds) in self.isDeep ? Bounds.deep : Bounds.thorough {
                status = max(status, self.check("registers: \(name)", PaxosModel(bounds)))
            }
        }
        if self.includes(.successions) {
            typealias Bounds = ReconfigurationModel.Bounds
            for (name, bounds) in self.isDeep ? Bounds.deep : Bounds.thorough {
                status = max(
                    status, self.check("successions: \(name)", ReconfigurationModel(bounds)))
            }
        }
        if self.includes(.sessions) {
            typealias Bounds = SessionModel.Bounds
            for (name, bounds) in self.isDeep ? Bounds.deep : Bounds.thorough {
                status = max(status, self.check("sessions: \(name)", SessionModel(bounds)))
            }
        }
        if self.includes(.claims) {
            typealias Bounds = ClaimModel.Bounds
            for (name, bounds) in self.isDeep ? Bounds.deep : Bounds.thorough {
                status = max(status, self.check("claims: \(name)", ClaimModel(bounds)))
            }
        }
        if self.includes(.sequences) {
            status = max(status, self.check("sequences: one split", SequenceModel.split))
        }
        if self.includes(.outages) {
            for (name, bounds) in self.isDeep
                ? OutageModel.Bounds.deep : OutageModel.Bounds.thorough
            {
                status = max(status, self.check("outages: \(name)", OutageModel(bounds)))
            }
        }
        if self.includes(.durations) {
            for (name, bounds) in LeaseDurationModel.Bounds.thorough {
                status = max(status, self.check("durations: \(name)", LeaseDurationModel(bounds)))
            }
        }
        return status
    }

    private func includes(_ group: ModelGroup) -> Bool {
        self.group == group || self.group == .all
    }

    private func check<Model: FiniteModel>(_ name: String, _ model: Model) -> Status {
        let clock = ContinuousClock()
        let start = clock.now
        let cpuStart = Self.cpuTime
        var checker = ModelChecker(model)
        let result = checker.search(stateLimit: Self.stateLimit)
        print(name)
        print("  \(result.states) states, \(result.transitions) transitions, depth \(result.depth)")
        print(
            "  \(Self.roundedSeconds(start.duration(to: clock.now))) s, "
                + "\(Self.roundedSeconds(Self.cpuTime - cpuStart)) s of CPU time")
        if let violation = result.violation {
            print("  VIOLATED: \(violation.message)")
            for (index, line) in violation.trace.enumerated() { print("  \(index + 1). \(line)") }
        } else if !result.isComplete {
            print("  NOT EXHAUSTIVE: stopped at \(Self.stateLimit) states")
        }
        fflush(nil)
        return result.violation != nil ? .violated : result.isComplete ? .passed : .incomplete
    }

    private static func roundedSeconds(_ duration: Duration) -> Double {
        (duration / .milliseconds(100)).rounded() / 10
    }

    private static var cpuTime: Duration {
        var time = timespec()
        clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time)
        return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
    }
}
