/// The periodic check of a run that has become ready.
///
/// It has a probe, a watchdog, or both.
package struct HealthCheck: Hashable, Sendable {
    package var probe: Probe?
    /// The maximum time between two `WATCHDOG=1` messages (sd_notify(3)).
    package var watchdog: Duration?
    /// The time from the end of one probe to the start of the next.
    package var interval = Duration.seconds(10)
    /// The time after which a probe counts as failed.
    package var timeout = Duration.seconds(5)
    /// The number of consecutive failed probes after which the run is unhealthy, from 1 to 100.
    package var retries: UInt32 = 3

    package init(probe: Probe? = nil, watchdog: Duration? = nil) {
        self.probe = probe
        self.watchdog = watchdog
    }

    /// The longest time that the probe takes to stop a run that never passes it.
    package var probeVerdictTime: Duration {
        self.probe == nil ? .zero : (self.interval + self.timeout) * Int(self.retries)
    }
}

extension RunPlan {
    /// The health check whose probe a service must pass once to be ready, unless `ready` has the same probe.
    package var initialHealthCheck: HealthCheck? {
        self.ready?.probe != self.health?.probe && self.health?.probe != nil ? self.health : nil
    }
}
