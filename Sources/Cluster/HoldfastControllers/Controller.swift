import HoldfastCore
import HoldfastNode

/// A pure state machine that turns the cached cluster state into requests (C14).
///
/// This is the controller pattern of Kubernetes. A controller has no timers and sends nothing
/// itself. `ControllerManager` decides when it runs, and returns the response to each request.
protocol Controller: Sendable {
    /// The value by which the controller recognizes the response to one of its requests.
    associatedtype Tag: Sendable

    /// The maximum number of requests in flight.
    ///
    /// Further requests wait. They fail with `noQuorum` while there is no quorum.
    static var maxInFlight: Int { get }

    /// The time between two periodic rounds, or `nil` while the controller needs none.
    var interval: Duration? { get }

    /// Notes a change of the cache, and returns whether `reconcile` must run.
    ///
    /// It is called for every change, so it must not scan jobs or tasks.
    mutating func observe(_ update: Learner.Update) -> Bool

    /// Queues a client's work, and returns `false` if it is meant for another controller.
    mutating func accept(_ work: ControllerOperation, id: ControllerOperationID) -> Bool

    /// Notes that `interval` has elapsed, so that the next `reconcile` does the periodic work.
    mutating func startRound()

    /// Returns the requests that move the cluster toward the desired state.
    ///
    /// Any record in `cache` may be stale, and other hosts may run the same controller.
    mutating func reconcile(_ cache: ClusterCache, at now: EventTime) -> [ControllerRequest<Tag>]

    /// Returns how long to withhold a response, so that a failure is not retried in a busy loop.
    func backoff(after response: NodeResponse, for tag: Tag) -> Duration?

    /// Notes the response to a request, and returns whether `reconcile` must run.
    mutating func receive(_ response: NodeResponse, for tag: Tag) -> Bool
}

extension Controller {
    static var maxInFlight: Int { .max }
    var interval: Duration? { nil }
    func observe(_ update: Learner.Update) -> Bool { false }
    func accept(_ work: ControllerOperation, id: ControllerOperationID) -> Bool { false }
    func startRound() {}
    func backoff(after response: NodeResponse, for tag: Tag) -> Duration? { nil }
}

/// An output of `Controller.reconcile`.
enum ControllerRequest<Tag: Sendable>: Sendable {
    case node(NodeRequest, Tag)
    /// Creates the job that sends an alert.
    case alertHook(Key, AlertPolicy.Message, Tag)
    /// An effect that has no response.
    case effect(ControllerEffect)
}
