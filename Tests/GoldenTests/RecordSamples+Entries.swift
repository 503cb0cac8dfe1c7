import HoldfastCore
import HoldfastJSON
import HoldfastTrust

@testable import HoldfastDaemon
@testable import HoldfastRecords

/// Entry records, and the values that Holdfast stores in entries of its own buckets.
extension RecordSamples {
    func entries() throws -> [Sample] {
        var bound = EntryRecord()
        (bound.token, bound.version, bound.fence) = (1 << 40, 9, 11)
        bound.value = [0, 255, 10]
        bound.bindings = Bindings(
            process: BoundProcess(
                session: self.session,
                mark: ProcessMark(boot: self.identifier, processID: 4321, started: 99)),
            host: self.session, key: BoundKey(key: self.key, token: 13), until: .seconds(3600))
        bound.at = self.time(0)
        bound.recent = [self.nonce, self.identifier]
        var records = [("empty", EntryRecord()), ("bound", bound)]
        for end in EntryEnd.allCases {
            var record = EntryRecord()
            record.end = end
            records.append(("ended-\(end)", record))
        }
        return records.map { Sample($0, $1, $1.bytes, EntryRecord.init(bytes:)) }
    }

    func tasks() throws -> [Sample] {
        let assignment = QueuedTask.Assignment(slot: 2, turn: 3, ticket: 4)
        let minimal = QueuedTask(command: ["/bin/true"], added: self.time(0))
        var assigned = QueuedTask(
            command: ["/bin/convert", "a.png"],
            environment: [EnvironmentVariable(name: "A", value: "b")], directory: "/srv",
            priority: -5, added: self.time(0), delay: .seconds(30))
        assigned.phase = .assigned(assignment, isDropped: true)
        (assigned.failureCount, assigned.attemptCount) = (1, 2)
        assigned.attempts = [QueuedTask.Attempt(assignment: assignment, ending: self.ending())]
        var tasks = [("assigned", assigned)]
        for phase in [QueuedTask.Phase.waiting, .done, .failed, .held] {
            var task = minimal
            task.phase = phase
            tasks.append(("\(phase)", task))
        }
        return tasks.map { Sample($0, $1, $1.bytes, QueuedTask.init(bytes:)) }
    }

    func pastRuns() throws -> [Sample] {
        var runs = PastRuns()
        runs.add([self.ending(token: 5), self.ending(.lost, token: 6)])
        return [("empty", PastRuns()), ("two-runs", runs)].map {
            Sample($0, $1, $1.bytes, PastRuns.init(bytes:))
        }
    }

    func invitations() throws -> [Sample] {
        let unused = InvitationRecord(
            verifier: InvitationVerifier(bytes: Array(1...32)), uses: 2, until: self.time(600))
        var used = unused
        (used.host, used.replaces) = (self.host, self.otherHost)
        used.guests = [.init(key: self.identifier, host: self.host, at: self.time(1))]
        return [("unused", unused), ("used", used)].map {
            Sample($0, $1, $1.bytes, InvitationRecord.init(bytes:))
        }
    }

    /// Values that the agent stores as JSON.
    func notes() throws -> [Sample] {
        let alarm = ToldTrouble(
            kind: 1, token: 5, host: "h1", reason: "exited 3", at: self.time(0).milliseconds,
            count: 2, isOver: true, unsent: "timeout", relapses: 3)
        // The setters of this type are private.
        let numbers = try JSON.decode(
            AgreedNumbers.self,
            from: Array(#"{"last":9,"owners":{"h1":{"given":4,"own":2,"write":7}}}"#.utf8))
        return [
            Sample("alarm", try JSON.encode(alarm)), Sample("agreed-numbers", numbers.value),
        ]
    }
}
