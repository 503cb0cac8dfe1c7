import HoldfastCore
import HoldfastNode

/// A `ControllerRunner` for any type of controller.
protocol AnyControllerRunner: Sendable {
    mutating func observe(_ update: Learner.Update)
    mutating func submit(_ work: ControllerOperation, id: ControllerOperationID)
    mutating func receive(_ response: NodeResponse, for id: RequestID, at now: EventTime)
    mutating func schedule(at now: EventTime) -> Int64
    mutating func reconcile(
        _ cache: ClusterCache, at now: EventTime, _ lastRequest: inout RequestID
    ) -> [ControllerEffect]
}

/// One controller with its timers and its outstanding requests.
struct ControllerRunner<Base: Controller>: AnyControllerRunner {
    private(set) var controller: Base
    /// Whether the controller has had an input that requires a reconciliation.
    private var isDirty = false
    /// The monotonic time of the next periodic round.
    private var roundNanoseconds: Int64?
    private var inFlight: [RequestID: Base.Tag] = [:]
    /// The requests that wait because `Base.maxInFlight` others are in flight.
    private var backlog: ArraySlice<ControllerRequest<Base.Tag>> = []
    /// The responses that are withheld for a backoff, oldest first.
    private var withheld: [(dueNanoseconds: Int64, response: NodeResponse, tag: Base.Tag)] = []
    /// The monotonic time at which the backlog or a withheld response is due.
    ///
    /// It is stored because `schedule` follows every input, and each use of a generic collection looks up its type.
    private var queuedNanoseconds = Int64.max

    init(_ controller: Base) { self.controller = controller }

    mutating func observe(_ update: Learner.Update) {
        if self.controller.observe(update) { self.isDirty = true }
    }

    mutating func submit(_ work: ControllerOperation, id: ControllerOperationID) {
        if self.controller.accept(work, id: id) { self.isDirty = true }
    }

    mutating func receive(_ response: NodeResponse, for id: RequestID, at now: EventTime) {
        guard let tag = self.inFlight.removeValue(forKey: id) else { return }
        defer { self.updateQueuedTime() }
        guard let delay = self.controller.backoff(after: response, for: tag) else {
            return self.deliver(response, for: tag)
        }
        self.withheld.append(
            (now.clocks.monotonicNanoseconds + delay.wholeNanoseconds, response, tag))
    }

    private mutating func deliver(_ response: NodeResponse, for tag: Base.Tag) {
        if self.controller.receive(response, for: tag) { self.isDirty = true }
    }

    /// Starts the timer for the next round if the controller needs one.
    ///
    /// - Returns: The monotonic time in nanoseconds at which `reconcile` is due, or `Int64.max`.
    mutating func schedule(at now: EventTime) -> Int64 {
        let now = now.clocks.monotonicNanoseconds
        if let interval = self.controller.interval {
            self.roundNanoseconds = min(
                self.roundNanoseconds ?? .max, now + interval.wholeNanoseconds)
        }
        return self.isDirty
            ? now : max(now, min(self.roundNanoseconds ?? .max, self.queuedNanoseconds))
    }

    private mutating func updateQueuedTime() {
        self.queuedNanoseconds =
            !self.backlog.isEmpty && self.hasCapacity
            ? .min : self.withheld.first?.dueNanoseconds ?? .max
    }

    private var hasCapacity: Bool { self.inFlight.count < Base.maxInFlight }

    mutating func reconcile(
        _ cache: ClusterCache, at now: EventTime, _ lastRequest: inout RequestID
    ) -> [ControllerEffect] {
        let nanoseconds = now.clocks.monotonicNanoseconds
        let due = Array(self.withheld.prefix { $0.dueNanoseconds <= nanoseconds })
        self.withheld.removeFirst(due.count)
        for (_, response, tag) in due { self.deliver(response, for: tag) }
        if let round = self.roundNanoseconds, round <= nanoseconds {
            (self.roundNanoseconds, self.isDirty) = (nil, true)
            self.controller.startRound()
        }
        if exchange(&self.isDirty, with: false) {
            self.backlog += self.controller.reconcile(cache, at: now)
        }
        var effects: [ControllerEffect] = []
        while self.hasCapacity || !cache.health.status.quorum.isAvailable,
            let request = self.backlog.popFirst()
        {
            switch request {
            case .effect(let effect): effects.append(effect)
            case .node(_, let tag) where !self.hasCapacity,
                .alertHook(_, _, let tag) where !self.hasCapacity:
                self.deliver(.noQuorum, for: tag)
            case .node(let request, let tag):
                effects.append(.send(self.track(tag, &lastRequest), request))
            case .alertHook(let key, let message, let tag):
                effects.append(.runAlertHook(self.track(tag, &lastRequest), key, message))
            }
        }
        // An empty slice would keep its storage.
        if self.backlog.isEmpty { self.backlog = [] }
        self.updateQueuedTime()
        return effects
    }

    private mutating func track(_ tag: Base.Tag, _ lastRequest: inout RequestID) -> RequestID {
        lastRequest += 1
        self.inFlight[lastRequest] = tag
        return lastRequest
    }
}
