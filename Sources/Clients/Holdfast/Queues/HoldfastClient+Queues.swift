public import HoldfastAPI

/// Operations on durable task queues.
extension HoldfastClient {
    /// Lists the queues and their task counts.
    ///
    /// - Throws: ``HoldfastError/Code/unavailable`` if there is no quorum, unless `stale` is set.
    public func queues(stale: Bool = false) async throws(HoldfastError) -> QueueList {
        try await self.call(EndpointRequest(.listQueues).with(.stale, stale))
    }

    /// Returns the task counts and the state of a queue.
    ///
    /// With `wait`, the call returns as soon as no task is pending or running, or after that
    /// duration, which can be up to one hour. It also returns if dependencies block all pending
    /// tasks. Check `isIdle` and `blocked` in the result. A quorum confirms these two states only
    /// with `wait`. Otherwise, the counts come from the host's cache.
    ///
    /// - Throws: ``HoldfastError/Code/notFound`` if the queue does not exist;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    public func queue(_ queue: String, wait: Duration? = nil) async throws(HoldfastError)
        -> QueueDocument
    {
        try await self.call(EndpointRequest(.getQueue, queue).with(.wait, wait))
    }

    /// Keeps the tasks of a queue from starting.
    ///
    /// Running tasks continue, and tasks can still be added. The pause lasts for `duration`, or
    /// until ``resumeQueue(_:)`` if it is `nil`. Other users see `note` as the reason.
    ///
    /// - Throws: ``HoldfastError/Code/notFound`` if the queue does not exist;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    public func pauseQueue(_ queue: String, for duration: Duration? = nil, note: String = "")
        async throws(HoldfastError) -> QueueDocument
    {
        try await self.call(
            EndpointRequest(.pauseQueue, queue).with(.pauseDuration, duration).with(
                .note, note.isEmpty ? nil : note))
    }

    /// Resumes a paused queue.
    ///
    /// - Throws: ``HoldfastError/Code/notFound`` if the queue does not exist;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    public func resumeQueue(_ queue: String) async throws(HoldfastError) -> QueueDocument {
        try await self.call(EndpointRequest(.resumeQueue, queue))
    }

    /// Returns one page of the tasks of a queue, sorted by ID.
    ///
    /// An empty `states` selects all states. To get the next page, pass the page's `next` as
    /// `after`. A page can be empty and still have a next page.
    ///
    /// - Throws: ``HoldfastError/Code/notFound`` if the queue does not exist;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum, unless `stale` is set.
    public func tasks(
        in queue: String, states: Set<TaskDocument.State> = [], after: String? = nil,
        limit: Int = 1000, stale: Bool = false
    ) async throws(HoldfastError) -> TaskList {
        try await self.call(
            EndpointRequest(.listTasks, queue).with(.taskStates, states).with(.after, text: after)
                .with(.limit, limit).with(.stale, stale))
    }

    /// Adds a task to a queue, and returns after a quorum has stored it.
    ///
    /// Set `key` in the request to make a retry safe, because a queue never has two tasks with the
    /// same ID. Set `again` to replace a task that is done or has failed. Set `after` to run the
    /// task only after other tasks of the queue have succeeded.
    ///
    /// - Throws: ``HoldfastError/Code/notFound`` if the queue does not exist and `create` is not
    ///   set, or if a task in `after` does not exist;
    ///   ``HoldfastError/Code/conflict`` if the task with this key has failed or is held;
    ///   ``HoldfastError/Code/invalidRequest`` if the task is invalid;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    public func addTask(_ task: TaskRequest, to queue: String) async throws(HoldfastError)
        -> TaskDocument
    {
        try await self.call(EndpointRequest(.addTask, queue, body: task))
    }

    /// Reads a task from a quorum.
    ///
    /// With `wait`, the call returns as soon as the task is no longer pending or running, or after
    /// that duration, which can be up to one hour. It also returns if a dependency blocks the task.
    /// Check `state.isFinal` and `blocked` in the result.
    ///
    /// - Throws: ``HoldfastError/Code/notFound`` if the task does not exist;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    public func task(_ id: String, in queue: String, wait: Duration? = nil)
        async throws(HoldfastError) -> TaskDocument
    {
        try await self.call(EndpointRequest(.getTask, queue, id).with(.wait, wait))
    }

    /// Runs a failed, held or delayed task now.
    ///
    /// If `states` is not empty, the task must be in one of them.
    ///
    /// - Throws: ``HoldfastError/Code/notFound`` if the task does not exist;
    ///   ``HoldfastError/Code/conflict`` if it is in another state;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    public func retryTask(_ id: String, in queue: String, ifIn states: Set<TaskDocument.State> = [])
        async throws(HoldfastError) -> TaskDocument
    {
        try await self.call(EndpointRequest(.retryTask, queue, id).with(.taskStates, states))
    }

    /// Deletes a task, and stops it first if it is running.
    ///
    /// If `states` is not empty, the task must be in one of them.
    ///
    /// - Throws: ``HoldfastError/Code/notFound`` if the task does not exist;
    ///   ``HoldfastError/Code/conflict`` if it is in another state;
    ///   ``HoldfastError/Code/unavailable`` if there is no quorum.
    @discardableResult
    public func deleteTask(
        _ id: String, in queue: String, ifIn states: Set<TaskDocument.State> = []
    )
        async throws(HoldfastError) -> TaskDocument
    {
        try await self.call(EndpointRequest(.deleteTask, queue, id).with(.taskStates, states))
    }
}
