package import HoldfastCore

/// The endpoints for queues and their tasks.
extension AnyEndpoint {
    static let queues: [AnyEndpoint] = [
        listQueues, getQueue, pauseQueue, resumeQueue, listTasks, addTask, getTask, retryTask,
        deleteTask,
    ]

    package static let listQueues = Endpoint(
        .get, "/v1/queues", permission: .read, summary: "List queues and their task counts.",
        parameters: [.stale], response: .json(QueueList.self))

    package static let getQueue = Endpoint(
        .get, "/v1/queues/{queue}", permission: .read, grant: .queue,
        summary: "Get a queue. A wait ends when no task is pending or running, or the queue is "
            + "blocked.",
        parameters: [.queue, .wait], response: .json(QueueDocument.self))

    package static let pauseQueue = Endpoint(
        .post, "/v1/queues/{queue}/pause", permission: .write,
        summary: "Keep the tasks of a queue from starting. Running tasks continue.",
        parameters: [.queue, .pauseDuration, .note, .inWindow, .keepsLongerPause],
        response: .json(QueueDocument.self),
        checkWith: "holdfast queue list")

    package static let resumeQueue = Endpoint(
        .post, "/v1/queues/{queue}/resume", permission: .write, summary: "Resume a paused queue.",
        parameters: [.queue, .inWindow], response: .json(QueueDocument.self),
        checkWith: "holdfast queue list")

    package static let listTasks = Endpoint(
        .get, "/v1/queues/{queue}/tasks", permission: .readSecrets, grant: .queue,
        summary: "List the tasks of a queue, one page at a time.",
        parameters: [.queue, .prefix, .after, .limit, .taskStates, .stale],
        response: .pages(TaskList.self))

    package static let addTask = Endpoint(
        .post, "/v1/queues/{queue}/tasks", permission: .write, grant: .queue,
        summary: "Add a task. Returns after a quorum has stored it.", parameters: [.queue],
        body: .json(TaskRequest.self, maxBytes: commandBodyBytes),
        response: .json(TaskDocument.self), checkWith: "holdfast queue list")

    package static let getTask = Endpoint(
        .get, "/v1/queues/{queue}/tasks/{task}", permission: .readSecrets, grant: .queue,
        summary: "Read a task from a quorum. A wait ends when the task is no longer pending or "
            + "running, or is blocked.", parameters: [.queue, .task, .taskStates, .wait],
        response: .json(TaskDocument.self))

    package static let retryTask = Endpoint(
        .post, "/v1/queues/{queue}/tasks/{task}/retry", permission: .write, grant: .queue,
        summary: "Run a failed, held or delayed task now.",
        parameters: [.queue, .task, .taskStates], response: .json(TaskDocument.self),
        checkWith: "holdfast queue list")

    package static let deleteTask = Endpoint(
        .delete, "/v1/queues/{queue}/tasks/{task}", permission: .write, grant: .queue,
        summary: "Delete a task, and stop it if it is running.",
        parameters: [.queue, .task, .taskStates], response: .json(TaskDocument.self),
        checkWith: "holdfast queue list")
}

extension AnyParameter {
    package static let queue: Parameter<Key> = keyPath("queue", "The name of the queue.")
    package static let task: Parameter<Key> = keyPath("task", "The ID of the task.")
    package static let taskStates: Parameter<Set<TaskDocument.State>> = states(
        "Only tasks in one of these states.")
}

extension TaskList: Page {
    package static var empty: Self { Self() }
    package var items: [TaskDocument] { self.tasks }
}
