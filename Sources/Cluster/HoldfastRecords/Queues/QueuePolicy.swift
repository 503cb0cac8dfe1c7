package import HoldfastCore

/// The concurrency, retry and delivery settings of a task queue (C11).
///
/// A queue is defined under a key, like a job, but runs no process under that key. The other fields
/// of its specification apply to its tasks.
package struct QueuePolicy: Hashable, Sendable {
    /// The delivery guarantee, which decides whether an interrupted task runs again.
    package enum Delivery: UInt8, Hashable, Sendable, CaseIterable {
        /// An interrupted task runs again, up to `lostRetries` times.
        case atLeastOnce = 1
        /// An interrupted task is held until a user retries or deletes it.
        case atMostOnce = 2
    }

    package static let slotLimit: UInt16 = 256
    package static let nameBytes = 63
    /// The command of a queue whose tasks choose their program.
    ///
    /// It also stands for the queue's program at the start of a task's command.
    package static let placeholderCommand = [""]
    /// The maximum number of words in a queue's own command.
    package static let programWordLimit = 64

    /// The maximum number of the queue's tasks that run at once in the whole cluster.
    package var concurrency: UInt16 = 1
    /// The number of times that a failed task is retried.
    package var retries: UInt16 = 0
    /// The backoff after a task's first failure.
    ///
    /// It doubles with each further failure, up to `maximumDelay`.
    package var delay = Duration.seconds(10)
    package var maximumDelay = Duration.seconds(3600)
    /// How many times a task runs again after it was lost with its host, before it is held (C12).
    package var lostRetries: UInt16 = 3
    /// The backoff after a task is first lost with its host.
    ///
    /// It doubles with each further loss, up to `maximumDelay`.
    package var lostDelay = Duration.seconds(2)
    package var timeout: Duration?
    /// How long a completed task is retained.
    package var retention = Duration.seconds(86_400)
    package var delivery = Delivery.atLeastOnce
    /// The limit on the attempts that start in the whole cluster, or `nil` for no limit (C27).
    package var rateLimit: RateLimit?

    package init() {}

    /// Returns the reason why `name` is not a valid queue name, or `nil` if it is valid.
    package static func validationError(forName name: Key) -> String? {
        let bytes = name.text.utf8
        guard bytes.count > Self.nameBytes || bytes.contains(0x2F) else { return nil }
        return "a queue name must be at most \(Self.nameBytes) bytes long and cannot contain '/'"
    }
}

extension KeyRecord {
    /// Returns whether the key is a queue that is paused at the cluster time `now` (C26).
    package func isQueuePaused(at now: WallTime) -> Bool {
        guard self.queuePause != nil || self.window != nil, !self.isScheduled else { return false }
        // mutant c26PauseEnds: true
        return self.pause(at: now) != nil
    }
}

/// Identifies a task, which is stored as the entry `QUEUE/ID` in an internal bucket.
package struct QueuedTaskID: Hashable, Sendable {
    package static let idBytes = Limits.keyBytes - QueuePolicy.nameBytes - 1

    package let queue: Key
    package let id: Key
    package let entry: EntryID

    package init?(_ id: Key, in queue: Key) {
        guard QueuePolicy.validationError(forName: queue) == nil,
            id.text.utf8.count <= Self.idBytes,
            let key = try? Key("\(queue.text)/\(id.text)")
        else { return nil }
        self.queue = queue
        self.id = id
        self.entry = EntryID(bucket: .tasks, key: key)
    }

    package init?(_ entry: EntryID) {
        guard entry.bucket == .tasks else { return nil }
        let parts = entry.key.text.utf8.split(separator: 0x2F, maxSplits: 1).compactMap {
            try? Key(String(decoding: $0, as: UTF8.self))
        }
        guard parts.count == 2 else { return nil }
        self.queue = parts[0]
        self.id = parts[1]
        self.entry = entry
    }
}

extension QueuePolicy {
    /// The encoding of a queue's settings.
    static let fields: [OptionalFieldCodec<QueuePolicy>] = [
        .init(1, \.concurrency, .integer(in: 1...QueuePolicy.slotLimit), default: 1),
        .init(2, \.retries, .integer(), default: 0),
        .init(3, \.delay, .duration, default: .seconds(10)),
        .init(4, \.maximumDelay, .duration, default: .seconds(3600)),
        .init(5, \.lostRetries, .integer(), default: 3),
        .init(6, \.lostDelay, .duration, default: .seconds(2)),
        .init(7, \.timeout, .duration),
        .init(8, \.retention, .duration, default: .seconds(86_400)),
        .init(9, \.delivery, .tag, default: .atLeastOnce),
        .init(10, \.rateLimit, .rateLimit),
    ]
}

extension JobSpec {
    /// The command to which this queue appends the arguments of each task.
    ///
    /// It is `nil` if the tasks choose their program, or this is not a queue.
    package var taskProgram: [String]? {
        let command = self.container?.command ?? self.command
        guard self.kind == .queue, command.first?.isEmpty == false else { return nil }
        // The word after a shell's script is `$0`.
        let program = command[0].split(separator: "/").last ?? ""
        let isScript =
            command.count == 3 && command[1] == "-c"
            && ["sh", "bash", "dash", "ash"].contains(program)
        return isScript ? command + ["sh"] : command
    }
}
