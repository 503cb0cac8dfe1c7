import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The operator who opens and closes the maintenance window of the `together` profile, one command at a time.
extension Simulation {
    mutating func stepWindow() {
        guard let attempt = self.business.window.attempt else { return self.drawWindowCommand() }
        guard self.now >= attempt.notBefore else { return }
        guard let agent = attempt.agent else { return self.begin(attempt) }
        let isAlive =
            self.hosts[agent.host].node != nil
            && self.hosts[agent.host].agentIncarnation == agent.incarnation
        let responses = attempt.requests?.map { self.responses[$0] } ?? [nil]
        if responses.contains(where: { $0 == nil }), isAlive { return }
        let hasSucceeded = responses.allSatisfy {
            switch $0 {
            case .changed?, .refused?: true
            default: false
            }
        }
        guard !hasSucceeded else { return self.finish(attempt.command) }
        self.repeatLater(attempt.command)
    }

    private mutating func repeatLater(_ command: WindowChange) {
        // A request that has failed can still be on its way to a voter.
        self.business.window.attempt = .init(command: command, notBefore: self.now + .seconds(5))
    }

    /// Continues a command after the agent has changed the entry, by listing the jobs and writing their copies.
    mutating func didChangeWindow(
        _ command: WindowChange, _ result: ControllerOperationResult, on host: Int
    ) {
        guard self.business.window.attempt?.agent?.host == host,
            self.business.window.attempt?.command == command
        else { return }
        switch result {
        case .windowClosed(let closure):
            self.check(closure)
            self.finish(command)
        case .done:
            let keys = self.checker.chosenKeys.filter {
                guard let record = self.chosen($0), record.kind?.isCopy == false else {
                    return false
                }
                return command == .stop ? record.idleReason != .finished : record.canBePaused
            }
            let requests = keys.compactMap { self.request(.change($0, .window(command)), on: host) }
            self.business.window.attempt?.requests = requests
        default: self.repeatLater(command)
        }
    }

    /// Checks that no job stays in a closed window (I87).
    private mutating func check(_ closure: WindowClosure) {
        for key in closure.jobs where BusinessWorkload.keys.contains(key) && !self.recovery.isBusy {
            guard self.chosen(key)?.window != nil else { continue }
            self.checker.fail(.windowKeepsOwnState, "\(key) stays in the closed window")
        }
    }

    private mutating func drawWindowCommand() {
        let isOpen = self.business.window.openedAt != nil
        let command: WindowChange
        if isOpen, self.haveFaultsEnded || self.occurs(7) {
            command = .resume
            self.business.window.pause = nil
            self.business.window.isStopped = false
        } else if self.haveFaultsEnded || !self.occurs(3) {
            return
        } else if self.random.chance(0.4) {
            command = .stop
        } else {
            let now = self.clusterTime
            let end = WallTime(milliseconds: now.milliseconds + Int64(self.random.below(20_000)))
            let until = self.random.chance(0.3) ? end : nil
            command = .pause(SchedulePause(since: now, until: until, note: ""))
            self.business.window.pause = nil
        }
        self.business.window.openedAt = self.business.window.openedAt ?? self.now
        self.business.window.attempt = .init(command: command, notBefore: self.now)
    }

    private mutating func begin(_ attempt: BusinessWorkload.WindowAttempt) {
        let host = self.random.below(self.hosts.count)
        guard self.hosts[host].node != nil, !self.hosts[host].isStopped else { return }
        var attempt = attempt
        attempt.agent = .init(host: host, incarnation: self.hosts[host].agentIncarnation)
        self.log(host, "client", "begins to \(attempt.command) the window")
        self.submit(.changeWindow(attempt.command), on: host)
        self.business.window.attempt = attempt
    }

    private mutating func finish(_ command: WindowChange) {
        self.log(nil, "client", "has finished to \(command) the window")
        self.business.window.attempt = nil
        self.statistics.windowCommands += 1
        switch command {
        case .pause(let pause): self.business.window.pause = pause
        case .stop: self.business.window.isStopped = true
        case .resume, .start: self.business.window = BusinessWorkload.Window()
        }
    }
}
