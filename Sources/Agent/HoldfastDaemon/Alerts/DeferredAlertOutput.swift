import HoldfastAPI
import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
import NIOCore
import Synchronization

/// The output in the alert of a job with an `env_file`, whose values no agent knows.
///
/// The stored alert only names the runs. The host that launches it adds what its own log has of them, and
/// the runner masks that with the same files that those runs have read.
enum DeferredAlertOutput {
    /// The variable that lists the runs: their earliest start in milliseconds, then lines with a token and a key.
    private static let runsVariable = "HOLDFAST_ALERT_RUNS"

    /// Lets an alert ask for the output of the runs of a job, and prefer the host that has it.
    static func request(
        _ runs: [(id: RunID, start: WallTime)], on host: String?, for alert: inout JobSpec
    ) {
        guard let start = runs.map(\.start).min(), !alert.plan.environmentFiles.isEmpty, let host
        else { return }
        let list = "\(start.milliseconds)" + runs.map { "\n\($0.id.token) \($0.id.key)" }.joined()
        alert.environment.append(EnvironmentVariable(name: Self.runsVariable, value: list))
        alert.environment.sort { ByteEqualString($0.name) < ByteEqualString($1.name) }
        alert.placement.prefer = [Label(name: "host", value: host)]
    }

    /// Returns the job with the output that it asks for, or `nil` if it asks for none.
    static func complete(
        _ spec: JobSpec, of name: RunID, from logs: LogCollector, on loop: any EventLoop
    )
        -> EventLoopFuture<JobSpec>?
    {
        guard name.key.hasPrefix(ReservedKeyPrefixes.alerts), !spec.plan.environmentFiles.isEmpty,
            let index = spec.environment.firstIndex(where: { $0.name == Self.runsVariable })
        else { return nil }
        let list = spec.environment[index].value.split(separator: "\n")
        let start = String(list.first ?? "")
        let sections = list.dropFirst().compactMap {
            line -> EventLoopFuture<String>? in
            let parts = line.split(separator: " ", maxSplits: 1)
            guard parts.count == 2, let token = Token(parts[0]),
                let key = try? Key(String(parts[1]))
            else { return nil }
            return Self.read(key, token, from: logs, on: loop).map { text in
                let lines = text.split(separator: "\n").map { "\n    \($0)" }
                return lines.isEmpty ? "" : "\nOutput of \(key), run \(token):" + lines.joined()
            }
        }
        return EventLoopFuture.whenAllSucceed(sections, on: loop).map { sections in
            var spec = spec
            let output = sections.filter { !$0.isEmpty }.joined(separator: "\n")
            spec.environment[index] = EnvironmentVariable(
                name: JobVariable.alertOutput, value: start + "\n" + output)
            if output.isEmpty { spec.environment.remove(at: index) }
            return spec
        }
    }

    /// Returns the end of a run's output, or an empty text if the log does not respond.
    private static func read(
        _ key: Key, _ token: Token, from logs: LogCollector, on loop: any EventLoop
    )
        -> EventLoopFuture<String>
    {
        let promise = loop.makePromise(of: String.self)
        let tail = Mutex(OutputTail(limit: AlertHookJobBuilder.excerptBytes))
        let read = logs.read(
            key, .lines(AlertHookJobBuilder.excerptLines), JobLogReadOptions(runs: token...token),
            follow: false,
            windowBytes: .max
        ) { chunk in
            tail.withLock { $0.append(chunk.bytes) }
            if chunk.bytes.isEmpty { promise.succeed(tail.withLock { $0.text }) }
        }
        loop.assumeIsolated().scheduleTask(in: AlertHookJobBuilder.excerptTimeout) {
            read.cancel()
            promise.succeed("")
        }
        return promise.futureResult
    }
}
