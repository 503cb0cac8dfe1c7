internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// A button of the dashboard, named by the form field `do`.
enum UIAction: String, CaseIterable {
    case runNow = "run-now"
    case runTick = "run-tick"
    case stopRun = "stop-run"
    case restart, stop, start, pause, resume
    case pauseQueue = "pause-queue"
    case resumeQueue = "resume-queue"
    case retry
    case deleteTask = "drop"
    case retryFailed = "retry-failed"
    case deleteFailed = "drop-failed"
    case rollBack = "roll-back"
    case silence, unsilence, drain, undrain

    /// How long a job may take to reach its new state before the page is shown again.
    private static let wait = Duration.seconds(2)

    /// Sends the API request of this action, and returns a sentence that describes the result.
    ///
    /// `key` names a job, a queue or a host. `detail` is the ID of a task, a tick, a run's token or a revision number.
    ///
    /// - Throws: `HoldfastError` if the request fails, or the agent does not permit it.
    func perform(on key: String, detail: String, with client: HoldfastClient) async throws -> String
    {
        func change(_ endpoint: Endpoint<Void, KeyDocument>, _ verb: String) async throws -> String
        {
            let job = try await client.call(EndpointRequest(endpoint, key).with(.wait, Self.wait))
            return "Requested \(verb) of '\(key)'. Its state is \(job.stateText)."
        }
        switch self {
        case .restart: return try await change(.restartJob, "a restart")
        case .stop: return try await change(.stopJob, "a stop")
        case .start: return try await change(.startJob, "a start")
        case .stopRun:
            let token = UInt64(detail) ?? 0
            _ = try await client.call(
                EndpointRequest(.stopJob, key).with(.stoppedRun, token).with(.wait, Self.wait))
            return "Requested the end of run \(token) of '\(key)'. Its schedule continues."
        case .runNow:
            _ = try await client.call(EndpointRequest(.runNow, key))
            return "Requested a run of '\(key)'."
        case .runTick:
            _ = try await client.runNow(key, at: detail)
            return "Requested a run of '\(key)' for the tick \(detail)."
        case .pause:
            _ = try await client.call(EndpointRequest(.pauseSchedule, key))
            return "Paused the schedule of '\(key)'."
        case .resume:
            _ = try await client.call(EndpointRequest(.resumeSchedule, key))
            return "Resumed the schedule of '\(key)'."
        case .pauseQueue:
            _ = try await client.call(EndpointRequest(.pauseQueue, key))
            return "Paused the queue '\(key)'."
        case .resumeQueue:
            _ = try await client.call(EndpointRequest(.resumeQueue, key))
            return "Resumed the queue '\(key)'."
        case .retry:
            _ = try await client.call(EndpointRequest(.retryTask, key, detail))
            return "Task '\(detail)' will run again."
        case .deleteTask:
            _ = try await client.call(EndpointRequest(.deleteTask, key, detail))
            return "Deleted task '\(detail)'."
        case .retryFailed:
            return
                "\(try await Self.changeFailedTasks(of: key, .retryTask, client)) will run again."
        case .deleteFailed:
            return "Deleted \(try await Self.changeFailedTasks(of: key, .deleteTask, client))."
        case .rollBack:
            let request = UndoRequest(keys: [key], revision: UInt64(detail) ?? 0)
            let number = try await client.call(EndpointRequest(.undoJobs, body: request)).deployment
                .number
            return
                "Deployment \(number) restores revision \(detail) of '\(key)'. Change its jobs file too."
        case .silence:
            _ = try await client.call(
                EndpointRequest(.silence, key).with(.silenceDuration, .seconds(3600)))
            return "Silenced '\(key)' for one hour."
        case .unsilence:
            _ = try await client.call(EndpointRequest(.unsilence, key))
            return "'\(key)' is no longer silenced."
        case .drain:
            return try await client.call(EndpointRequest(.drainHost, key)).summary
        case .undrain:
            return try await client.call(EndpointRequest(.undrainHost, key)).summary
        }
    }

    /// Retries or deletes the failed tasks of a queue, and returns their number as text.
    private static func changeFailedTasks(
        of queue: String, _ endpoint: Endpoint<Void, TaskDocument>, _ client: HoldfastClient
    ) async throws -> String {
        var (count, after) = (0, Key?.none)
        repeat {
            let page = try await client.call(
                EndpointRequest(.listTasks, queue).with(.taskStates, [.failed]).with(.after, after))
            for task in page.tasks {
                do {
                    _ = try await client.call(
                        EndpointRequest(endpoint, queue, task.id).with(.taskStates, [.failed]))
                    count += 1
                } catch {
                    // Skip a task that has changed since it was listed.
                    let status = client.failure(for: error).exitStatus
                    guard status == .negative || status == .unknownKey else { throw error }
                }
            }
            after = page.next.flatMap { try? Key($0) }
        } while after != nil
        return Formatting.count(count, "task")
    }
}
