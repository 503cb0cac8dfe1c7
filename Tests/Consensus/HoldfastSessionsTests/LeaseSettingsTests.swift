import HoldfastSessions
import Testing

@Suite("Lease settings")
struct LeaseSettingsTests {
    private static func problems(
        _ change: (inout LeaseSettings) -> Void
    ) -> [LeaseSettings.ValidationProblem] {
        var settings = LeaseSettings.defaults()
        change(&settings)
        return settings.validate()
    }

    @Test("The defaults for a 6-second lease match S6")
    func defaultsMatchSpecification() {
        let expected = LeaseSettings(
            leaseDuration: .seconds(6), heartbeatInterval: .seconds(1),
            softDeadline: .milliseconds(3_600),
            hardDeadline: .milliseconds(4_200), wakeUpLatency: .milliseconds(300),
            killDuration: .milliseconds(1_200),
            clockRateBound: 0.002)
        #expect(LeaseSettings.defaults() == expected)
    }

    @Test(
        "The defaults are safe for every allowed lease duration",
        arguments: [1_000, 1_001, 1_777, 6_000, 59_999, 600_000])
    func defaultsAreSafe(milliseconds: Int64) {
        #expect(
            LeaseSettings.defaults(leaseDuration: .milliseconds(milliseconds)).validate().isEmpty)
    }

    @Test("S6: Unsafe settings are rejected with the inequality and its values")
    func violationShowsInequality() throws {
        let problems = Self.problems { $0.hardDeadline = .milliseconds(4_800) }
        let problem = try #require(problems.first)
        #expect(problems.count == 1)
        #expect(problem.field == .fence)
        #expect(
            problem.message == """
                unsafe: fence + wake_up + kill ≤ term × (1 − ρ) / (1 + ρ) does not hold: \
                4.8s + 300ms + 1.2s = 6.3s > 5.976s (term 6s, ρ 0.002); \
                a second instance could start before the first is killed. Lower fence or raise term
                """)
    }

    @Test("S6: Settings are accepted up to the bound and rejected one millisecond beyond it")
    func safetyBoundIsExact() {
        // The bound is 6 s × 0.998 / 1.002 = 5976.04… ms, of which `wake_up` and `kill` take 2200
        // ms.
        func fence(_ milliseconds: Int64, bound: Double = 0.002) -> [LeaseSettings
            .ValidationProblem]
        {
            Self.problems {
                $0.clockRateBound = bound
                $0.wakeUpLatency = .seconds(1)
                $0.hardDeadline = .milliseconds(milliseconds)
            }
        }
        #expect(fence(3_776).isEmpty)
        #expect(fence(3_777).map(\.field) == [.fence])
        #expect(fence(3_800, bound: 0).isEmpty)
        #expect(fence(3_801, bound: 0).map(\.field) == [.fence])
    }

    @Test("The bound for a stopped guard's kill timer allows for clock slewing, to the millisecond")
    func killTimerAllowsForSlewing() throws {
        // (5976.04… ms − kill) × 11 / 12 − wake_up / 2 = 4228.04… ms.
        #expect(Self.problems { $0.hardDeadline = .milliseconds(4_228) }.isEmpty)
        let problems = Self.problems { $0.hardDeadline = .milliseconds(4_229) }
        let problem = try #require(problems.first)
        #expect(problems.count == 1)
        #expect(problem.field == .fence)
        #expect(
            problem.message == """
                unsafe: (fence + wake_up / 2) × 12 / 11 + kill ≤ term × (1 − ρ) / (1 + ρ) does \
                not hold: (4.229s + 300ms / 2) × 12 / 11 + 1.2s = 5.978s > 5.976s \
                (term 6s, ρ 0.002); if the clock is slewed by 1/12, a second instance could start \
                before the kernel kills a stopped guard. Lower fence or raise term
                """)
    }

    /// Checks that a guard that is stopped at the latest point of its process scan is killed within
    /// the lease.
    @Test(
        """
        S6: The hard deadline plus 3.5 times the guard's G is within the lease, even with \
        slewing
        """)
    func stoppedScanEndsWithinLease() {
        var settings = LeaseSettings.defaults()
        #expect(settings.guardWakeUpLatency == settings.wakeUpLatency)
        settings.wakeUpLatency = .seconds(1)
        settings.hardDeadline = .milliseconds(3_776)
        #expect(settings.validate().isEmpty)
        // The bound is 6 s × 0.998 / 1.002 = 5976.04… ms, which a slewed clock measures as 5478.04…
        // ms.
        let end =
            settings.hardDeadline + settings.guardWakeUpLatency / 2 + settings.guardWakeUpLatency
            * 3
        #expect(end <= .milliseconds(5_479) && end > .milliseconds(5_478))
    }

    @Test("Every other violation is reported with the setting that causes it")
    func violationsNameTheSetting() {
        #expect(
            Self.problems { $0.heartbeatInterval = .milliseconds(1_801) }.map(\.field) == [
                .heartbeat
            ])
        #expect(Self.problems { $0.heartbeatInterval = .zero }.map(\.field) == [.heartbeat])
        #expect(Self.problems { $0.softDeadline = .milliseconds(4_201) }.map(\.field) == [.soft])
        #expect(Self.problems { $0.clockRateBound = 0.1 }.map(\.field) == [.clockRateBound])
        #expect(Self.problems { $0.clockRateBound = -0.1 }.map(\.field) == [.clockRateBound])
        #expect(Self.problems { $0.clockRateBound = .nan }.map(\.field) == [.clockRateBound])
        #expect(Self.problems { $0.killDuration = .zero - .seconds(1) }.map(\.field) == [.kill])
        let tooShort = LeaseSettings.defaults(leaseDuration: .milliseconds(999)).validate()
        #expect(tooShort.map(\.message) == ["term must be 1s to 10m, not 999ms"])
    }
}
