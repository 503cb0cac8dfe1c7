import HoldfastAPI
import HoldfastAPISupport
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import NIOCore
import Testing

@testable import HoldfastDaemon

@Suite("Audit trail")
struct AuditTrailTests {
    @Test("An apply records each key that it changed, and no other key")
    func changedKeys() throws {
        let host = try SingleHostCluster(fakeGuard: FakeGuard())
        let keys = try (0..<200).map { try Key("job-\($0)") }
        let jobs = keys.map { ($0, JobSpec(command: ["/bin/true"], start: .onDemand)) }
        let changed = [jobs[0], (keys[1], JobSpec(command: ["/bin/false"], start: .onDemand))]
        let records: [AuditRecord] = try host.run { client, promise in
            let service = host.services(of: client)
            var records: [AuditRecord] = []
            let auditor = Auditor { records.append($0) }
            service.apply(jobs, auditor: auditor) { _ in
                service.apply(changed, auditor: auditor) { _ in promise.succeed(records) }
            }
        }
        #expect(records.count == 201 && Set(records.dropLast().map(\.key)) == Set(keys))
        #expect(records.last == AuditRecord("apply (change)", key: keys[1], .done))
        try host.shutDown()
    }

    @Test("An apply that changes nothing is recorded if it ends another deployment")
    func superseding() throws {
        let host = try SingleHostCluster(fakeGuard: FakeGuard())
        let (key, spec) = (try Key("job"), JobSpec(command: ["/bin/true"], start: .onDemand))
        let records: [AuditRecord] = try host.run { client, promise in
            let service = host.services(of: client)
            var records: [AuditRecord] = []
            service.apply([(key, spec)]) { _ in
                var open = DeploymentRequest(.init(.apply), [.init(key, .delete)], nonce: 1)
                open.isLast = false
                service.deployments.deploy(open) { _ in
                    service.apply([(key, spec)], auditor: Auditor { records.append($0) }) { _ in
                        var late = DeploymentRequest(.init(.apply), [], nonce: 2)
                        late.continues = 3
                        service.deployments.deploy(late, auditor: Auditor { records.append($0) }) {
                            _ in
                            promise.succeed(records)
                        }
                    }
                }
            }
        }
        #expect(records == [AuditRecord("apply (supersede deployment 2)", key: nil, .done)])
        try host.shutDown()
    }

    @Test("A change is recorded even if its client disconnects, but a rejected one is not")
    func disconnectedClient() throws {
        let host = try SingleHostCluster(fakeGuard: FakeGuard())
        let (key, missing) = (try Key("job"), try Key("missing"))
        let record: AuditRecord = try host.run { client, promise in
            let service = host.services(of: client)
            let auditor = Auditor { promise.succeed($0) }
            service.apply([(key, JobSpec(command: ["/bin/true"]))]) { _ in
                service.jobs.stop(missing, wait: nil, auditor: auditor) { _ in
                    let disconnect = service.jobs.stop(key, wait: .seconds(60), auditor: auditor) {
                        _ in
                    }
                    disconnect()
                }
            }
        }
        #expect(record == AuditRecord("stop", key: key, .done))
        try host.shutDown()
    }

    @Test("An unconfirmed change is recorded as unknown, and an unproposed one not at all")
    func unknownOutcome() throws {
        var outcomes: [AuditRecord.Outcome] = []
        let auditor = Auditor { outcomes.append($0.outcome) }
        for response in [NodeResponse.noQuorum, .unknown] {
            auditor.record("stop", of: try Key("job"), response)
        }
        #expect(outcomes == [.unknown])
    }

    @Test("The indexes of events do not go back after a restart", arguments: [30, 3000])
    func indexesAfterRestart(unarchivedCount: Int) throws {
        let logs = try LogFixture()
        @Sendable func open() -> EventLog {
            EventLog(directory: logs.path, archiveLoop: logs.loop, loop: logs.loop)
        }
        let next = try logs.loop.flatSubmit {
            let log = open()
            for number in 0...unarchivedCount {
                var event = ClusterEventLogEntry(kind: .locked, text: "locked")
                event.isArchived = number == 0
                log.append(event, at: WallTime(milliseconds: 1))
            }
            return logs.loop.scheduleTask(in: .milliseconds(50)) { [next = log.nextIndex] in next }
                .futureResult
        }.wait()
        #expect(try logs.loop.submit { open().nextIndex }.wait() >= next)
        try logs.shutDown()
    }

    @Test("A flood of lock and task events does not evict a change from memory or disk")
    func flood() throws {
        let logs = try LogFixture()
        @Sendable func open() -> EventLog {
            EventLog(
                directory: logs.path, policy: LogPolicy(fileBytes: 4096, fileCount: 2),
                archiveLoop: logs.loop, loop: logs.loop)
        }
        try logs.loop.flatSubmit {
            let log = open()
            log.append(
                ClusterEventLogEntry(kind: .audit, text: "stop"), at: WallTime(milliseconds: 1))
            for number in 0..<10_000 {
                let event = ClusterEventLogEntry(
                    kind: number < 5000 ? .locked : .auditData, text: "flood")
                log.append(event, at: WallTime(milliseconds: 2))
            }
            return logs.loop.scheduleTask(in: .milliseconds(50)) {}.futureResult
        }.wait()
        func find(before: UInt64? = nil, includesData: Bool) throws -> [UInt64] {
            let promise = logs.loop.makePromise(of: EventList.self)
            logs.loop.execute {
                var query = EventQuery(count: 2)
                (query.isAuditOnly, query.before, query.includesData) = (true, before, includesData)
                open().find(query) { promise.succeed($0) }
            }
            return try promise.futureResult.wait().events.map(\.index)
        }
        #expect(try find(includesData: false) == [1])
        #expect(try find(includesData: true) == [10_000, 10_001])
        #expect(try find(before: 5002, includesData: true) == [1])
        try logs.shutDown()
    }
}
