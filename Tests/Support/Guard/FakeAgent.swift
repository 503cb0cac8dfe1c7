import Foundation
import Glibc
package import HoldfastCore
package import HoldfastGuardClient
package import HoldfastGuardCore
import HoldfastLinux
import Synchronization
import Testing

/// A test double for the agent that sends requests to a real guard and records all of the guard's
/// reports.
package final class FakeAgent: Sendable {
    private struct Inbox: Sendable {
        var reports: [(report: GuardReport, at: ClockReading)] = []
        var pipes: [RunID: OwnedDescriptor] = [:]
        var isClosed = false
    }

    package let connection: GuardConnection
    private let inbox: Mutex<Inbox>

    package init(_ connection: GuardConnection) {
        self.connection = connection
        self.inbox = Mutex(Inbox())
        let reader = Thread { [self] in self.receiveReports() }
        reader.start()
    }

    private func receiveReports() {
        while true {
            guard let incoming = try? self.connection.receive(),
                case .report(let report, let pipe) = incoming
            else { break }
            let now = Clocks.read()
            self.inbox.withLock { inbox in
                inbox.reports.append((report, now))
                switch report {
                case .launched(let name, _), .exited(let name, _): inbox.pipes[name] = pipe
                default: break
                }
            }
        }
        self.inbox.withLock { inbox in inbox.isClosed = true }
    }

    package func send(_ request: GuardRequest) throws {
        try self.connection.send(request)
    }

    /// Renews the lease with a hard deadline `hard` from now.
    ///
    /// The soft deadline is at 90% of that duration.
    package func renew(epoch: Epoch = 1, sequence: UInt64 = 1, hard: Duration = .seconds(50)) throws
    {
        let now = Clocks.read()
        try self.send(
            .renew(
                epoch: epoch, sequence: sequence,
                GuardDeadlines(
                    soft: now.advanced(by: hard * 9 / 10), hard: now.advanced(by: hard))))
    }

    package static func session(epoch: Epoch = 1, wakeUpDelay: Duration = .seconds(2))
        -> GuardSession
    {
        GuardSession(
            epoch: epoch, nonce: Nonce(high: 1, low: epoch), owner: AcceptorID(high: 1, low: 1),
            fencingBudget: .seconds(60), wakeUpDelay: wakeUpDelay)
    }

    /// Waits for the guard's hello, adopts a session and renews its lease.
    package func startSession(
        epoch: Epoch = 1, hard: Duration = .seconds(50), wakeUpDelay: Duration = .seconds(2)
    ) throws {
        // The features that the guard supports are unknown until its hello arrives.
        _ = try self.hello()
        try self.send(.adopt(Self.session(epoch: epoch, wakeUpDelay: wakeUpDelay)))
        try self.renew(epoch: epoch, hard: hard)
        _ = try self.wait { report in
            if case .renewed = report { true } else { false }
        }
    }

    /// Waits for the first past or future report for which `body` returns a value, and returns that
    /// value.
    ///
    /// Throws `MissingReport` after the timeout or when the connection closes.
    package func find<T>(
        within timeout: Duration = .seconds(20), _ body: (GuardReport) -> T?
    ) throws -> T {
        try self.findWithTime(within: timeout, body).found
    }

    package func findWithTime<T>(
        within timeout: Duration = .seconds(20), _ body: (GuardReport) -> T?
    ) throws -> (found: T, at: ClockReading) {
        let start = Clocks.read()
        var seen = 0
        while true {
            let (reports, isClosed) = self.inbox.withLock { inbox in
                (inbox.reports, inbox.isClosed)
            }
            for (report, at) in reports.dropFirst(seen) {
                if let found = body(report) { return (found, at) }
            }
            seen = reports.count
            guard !isClosed, Clocks.read().holderElapsed(since: start) < timeout else {
                throw MissingReport(
                    reports: reports.map { each in each.report }, isClosed: isClosed)
            }
            usleep(200)
        }
    }

    @discardableResult
    package func wait(
        within timeout: Duration = .seconds(20), _ isWanted: (GuardReport) -> Bool
    ) throws -> GuardReport {
        try self.find(within: timeout) { report in isWanted(report) ? report : nil }
    }

    /// Returns the number of received reports that satisfy `countsFromEnd`.
    package func count(_ isCounted: (GuardReport) -> Bool) -> Int {
        self.inbox.withLock { inbox in inbox.reports.map { each in each.report } }
            .count(where: isCounted)
    }

    /// Acknowledges the exit of the run `name` if the guard has reported it, so that the guard can
    /// forget the run.
    package func acknowledgeIfExited(_ name: RunID) {
        guard (try? self.waitForExit(of: name, within: .zero)) != nil else { return }
        try? self.send(.acknowledge(name))
    }

    package func hello() throws -> GuardHello {
        try self.find { report in
            if case .hello(let hello) = report { hello } else { nil }
        }
    }

    package func processID(of name: RunID) throws -> Int32 {
        try self.find { report in
            if case .launched(name, let processID) = report { processID } else { nil }
        }
    }

    package func waitForExit(of name: RunID, within timeout: Duration = .seconds(20)) throws
        -> RunExit
    {
        try self.find(within: timeout) { report in
            if case .exited(name, let end) = report { end } else { nil }
        }
    }

    /// Requests an action on a run, and waits for its result.
    package func control(_ name: RunID, _ control: RunControl) throws -> RunControl.Result {
        let request = UInt64.random(in: 0...UInt64.max)
        try self.send(.control(name, request: request, control))
        return try self.find { report in
            if case .controlled(name, request, let result) = report { result } else { nil }
        }
    }

    /// Waits up to `timeout` for the connection to close, and returns whether it did.
    package func isClosed(within timeout: Duration = .seconds(10)) -> Bool {
        let start = Clocks.read()
        while Clocks.read().holderElapsed(since: start) < timeout {
            if self.inbox.withLock({ inbox in inbox.isClosed }) { return true }
            usleep(500)
        }
        return false
    }

    /// Reads a run's output until it contains `text`, and returns the output.
    ///
    /// Throws `MissingOutput` after the timeout.
    package func output(
        of name: RunID, until text: String, within timeout: Duration = .seconds(20)
    ) throws -> String {
        let start = Clocks.read()
        var output = ""
        var buffer = [UInt8](repeating: 0, count: 65536)
        while Clocks.read().holderElapsed(since: start) < timeout {
            let pipe = self.inbox.withLock { inbox in inbox.pipes[name] }
            if let number = pipe?.rawValue {
                let count = Glibc.read(number, &buffer, buffer.count)
                if count > 0 { output += String(decoding: buffer[..<count], as: UTF8.self) }
                if output.contains(text) { return output }
            }
            usleep(500)
        }
        throw MissingOutput(output: output, expected: text)
    }

    package func pipe(of name: RunID) -> Int32? {
        self.inbox.withLock { inbox in inbox.pipes[name]?.rawValue }
    }

    /// Closes this agent's copies of the log pipes.
    package func closePipes() {
        self.inbox.withLock { inbox in inbox.pipes = [:] }
    }

    /// Discards a run's pending output, and returns whether all writers have closed the pipe.
    package func outputReachedEOF(of name: RunID) -> Bool {
        var buffer = [UInt8](repeating: 0, count: 65536)
        guard let number = self.pipe(of: name) else { return false }
        while true {
            let count = Glibc.read(number, &buffer, buffer.count)
            if count <= 0 { return count == 0 }
        }
    }

    package func close() {
        self.connection.close()
        _ = self.isClosed()
    }

    package struct MissingReport: Error {
        var reports: [GuardReport]
        var isClosed: Bool
    }

    package struct MissingOutput: Error {
        var output: String
        var expected: String
    }
}

