import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import HoldfastRunCore
import TestSupport
import Testing

/// Compares a trace of the guard's thread with the tables in system-calls.md (G12).
@Suite(
    "Guard system calls", .serialized,
    .enabled(if: Privileges.canChangeUser && access("/usr/bin/strace", X_OK) == 0, "needs strace"))
struct SystemCallTests: GuardSuite {
    /// Returns the names in the first column of the table under `heading` in system-calls.md.
    private static func documented(under heading: String) throws -> Set<String> {
        let root = #filePath.components(separatedBy: "Tests/ReleaseGate/")[0]
        let path = root + "Sources/Documentation/internals/system-calls.md"
        let page = try String(contentsOfFile: path, encoding: .utf8)
        let section = try #require(
            page.components(separatedBy: "\n## ").first { $0.hasPrefix(heading + "\n") })
        return Set(
            section.split(separator: "\n").filter { $0.hasPrefix("| `") }.flatMap { row in
                row.split(separator: "|")[0].matches(of: /`([^`]+)`/).map { String($0.1) }
            })
    }

    /// Sends the guard's usual requests, kills its sentinel, and lets a deadline pass.
    private static func exercise(_ harness: GuardHarness) throws {
        let agent = try harness.connect()
        defer { agent.close() }
        // Each call waits for the tracer, which lacks the guard's priority. A freeze without cgroups
        // scans all processes, and the kernel timer kills a guard that is late with it (G4).
        try agent.startSession(wakeUpDelay: .seconds(30))
        var missing = LaunchSpecs.shell("missing", "")
        missing.executable = "/nonexistent"
        let daemon = LaunchSpecs.shell("daemon", "(setsid sleep 100 &); sleep 0.05")
        let service = LaunchSpecs.shell("service", Self.tickerScript)
        var (kept, plan) = (LaunchSpecs.shell("kept", Self.tickerScript), RunPlan())
        plan.stopCommand = ["/bin/true"]
        kept.plan = RunnerPlan(plan).bytes
        for spec in [missing, daemon, service, kept] { try agent.send(.launch(spec)) }
        _ = try agent.output(of: kept.name, until: "on")
        #expect(try agent.control(kept.name, .signal(SIGCONT)) == .done)
        _ = try agent.waitForExit(of: daemon.name)
        try agent.send(.acknowledge(daemon.name))
        let holders = try ProcessAttachmentMode.allCases.map { _ in try LockHolderProcess.start() }
        defer { for holder in holders { holder.tearDown() } }
        for (holder, hold) in zip(holders, ProcessAttachmentMode.allCases) {
            let nonce = Nonce(high: 1, low: UInt64(hold.rawValue))
            try holder.attach(
                holder.attachSpec("\(hold)", as: nonce, hold, onDeadline: .freeze), agent)
            try agent.send(.attachment(.grant(nonce, epoch: 1, 1)))
            try agent.wait { if case .attachment(.granted(nonce, _)) = $0 { true } else { false } }
        }
        let sentinel = try harness.sentinel()
        kill(sentinel, SIGKILL)
        try harness.wait(forLog: "the sentinel was killed")
        try agent.renew(sequence: 2, hard: .milliseconds(100))
        try agent.wait { $0 == .fenced(epoch: 1) }
        try agent.renew(sequence: 3)
        try agent.send(.attachment(.detach(Nonce(high: 1, low: 1), kills: false)))
        for spec in [service, kept] {
            try agent.send(.stop(spec.name, immediately: false))
            _ = try agent.waitForExit(of: spec.name)
        }
        let revoked = LaunchSpecs.shell("revoked", Self.tickerScript)
        try agent.send(.launch(revoked))
        try agent.wait { if case .launched(revoked.name, _) = $0 { true } else { false } }
        try agent.send(.revoke(revoked.name))
        try agent.wait { $0 == .revoked(revoked.name) }
        try agent.send(.retire(epoch: 1))
        try agent.wait { $0 == .retired(epoch: 1) }
    }

    @Test("G12: The guard's thread makes only the documented calls", arguments: containmentClasses)
    func traceMatchesDocumentation(_ containment: Containment) throws {
        try self.withGuard(containment) { harness, first in
            _ = try first.hello()
            let file = harness.directory + "/trace"
            let tracer = try Process.run(
                URL(fileURLWithPath: "/usr/bin/strace"),
                arguments: ["-qq", "-e", "signal=none", "-o", file, "-p", "\(harness.processID)"])
            defer { if tracer.isRunning { kill(tracer.processIdentifier, SIGKILL) } }
            try #require(waitUntil { FileManager.default.contents(atPath: file)?.isEmpty == false })
            try Self.exercise(harness)
            kill(tracer.processIdentifier, SIGKILL)
            tracer.waitUntilExit()

            // The tracer may have been killed in the middle of its last line.
            let trace = try String(contentsOfFile: file, encoding: .utf8)
            let lines = trace.split(separator: "\n").dropLast()
            let calls = Set(lines.compactMap { $0.prefixMatch(of: /(\w+)\(/).map { String($0.1) } })
            #expect(calls.isSuperset(of: ["clone3", "pidfd_send_signal", "timer_settime"]))
            let undocumentedCalls = try calls.subtracting(Self.documented(under: "Calls"))
            #expect(undocumentedCalls == [])
            #expect(!lines.contains { $0.contains("CLONE_VFORK") })
            #expect(lines.filter { $0.hasPrefix("waitid") && !$0.contains("WNOHANG") } == [])
            let opens = lines.filter { $0.hasPrefix("open") }
            #expect(opens.filter { $0.contains("cgroup.procs") && !$0.contains("O_RDONLY") } == [])
            let files = opens.filter { !$0.contains("O_DIRECTORY") }.compactMap { line in
                line.firstMatch(of: /([^"\/]*)", O_/).map { String($0.1) }
            }
            let undocumentedFiles = try Set(files).subtracting(Self.documented(under: "Files"))
            #expect(undocumentedFiles == [])
        }
    }
}
