import HoldfastCore
import HoldfastRecords
import HoldfastSessions
import HoldfastSimulation
import Testing

/// Rows 23 and 24 of the table: clocks that go wrong, within what is promised and beyond.
@Suite struct ClockScenarioTests {
    /// Kills always take K; children are killed at the deadline.
    private func slowKills(_ lease: LeaseSettings, seed: UInt64) -> Scenario {
        var settings = WorldSettings.calm(seed: seed)
        settings.lease = lease
        settings.plan.undying = 1
        settings.plan.undyingLength = lease.kill
        return Scenario(settings)
    }

    private var killed: JobSpec {
        var spec = Scenario.spec
        spec.onQuorumLoss = .kill
        return spec
    }

    /// The holder's clocks lag, everybody else's lead, and what they say to each other is late.
    private func disagreement(
        _ lease: LeaseSettings, seed: UInt64, drift: Int64
    ) throws -> Scenario {
        var scenario = self.slowKills(lease, seed: seed)
        let holder = try scenario.begin(self.killed)
        for host in 0..<3 {
            scenario.world.setDrift(host == holder ? -drift : drift, of: host)
        }
        scenario.world.intercept = { envelope, _, _ in
            envelope.message.isHeartbeat || envelope.message.isAcknowledgement
                ? .hold(.milliseconds(450)) : .pass
        }
        scenario.world.run(for: .seconds(10))
        scenario.world.isolate(holder, for: .seconds(20))
        scenario.world.stopGuard(holder, for: .seconds(20))
        scenario.world.run(for: .seconds(20))
        scenario.world.intercept = nil
        return scenario
    }

    @Test(
        "23: a slow holder is dead before fast voters let the next one in",
        arguments: UInt64(1)...10)
    func oppositeDrifts(seed: UInt64) throws {
        // As tight as S6 allows; ρ is 2000 ppm.
        var lease = LeaseSettings.defaults()
        lease.wakeUp = .seconds(1)
        lease.fence = .milliseconds(3_776)
        #expect(lease.check().isEmpty)
        var scenario = try self.disagreement(lease, seed: seed, drift: 2_000)
        scenario.conclude()
        #expect(scenario.world.holder(of: scenario.key) != nil)
    }

    @Test("23: and it is not, where clocks differ by far more than ρ")
    func wildDrifts() throws {
        // Kills that always take K from the kernel's timer on; 15 % each way.
        let isBroken = try (UInt64(1)...20).contains { seed in
            let scenario = try self.disagreement(.defaults(), seed: seed, drift: 150_000)
            let rule = scenario.world.violation?.rule
            return rule == .onePerKey || rule == .closedIsOver
        }
        #expect(isBroken)
    }

    /// The clocks of the holder are slewed back while its guard is stopped: only the kernel's timer
    /// is left, and it counts BOOTTIME.
    private func slewed(_ lease: LeaseSettings, seed: UInt64 = 1) throws -> Scenario {
        var scenario = self.slowKills(lease, seed: seed)
        let holder = try scenario.begin(self.killed)
        scenario.world.slewClock(of: holder, by: -World.slewLimit, for: .seconds(60))
        scenario.world.run(for: .seconds(10))
        scenario.world.isolate(holder, for: .seconds(20))
        scenario.world.stopGuard(holder, for: .seconds(20))
        scenario.world.run(for: .seconds(20))
        return scenario
    }

    @Test(
        "24: the timer behind a stopped guard is in time on a slewed clock",
        arguments: UInt64(1)...5)
    func slewedHolder(seed: UInt64) throws {
        var scenario = try self.slewed(.defaults(), seed: seed)
        #expect(scenario.world.figures.guardsKilledByTimer == 1)
        scenario.conclude()
        #expect(scenario.world.holder(of: scenario.key) != nil)
    }

    @Test("24: timers that leave no room for slewing are found out, and refused")
    func slewedHolderTight() throws {
        var lease = LeaseSettings.defaults()
        // S6 itself would allow it: F + G + K is 5.976 s.
        lease.fence = .milliseconds(4_476)
        let scenario = try self.slewed(lease)
        let rule = scenario.world.violation?.rule
        #expect(rule == .onePerKey || rule == .closedIsOver)
        #expect(lease.check().map(\.field) == [.fence])
    }

    @Test(
        "24: voters whose clocks are slewed forward wait as long as any",
        arguments: UInt64(1)...5)
    func slewedVoters(seed: UInt64) throws {
        var scenario = self.slowKills(.defaults(), seed: seed)
        let holder = try scenario.begin(self.killed)
        for host in 0..<3 {
            let slew = host == holder ? -World.slewLimit : World.slewLimit
            scenario.world.slewClock(of: host, by: slew, for: .seconds(60))
        }
        scenario.world.run(for: .seconds(10))
        scenario.world.isolate(holder, for: .seconds(20))
        scenario.world.stopGuard(holder, for: .seconds(20))
        // MONOTONIC alone says that T is over after 5.56 s; the child dies after 5.93 s.
        let moved = scenario.moves(from: holder, within: .seconds(8))
        #expect(moved)
        scenario.conclude()
    }

    @Test("24: the wall clock steps an hour everywhere, and nothing happens")
    func wallClockSteps() throws {
        var scenario = Scenario()
        _ = try scenario.begin()
        let run = scenario.world.run(executing: scenario.key)
        for round in 1...12 {
            for host in 0..<3 {
                let isForward = (round + host) % 2 == 0
                scenario.world.stepWall(of: host, by: .seconds(isForward ? 3_600 : -3_600))
                scenario.world.run(for: .milliseconds(1_300))
            }
        }
        #expect(scenario.world.run(executing: scenario.key) == run)
        // What the record says about times serves people: the next run begins all the same.
        scenario.world.endChild(of: scenario.key, code: 1)
        scenario.conclude()
        #expect(scenario.world.run(executing: scenario.key)?.token ?? 0 > run?.token ?? 0)
    }
}
