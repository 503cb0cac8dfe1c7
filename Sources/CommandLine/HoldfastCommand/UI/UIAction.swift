internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// A button of the dashboard, named by the form field `do`.
enum UIAction: String, CaseIterable {
    case runNow = "run-now"
    case restart, stop, start, pause, resume
    case pauseQueue = "pause-queue"
    case resumeQueue = "resume-queue"
    case retry, drain, undrain

    /// How long a job may take to reach its new state before the page is shown again.
    private static let wait = Duration.seconds(2)

    /// Sends the API request of this action, and returns a sentence that describes the result.
    ///
    /// `key` names a job, a queue or a host. Only `retry` uses `task`.
    ///
    /// - Throws: `HoldfastError` if the request fails, or the agent does not permit it.
    func perform(on key: String, task: String, with client: HoldfastClient) async throws -> String {
        func change(_ endpoint: Endpoint<Void, KeyDocument>, _ verb: String) async throws -> String
        {
            let job = try await client.call(EndpointRequest(endpoint, key).with(.wait, Self.wait))
            return "Requested \(verb) of '\(key)'. Its state is \(job.stateText)."
        }
        switch self {
        case .restart: return try await change(.restartJob, "a restart")
        case .stop: return try await change(.stopJob, "a stop")
        case .start: return try await change(.startJob, "a start")
        case .runNow:
            _ = try await client.call(EndpointRequest(.runNow, key))
            return "Requested a run of '\(key)'."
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
            _ = try await client.call(EndpointRequest(.retryTask, key, task))
            return "Task '\(task)' will run again."
        case .drain:
            return try await client.call(EndpointRequest(.drainHost, key)).summary
        case .undrain:
            return try await client.call(EndpointRequest(.undrainHost, key)).summary
        }
    }
}
