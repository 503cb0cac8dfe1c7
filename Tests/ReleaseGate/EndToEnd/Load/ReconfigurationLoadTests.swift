import Foundation
import Holdfast
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastRecords
import Synchronization
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Checks that changing the voters under load loses no write and restarts no job.
    ///
    /// Eighty clients continuously put values through five hosts while the number of voters
    /// changes. One host is killed during each change. At the end, every acknowledged value is read
    /// back.
    @Suite("Reconfiguration under load")
    struct ReconfigurationLoadTests {
        /// Unoptimized agents would spend all CPU time on the full load.
        private static let writersPerHost = ReleaseGate.enforcesLimits ? 16 : 4
        /// The target interval between the puts of one client, in seconds.
        ///
        /// All clients together put more than 1,000 values per second.
        private static let putIntervalSeconds = 0.05

        private struct CompletedPut: Sendable {
            /// Both the key and the value.
            var text: String
            var startTime: Double
            var latency: Double
        }

        private static func write(
            _ number: Int, at host: HoldfastClient, until isFinished: borrowing Mutex<Bool>
        ) -> [CompletedPut] {
            var puts: [CompletedPut] = []
            var count = 0
            // Reuse one connection. A new connection for each put would use more CPU time than the
            // hosts do.
            var connection: RawConnection?
            while !isFinished.withLock({ $0 }) {
                count += 1
                let startTime = MonotonicClock.now()
                let text = "v\(number)-\(count)"
                let body = #"{"text":"\#(text)"}"#
                connection = connection ?? (try? RawConnection(path: host.address))
                let response = connection?.sendRequest(
                    "PUT /v1/kv/default/\(text) HTTP/1.1\r\nHost: a\r\nContent-Length: \(body.count)\r\n\r\n\(body)"
                )
                if response == nil { connection = nil }
                if response?.hasPrefix("HTTP/1.1 200") == true {
                    puts.append(
                        CompletedPut(
                            text: text, startTime: startTime,
                            latency: MonotonicClock.now() - startTime))
                }
                MonotonicClock.sleep(
                    max(0, Self.putIntervalSeconds - (MonotonicClock.now() - startTime)))
            }
            return puts
        }

        @Test(
            """
            Voter changes with host crashes under load lose no value and restart no job (M5, \
            M11)
            """,
            .timeLimit(.minutes(5)))
        func voterChangesUnderLoad() throws {
            try Cluster.runFormed(Cluster.Options(size: 5)) { cluster in
                let first = cluster.hosts[0]
                try first.api.send(EndpointRequest(.setVoterCount).with(.voterCount, 3))
                var (command, log) = cluster.recorder("web")
                try cluster.apply(
                    "  web: {command: \(command), hosts: {require: {host: h1}}}\n")
                let run = try cluster.waitUntilRunning("web")
                try log.wait(for: run.token)

                let isFinished = Mutex(false)
                let clients = cluster.hosts.map(\.api)
                let writers = ThreadGroup(clients.count * Self.writersPerHost) { number in
                    Self.write(number, at: clients[number % clients.count], until: isFinished)
                }
                MonotonicClock.sleep(1)
                var changes: [(voterCount: Int, started: Double, ended: Double, killed: Int)] = []
                for (voterCount, victim) in [(5, 1), (3, 3), (1, 2), (3, 4)] {
                    let startTime = MonotonicClock.now()
                    let change = ThreadGroup(1) { _ in
                        try? clients[0].send(
                            EndpointRequest(.setVoterCount).with(.voterCount, voterCount)
                        ).voters.count
                    }
                    MonotonicClock.sleep(0.05)
                    cluster.hosts[victim].kill()
                    #expect(change.join() == [voterCount])
                    let endTime = MonotonicClock.now()
                    changes.append((voterCount, startTime, endTime, victim))
                    MonotonicClock.sleep(1)
                    try cluster.hosts[victim].start()
                    try cluster.waitUntilServing()
                    MonotonicClock.sleep(1)
                }
                try Self.replaceDisk(of: cluster.hosts[4], cluster)
                isFinished.withLock { $0 = true }
                let written = writers.join()
                for change in changes {
                    // Ignore the clients of the killed host, which get no response while it is
                    // down.
                    let puts = written.enumerated().filter {
                        $0.offset % clients.count != change.killed
                    }.flatMap(\.element)
                    let during = puts.filter {
                        $0.startTime + $0.latency > change.started
                            && $0.startTime < change.ended + 0.5
                    }
                    TimingReport.record(
                        "longest put during the change to \(change.voterCount) voters",
                        during.map(\.latency).max() ?? 0)
                }
                let puts = written.flatMap(\.self)
                let duration =
                    (puts.map(\.startTime).max() ?? 0) - (puts.map(\.startTime).min() ?? 0)
                print("figure: \(puts.count) puts, \(Int(Double(puts.count) / duration)) a second")
                try #require(puts.count > 1000)
                // On a busy machine, a few readers would spend minutes waiting for a processor.
                let (readerCount, readStart) = (written.count, MonotonicClock.now())
                let readers = ThreadGroup(readerCount) { reader in
                    let connection = try? RawConnection(
                        path: clients[reader % clients.count].address)
                    return stride(from: reader, to: puts.count, by: readerCount).filter { index in
                        let text = puts[index].text
                        return connection?.sendRequest(
                            "GET /v1/kv/default/\(text) HTTP/1.1\r\nHost: a\r\n\r\n"
                        )?.contains(#""text":"\#(text)""#) != true
                    }.count
                }
                #expect(readers.join().reduce(0, +) == 0)
                print("figure: read back in \(Int(MonotonicClock.now() - readStart)) s")
                log.readNewLines()
                #expect(log.violations == [] && log.runs.count == 1)
            }
        }

        /// Replaces a host with an empty one of the same name, then starts the old data directory
        /// as a second host.
        ///
        /// The old host must report that it was removed.
        private static func replaceDisk(of host: TestHost, _ cluster: Cluster) throws {
            let old = try TestHost("old", in: cluster.scratch, port: FreePorts.find(1)[0])
            defer { old.destroy() }
            try TestFile.write(
                cluster.configuration(of: old, name: host.name), to: old.configurationPath)
            host.kill()
            try FileManager.default.moveItem(atPath: host.dataPath, toPath: old.dataPath)
            try host.start()
            try host.waitUntilResponding()
            MonotonicClock.sleep(cluster.leaseSeconds + 1)
            let joined = try host.join(cluster.hosts[0], replacing: host.name)
            #expect(joined.hosts.count == cluster.hosts.count)

            try old.start()
            try MonotonicClock.wait(20, until: "the old disk to be told that it was removed") {
                (try? old.api.send(.status))?.summary.contains("was removed from test") == true
            }
            let status = try old.api.send(.status)
            #expect(status.problems.first?.hint?.contains("holdfast leave") == true)
            #expect(status.session.state != "open")
            try cluster.waitUntilServing()
        }
    }
}
