import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The operator who opens and closes the maintenance window of the `together` profile, one command at a time.
extension Simulation {
    mutating func stepWindow() {
        guard var attempt = self.business.window.attempt else { return self.drawWindowCommand() }
        guard self.now >= attempt.notBefore else { return }
        guard let agent = attempt.agent else { return self.begin(attempt) }
        let isAlive =
            self.hosts[agent.host].node != nil
            && self.hosts[agent.host].agentIncarnation == agent.incarnation
        let responses = (attempt.requests ?? []).map { self.responses[$0] }
        if responses.contains(where: { $0 == nil }), isAlive { return }
        let hasSucceeded = responses.allSatisfy {
            switch $0 {
            case .changed?, .refused?: true
            default: false
            }
        }
        guard !hasSucceeded else { return self.finish(attempt.command) }
        // A request that has failed can still be on its way to a voter.
        attempt = .init(command: attempt.command, notBefore: self.now + .seconds(5))
        self.business.window.attempt = attempt
    }

    private mutating func drawWindowCommand() {
        let isOpen = self.business.window.openedAt != nil
        let command: BusinessWorkload.WindowCommand
        if isOpen, self.haveFaultsEnded || self.occurs(4) {
            command = .close
            self.business.window.pause = nil
            self.business.window.isStopped = false
        } else if self.haveFaultsEnded || !self.occurs(1.5) {
            return
        } else if self.random.chance(0.4) {
            command = .stop
        } else {
            let now = self.clusterTime
            let end = WallTime(milliseconds: now.milliseconds + Int64(self.random.below(40_000)))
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
        let changes: [WindowChange] =
            switch attempt.command {
            case .pause(let pause): [.pause(pause)]
            case .stop: [.stop]
            case .close: [.resume, .start]
            }
        let keys = self.checker.chosenKeys.filter {
            self.chosen($0)?.job != nil && self.chosen($0)?.kind?.isCopy == false
        }
        attempt.requests = keys.flatMap { key in
            changes.compactMap { self.request(.change(key, .window($0)), on: host) }
        }
        self.business.window.attempt = attempt
    }

    private mutating func finish(_ command: BusinessWorkload.WindowCommand) {
        self.log(nil, "client", "has finished to \(command) the window")
        self.business.window.attempt = nil
        self.statistics.windowCommands += 1
        switch command {
        case .pause(let pause): self.business.window.pause = pause
        case .stop: self.business.window.isStopped = true
        case .close: self.business.window = BusinessWorkload.Window()
        }
    }
}
