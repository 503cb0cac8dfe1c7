internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast queue wait`: waits for one task or for all tasks of a queue.
struct QueueWaitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "wait", abstract: "Wait for a task, or for all tasks of a queue.",
        discussion: """
            With a task ID, the command waits until the task is done, has failed after its last \
            retry, is held or is deleted. Without one, it waits until no task is pending or \
            running, including delayed tasks and tasks that are added in the meantime.

            The wait also ends if the task, or every pending task, is blocked by a dependency \
            that has failed, is held or was deleted.

            The wait continues if the queue is paused or stopped, the agent restarts, or the \
            cluster loses its quorum.

            Exit status: 0 the task is done, or the queue has no failed, held or blocked task; 1 \
            the task failed, is held, is blocked or was deleted, or the queue has a failed, held \
            or blocked task; 3 the timeout expired; 4 unknown queue or task; 69 no agent or no \
            quorum at the start.

            EXAMPLES:
              # Add a task and wait for its outcome.
              holdfast queue wait media "$(holdfast queue add media -- resize a.jpg)"

              # Wait up to 10 minutes for all tasks.
              holdfast queue wait media --timeout 10m
            """)

    /// The longest wait of one request, after which the command looks for leftovers.
    private static let requestWait = Duration.seconds(3)

    @Argument(help: "The name of the queue.", completion: .keys, transform: Key.argument)
    var queue: Key

    @Argument(help: "The task ID. (default: all tasks)")
    var task: String?

    @Option(
        help: .init(
            "Maximum time to wait. A timeout does not stop any task. (default: no limit)",
            valueName: "duration"), transform: Duration.argument)
    var timeout: Duration?

    @Flag(help: "Print the queue or task as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        guard let id = self.task else {
            let queue = try self.wait(
                with: EndpointRequest(.getQueue, self.queue.text), until: \.endsWait)
            let reasons =
                queue.blocked == true
                ? [queue.note] : queue.isIdle ? [] : [queue.dependencyText, queue.rateLimitText]
            let lines = reasons.compactMap { $0.map { Formatting.localizingTimes($0) } }
            return try self.finish(
                queue, [queue.summary] + lines, isOver: queue.endsWait,
                hasSucceeded: queue.isIdle && queue.failed + queue.held == 0)
        }
        let task = try self.wait(
            with: EndpointRequest(.getTask, self.queue.text, id), until: \.endsWait)
        try self.finish(
            task, [task.summary], isOver: task.endsWait, hasSucceeded: task.state == .done)
    }

    /// Repeats a request until `isOver` accepts its response or the timeout expires.
    ///
    /// - Returns: The latest response.
    private func wait<Document: Decodable & Sendable>(
        with request: EndpointRequest<Document>, until isOver: (Document) -> Bool
    ) throws -> Document {
        let client = try self.connection.client()
        // The agent confirms an idle queue with a quorum only in a request that waits.
        let first = self.task == nil ? request.with(.wait, .milliseconds(1)) : request
        var (document, isInterrupted) = (try client.send(first), false)
        if !isOver(document),
            let note = try? client.send(EndpointRequest(.getQueue, self.queue.text)).note
        {
            Output.error(
                "holdfast: queue '\(self.queue)' starts no tasks: "
                    + Formatting.localizingTimes(note))
        }
        var leftovers = LeftoverNotice()
        while !isOver(document), CommandDeadline.remaining != .zero {
            leftovers.check(client) { self.runningSlots(client) }
            do throws(APIFailure) {
                let wait = min(CommandDeadline.remaining ?? Self.requestWait, Self.requestWait)
                let request = request.with(.wait, max(wait, .milliseconds(1)))
                document = try client.run { try await $0.call(request) }
                isInterrupted = false
            } catch {
                guard [.unavailable, .temporary, .inputOutput].contains(error.exitStatus) else {
                    throw error
                }
                guard CommandDeadline.remaining != .zero else { break }
                if !exchange(&isInterrupted, with: true) {
                    Output.error(TerminalSanitizer.sanitize("holdfast: \(error.why); retrying"))
                }
                usleep(200_000)
            }
        }
        return document
    }

    /// Returns the keys under which the awaited tasks run.
    private func runningSlots(_ client: HoldfastClient) -> [String] {
        let tasks =
            if let id = self.task {
                try? [client.send(EndpointRequest(.getTask, self.queue.text, id))]
            } else {
                try? client.send(
                    EndpointRequest(.listTasks, self.queue.text).with(.taskStates, [.running])
                ).tasks
            }
        return tasks?.compactMap(\.slot) ?? []
    }

    private func finish(
        _ document: some Encodable, _ lines: [String], isOver: Bool, hasSucceeded: Bool
    ) throws {
        if self.json { try Output.json(document) } else { for line in lines { Output.line(line) } }
        guard isOver else {
            Output.error(
                "holdfast: timed out after \(DurationFormat.format(self.timeout ?? .zero))")
            throw ExitCode(ExitStatusCode.notRunning.rawValue)
        }
        guard hasSucceeded else { throw ExitCode(ExitStatusCode.negative.rawValue) }
    }
}

extension QueueDocument {
    fileprivate var endsWait: Bool { self.isIdle || self.blocked == true }
}

extension TaskDocument {
    fileprivate var endsWait: Bool { self.state.isFinal || self.blocked != nil }
}
