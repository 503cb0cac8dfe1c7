import Glibc
package import HoldfastCore
package import HoldfastGuardCore
import HoldfastLinux
import Testing

/// A suite whose tests start a real guard.
///
/// The extension provides their shared helpers.
package protocol GuardSuite {}

extension GuardSuite {
    /// The ways of holding trees that this user has here.
    package static var classes: [Containment] {
        GuardHarness.canWriteGroups ? Containment.allCases : [.subreaper, .group]
    }

    /// A script that ignores SIGTERM, prints "on", and then prints a line every 5 ms.
    package static var ticker: String {
        "trap '' TERM; echo on; while :; do sleep 0.005; echo t; done"
    }

    /// Runs `body` with a guard and a connected agent, and cleans up whatever happens.
    package func withGuard(
        _ containment: Containment? = nil, _ arguments: [String] = [],
        through prefix: [String] = [], _ body: (GuardHarness, Agent) throws -> Void
    ) throws {
        let contain = containment.map { one in ["--contain", one.description] } ?? []
        let harness = try GuardHarness(contain + arguments, through: prefix)
        defer { harness.end() }
        do {
            let agent = try harness.connect()
            defer { agent.close() }
            try body(harness, agent)
        } catch {
            Issue.record("\(error)\n\(harness.log)")
        }
    }

    /// Launches what says "on" once it has begun, under a long lease, then shortens that: what
    /// follows does not depend on how long the beginning took.
    package static func launch(
        _ order: LaunchOrder, by agent: Agent, hard: Duration,
        wakeUpDelay: Duration = .seconds(10)
    ) throws -> (processID: Int32, start: Moment) {
        try agent.begin(wakeUpDelay: wakeUpDelay)
        try agent.send(.launch(order))
        let processID = try agent.processID(of: order.name)
        _ = try agent.output(of: order.name, until: "on")
        let start = Clocks.read()
        try agent.renew(sequence: 2, hard: hard)
        return (processID, start)
    }

    /// Discards the pending output of a run, and returns its size in bytes.
    package static func drain(_ agent: Agent, _ name: RunName) -> Int {
        var total = 0
        var buffer = [UInt8](repeating: 0, count: 65536)
        while let number = agent.pipe(of: name) {
            let count = read(number, &buffer, buffer.count)
            guard count > 0 else { break }
            total += count
        }
        return total
    }
}
