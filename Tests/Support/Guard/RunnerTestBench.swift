import Foundation
package import HoldfastCore
package import HoldfastGuardCore
package import HoldfastRunCore

/// Launches jobs through a real guard and the real `holdfast-run`.
package struct RunnerTestBench {
    /// The user ID of `nobody`, as whom the jobs run by default.
    package static let user: UInt32 = 65534

    package let harness: GuardHarness
    package let agent: FakeAgent
    /// A directory that belongs to the jobs' user, and is their working directory.
    package let work: String

    package init(_ harness: GuardHarness, _ agent: FakeAgent) throws {
        self.harness = harness
        self.agent = agent
        self.work = harness.directory + "/work"
        try FileManager.default.createDirectory(
            atPath: self.work, withIntermediateDirectories: true)
        chown(self.work, Self.user, Self.user)
        try agent.startSession()
    }

    /// Launches a shell script with a plan, on a host that allows root unless `configure` says not.
    package func launch(
        _ key: String, _ script: String,
        _ configure: (inout RunnerPlan, inout LaunchSpec) -> Void = { _, _ in }
    ) throws -> RunID {
        var spec = LaunchSpecs.shell(key, script, grace: .seconds(10), user: Self.user)
        var plan = RunnerPlan(RunPlan(), defaultTimeout: .seconds(15))
        (spec.directory, spec.allowsRoot) = (self.work, true)
        (plan.userName, plan.defaultVariableCount) = ("nobody", 1)
        configure(&plan, &spec)
        spec.plan = plan.bytes
        try self.agent.send(.launch(spec))
        return spec.name
    }

    /// Waits for a status in which the run is ready and that `isWanted` accepts.
    @discardableResult
    package func ready(
        _ name: RunID, where isWanted: (RunStatus) -> Bool = { _ in true }
    ) throws -> RunStatus {
        try self.agent.find { report in
            guard case .status(name, let status) = report, status.isReady, isWanted(status) else {
                return nil
            }
            return status
        }
    }

    /// Waits for a run to end, and returns "CAUSE: MESSAGE".
    package func outcome(_ name: RunID) throws -> String {
        let exit = try self.agent.waitForExit(of: name)
        return "\(exit.cause): \(exit.details.message ?? "\(exit.status)")"
    }

    /// Creates a file that belongs to the current user.
    package func write(_ text: String, to path: String, mode: UInt32 = 0o644) throws {
        try Data(text.utf8).write(to: URL(filePath: path))
        chmod(path, mode)
    }
}

extension GuardSuite {
    /// Runs `body` with a guard whose session has started.
    package func withRunner(
        _ containment: Containment? = nil, through prefix: [String] = [],
        _ body: (RunnerTestBench) throws -> Void
    ) throws {
        try self.withGuard(containment, ["--users", "any"], through: prefix) {
            try body(try RunnerTestBench($0, $1))
        }
    }
}
