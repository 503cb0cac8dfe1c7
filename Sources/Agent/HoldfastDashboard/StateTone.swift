internal import HoldfastAPI

/// The color in which a state is shown, as a class of `dashboard.css`.
enum StateTone: String, TemplateValue {
    case good, bad, warn, info, idle

    init(_ state: KeyDocument.State) {
        switch state {
        case .running, .locked: self = .good
        case .failed: self = .bad
        case .unknown, .pending, .backoff, .starting, .frozen, .stopping: self = .warn
        case .scheduled: self = .info
        case .stopped, .finished: self = .idle
        }
    }

    init(_ state: HostDocument.State) {
        switch state {
        case .up: self = .good
        case .down: self = .bad
        case .suspected, .neverSeen, .unknown: self = .warn
        case .removed: self = .idle
        }
    }

    init(_ state: TaskDocument.State) {
        switch state {
        case .done: self = .good
        case .failed, .held: self = .bad
        case .running: self = .info
        case .pending, .deleted, .unknown: self = .idle
        }
    }

    init(_ outcome: ScheduleTickDocument.Outcome) {
        switch outcome {
        case .ran: self = .good
        case .failed, .failedToStart, .held: self = .bad
        case .lost, .missed, .unknown: self = .warn
        case .running, .pending, .queued: self = .info
        case .skipped, .rescheduled, .undecided, .expired, .none: self = .idle
        }
    }

    init(_ status: JobRevisionDocument.Status) {
        self = status == .good ? .good : status == .failed ? .bad : .idle
    }

    init(_ run: RunDocument) {
        if run.failed {
            self = .bad
        } else if run.interrupted == true {
            self = .warn
        } else {
            self = run.exitReason == .exited ? .good : .idle
        }
    }

    init(eventKind: String) {
        switch eventKind {
        case "run-failed", "task-failed", "lost", "held", "restart-limit-reached", "host-down",
            "quorum-lost",
            "rolled-back":
            self = .bad
        case "missed", "late", "frozen", "host-suspected", "move-blocked", "warning": self = .warn
        case "started", "ready", "host-joined", "host-reachable", "quorum-reached": self = .good
        default: self = .idle
        }
    }

    /// Returns the fields of `state.html`.
    func badge(_ state: String) -> TemplateFields { ["state": state, "tone": self] }

    var templateText: String { self.rawValue }
    var sectionItems: [any TemplateValue] { [self] }
}
