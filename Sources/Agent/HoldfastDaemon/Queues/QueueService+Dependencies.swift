import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer

/// Resolves and explains the dependencies of tasks (C28).
extension QueueService {
    /// Returns the distinct tasks that a request lists in `after`.
    static func dependencyNames(_ ids: [String], of name: QueuedTaskID) throws(APIFailure)
        -> [QueuedTaskID]
    {
        var names: [QueuedTaskID] = []
        for text in ids {
            guard let other = (try? Key(text)).flatMap({ QueuedTaskID($0, in: name.queue) }) else {
                throw Self.invalidTaskError(name.queue, "'after' lists an invalid task ID")
            }
            guard other != name else {
                throw Self.invalidTaskError(name.queue, "a task cannot run after itself")
            }
            if !names.contains(other) { names.append(other) }
            guard names.count <= TaskDependency.limit else {
                throw Self.invalidTaskError(
                    name.queue, "a task can run after at most \(TaskDependency.limit) tasks",
                    "add intermediate tasks that each wait for some of them")
            }
        }
        return names
    }

    /// Reads tasks from a quorum, and returns the dependencies on those that have yet to succeed.
    ///
    /// It fails with the exit status `unknownKey` if one of the tasks does not exist.
    func resolve(
        _ names: [QueuedTaskID], _ completion: @escaping ReplyHandler<[TaskDependency]>
    ) {
        guard !names.isEmpty else { return completion(.success([])) }
        var responses: [QueuedTaskID: NodeResponse] = [:]
        func finish() {
            var dependencies: [TaskDependency] = []
            for name in names {
                let summary = "cannot add a task to '\(name.queue)'"
                guard case .entry(let entry, _)? = responses[name] else {
                    return completion(
                        .failure(self.context.readFailure(summary, responses[name] ?? .noQuorum)))
                }
                guard let found = TaskDependency.on(name.id, entry) else {
                    let failure = APIFailure(
                        status: 404, summary: summary,
                        why: "the dependency '\(name.id)' was never added, was deleted, or is "
                            + "older than the queue's 'retention' period",
                        next: "add that task first, or omit the dependency; nothing was added",
                        exit: .unknownKey)
                    return completion(.failure(failure))
                }
                dependencies += found
            }
            completion(.success(dependencies))
        }
        for name in names {
            self.node.request(.readEntry(name.entry, within: nil)) {
                responses[name] = $0
                if responses.count == names.count { finish() }
            }
        }
    }

    /// Returns why a task cannot run until an operator acts, or `nil` if it is not blocked.
    ///
    /// The cache must be complete.
    func blockage(of id: Key, in queue: Key) -> String? {
        let blocker = self.node.cache.tasks[queue]?.dependencies.blocker(of: id) {
            QueuedTaskID($0, in: queue).flatMap { self.node.cache.entries[$0.entry]?.record }
        }
        return switch blocker {
        case .failed(let id): "task '\(id)' has failed"
        case .held(let id): "task '\(id)' is held"
        case .missing(let id)
        where QueuedTaskID(id, in: queue).map({
            self.node.cache.unreadable.contains($0.entry.register)
        }) == true:
            "only a newer version of Holdfast can read task '\(id)'"
        case .missing(let id): "task '\(id)' no longer exists"
        case .cycle(let id): "task '\(id)' depends on itself"
        case nil: nil
        }
    }

    /// Reads a task from a quorum, and reports whether its dependencies block it.
    func show(
        _ id: Key, of queue: Key, in states: Set<TaskDocument.State>,
        _ completion: @escaping ReplyHandler<TaskDocument>
    ) {
        self.perform(.show, id, of: queue, in: states) { result in
            guard case .success(var document) = result, document.waitingFor != nil else {
                return completion(result)
            }
            self.context.refreshAll { isComplete in
                if isComplete { document.blocked = self.blockage(of: id, in: queue) }
                completion(.success(document))
            }
        }
    }
}
