import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Opens and closes the maintenance window for the clients of this agent (C40).
///
/// It decides only on records that a quorum has confirmed, so it also works on a non-voter.
struct WindowController: Controller {
    typealias Tag = (id: ControllerOperationID, request: NodeRequest)

    private var operations: [ControllerOperationID: WindowOperation] = [:]
    private var responses: [(NodeResponse, Tag)] = []

    mutating func accept(_ work: ControllerOperation, id: ControllerOperationID) -> Bool {
        guard case .changeWindow(let change) = work else { return false }
        self.operations[id] = WindowOperation(change)
        return true
    }

    func backoff(after response: NodeResponse, for tag: Tag) -> Duration? {
        response.isTimeout ? .milliseconds(100) : nil
    }

    mutating func receive(_ response: NodeResponse, for tag: Tag) -> Bool {
        self.responses.append((response, tag))
        return true
    }

    mutating func reconcile(_ cache: ClusterCache, at now: EventTime) -> [ControllerRequest<Tag>] {
        for (response, tag) in exchange(&self.responses, with: []) {
            self.operations[tag.id]?.receive(response, to: tag.request, cache, at: now)
        }
        var requests: [ControllerRequest<Tag>] = []
        for id in self.operations.keys.sorted() {
            let due = self.operations[id]?.nextRequests(cache, at: now) ?? []
            requests += due.map { .node($0, (id, $0)) }
            guard let result = self.operations[id]?.result else { continue }
            self.operations[id] = nil
            requests.append(.effect(.reply(id, result)))
        }
        return requests
    }
}

/// The progress of one change of the window.
///
///     entry ──▶ survey ──▶ jobs
///
/// The last stage voids the readings of the jobs that a deployment is about to start, and after a close
/// also clears all copies. After an opening, the client writes the copies, because it orders the stops.
private struct WindowOperation: Sendable {
    private enum Stage {
        case entry
        case survey(JobSetSurvey)
        case jobs
    }

    /// How long requests may fail before the client is told.
    private static let patience = Duration.seconds(10)

    private let change: WindowChange
    private(set) var result: ControllerOperationResult?
    private var stage = Stage.entry
    private var queue: [NodeRequest] = [.readEntry(WindowEntry.id, within: nil)]
    private var inFlight = RequestWindow()
    private var progressAt: ClockReading?
    /// The records that had a copy before the close.
    private var held: [Key: KeyRecord] = [:]

    init(_ change: WindowChange) { self.change = change }

    private var isClosing: Bool { self.change == .resume || self.change == .start }

    mutating func nextRequests(_ cache: ClusterCache, at now: EventTime) -> [NodeRequest] {
        guard self.result == nil else { return [] }
        self.progressAt = self.progressAt ?? now.clocks
        if case .survey(var survey) = self.stage {
            let requests = survey.nextRequests(cache, known: nil) { [] }
            self.stage = survey.isDone ? .jobs : .survey(survey)
            guard survey.isDone else { return requests }
            self.listJobs(cache)
        }
        if case .jobs = self.stage, self.queue.isEmpty, self.inFlight.inFlight == 0 {
            self.result = self.finish(cache, at: cache.clusterTime(at: now))
        }
        var requests: [NodeRequest] = []
        while !self.queue.isEmpty, self.inFlight.reserve() {
            requests.append(self.queue.removeLast())
        }
        return requests
    }

    private func finish(_ cache: ClusterCache, at now: WallTime) -> ControllerOperationResult {
        // P20: a job that only a later release can read may be in the window, or about to start.
        let unreadable = cache.unreadable.all.first {
            $0.jobKey?.text.hasPrefix(Key.queueSlotPrefix) == false
        }
        if let unreadable { return .failed(.unreadable(unreadable)) }
        return self.isClosing ? .windowClosed(WindowClosure(of: self.held, cache, at: now)) : .done
    }

    private mutating func listJobs(_ cache: ClusterCache) {
        var keys: [Key] = []
        for (key, cached) in cache.keys {
            if self.isClosing, cached.record.window != nil { self.held[key] = cached.record }
            if self.held[key] != nil || cached.record.awaitsWindow { keys.append(key) }
        }
        self.queue = keys.sorted(by: >).map {
            .change($0, .window(self.isClosing ? .resume : self.change))
        }
    }

    mutating func receive(
        _ response: NodeResponse, to request: NodeRequest, _ cache: ClusterCache, at now: EventTime
    ) {
        if case .survey(var survey) = self.stage {
            let hasSucceeded = survey.receive(response, to: request)
            self.stage = .survey(survey)
            return hasSucceeded ? self.progressAt = now.clocks : self.noteFailure(response, at: now)
        }
        self.inFlight.release(after: response)
        switch (request, response) {
        case (_, .entry(let record, _)): self.handle(record, cache, at: now)
        case (.change(let key, let sent), .changed), (.change(let key, let sent), .refused):
            if self.isClosing, sent == .window(.resume), response.currentRecord?.window?.stop != nil
            {
                self.queue.append(.change(key, .window(.start)))
            }
        default:
            self.queue.append(request)
            return self.noteFailure(response, at: now)
        }
        self.progressAt = now.clocks
    }

    /// Writes the entry, unless a quorum has returned it with the change.
    private mutating func handle(_ record: EntryRecord?, _ cache: ClusterCache, at now: EventTime) {
        let window = WindowEntry(in: record)
        // The controller of an earlier release would create jobs without reading the entry.
        let mayOpen = cache.host(earlierThan: Version.text) == nil
        let time = cache.clusterTime(at: now)
        let next =
            mayOpen || self.isClosing
            ? window.after(self.change) : window.isOpen(at: time) ? window : WindowEntry()
        guard next != window else { return self.stage = .survey(JobSetSurvey(cache.deployments)) }
        self.queue.append(
            .write(next.bytes, to: WindowEntry.id, if: .unchanged(record), keep: nil, at: time))
    }

    private mutating func noteFailure(_ response: NodeResponse, at now: EventTime) {
        let waited = self.progressAt.map(now.clocks.voterElapsed) ?? .zero
        var isFirst = false
        if case .entry = self.stage { isFirst = response == .noQuorum }
        if isFirst || !response.isTimeout || waited > Self.patience {
            self.result = .failed(response)
        }
    }
}
