import HoldfastCore
import HoldfastRecords
import Testing

@Suite("'queue add --again' during a run")
struct RepeatedTaskTests {
    @Test("The last request runs once more, whatever the result", arguments: [0, 1] as [UInt8])
    func successor(code: UInt8) throws {
        let now = Fixture.time(0)
        var task = QueuedTask(command: ["first"], added: now)
        task.phase = .assigned(.init(slot: 1, turn: 1, entryToken: 1), isDeleted: false)
        for name in ["second", "third"] {
            task = try #require(QueuedTask(command: [name], added: now).replacing(task))
        }
        #expect(task.command == ["first"] && task.assignment != nil)
        var queue = QueuePolicy()
        queue.retries = 0
        let outcome = Fixture.runOutcome(1, .exited(code: code), .spontaneous)
        let next = try QueuedTask(bytes: task.bytes).afterAssignment(outcome, queue, at: now)
        #expect(next?.command == ["third"] && next?.phase == .waiting && next?.successor == nil)
    }
}
