internal import HoldfastCore

/// Describes runs in the same words for the command line and for the dashboard.
package enum RunFormat {
    /// Describes how a run ended, with the explanation but without the host.
    package static func outcome(_ run: RunDocument) -> String { Self.kind(run) + Self.details(run) }

    /// Describes how a run ended in a few words, such as `exited 1`.
    package static func kind(_ run: RunDocument) -> String {
        // The exit status of these runs is only the response to Holdfast's own stop signal.
        if run.wasEndedBySupervisor { return "failed" }
        let signal = run.signal.map { "signal \(SignalName.text($0))" } ?? "a signal"
        return switch run.exitReason {
        case .exited: "exited \(run.code ?? 0)"
        case .signaled: "killed by \(signal)"
        case .coreDumped: "killed by \(signal), core dumped"
        case .stopped: "stopped"
        case .failedToStart: "failed to start"
        case .lost: "lost with its host"
        case .neverStarted: "never started"
        case .unknown: "ended"
        }
    }

    /// Returns the explanation of a run's end, with a leading separator, or an empty string.
    package static func details(_ run: RunDocument) -> String {
        (run.message.map { ": \($0)" } ?? "") + Self.lastLine(run)
            + OrphanProcessPolicy.text(stopped: run.leftovers ?? 0)
    }

    /// Quotes the output of the probe or hook that failed a run, with a leading separator.
    package static func lastLine(_ run: RunDocument) -> String {
        run.lastLine.map { ": \"\($0)\"" } ?? ""
    }

    /// Formats a size in at most five characters, such as `980K` or `12.5M`.
    ///
    /// Units are powers of 1024, as in a jobs file.
    package static func size(_ bytes: UInt64) -> String {
        var (value, units) = (Double(bytes) / 1024, "KMGTPE"[...])
        while value >= 999.5 { (value, units) = (value / 1024, units.dropFirst()) }
        let tenths = Int((value * 10).rounded())
        let number = tenths < 1000 ? "\(tenths / 10).\(tenths % 10)" : "\(Int(value.rounded()))"
        return number + units.prefix(1)
    }
}

extension RunDocument {
    /// Whether the run failed a check, so that its exit status does not explain its end.
    package var wasEndedBySupervisor: Bool {
        [.notReady, .unhealthy, .preStartFailed, .daemonDied, .clientLost, .addressLost].contains(
            self.cause)
    }
}
