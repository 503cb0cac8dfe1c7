import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

/// Measures the memory use and latency of a guard with many children.
///
/// The memory limits apply only to the packaged guard.
@Suite("Guard memory and latency at scale", .serialized)
struct GuardScaleTests {
    static let childCount = 1000

    @Test("A guard with 1,000 children stays within its memory limit")
    func thousandChildrenFitMemoryLimit() throws {
        try Self.evictProgramFromPageCache()
        let harness = try GuardHarness()
        defer { harness.tearDown() }
        let agent = try harness.connect()
        defer { agent.close() }
        try agent.startSession(hard: .seconds(60))
        let before = Self.pssKilobytes(harness.processID)
        var launches: [Duration] = []
        let start = Clocks.read()
        for index in 0..<Self.childCount {
            var spec = LaunchSpecs.shell("shop/service-\(index)", "")
            spec.executable = "/bin/sleep"
            spec.arguments = ["sleep", "600"]
            let sent = Clocks.read()
            try agent.send(.launch(spec))
            let (_, reportedAt) = try agent.findWithTime { report in
                if case .launched(spec.name, _) = report { true } else { nil }
            }
            launches.append(reportedAt.holderElapsed(since: sent))
            if index % 100 == 0 { try agent.renew(sequence: UInt64(index), hard: .seconds(60)) }
        }
        let elapsed = Clocks.read().holderElapsed(since: start)
        let after = Self.pssKilobytes(harness.processID)
        print("guard: \(before) kB PSS with 0 children, \(after) kB with \(Self.childCount)")
        print("launch order -> launched: \(Self.quantiles(launches)), all in \(elapsed)")
        let ticks = Self.cpuTicks(harness.processID)
        for sequence in UInt64(5000)...5010 {
            try agent.renew(sequence: sequence, hard: .seconds(60))
            usleep(1_000_000)
        }
        print("idle: \(Self.cpuTicks(harness.processID) - ticks) ticks of 10 ms in 11 s")
        try self.measureExitReports(agent)
        #expect(after < 4096 + 3 * Self.childCount || !ReleaseGate.enforcesLimits)
        try self.measureReexecs(harness)
    }

    /// Makes the guard start as it does after a boot.
    ///
    /// A page fault maps a whole folio. After another test has copied the program, its folios are
    /// large, and the guard's PSS includes 1 MB of cached code that it never uses.
    private static func evictProgramFromPageCache() throws {
        let descriptor = open(GuardHarness.executable, O_RDONLY | O_CLOEXEC)
        try #require(descriptor >= 0)
        defer { close(descriptor) }
        try #require(fsync(descriptor) == 0)
        try #require(posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED) == 0)
    }

    /// Measures the time from SIGHUP to the hello of the re-executed guard, and its memory use
    /// afterward.
    private func measureReexecs(_ harness: GuardHarness) throws {
        var durations: [Duration] = []
        for _ in 0..<20 {
            let agent = try harness.connect()
            defer { agent.close() }
            try agent.renew(sequence: 6000, hard: .seconds(60))
            try agent.wait { report in
                report == .renewed(epoch: 1, sequence: 6000, isFenced: false)
            }
            let start = Clocks.read()
            harness.signal(SIGHUP)
            #expect(agent.isClosed())
            let next = try harness.connect()
            defer { next.close() }
            let (hello, reportedAt) = try next.findWithTime { report in
                if case .hello(let hello) = report { hello } else { nil }
            }
            durations.append(reportedAt.holderElapsed(since: start))
            #expect(hello.runs.count == Self.childCount - 200)
        }
        let after = Self.pssKilobytes(harness.processID)
        print("SIGHUP -> hello: \(Self.quantiles(durations)); then \(after) kB PSS")
        #expect(after < 4096 + 3 * Self.childCount || !ReleaseGate.enforcesLimits)
    }

    private func measureExitReports(_ agent: FakeAgent) throws {
        var latencies: [Duration] = []
        for index in 0..<200 {
            let name = RunID(key: "shop/service-\(index)", token: 1)
            let processID = try agent.processID(of: name)
            let killed = Clocks.read()
            kill(processID, SIGKILL)
            let (_, reportedAt) = try agent.findWithTime { report in
                if case .exited(name, _) = report { true } else { nil }
            }
            latencies.append(reportedAt.holderElapsed(since: killed))
        }
        print("child killed -> exited: \(Self.quantiles(latencies))")
    }

    static func quantiles(_ durations: [Duration]) -> String {
        let sorted = durations.sorted()
        let texts = [0.5, 0.99].map { fraction in
            "p\(Int(fraction * 100)) \(sorted[Int(Double(sorted.count) * fraction)])"
        }
        return texts.joined(separator: ", ")
    }

    static func pssKilobytes(_ processID: Int32) -> Int {
        let text = (try? String(contentsOfFile: "/proc/\(processID)/smaps_rollup", encoding: .utf8))
        let line = text?.split(separator: "\n").first { line in line.hasPrefix("Pss:") }
        return line.flatMap { line in Int(line.split(separator: " ")[1]) } ?? 0
    }

    static func cpuTicks(_ processID: Int32) -> Int {
        let stat = (try? String(contentsOfFile: "/proc/\(processID)/stat", encoding: .utf8)) ?? ""
        let fields = stat[(stat.lastIndex(of: ")") ?? stat.startIndex)...].split(separator: " ")
        return (Int(fields[12]) ?? 0) + (Int(fields[13]) ?? 0)
    }
}
