import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Dependencies between tasks (C28)")
struct TaskDependencyTests {
    /// The cached records of one queue, with their index.
    private struct Queue {
        private static let now = WallTime(milliseconds: 0)

        private(set) var index = TaskIndex()
        private(set) var entries: [Key: EntryRecord] = [:]
        private var counter: Token = 0

        mutating func add(_ id: String, after: [String] = []) throws {
            var task = QueuedTask(command: [id], added: Self.now)
            for other in try after.map({ try Key($0) }) {
                task.dependencies += try #require(TaskDependency.on(other, self.entries[other]))
            }
            self.write(task, try Key(id))
        }

        mutating func set(_ id: String, _ phase: QueuedTask.Phase) throws {
            var task = try #require(self.entries[try Key(id)]?.task)
            task.phase = phase
            self.write(task, try Key(id))
        }

        mutating func write(_ task: QueuedTask?, _ id: Key, cause: EntryDeletionCause? = nil) {
            var record = EntryRecord()
            self.counter += 1
            (record.token, record.value, record.deletionCause) = (self.counter, task?.bytes, cause)
            self.learn(record, id)
        }

        mutating func learn(_ record: EntryRecord?, _ id: Key) {
            let before = self.entries[id]?.task
            self.entries[id] = record
            self.index.update(id, before: before, record?.task) { [entries] in entries[$0] }
        }

        /// Applies the releases of a new dispatcher, and returns the IDs of their tasks.
        mutating func release() throws -> [String] {
            var dispatcher = QueueDispatcher(try Key("q"))
            let snapshot = QueueDispatcher.Snapshot(
                queue: nil, index: self.index, hosts: [],
                entry: { [entries] in QueuedTaskID($0).flatMap { entries[$0.id] } },
                slot: { _ in nil })
            let steps = dispatcher.steps(snapshot, at: Self.now)
            let repeated = dispatcher.steps(snapshot, at: Self.now)
            #expect(repeated.isEmpty)
            for step in steps {
                guard case .release(let task, let token) = step.action else { continue }
                #expect(token == self.entries[step.task.id]?.token)
                self.write(task, step.task.id)
            }
            return steps.map(\.task.id.text)
        }

        func blocker(_ id: String) throws -> TaskDependencyGraph.Blocker? {
            self.index.dependencies.blocker(of: try Key(id)) { self.entries[$0] }
        }
    }

    @Test("Each success is recorded, so a dependency may expire while another one runs")
    func successesAreRecorded() throws {
        var queue = Queue()
        for id in ["a", "b"] { try queue.add(id) }
        try queue.add("c", after: ["a", "b"])
        #expect(queue.index.waitingCount == 2 && queue.index.pendingCount == 3)
        #expect(try queue.release() == [])
        try queue.set("a", .done)
        #expect(try queue.release() == ["c"])
        queue.learn(nil, try Key("a"))
        #expect(try queue.blocker("c") == nil && queue.index.waitingCount == 1)
        queue.write(nil, try Key("b"), cause: .until)
        #expect(!queue.index.isIdle)
        #expect(try queue.release() == ["c"])
        #expect(queue.index.waitingCount == 1 && queue.index.dependencies.count == 0)
    }

    @Test("A failed, held or deleted task blocks its indirect dependents until it succeeds")
    func blockers() throws {
        var queue = Queue()
        let (first, second) = (try Key("a"), try Key("b"))
        try queue.add("a")
        try queue.add("b", after: ["a"])
        try queue.add("c", after: ["a", "b"])
        try queue.add("d", after: ["c", "b"])
        #expect(try queue.blocker("d") == nil && !queue.index.isBlocked)
        try queue.set("a", .failed)
        #expect(try queue.blocker("d") == .failed(first) && queue.index.isBlocked)
        try queue.set("a", .held)
        #expect(try queue.blocker("d") == .held(first))
        queue.write(nil, first, cause: .deleted)
        #expect(try queue.blocker("d") == .missing(first) && !queue.index.isDone)
        #expect(TaskDependency.on(first, queue.entries[first]) == nil)
        try queue.add("a", after: ["b"])
        #expect(try queue.blocker("d") != nil && queue.blocker("a") == .cycle(first))
        #expect(try queue.release() == [])
        try queue.add("a")
        try queue.set("a", .done)
        #expect(try queue.release() == ["b", "c"])
        #expect(queue.entries[second]?.task?.dependencies == [] && queue.index.waitingCount == 1)
    }

    @Test("A stale cache does not take the success of an earlier task with the same ID")
    func staleSuccess() throws {
        var queue = Queue()
        try queue.add("a")
        try queue.set("a", .done)
        var stale = queue
        try queue.add("a")
        try queue.add("b", after: ["a"])
        stale.learn(queue.entries[try Key("b")], try Key("b"))
        #expect(try stale.release() == [])
        #expect(try stale.blocker("b") == nil)
    }

    @Test("A dispatcher releases a bounded number of tasks at once")
    func releasesAreBounded() throws {
        var queue = Queue()
        try queue.add("a")
        for number in 0..<70 { try queue.add("t\(number)", after: ["a"]) }
        try queue.set("a", .done)
        let counts = [try queue.release().count, try queue.release().count]
        #expect(counts == [64, 6] && queue.index.waitingCount == 70)
    }
}
