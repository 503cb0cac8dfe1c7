package import HoldfastCore
package import HoldfastNode

/// An action that `ControllerManager` asks its driver to perform.
package enum ControllerEffect: Sendable {
    /// Send a request to the node, and pass the response to `ControllerManager.receive`.
    case send(RequestID, NodeRequest)
    /// Run the hook for an alert as a job under this key, and pass on the node's response.
    ///
    /// The driver builds the job, because its text quotes the logs of the failed runs.
    case runAlertHook(RequestID, Key, AlertPolicy.Message)
    /// Respond to the client that submitted this work.
    case reply(ControllerOperationID, ControllerOperationResult)
    /// Add an event to the log that `holdfast events` shows.
    case logEvent(ClusterEventLogEntry)
    /// Replace the warnings about a subject in `holdfast status`.
    case setWarnings([String], subject: String)
    /// Log a broken rule and continue.
    case invariantViolated(InvariantViolation)
}
