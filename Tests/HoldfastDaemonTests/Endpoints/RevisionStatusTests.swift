import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import Testing

@testable import HoldfastDaemon

@Suite("The status of a revision")
struct RevisionStatusTests {
    /// Returns the status of a job whose earlier runs exited as in `runs`, and whose current run
    /// has been up for `uptime` seconds.
    private static func status(
        _ runs: [(code: UInt8, seconds: Int)] = [], uptime: Int64? = nil, definedAt: Token = 0,
        _ edit: (inout JobSpec) -> Void = { _ in }
    ) throws -> JobRevision.Status {
        var (record, spec) = (KeyRecord(), JobSpec(command: ["job"]))
        edit(&spec)
        let session = SessionID(host: try HostName("h1"), epoch: 1)
        let start = WallTime(milliseconds: 0)
        record.job = JobDefinition(spec: spec, generation: 1, isWanted: true, isTransient: false)
        (record.token, record.definitionToken) = (100, definedAt)
        record.holder = uptime.map { _ in
            Holder(
                session: session, nonce: Nonce(high: 0, low: 1), phase: .running(processID: 2),
                generation: 1, since: start)
        }
        let outcomes = zip(Token(1)..., runs).map { token, run in
            RunOutcome(
                token: token, session: session, termination: .exited(code: run.code),
                cause: .spontaneous, endedAt: start, duration: .seconds(run.seconds))
        }
        return record.revisionStatus(
            runs: outcomes, tasks: nil, at: WallTime(milliseconds: (uptime ?? 0) * 1000))
    }

    @Test("A service must stay up, and clearly outlast its crashes")
    func service() throws {
        #expect(try Self.status(uptime: 4) == .untested)
        #expect(try Self.status(uptime: 5) == .good)
        #expect(try Self.status([(1, 20)], uptime: 19) == .failed)
        #expect(try Self.status([(1, 20)], uptime: 40) == .good)
        #expect(try Self.status([(1, 600), (1, 0)]) == .good)
    }

    @Test("A health check must have had the time to fail")
    func healthCheck() throws {
        let watch: (inout JobSpec) -> Void = { $0.plan.health = .init(watchdog: .seconds(30)) }
        #expect(try Self.status(uptime: 29, watch) == .untested)
        #expect(try Self.status(uptime: 30, watch) == .good)
    }

    @Test("A job that runs once must succeed")
    func oneShot() throws {
        let once: (inout JobSpec) -> Void = { $0.restart.condition = .never }
        #expect(try Self.status(uptime: 3600, once) == .untested)
        #expect(try Self.status([(1, 3600)], once) == .failed)
        #expect(try Self.status([(0, 1)], once) == .good)
    }

    @Test("The runs of earlier definitions do not count")
    func earlierRuns() throws {
        #expect(try Self.status([(0, 1), (1, 1)], uptime: 60, definedAt: 100) == .untested)
    }
}
