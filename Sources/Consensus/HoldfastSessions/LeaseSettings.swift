internal import HoldfastCore

/// The duration of a lease, and the deadlines within it (S4 to S6).
///
/// The deadlines are measured from the start of the lease, which is the send time of the heartbeat
/// that a majority acknowledged (S5). The wake-up latency (G) and the kill time (K) follow the hard
/// deadline (F):
///
///     0            soft        F    +G    +K          T×(1−ρ)/(1+ρ)
///     ├─ launching ─┼─ warned ─┼─────┼─────┤ · · slack · · ┤ a voter may allow a failover
package struct LeaseSettings: Hashable, Sendable {
    /// The lease duration (T).
    ///
    /// No voter expires a session until this time has passed since the session's last heartbeat.
    package var leaseDuration: Duration
    /// The interval between two heartbeats (h).
    package var heartbeatInterval: Duration
    /// The soft deadline.
    ///
    /// After it, no process is launched, and runs with the `stop` policy receive their stop signal.
    package var softDeadline: Duration
    /// The hard deadline (F), at which the guard freezes or kills all processes of the session.
    package var hardDeadline: Duration
    /// The maximum time by which the guard may wake up late (G).
    package var wakeUpLatency: Duration
    /// The maximum time to kill a whole process tree (K).
    package var killDuration: Duration
    /// The maximum clock drift (ρ): the fraction by which a host's clock rate may differ from real
    /// time.
    package var clockRateBound: Double

    package static let allowedLeaseDurations: ClosedRange<Duration> = .seconds(1) ... .seconds(600)

    package init(
        leaseDuration: Duration, heartbeatInterval: Duration, softDeadline: Duration,
        hardDeadline: Duration, wakeUpLatency: Duration,
        killDuration: Duration, clockRateBound: Double
    ) {
        self.leaseDuration = leaseDuration
        self.heartbeatInterval = heartbeatInterval
        self.softDeadline = softDeadline
        self.hardDeadline = hardDeadline
        self.wakeUpLatency = wakeUpLatency
        self.killDuration = killDuration
        self.clockRateBound = clockRateBound
    }

    /// Returns the default settings for a lease duration.
    ///
    /// They are safe for every duration.
    package static func defaults(leaseDuration: Duration = .seconds(6)) -> Self {
        Self(
            leaseDuration: leaseDuration, heartbeatInterval: leaseDuration / 6,
            softDeadline: leaseDuration / 5 * 3, hardDeadline: leaseDuration / 10 * 7,
            wakeUpLatency: leaseDuration / 20, killDuration: leaseDuration / 5,
            clockRateBound: 0.002)
    }

    /// Returns these settings for another lease duration, with the same proportions.
    ///
    /// The inequalities of S6 are linear, so they continue to hold.
    package func scaled(to leaseDuration: Duration) -> Self {
        guard leaseDuration != self.leaseDuration else { return self }
        let factor = leaseDuration / self.leaseDuration
        func scale(_ duration: Duration) -> Duration {
            .nanoseconds(Int64(Double(duration.wholeNanoseconds) * factor))
        }
        return Self(
            leaseDuration: leaseDuration, heartbeatInterval: scale(self.heartbeatInterval),
            softDeadline: scale(self.softDeadline), hardDeadline: scale(self.hardDeadline),
            wakeUpLatency: scale(self.wakeUpLatency), killDuration: scale(self.killDuration),
            clockRateBound: self.clockRateBound)
    }

    /// Returns the problems that make these settings unsafe or unusable.
    ///
    /// The result is empty if the settings are valid.
    ///
    /// - Complexity: Constant.
    package func validate() -> [ValidationProblem] {
        var problems = self.rangeProblems()
        if self.heartbeatInterval > self.softDeadline / 2 {
            problems.append(
                ValidationProblem(
                    field: .heartbeat,
                    message:
                        "heartbeat (\(Self.text(self.heartbeatInterval))) must be at most half of "
                        + "soft (\(Self.text(self.softDeadline))), or one lost heartbeat would stop "
                        + "jobs from starting"))
        }
        if self.softDeadline > self.hardDeadline {
            problems.append(
                ValidationProblem(
                    field: .soft,
                    message: "soft (\(Self.text(self.softDeadline))) must not exceed fence "
                        + "(\(Self.text(self.hardDeadline)))"))
        }
        if let problem = self.fencingProblem() ?? self.slewingProblem() {
            problems.append(problem)
        }
        return problems
    }

    private func rangeProblems() -> [ValidationProblem] {
        var problems: [ValidationProblem] = []
        if !Self.allowedLeaseDurations.contains(self.leaseDuration) {
            problems.append(
                ValidationProblem(
                    field: .term,
                    message: "term must be 1s to 10m, not \(Self.text(self.leaseDuration))"))
        }
        if !(0..<0.1).contains(self.clockRateBound) {
            problems.append(
                ValidationProblem(
                    field: .clockRateBound,
                    message: "clock_rate_bound must be at least 0 and below 0.1, "
                        + "not \(self.clockRateBound)"))
        }
        for (field, value) in [
            (Field.heartbeat, self.heartbeatInterval), (.soft, self.softDeadline),
            (.fence, self.hardDeadline),
            (.wakeUp, self.wakeUpLatency), (.kill, self.killDuration),
        ] where value <= .zero {
            problems.append(
                ValidationProblem(field: field, message: "\(field.rawValue) must be above 0"))
        }
        return problems
    }

    /// Checks that fenced processes have stopped before a voter with a fast clock allows a failover
    /// (S6).
    private func fencingProblem() -> ValidationProblem? {
        guard (0..<0.1).contains(self.clockRateBound), self.leaseDuration > .zero else {
            return nil
        }
        let used = self.hardDeadline + self.wakeUpLatency + self.killDuration
        let bound = self.clockRateBound
        let safeNanoseconds = self.safeLeaseNanoseconds
        guard used / .nanoseconds(1) > safeNanoseconds else { return nil }
        // Round down, so that the message never overstates the limit.
        let shown = Duration.milliseconds(Int64(safeNanoseconds / 1_000_000))
        return ValidationProblem(
            field: .fence,
            message: "unsafe: fence + wake_up + kill ≤ term × (1 − ρ) / (1 + ρ) does not hold: "
                + "\(Self.text(self.hardDeadline)) + \(Self.text(self.wakeUpLatency)) + "
                + "\(Self.text(self.killDuration)) = \(Self.text(used)) > \(Self.text(shown)) "
                + "(term \(Self.text(self.leaseDuration)), ρ \(bound)); "
                + "a second instance could start before the first is killed. Lower fence "
                + "or raise term")
    }

    /// The time that passes on a slow leaseholder's clock before the lease expires on a fast
    /// voter's clock, in nanoseconds.
    private var safeLeaseNanoseconds: Double {
        self.leaseDuration / .nanoseconds(1) * (1 - self.clockRateBound) / (1 + self.clockRateBound)
    }

    /// The time from the start of a lease, on the leaseholder's clock, before which no voter expires it.
    package var safeDuration: Duration { .nanoseconds(Int64(self.safeLeaseNanoseconds)) }

    /// The maximum fraction by which NTP may slow every clock except the raw one.
    ///
    /// The value is chrony's limit.
    private static let slewBound = 1.0 / 12

    /// Checks S6 for a guard that is stopped, so that only the kernel timer enforces the deadline
    /// (G4).
    ///
    /// NTP can slow the clock of that timer. A running guard is not affected, because it also uses
    /// the raw clock (S8).
    private func slewingProblem() -> ValidationProblem? {
        guard (0..<0.1).contains(self.clockRateBound), self.leaseDuration > .zero else {
            return nil
        }
        let timer = self.hardDeadline + self.wakeUpLatency / 2
        let used =
            timer / .nanoseconds(1) / (1 - Self.slewBound) + self.killDuration / .nanoseconds(1)
        guard used > self.safeLeaseNanoseconds else { return nil }
        // Round up, so that the message never shows a sum that would satisfy the inequality.
        let shown = Duration.milliseconds(Int64(used / 1_000_000) + 1)
        let limit = Duration.milliseconds(Int64(self.safeLeaseNanoseconds / 1_000_000))
        return ValidationProblem(
            field: .fence,
            message: "unsafe: (fence + wake_up / 2) × 12 / 11 + kill ≤ "
                + "term × (1 − ρ) / (1 + ρ) does not hold: (\(Self.text(self.hardDeadline)) + "
                + "\(Self.text(self.wakeUpLatency)) / 2) × 12 / 11 + \(Self.text(self.killDuration)) = "
                + "\(Self.text(shown)) > \(Self.text(limit)) "
                + "(term \(Self.text(self.leaseDuration)), ρ \(self.clockRateBound)); "
                + "if the clock is slewed by 1/12, a second instance could start before "
                + "the kernel kills a stopped guard. Lower fence or raise term")
    }

    /// The wake-up latency (G) that is sent to the guard, which is at most `wakeUpLatency`.
    ///
    /// A guard that is stopped while it scans for unfrozen processes survives until G/2 + 3G after
    /// the hard deadline (G4). G is reduced until that time, on a slewed clock, ends before the
    /// lease expires on a fast voter's clock (S6). This happens only if the hard deadline or the
    /// wake-up latency is above its default.
    package var guardWakeUpLatency: Duration {
        let timer = Duration.nanoseconds(Int64(self.safeLeaseNanoseconds * (1 - Self.slewBound)))
        return min(self.wakeUpLatency, (timer - self.hardDeadline) * 2 / 7)
    }

    private static func text(_ duration: Duration) -> String { DurationFormat.format(duration) }

    /// A lease setting, identified by its name in the configuration file.
    package enum Field: String, Hashable, Sendable, CaseIterable {
        case term
        case heartbeat
        case soft
        case fence
        case wakeUp = "wake_up"
        case kill
        case clockRateBound = "clock_rate_bound"
    }

    /// One reason why the lease settings are invalid, and the setting to check first.
    package struct ValidationProblem: Hashable, Sendable {
        package var field: Field
        package var message: String
    }
}
