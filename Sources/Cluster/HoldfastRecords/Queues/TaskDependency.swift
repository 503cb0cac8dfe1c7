package import HoldfastCore

/// A task of the same queue that must succeed before the dependent task may run (C28).
package struct TaskDependency: Hashable, Sendable {
    /// The maximum number of dependencies of one task.
    package static let limit = 100

    package var id: Key
    /// The token of the dependency's entry when the dependent task was added.
    package var token: Token

    package init(id: Key, token: Token) { (self.id, self.token) = (id, token) }

    /// Returns the dependencies that a new task stores for the task `id`.
    ///
    /// - Parameters:
    ///   - id: The ID of the task that must succeed first.
    ///   - entry: The result of a quorum read of that task.
    /// - Returns: No dependency if the task is done, and `nil` if it does not exist.
    package static func on(_ id: Key, _ entry: EntryRecord?) -> [Self]? {
        guard let entry, let task = entry.task, !task.isDeleted else { return nil }
        return task.phase == .done ? [] : [Self(id: id, token: entry.token)]
    }

    /// Returns whether a success that was recorded with `token` meets this dependency.
    fileprivate func isMet(bySuccessAt token: Token) -> Bool {
        // C28: a stale cache may still show an earlier task with the same ID as done.
        // mutant c28OldSuccessProvesNothing: true
        let isLater = token > self.token
        return isLater
    }
}

extension EntryRecord {
    /// The token of this record if it proves that its task has succeeded, or `nil`.
    fileprivate var successToken: Token? {
        // Only a task that is done has a time to live.
        // mutant c28ExpiryProvesSuccess: false
        let isExpired = self.deletionCause == .until
        // mutant c28OnlySuccessCounts: self.task?.phase == .done || self.task?.phase == .failed
        let isDone = self.task?.phase == .done
        return isDone || isExpired ? self.token : nil
    }
}

/// The waiting tasks of one queue that have dependencies (C28).
///
/// An update takes time in proportion to the dependencies and dependents of the changed task.
package struct TaskDependencyGraph: Sendable {
    /// The reason why a task cannot run until an operator acts.
    package enum Blocker: Hashable, Sendable {
        case failed(Key)
        case held(Key)
        /// The task was deleted, or was garbage collected before its success was recorded.
        case missing(Key)
        /// The task depends on itself through other tasks, which requires a reused ID.
        case cycle(Key)
    }

    /// The stored dependencies of each task.
    private var dependencies: [Key: [TaskDependency]] = [:]
    /// For each task that others wait for, those tasks and their dependency on it.
    private var dependents: [Key: [Key: TaskDependency]] = [:]
    /// The stored dependencies of each task that the cached records show to be met.
    private(set) var met = SortedMap<Key, Set<TaskDependency>>()

    /// The number of waiting tasks that have dependencies.
    package var count: Int { self.dependencies.count }

    /// Updates the graph after the entry of the task `id` has changed.
    mutating func update(_ id: Key, _ task: QueuedTask?, entry: (Key) -> EntryRecord?) {
        let stored = task?.phase == .waiting ? task?.dependencies ?? [] : []
        guard !stored.isEmpty || !self.dependencies.isEmpty else { return }
        for old in self.dependencies.removeValue(forKey: id) ?? [] {
            self.dependents[old.id]?[id] = nil
            if self.dependents[old.id]?.isEmpty == true { self.dependents[old.id] = nil }
        }
        var met: Set<TaskDependency> = []
        for dependency in stored {
            self.dependents[dependency.id, default: [:]][id] = dependency
            if entry(dependency.id)?.successToken.map(dependency.isMet) == true {
                met.insert(dependency)
            }
        }
        if !stored.isEmpty { self.dependencies[id] = stored }
        self.met[id] = met.isEmpty ? nil : met
        guard let dependents = self.dependents[id] else { return }
        let token = entry(id)?.successToken
        for (dependent, dependency) in dependents {
            var met = self.met[dependent] ?? []
            if token.map(dependency.isMet) == true {
                met.insert(dependency)
            } else {
                met.remove(dependency)
            }
            self.met[dependent] = met.isEmpty ? nil : met
        }
    }

    /// Returns the first direct or indirect dependency of a task that needs an operator.
    ///
    /// It visits each task once. `entry` must come from a complete cache.
    package func blocker(of id: Key, entry: (Key) -> EntryRecord?) -> Blocker? {
        var path = [(id: id, remaining: self.dependencies[id]?[...] ?? [])]
        var isOnPath = [id: true]
        while let current = path.last?.id {
            guard let next = path[path.count - 1].remaining.popFirst() else {
                isOnPath[current] = false
                path.removeLast()
                continue
            }
            if self.met[current]?.contains(next) == true { continue }
            guard let record = entry(next.id) else { return .missing(next.id) }
            // The cache has yet to learn the task that this dependency names.
            guard record.token >= next.token else { continue }
            if isOnPath[next.id] == true { return .cycle(next.id) }
            guard isOnPath[next.id] == nil else { continue }
            switch record.task?.phase {
            case nil: return .missing(next.id)
            case .failed: return .failed(next.id)
            case .held: return .held(next.id)
            case .waiting, .assigned, .done:
                isOnPath[next.id] = true
                path.append((next.id, self.dependencies[next.id]?[...] ?? []))
            }
        }
        return nil
    }
}
