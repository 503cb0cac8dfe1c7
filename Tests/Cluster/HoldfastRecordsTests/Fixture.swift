import HoldfastCore
import HoldfastRecords

/// Factories for the records that the tests start from.
enum Fixture {
    static let spec = JobSpec(command: ["/bin/one"])
    static let other = JobSpec(command: ["/bin/two"])
    static let onDemand = JobSpec(command: ["/bin/one"], start: .onDemand)

    static func host(_ text: String) -> HostName {
        do { return try HostName(text) } catch { preconditionFailure("\(text): \(error)") }
    }

    static func session(_ host: String, _ epoch: UInt64) -> SessionID {
        SessionID(host: Self.host(host), epoch: epoch)
    }

    static func nonce(_ number: UInt64) -> Nonce { Nonce(high: 0, low: number) }

    static func time(_ milliseconds: Int64) -> WallTime { WallTime(milliseconds: milliseconds) }

    /// Returns the record of a job that should run and has no holder.
    static func defined(
        token: UInt64 = 0, _ change: (inout KeyRecord) -> Void = { _ in }
    ) -> KeyRecord {
        var record = KeyRecord()
        record.token = token
        record.job = JobDefinition(
            spec: Self.spec, generation: 1, isWanted: true, isTransient: false)
        change(&record)
        return record
    }

    static func holder(
        _ host: String, _ epoch: UInt64, nonce: UInt64, since: Int64
    ) -> Holder {
        Holder(
            session: Self.session(host, epoch), nonce: Self.nonce(nonce), phase: .starting,
            generation: 1, since: Self.time(since))
    }

    /// Returns the record of a job that should run and is held by `host`.
    static func held(
        token: UInt64, host: String = "a", epoch: UInt64 = 1,
        _ change: (inout KeyRecord) -> Void = { _ in }
    ) -> KeyRecord {
        Self.defined(token: token) {
            $0.holder = Self.holder(host, epoch, nonce: 1, since: 100)
            change(&$0)
        }
    }

    static func exitReport(
        _ how: RunOutcome.Termination, _ cause: RunOutcome.Cause = .spontaneous, at: Int64 = 900,
        ran: Duration = .seconds(1)
    ) -> KeyRecordChange.ExitReport {
        KeyRecordChange.ExitReport(
            termination: how, cause: cause, endedAt: Self.time(at), duration: ran)
    }

    static func runOutcome(
        _ token: UInt64, _ how: RunOutcome.Termination, _ cause: RunOutcome.Cause, at: Int64 = 900,
        ran: Duration = .seconds(1)
    ) -> RunOutcome {
        RunOutcome(
            token: token, session: Self.session("a", 1), termination: how, cause: cause,
            endedAt: Self.time(at), duration: ran)
    }
}
