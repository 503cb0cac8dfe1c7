import Foundation
import HoldfastAPISupport
import HoldfastCore
import HoldfastRecords
import TestSupport
import Testing

@Suite("Commands on the records of a later release")
struct UnreadableRecordTests {
    @Test("Every answer names an unreadable record, nothing changes it, and other work continues")
    func answers() throws {
        try CommandTests.withServer { server in
            func expect(_ status: Int32, _ text: String, _ lines: String...) throws {
                for line in lines { try QueueCommandTests.expect(line, status, text, on: server) }
            }
            let file = server.directory + "/jobs.yaml"
            try "version: 1\njobs: {other: {command: [/bin/true], start: on-demand}}".write(
                toFile: file, atomically: false, encoding: .utf8)
            try server.apply(["later", "spare"], #"{"command":["/bin/true"],"start":"on-demand"}"#)
            try expect(
                0, "", "kv put later 1", "queue add q --create --key later --in 1h -- /bin/true",
                "seq next later --agreed", "apply \(file)")
            var written: [RegisterID: [UInt8]] = [:]
            try server.restart { register, bytes in
                guard register.key.hasSuffix("later") else { return bytes }
                var extended = bytes + LaterFields.required
                if EntryID(register)?.bucket.isInternal == true {
                    var record = try EntryRecord(bytes: bytes)
                    record.value? += LaterFields.required
                    extended = record.bytes
                }
                written[register] = extended
                return extended
            }
            try expect(
                69, "the record of 'later'", "ps", "whereis later", "whereis later --stale", "get",
                "timers", "stop later", "stop lat*", "logs later", "apply \(file) --prune --yes")
            try expect(75, "the record of 'later'", "delete later spare --yes")
            try expect(
                69, "the value 'default/later'", "kv get later", "kv get later --stale",
                "kv put later 2 --replace", "kv list")
            try expect(
                69, "the task 'q/later'", "queue list q", "queue wait q", "queue delete q later")
            try expect(69, "the sequence 'later'", "seq next later --agreed", "seq list")
            try expect(1, "the record of 'later'", "status")
            try expect(0, "restore it with that version", "backup \(server.directory)/backup")
            try expect(
                0, "", "apply \(file)", "ps other", "kv put other 1",
                "queue add q --in 1h -- /bin/true")
            try expect(4, "", "whereis spare")
            #expect(written.count == 4)
            try server.restart { register, bytes in
                #expect(written.removeValue(forKey: register) ?? bytes == bytes)
                return bytes
            }
            #expect(written.isEmpty)
        }
    }
}
