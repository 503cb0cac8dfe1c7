import Glibc
import HoldfastAPI
import HoldfastCommand
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests.NetworkTests {
    /// Tests locks whose holder is on a partitioned host while a waiter is on the majority side.
    @Suite("Locks on a partitioned host")
    struct PartitionedLockTests {
        typealias Network = EndToEndTests.NetworkTests
        typealias LockProcess = EndToEndTests.LockTests.LockProcess

        struct LockLossCase: Sendable, CustomTestStringConvertible {
            /// The value of the `--on-lost` option.
            var onLost: String
            /// Extra options for the recorder program.
            ///
            /// The recorder exits on SIGUSR1, and ignores SIGTERM if given `--ignore-term`.
            var recorder = ""
            /// The expected exit status of `holdfast lock`.
            ///
            /// It is 74 unless the command exits by itself with its own status.
            var status: Int32 = 74
            var testDescription: String { self.onLost }
        }

        /// Returns the arguments for a `holdfast lock` command that runs the recorder program under
        /// the lock `key`.
        private static func lockArguments(
            _ key: String, _ log: RecorderLog, _ options: [String] = [], recorder: String = ""
        ) -> [String] {
            [key] + options + ["--", TestPrograms.recorder, log.path]
                + recorder.split(separator: " ").map(String.init)
        }

        @Test(
            "S6, C1, C4: In every --on-lost mode, the holder stops first and the loss is reported",
            .timed,
            .timeLimit(.minutes(3)),
            arguments: [
                LockLossCase(onLost: "kill"), LockLossCase(onLost: "freeze"),
                LockLossCase(onLost: "signal:TERM", recorder: "--ignore-term"),
                LockLossCase(onLost: "signal:USR1", status: 42),
            ])
        func holderIsFenced(_ loss: LockLossCase) throws {
            try Cluster.runFormed(Network.options()) { cluster in
                let (host, other) = (cluster.hosts[0], cluster.hosts[1])
                var log = cluster.recorder("lock").log
                let holder = try LockProcess(
                    Self.lockArguments(
                        "k", log, ["--on-lost", loss.onLost], recorder: loss.recorder),
                    at: host, cluster)
                try MonotonicClock.wait(10, until: "the holder to start") {
                    log.readNewLines()
                    return log.newest != nil
                }
                let next = try LockProcess(
                    Self.lockArguments("k", log, recorder: "--for 500"), at: other, cluster)
                try MonotonicClock.wait(10, until: "one waiter") {
                    try cluster.whereis("k", at: host).lock?.waiters.count == 1
                }
                let timing = TimeLimit()
                let start = MonotonicClock.now()
                try cluster.network.isolate([host.name])
                if loss.onLost != "freeze" {
                    // The client reports the loss without a quorum.
                    #expect(try holder.waitForExit() == loss.status, "\(holder.output)")
                }
                #expect(try next.waitForExit() == 0, "\(next.output)")
                let localState = try host.api.send(EndpointRequest(.listKeys).with(.stale, true))
                    .keys.first { $0.key == "k" }
                #expect(localState?.state == (loss.onLost == "freeze" ? .frozen : .pending))
                log.readNewLines()
                try #require(log.violations.isEmpty, "\(log.violations)")
                try #require(log.runs.count == 2)
                let (old, new) = (log.runs[0], log.runs[1])
                TimingReport.record(
                    "\(loss.onLost): partition → old holder stops", old.lastSeconds - start)
                TimingReport.record(
                    "\(loss.onLost): partition → next holder starts", new.firstSeconds - start)
                #expect(old.lastSeconds - start < Network.fenceLimitSeconds)
                timing.expect(
                    new.firstSeconds - start, below: Network.leaseSeconds + Network.marginSeconds,
                    "lock failover")
                #expect(ProcessTable.isAlive(old.processID) == (loss.onLost == "freeze"))

                try cluster.network.heal()
                try Network.waitUntilHealthy(cluster)
                #expect(try holder.waitForExit() == loss.status, "\(holder.output)")
                #expect(holder.output.contains("the lock 'k' was lost"), "\(holder.output)")
                try MonotonicClock.wait(15, until: "the holder to be gone") {
                    !ProcessTable.isAlive(old.processID)
                }
                log.readNewLines()
                #expect(log.violations.isEmpty && log.runs.count == 2)
            }
        }

        @Test(
            "S6: A frozen holder resumes with the same token if the quorum returns in time",
            .timeLimit(.minutes(3)))
        func frozenHolderResumes() throws {
            try Cluster.runFormed(Network.longLeaseOptions) { cluster in
                var log = cluster.recorder("lock").log
                let holder = try LockProcess(
                    Self.lockArguments("f", log, ["--on-lost", "freeze"], recorder: "--for 5000"),
                    at: cluster.hosts[0], cluster)
                try MonotonicClock.wait(10, until: "the holder to start") {
                    log.readNewLines()
                    return log.newest != nil
                }
                try cluster.network.isolate(cluster.hosts.map(\.name))
                try MonotonicClock.wait(cluster.leaseSeconds, until: "the holder to be frozen") {
                    // Read the clock before the log, so that a stall of the test process is not
                    // mistaken for a frozen holder.
                    let now = MonotonicClock.now()
                    log.readNewLines()
                    return now - (log.newest?.lastSeconds ?? 0) > 0.2
                }
                try cluster.network.heal()
                #expect(try holder.waitForExit() == 0, "\(holder.output)")
                log.readNewLines()
                #expect(log.violations.isEmpty)
                #expect(log.runs.count == 1)
                #expect(try #require(log.newest).longestGapSeconds > 0.2)
                try MonotonicClock.wait(10, until: "the lock to be free") {
                    try cluster.hosts[1].api.send(.listKeys).keys.allSatisfy { $0.key != "f" }
                }
            }
        }
    }
}
