import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Runs that were refused a program")
struct RefusedProgramTests {
    private static let now = Fixture.time(1_000_000)

    private static func apply(_ change: KeyRecordChange, to record: KeyRecord) throws -> KeyRecord {
        guard case .write(let next) = change.apply(to: record, counter: 9, isClosed: { _ in false })
        else { return record }
        return try KeyRecord(bytes: next.bytes)
    }

    private static func started(failure: String?) -> KeyRecordChange {
        .started(nonce: Fixture.nonce(1), processID: 7, at: Fixture.time(100), failure: failure)
    }

    private static func free(_ code: UInt8, _ cause: RunOutcome.Cause = .spontaneous)
        -> KeyRecordChange
    {
        var report = Fixture.exitReport(.exited(code: code), cause, ran: .seconds(900))
        report.failure = "refused"
        return .free(nonce: Fixture.nonce(1), report)
    }

    @Test("G32: The run has failed, whatever its exit code", arguments: [0, 1, 3] as [UInt8])
    func exitCodes(code: UInt8) throws {
        let held = Fixture.held(token: 5) { $0.job?.spec.successCodes = [0, 3] }
        let outcome = try Self.apply(Self.free(code), to: held).lastOutcome
        #expect(outcome?.status == .failed && outcome?.explanation == "refused")
    }

    @Test("G32: A service has failed until its run ends, and its revision stays failed")
    func service() throws {
        var record = try Self.apply(Self.started(failure: "refused"), to: Fixture.held(token: 5))
        record = try Self.apply(Self.started(failure: nil), to: record)
        #expect(record.holder?.shows(RunStatus(processID: 7, isReady: true)) == true)
        let exit = KeyRecordChange.free(
            nonce: Fixture.nonce(1), Fixture.exitReport(.exited(code: 0)))
        #expect(try Self.apply(exit, to: record).lastOutcome?.status == .failed)
        #expect(record.isServing && !record.isHealthy(at: Self.now))
        #expect(
            record.alert(at: Self.now)
                == KeyAlert(.failed, token: 5, host: Fixture.host("a"), "refused"))
        #expect(record.revisionStatus(tasks: nil, at: Self.now) == .failed)
        record = try Self.apply(Self.free(0, .stopped), to: record)
        #expect(
            record.serviceFailure == nil
                && record.revisionStatus(tasks: nil, at: Self.now) == .failed)
    }

    @Test("G32: Other work does not alert before its end")
    func oneTimeJob() throws {
        let held = Fixture.held(token: 5) { $0.job?.spec.restart.condition = .never }
        let record = try Self.apply(Self.started(failure: "refused"), to: held)
        #expect(record.alert(at: Self.now) == nil)
        #expect(try Self.apply(Self.free(0), to: record).alert(at: Self.now)?.text == "refused")
    }

    @Test("G32: The failure that an earlier release has kept does not pass to the next run")
    func staleField() throws {
        let plain = Fixture.held(token: 5).bytes
        let field = Fixture.held(token: 5) { $0.holder?.failure = "refused" }.bytes.dropFirst(
            plain.count)
        #expect(field.first ?? 0 >= UnknownFields.firstIgnorableNumber)
        let next = Fixture.held(token: 6)
        #expect(try KeyRecord(bytes: next.bytes + field) == next)
    }

    @Test("G32: A change is forwarded only if its encoding has all of it")
    func forwarding() throws {
        let plain = KeyRecordChange.free(
            nonce: Fixture.nonce(1), Fixture.exitReport(.exited(code: 0)))
        for change in [
            Self.started(failure: nil), Self.started(failure: "refused"), plain, Self.free(0),
        ] {
            var writer = ByteWriter()
            writer.write(change)
            var reader = ByteReader(writer.bytes)
            #expect(try (reader.keyChange() == change) == change.isForwardable)
        }
    }
}
