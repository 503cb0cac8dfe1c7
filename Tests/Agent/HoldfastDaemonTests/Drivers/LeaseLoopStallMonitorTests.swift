import HoldfastCore
import Testing

@testable import HoldfastDaemon

@Suite("Event loop lag monitor")
struct LeaseLoopStallMonitorTests {
    private static func step(
        due: Int64? = nil, _ started: Int64, _ ended: Int64, processor: Int64
    ) -> LeaseLoopStallMonitor.Step {
        LeaseLoopStallMonitor.Step(
            dueNanoseconds: due.map { $0 * 1_000_000 }, startNanoseconds: started * 1_000_000,
            endNanoseconds: ended * 1_000_000,
            cpuNanoseconds: processor * 1_000_000, wall: WallTime(milliseconds: 0))
    }

    /// Feeds `steps` to a monitor with a limit of 100 ms, and returns the cause of lag that it
    /// reports for each step.
    private static func reportedCauses(_ steps: [LeaseLoopStallMonitor.Step]) -> [String?] {
        var monitor = LeaseLoopStallMonitor(threshold: .milliseconds(100))
        return steps.map { monitor.record($0, { "an accept of h2" })?.cause }
    }

    @Test(
        "A slow step is reported by name, and the steps that it delayed are not")
    func slowStep() {
        let causes = Self.reportedCauses([
            Self.step(0, 1, processor: 1), Self.step(10, 200, processor: 180),
            Self.step(due: 50, 200, 201, processor: 181),
            Self.step(due: 210, 211, 212, processor: 182),
        ])
        #expect(causes == [nil, "busy with an accept of h2", nil, nil])
    }

    @Test("CPU starvation is distinguished from time spent on connections")
    func cpuStarvation() {
        let starved = "CPU starvation"
        let causes = Self.reportedCauses([
            Self.step(0, 1, processor: 1), Self.step(due: 10, 200, 201, processor: 2),
            Self.step(due: 300, 500, 501, processor: 250), Self.step(510, 700, processor: 260),
        ])
        #expect(causes == [nil, starved, "busy with connections", starved])
        var monitor = LeaseLoopStallMonitor(threshold: .milliseconds(100))
        let delay = monitor.record(Self.step(due: 10, 200, 201, processor: 2), isFlooded: true) {
            ""
        }
        #expect(delay?.cause == "a flood of connections")
    }

    @Test("The longest lag is recorded even if it is too short to report")
    func longestLag() {
        var monitor = LeaseLoopStallMonitor(threshold: .milliseconds(100))
        #expect(monitor.record(Self.step(due: 10, 50, 52, processor: 1), { "" }) == nil)
        #expect(monitor.record(Self.step(due: 60, 61, 62, processor: 1), { "" }) == nil)
        #expect(
            monitor.statistics
                == LeaseLoopStallMonitor.Statistics(longest: .milliseconds(40), last: nil))
    }
}
