import HoldfastCore
import Testing

@testable import HoldfastRecords

@Suite("Numbered fields of a job record")
struct JobEncodingTests {
    private static let command: [UInt8] = [1, 1, UInt8(ascii: "x")]

    /// Returns the encoded fields of a job, without its command and the terminating zero.
    private static func fields(_ change: (inout JobSpec) -> Void) throws -> [UInt8] {
        var spec = JobSpec(command: ["x"])
        change(&spec)
        var writer = ByteWriter()
        writer.write(spec.plainForm)
        let fields = Array(writer.bytes.dropFirst(Self.command.count).dropLast())
        #expect(try Self.decode(fields) == spec)
        return fields
    }

    private static func decode(_ fields: [UInt8]) throws -> JobSpec {
        var reader = ByteReader(Self.command + fields + [0])
        let spec = try reader.jobSpec()
        try reader.finish()
        return spec
    }

    @Test("A field is encoded only if it is set, and changes no other field's bytes")
    func fieldsAreIndependent() throws {
        let changes: [(change: (inout JobSpec) -> Void, bytes: [UInt8])] = [
            ({ _ in }, []),
            ({ $0.user = "u" }, [3, 2, 1, 0x75]),
            ({ $0.onQuorumLoss = .kill }, [14, 1, 3]),
            ({ $0.logs.fileCount = 100 }, [18, 4, 100, 0, 0, 0]),
            ({ $0.leftovers = .wait }, [19, 1, 2]),
            ({ $0.attributes = [.umask: 0o27] }, [21, 7, 1, 4, 0o27, 0, 0, 0, 0]),
            ({ $0.alertHooks.onFailure = ["a"] }, [23, 3, 1, 1, 0x61]),
            ({ $0.port = JobPort(.port(80, to: nil)) }, [26, 5, 80, 0, 0, 0, 0]),
            ({ $0.queue = QueuePolicy() }, [27, 1, 0]),
            ({ $0.refusesOutsideWork = true }, [52, 1, 1]),
            ({ $0.checks = [.stateDirectory, .volumes] }, [53, 1, 5]),
            ({ $0.isLiteral = true }, [54, 1, 1]),
        ]
        for (change, bytes) in changes { #expect(try Self.fields(change) == bytes) }
        let all = try Self.fields { spec in for (change, _) in changes { change(&spec) } }
        #expect(all == changes.flatMap(\.bytes))
    }

    @Test("A schedule without the field 'leftovers' waits for them")
    func scheduledLeftovers() throws {
        for (policy, bytes) in [(OrphanProcessPolicy.wait, [UInt8]()), (.stop, [19, 1, 1])] {
            let fields = try Self.fields {
                $0.schedule = JobSchedule(.cron(["c"]))
                $0.leftovers = policy
            }
            #expect(fields == bytes + [20, 5, 1, 1, 1, 0x63, 0])
        }
    }

    @Test("C42: An ignorable field is kept, is a change, and restarts nothing")
    func ignorableFields() throws {
        let later: [UInt8] = [128, 1, 7, 255, 2, 0, 0]
        let known = try Self.decode([14, 1, 3])
        let spec = try Self.decode([14, 1, 3] + later)
        #expect(try Self.fields { $0 = spec } == [14, 1, 3] + later)
        #expect(try EncodedJobSpec(bytes: EncodedJobSpec(spec.admitted).bytes).spec == spec)
        #expect(spec != known && spec.isRunEquivalent(to: known) && known.hasSameWork(as: spec))
    }

    @Test(
        "Unknown fields and encodings that are not canonical are rejected",
        arguments: [
            ("an unknown field", [127, 1, 1], .unknown),
            ("a known field after an ignorable one", [128, 1, 1, 14, 1, 3], .unknown),
            ("an unknown nested field", [27, 4, 255, 1, 1, 0], .unknown),
            ("an unknown attribute", [21, 7, 99, 4, 1, 0, 0, 0, 0], .unknown),
            ("an attribute out of range", [21, 7, 1, 4, 0, 0, 1, 0, 0], .tooLarge),
            ("no attributes", [21, 1, 0], .unknown),
            ("a default value", [14, 1, 1], .unknown),
            ("a repeated field", [14, 1, 3, 14, 1, 3], .unknown),
            ("descending numbers", [19, 1, 2, 14, 1, 3], .unknown),
            ("a value that is too long", [14, 2, 3, 0], .trailing),
            ("a value that is too short", [18, 1, 7], .truncated),
            ("a length beyond the input", [14, 9, 3], .truncated),
        ] as [(String, [UInt8], WireFormatError)])
    func rejects(name: String, fields: [UInt8], error: WireFormatError) {
        #expect(throws: error) { try Self.decode(fields) }
    }

    @Test("Field numbers ascend from 1")
    func numbersAscend() {
        let tables = [
            JobSpec.fields.map(\.number), JobSchedule.fields.map(\.number),
            QueuePolicy.fields.map(\.number), ProcessAttribute.all.map(\.number),
        ]
        for numbers in tables { #expect(zip([0] + numbers, numbers).allSatisfy(<)) }
    }
}
