import HoldfastCore
import Testing

@testable import HoldfastRecords

@Suite("Slots and alerts across releases")
struct CopiedDefinitionTests {
    /// Starts a job, and returns the record after its run has ended.
    private func run(_ spec: JobSpec, in record: KeyRecord = KeyRecord(), code: UInt8 = 0) throws
        -> KeyRecord
    {
        var record = record
        let (nonce, now) = (Nonce(high: 1, low: record.token), WallTime(milliseconds: 0))
        for change: KeyRecordChange in [
            .run(spec, request: nonce),
            .claim(session: SessionID(host: try HostName("h1"), epoch: 1), nonce: nonce, at: now),
            .free(
                nonce: nonce,
                .init(
                    termination: .exited(code: code), cause: .spontaneous, endedAt: now,
                    duration: .zero)),
        ] {
            guard
                case .write(let next) = change.apply(
                    to: record, counter: record.token + 1, isClosed: { _ in false })
            else {
                Issue.record("\(change) is refused")
                break
            }
            record = next
        }
        return record
    }

    @Test(
        "P20: An idle slot keeps the run of an unreadable task, but neither the later runs nor the definition"
    )
    func slot() throws {
        var record = KeyRecord()
        for turn: UInt64 in 1...20 {
            var spec = JobSpec(command: ["a"], directory: "/copied", user: "shop")
            spec.task = TaskAttempt(
                id: try Key("\(turn)"), assignment: .init(slot: 1, turn: turn, entryToken: 1),
                tokenFloor: 0, isCanceled: false)
            spec.task?.acknowledgeRuns(of: record) {
                $0.id.text != "2"
            } isUnreadable: { _ in
                true
            }
            record = try self.run(spec, in: record)
        }
        #expect(record.finishedTurns.map(\.id.text) == ["2", "20"])
        #expect(record.job?.spec.directory == nil && record.job?.spec.user == "shop")
    }

    @Test("An alert keeps the settings of its job only until it is delivered")
    func alert() throws {
        var spec = JobSpec(
            command: ["a"], directory: "/copied", restart: RestartPolicy(condition: .onFailure))
        #expect(try self.run(spec).job?.spec == spec)
        spec.environment = ["ID", "TEXT"].map { .init(name: "HOLDFAST_ALERT_" + $0, value: "a") }
        spec.hook = .alert
        #expect(try self.run(spec, code: 1).job?.spec == spec)
        let rest = try #require(self.run(spec).job?.spec)
        #expect(rest.directory == nil && rest.environment == spec.environment)
    }
}
