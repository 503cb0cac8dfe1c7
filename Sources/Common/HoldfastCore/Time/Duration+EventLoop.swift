extension Duration {
    /// A delay that usually lets an event loop poll its sockets before it runs the scheduled task.
    ///
    /// Tasks that are due immediately or passed to `execute` run before I/O, so a chain of them
    /// starves the sockets. The delay also allows for the other tasks of the same loop iteration.
    package static var nextLoopIteration: Duration { .microseconds(200) }
}