/// Builds launch specifications that run shell scripts, by default as the current user.
package enum LaunchSpecs {
    package static func shell(
        _ key: String, token: Token = 1, _ script: String, epoch: Epoch = 1,
        grace: Duration = .milliseconds(300), onDeadline: LeaseDeadlinePolicy = .freeze,
        freezeLimit: Duration? = nil, user: UInt32? = nil
    ) -> LaunchSpec {
        LaunchSpec(
            name: RunID(key: key, token: token), epoch: epoch, executable: "/bin/sh",
            arguments: ["sh", "-c", script], environment: ["PATH=/usr/bin:/bin"], directory: "/",
            userID: user ?? geteuid(), groupID: user ?? getegid(), supplementaryGroups: [],
            stopSignal: SIGTERM, stopGrace: grace, onDeadline: onDeadline,
            freezeLimit: freezeLimit)
    }
}

/// Polls `condition` until it is true or `timeout` elapses, and returns whether it became true.
package func waitUntil(within timeout: Duration = .seconds(20), _ condition: () -> Bool) -> Bool {
    let start = Clocks.read()
    while !condition() {
        guard Clocks.read().holderElapsed(since: start) < timeout else { return false }
        usleep(1000)
    }
    return true
}

/// Reads /proc to find and inspect processes in tests of the guard.
package enum Processes {
    /// Returns a random duration of many days, in seconds, as an argument for sleep(1).
    ///
    /// The value is unique enough to find the process by its command line.
    package static func uniqueMarker() -> String {
        "\(Int.random(in: 1_000_000...9_999_999)).\(Int.random(in: 1_000_000...9_999_999))"
    }

    package static func exists(_ processID: Int32) -> Bool {
        guard let state = Self.state(processID) else { return false }
        return state != "Z" && state != "X"
    }

    /// Returns whether the process has an address space.
    ///
    /// A process keeps one during an exec, and releases it while it exits.
    package static func hasMemory(_ processID: Int32) -> Bool {
        let sizes = try? String(contentsOfFile: "/proc/\(processID)/statm", encoding: .utf8)
        return sizes.map { !$0.isEmpty && !$0.hasPrefix("0 ") } ?? false
    }

    /// Waits up to `timeout` for the process to exit, and returns whether it did.
    package static func isGone(_ processID: Int32, within timeout: Duration = .seconds(10)) -> Bool
    {
        waitUntil(within: timeout) { !Self.exists(processID) }
    }

    package static func state(_ processID: Int32) -> Character? {
        guard let stat = try? String(contentsOfFile: "/proc/\(processID)/stat", encoding: .utf8),
            let bracket = stat.lastIndex(of: ")")
        else { return nil }
        return stat[bracket...].dropFirst(2).first
    }

    /// Returns the IDs of the live processes whose command line contains `text`.
    package static func matching(_ text: String) -> [Int32] { self.liveProcesses("cmdline", text) }

    /// Returns the IDs of the live processes whose environment contains `text`.
    package static func withEnvironment(containing text: String) -> [Int32] {
        self.liveProcesses("environ", text)
    }

    private static func liveProcesses(_ file: String, _ text: String) -> [Int32] {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []
        return names.compactMap { name in Int32(name) }.filter { processID in
            guard
                let line = FileManager.default.contents(atPath: "/proc/\(processID)/\(file)"),
                String(decoding: line, as: UTF8.self).contains(text)
            else { return false }
            return Self.exists(processID) && processID != getpid()
        }
    }

    /// Returns the IDs of the live processes whose name in /proc/PID/comm is `name`.
    package static func named(_ name: String) -> [Int32] { self.liveProcesses("comm", name + "\n") }

    package static func children(of processID: Int32) -> [Int32] {
        let list = try? String(
            contentsOfFile: "/proc/\(processID)/task/\(processID)/children", encoding: .utf8)
        return (list ?? "").split(separator: " ").compactMap { Int32($0) }
    }

    /// Returns the number of voluntary context switches of the process.
    ///
    /// The number stops increasing while the process is frozen.
    package static func contextSwitches(of processID: Int32) -> Int? {
        let status = try? String(contentsOfFile: "/proc/\(processID)/status", encoding: .utf8)
        let line = status?.split(separator: "\n").first { line in line.hasPrefix("voluntary_ctxt") }
        return line?.split(separator: "\t").last.flatMap { Int($0) }
    }

    package static func parent(of processID: Int32) -> Int32? {
        guard let stat = try? String(contentsOfFile: "/proc/\(processID)/stat", encoding: .utf8),
            let bracket = stat.lastIndex(of: ")")
        else { return nil }
        return Int32(stat[bracket...].dropFirst(2).split(separator: " ")[1])
    }

    /// Returns the open file descriptors of the process, each mapped to whether it has the
    /// close-on-exec flag.
    package static func descriptors(of processID: Int32) -> [Int32: Bool] {
        let directory = "/proc/\(processID)/fdinfo"
        var found: [Int32: Bool] = [:]
        for name in (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? [] {
            guard let number = Int32(name),
                let text = try? String(contentsOfFile: "\(directory)/\(name)", encoding: .utf8),
                let line = text.split(separator: "\n").first(where: { line in
                    line.hasPrefix("flags:")
                }), let flags = Int(line.split(separator: "\t")[1], radix: 8)
            else { continue }
            found[number] = flags & Int(O_CLOEXEC) != 0
        }
        return found
    }
}
