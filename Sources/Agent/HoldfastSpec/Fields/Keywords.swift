package import HoldfastCore
internal import HoldfastRecords

// The keywords that represent a job's enumerated settings in a jobs file.

extension StartMode {
    var keyword: String {
        switch self {
        case .automatic: "automatic"
        case .onDemand: "on-demand"
        }
    }
}

extension JobType {
    var keyword: String {
        switch self {
        case .service: "service"
        case .once: "once"
        }
    }
}

extension RestartPolicy.Condition {
    var keyword: String {
        switch self {
        case .always: "always"
        case .onFailure: "on-failure"
        case .never: "never"
        case .onHostLoss: "on-host-loss"
        }
    }
}

extension OrphanProcessPolicy {
    var keyword: String {
        switch self {
        case .stop: "stop"
        case .wait: "wait"
        }
    }
}

extension QuorumLossAction {
    var keyword: String {
        switch self {
        case .freeze: "freeze"
        case .stop: "stop"
        case .kill: "kill"
        }
    }
}

extension RunPlan.Protection {
    var keyword: String {
        switch self {
        case .tmp: "tmp"
        case .system: "system"
        case .home: "home"
        case .privileges: "privileges"
        }
    }
}

extension RunPlan.Ulimit.Resource {
    /// The name of the limit in `ulimits`.
    package var keyword: String {
        switch self {
        case .nofile: "nofile"
        case .memlock: "memlock"
        case .core: "core"
        case .nproc: "nproc"
        }
    }
}
