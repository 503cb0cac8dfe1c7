import HoldfastCore

extension JobSpec {
    /// Describes the conditions that a starting run must meet, or returns `nil` if there are none.
    ///
    /// Every user can read the text, so it quotes no command or path.
    package var readinessText: String? {
        let plan = self.plan
        var conditions: [String] = []
        if !plan.preStart.isEmpty { conditions.append("pre_start") }
        if plan.pidFile != nil { conditions.append("its PID file") }
        if plan.ready?.waitsForNotification == true { conditions.append("READY=1") }
        if plan.ready?.probe != nil { conditions.append("its ready probe") }
        if self.awaitedHealthCheck != nil { conditions.append("its health probe") }
        switch self.port?.endpoint {
        case .port?: conditions.append("a listener on its port")
        case .socket?, .privateSocket?: conditions.append("a listener on its socket")
        case nil: break
        }
        if self.port?.extraPorts.isEmpty == false {
            conditions.append("listeners on its extra ports")
        }
        if let after = plan.ready?.after {
            conditions.append("\(DurationFormat.format(after)) of uptime")
        }
        guard let last = conditions.popLast(), let limit = self.readinessLimit else { return nil }
        let others = conditions.isEmpty ? "" : conditions.joined(separator: ", ") + " and "
        return "waiting up to \(DurationFormat.format(limit)) for \(others)\(last)"
    }
}
