import Foundation
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastSpec
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Runs the commands in the README of the cron-worker example and checks their output.
    @Suite("The cron-worker example")
    struct CronWorkerExampleTests {
        private static let directory = URL(filePath: TestPrograms.examples + "/cron-worker")

        /// Returns the arguments of each `holdfast` command in the README, in order.
        private static func commands() throws -> [[String]] {
            let readme = try String(
                contentsOf: Self.directory.appending(path: "README.md"), encoding: .utf8)
            return readme.split(separator: "\n").filter { $0.hasPrefix("    holdfast ") }.map {
                let line = $0.split(separator: "#")[0]
                return Self.splitArguments(line.trimmingCharacters(in: .whitespaces))
            }.map { Array($0.dropFirst()) }
        }

        private static func splitArguments(_ line: String) -> [String] {
            line.split(separator: "\"", omittingEmptySubsequences: false).enumerated()
                .flatMap { index, part in
                    index % 2 == 1 ? [String(part)] : part.split(separator: " ").map(String.init)
                }
        }

        @Test("Every command in the README behaves as documented", .timeLimit(.minutes(3)))
        func readmeCommands() throws {
            let commands = try Self.commands().filter { $0 != ["dev"] }
            try #require(commands.count >= 10)
            try Cluster.runFormed { cluster in
                let host = cluster.hosts[0]
                var outputs: [String: String] = [:]
                for command in commands {
                    var arguments = command.map {
                        $0 == "jobs.yaml" ? Self.directory.appending(path: $0).path : $0
                    }
                    if arguments == ["history", "heartbeat"] {
                        // The README runs this command after some ticks have passed.
                        try MonotonicClock.wait(60, until: "two ticks to have run") {
                            let key = try Key("heartbeat")
                            return try host.api.send(EndpointRequest(.tickHistory, key.text)).ticks
                                .count { $0.outcome == .ran } >= 2
                        }
                    }
                    if let index = arguments.firstIndex(of: "INSTANT") {
                        arguments[index] = try #require(
                            try host.api.send(EndpointRequest(.tickHistory, "heartbeat")).ticks
                                .first {
                                    $0.outcome == .ran
                                }
                        ).tick
                    }
                    let run = try CompletedCommand.run(
                        arguments, socket: host.socket, cluster.scratch)
                    #expect(run.status == 0, "holdfast \(arguments): \(run.output)")
                    outputs[command.prefix(2).joined(separator: " ")] = run.output
                }
                // `timers` replaces the schedule column once any job has had a tick, so check the
                // schedule through the API.
                #expect(outputs["timers"]?.contains("nightly-invoice") == true)
                #expect(
                    try host.api.send(.listTimers).timers.map(\.schedule)
                        .contains("30 2 * * * (Europe/Berlin)"))
                #expect(outputs["next nightly-invoice"]?.contains("02:30") == true)
                #expect(outputs["history nightly-invoice"]?.contains("(manual)") == true)
                #expect(outputs["why heartbeat"]?.contains("exited 0") == true)
                #expect(outputs["timers --verify"]?.contains("no gaps or duplicates found") == true)
                try MonotonicClock.wait(15, until: "the output of the ticks") {
                    let logs = try CompletedCommand.run(
                        ["logs", "heartbeat"], socket: host.socket, cluster.scratch)
                    return logs.output.contains(/tick 20\d\d-[^ ]*:\d0Z, attempt 1, on h\d/)
                }
            }
        }
    }
}
