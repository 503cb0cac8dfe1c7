import HoldfastCore
import HoldfastGuardCore

/// A reload whose result has not been reported yet.
///
/// It lasts while its command runs, and from the job's `RELOADING=1` until its `READY=1`.
struct ReloadState {
    enum Progress { case unannounced, reloading, done }

    let request: UInt64
    /// The command, while it runs.
    var task: RunTask?
    var deadline: Duration
    var progress = Progress.unannounced
    /// The time after which a job that has not sent `RELOADING=1` is taken not to send it.
    var announcementDeadline: Duration?

    var nextDeadline: Duration { self.announcementDeadline ?? self.deadline }
}

extension RunStateMachine {
    private static let shortestReloadTimeout = Duration.seconds(90)
    private static let announcementTime = Duration.milliseconds(500)

    private var reloadTimeout: Duration { max(Self.shortestReloadTimeout, self.plan.readyTimeout) }
    private var mayAnnounceReload: Bool { self.plan.usesNotifications && !self.plan.isContainer }

    mutating func handleControl(_ request: UInt64, _ control: RunControl) {
        var result = RunControl.Result.refused(.unsupervised)
        let reload = ReloadState(request: request, deadline: self.clock + self.reloadTimeout)
        if !self.isSupervised {
            result = .refused(.stopping)
        } else if self.processes.main == nil {
            result = .refused(.starting)
        } else if case .signal(let number) = control {
            self.effects.append(.signalMain(number))
            if number == self.plan.reloadSignal, self.phase == .ready, self.reload == nil {
                self.reload = reload
                return self.reloadCommandDidExit(nil)
            }
            result = .done
        } else if self.phase != .ready {
            result = .refused(.starting)
        } else if self.reload != nil {
            result = .refused(.busy)
        } else if case .command(let command) = control {
            self.reload = reload
            self.reload?.task = .reload(command)
            return self.effects.append(.start(.reload(command)))
        }
        self.effects.append(.report(.controlled(request: request, result)))
    }

    mutating func reloadCommandDidExit(_ failure: RunStepFailure?) {
        self.reload?.task = nil
        guard failure == nil, self.mayAnnounceReload, self.reload?.progress != .done else {
            return self.finishReload(failure)
        }
        guard self.reload?.progress == .unannounced else { return }
        self.reload?.announcementDeadline = self.clock + Self.announcementTime
    }

    mutating func advanceReload(with notification: SdNotifyMessage) {
        guard var reload = self.reload else { return }
        if notification.isReloading {
            (reload.progress, reload.announcementDeadline) = (.reloading, nil)
        }
        if notification.isReady { reload.progress = .done }
        if let extra = notification.timeoutExtension {
            reload.deadline = max(reload.deadline, self.clock + extra)
        }
        self.reload = reload
        if reload.progress == .done, reload.task == nil { self.finishReload(nil) }
    }

    mutating func superviseReload() {
        guard let reload = self.reload, self.clock >= reload.nextDeadline else { return }
        guard reload.announcementDeadline == nil else { return self.finishReload(nil) }
        let problem = reload.task == nil ? "the job has not sent READY=1" : "the command timed out"
        self.abandonReload("\(problem) after \(self.reloadTimeout.text)")
    }

    mutating func abandonReload(_ reason: String) {
        if let task = self.reload?.task { self.effects.append(.cancel(task)) }
        self.finishReload(RunStepFailure(reason))
    }

    private mutating func finishReload(_ failure: RunStepFailure?) {
        guard let request = self.reload.take()?.request else { return }
        if let failure { self.effects.append(.log("reload failed: \(failure.message)")) }
        let result: RunControl.Result =
            failure.map { .failed(RunDetails.truncated($0.fullText)) } ?? .done
        self.effects.append(.report(.controlled(request: request, result)))
    }
}
