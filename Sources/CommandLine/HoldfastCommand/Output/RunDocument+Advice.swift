internal import HoldfastAPI
internal import HoldfastCore

extension RunDocument {
    /// Whether the cause of the run's failure shows that it never became ready.
    var failedBeforeReady: Bool {
        self.exitReason == .failedToStart || self.cause == .preStartFailed
            || self.cause == .notReady
    }

    /// Whether the run ended by itself with an exit code that counts as success.
    var hasSucceeded: Bool { self.exitReason == .exited && self.cause == nil && !self.failed }

    /// The next step for a run that Holdfast or the kernel ended, or `nil` if none is known.
    func hint(for key: String) -> String? {
        let logs = "'holdfast logs \(shell: key) --run \(shell: self.token)'"
        switch self.cause {
        case .outOfMemory?: return "raise 'limits.memory', or reduce the job's memory use"
        case .notReady?:
            return "check \(logs); raise 'ready.timeout' if the job needs longer to start"
        case .unhealthy?:
            return "check \(logs); raise 'health.timeout' or 'health.retries' if the job was "
                + "only slow"
        case .preStartFailed?: return "check the output of 'pre_start' with \(logs)"
        case .daemonDied?:
            return "check \(logs); run the program in the foreground, or set 'pid_file' to the "
                + "file in which it writes its PID"
        case .clientLost?:
            return "for work that must outlive its client, use 'holdfast run' without --attach"
        case .addressLost?: return "check the job's 'address', and the network of its host"
        case nil: return nil
        case _ where self.killedAfterGrace == true:
            return "set 'stop.signal' to the signal that stops the program, or raise 'stop.grace'; "
                + "a 'stop.command' replaces the signal, so it must end the program itself"
        default: return nil
        }
    }
}
