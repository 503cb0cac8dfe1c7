internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastShell

extension JobSpec {
    /// The field that signals the main process, unless that signal ends a waiting shell cleanly.
    ///
    /// The rest of the run gets the stop signal once the shell has died of it.
    var fieldThatSignals: String? {
        func usesMainProcess(_ command: [String]) -> Bool {
            command.contains { $0.contains("MAINPID") }
        }
        if case .signal = self.reload { return "reload" }
        if case .command(let command) = self.reload, usesMainProcess(command) { return "reload" }
        guard !self.plan.stopsAllProcesses else { return nil }
        if usesMainProcess(self.plan.stopCommand) { return "stop.command" }
        return self.stop.signal == StopPolicy().signal ? nil : "stop.signal"
    }

    /// Which process of the job's command gets its signals, or `nil` if a file or the daemon names it.
    var mainProcessKind: ShellMainProcess.Kind? {
        guard self.plan.pidFile == nil, !self.isDaemon else { return nil }
        return ShellMainProcess(self.container?.command ?? self.command).kind
    }
}
