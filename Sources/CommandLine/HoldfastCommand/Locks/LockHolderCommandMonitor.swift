internal import ArgumentParser
internal import CHoldfastLinux
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastFastPath
internal import HoldfastRecords
internal import Synchronization

/// Watches the command of `holdfast lock` and its lock, and reports on both to the user.
///
/// The library acquires and monitors the lock in a background task. The main thread waits for the
/// first of three things: an event from that task, the command's exit or a timeout.
final class LockHolderCommandMonitor {
    private enum Event: Sendable {
        case update(LockDocument)
        case granted(LockGrant)
        case notAcquired(any Error)
        /// The agent has closed the connection of a granted lock.
        case closed
    }

    private enum Wakeup {
        case event(Event)
        case childExited
        case timeout
    }

    /// A queue that passes events from the background task to the main thread, which can poll it.
    private final class Inbox: Sendable {
        let events = Mutex([Event]())
        /// An eventfd that is readable while the queue may contain an event.
        let eventFD = holdfast_eventfd_create()

        deinit { close(self.eventFD) }

        func push(_ event: Event) {
            self.events.withLock { $0.append(event) }
            var one: UInt64 = 1
            _ = write(self.eventFD, &one, MemoryLayout.size(ofValue: one))
        }

        func pop() -> Event? {
            var count: UInt64 = 0
            _ = read(self.eventFD, &count, MemoryLayout.size(ofValue: count))
            return self.events.withLock { events in
                let first = events.isEmpty ? nil : events.removeFirst()
                guard !events.isEmpty else { return first }
                var one: UInt64 = 1
                _ = write(self.eventFD, &one, MemoryLayout.size(ofValue: one))
                return first
            }
        }
    }

    private let key: Key
    private let request: AcquireLockRequest
    private let child: SuspendedChild?
    private let client: HoldfastClient
    private let inbox = Inbox()
    /// The request's latest position in the queue, or `nil` until the agent has reported one.
    private var position: LockDocument?
    private var lastNotice = ""

    private static let noticeDelay = Duration.milliseconds(700)
    /// How long to wait for the lock's final state after the command exits.
    ///
    /// The longer timeout below applies if the lock may have been lost, or with `--leave`.
    private static let finalUpdateTimeout = Duration.milliseconds(250)
    private static let lossReportTimeout = Duration.seconds(1)

    init(
        _ key: Key, _ request: AcquireLockRequest, _ child: SuspendedChild?,
        _ client: HoldfastClient
    ) {
        self.key = key
        self.request = request
        self.child = child
        self.client = client
    }

    /// The command with which the user can check the lock.
    private var inspectionCommand: String { "holdfast whereis \(shell: self.key)" }

    // MARK: - Acquiring

    /// Waits until the lock is acquired.
    ///
    /// - Throws: `CommandFailure` or `APIFailure` if the lock was not acquired, in which case no
    ///   request remains queued. If the suspended child has exited, reports that instead and throws
    ///   `ExitCode` with the child's status.
    func acquire(wait: Duration?) throws -> LockGrant {
        let acquisition = LockAcquisition(
            self.key.text, self.request, wait: wait, using: self.client)
        Task { [inbox] in
            do {
                let grant = try await acquisition.acquire { inbox.push(.update($0)) }
                inbox.push(.granted(grant))
                await grant.follow { inbox.push(.update($0)) }
                inbox.push(.closed)
            } catch {
                inbox.push(.notAcquired(error))
            }
        }
        do {
            let grant = try self.waitForGrant()
            guard grant.document.state == .held else { return grant }
            if grant.document.containment != "cgroup", Output.errorIsTerminal {
                Output.error(
                    "warning: the lock is held without a cgroup, so a process that detaches from "
                        + "its parent may outlive the lock. To require a cgroup, use --contain "
                        + "cgroup.")
            }
            if self.request.scope == .process { try self.confirm(grant) }
            return grant
        } catch {
            if let child, child.wasResumed {
                // The command has run, so its status must not be replaced by "not acquired".
                Output.error("holdfast: cannot read the final state of the lock: \(error)")
                throw ExitCode(child.waitForExit().status)
            }
            guard let child, child.hasExited else { throw error }
            let end = child.waitForExit()
            Output.report(self.childExitedError(end))
            throw ExitCode(end.status)
        }
    }

    private func waitForGrant() throws -> LockGrant {
        let noticeTime = ContinuousClock.now + Self.noticeDelay
        while true {
            let isNoticePending = Output.errorIsTerminal && self.lastNotice.isEmpty
            // If the fast path has resumed the child, the grant is waiting in the connection.
            switch self.nextWakeup(
                until: isNoticePending ? noticeTime : nil,
                watchesChild: self.child?.wasResumed == false)
            {
            case .event(.granted(let grant)): return grant
            case .event(.notAcquired(let error)): throw self.failure(for: error)
            case .event(.update(let position)): self.position = position
            case .event(.closed), .childExited: throw self.agentExitedError
            case .timeout: break
            }
            if Output.errorIsTerminal, .now >= noticeTime { self.showNotice() }
        }
    }

    /// Confirms the lock, so that the `--pid` process keeps it after this program exits.
    ///
    /// Until the confirmation, exiting releases the lock. Termination signals are ignored during
    /// the request, so that an interrupt cannot leave the outcome unknown.
    private func confirm(_ grant: LockGrant) throws(APIFailure) {
        try self.client.wait(checkWith: self.inspectionCommand) { _ in
            var handlers: [(CInt, sig_t?)] = []
            try await grant.confirm { isInFlight in
                if isInFlight {
                    handlers = [SIGINT, SIGTERM, SIGHUP].map { ($0, signal($0, SIG_IGN)) }
                } else {
                    for (number, handler) in handlers { signal(number, handler) }
                }
            }
        }
    }

    /// Returns the error to report for a lock that the library did not acquire.
    private func failure(for error: any Error) -> any Error {
        guard let error = error as? HoldfastError else { return error }
        switch error.source {
        case .client where error.code == .busy:
            return self.position == nil ? self.notAcceptedError : self.busyError
        case .client: return self.agentExitedError
        case .transport(.timedOut, _, _) where self.position == nil: return self.notAcceptedError
        case .transport, .response: return self.client.failure(for: error)
        }
    }

    /// The error for a request that no agent accepted in time, so that the lock's current holders
    /// are unknown.
    private var notAcceptedError: CommandFailure {
        CommandFailure(
            summary: "cannot lock '\(self.key)'",
            why: "the agent did not accept the request in time (it has no quorum, store or guard, "
                + "or is stopped)",
            next: "check 'holdfast status', then try again; the lock was not acquired",
            exitStatus: .unavailable)
    }

    /// Returns the error for a child that exited while it was waiting for the lock.
    ///
    /// One cause is a restarted guard, which kills the processes that it finds.
    private func childExitedError(_ termination: SuspendedChild.Termination) -> CommandFailure {
        let cause =
            switch termination {
            case .exited: "exited"
            case .signaled(SIGKILL): "was killed, possibly because the guard on this host exited"
            case .signaled(let signal): "was killed by signal \(SignalName.text(signal))"
            }
        return CommandFailure(
            summary: "cannot lock '\(self.key)'", why: "the waiting process \(cause)",
            next: "check that holdfast-guard is running, then try again; the command was not "
                + "started",
            exitStatus: .unavailable)
    }

    private var busyError: CommandFailure {
        CommandFailure(
            summary: "cannot lock '\(self.key)'", why: self.waitDescription,
            next: "wait longer with --timeout, or see '\(self.inspectionCommand)'; "
                + LockBreakHints.breakLock(self.key.text),
            exitStatus: .temporary)
    }

    private var agentExitedError: CommandFailure {
        CommandFailure(
            summary: "cannot lock '\(self.key)'", why: "the agent exited",
            next: InstalledSystemdUnit.startHint, exitStatus: .unavailable)
    }

    private var waitDescription: String {
        self.position?.waitDescription ?? "the agent has not accepted the request yet"
    }

    private func showNotice() {
        let text =
            "waiting for the lock \(TerminalSanitizer.shellQuote(self.key.text)): \(self.waitDescription)"
        guard text != self.lastNotice else { return }
        self.lastNotice = text
        Output.error("\(TerminalSanitizer.sanitize(text)) (press Ctrl-C to stop waiting)")
    }

    // MARK: - Holding

    /// The state of an acquired lock, accumulated from the agent's updates.
    private struct HoldState {
        /// Whether the agent will send no more updates.
        var isFinal: Bool
        var loss: ErrorDocument?
        /// Whether the agent exited without reporting the lock's final state.
        var isAgentGone = false
        /// The process ID of a descendant that still holds the lock after the command has exited.
        var survivor: Int32?

        mutating func apply(_ event: Event) {
            switch event {
            case .closed:
                self.isAgentGone = !self.isFinal
                self.isFinal = true
            case .granted, .notAcquired: break
            case .update(let document):
                switch document.state {
                case .queued, .renewed, .expiring: break
                case .unknown: self.loss = document.error ?? self.loss
                case .held: self.survivor = document.pid
                case .lost, .refused, .released, .inside:
                    self.loss = document.state == .lost ? document.error : nil
                    self.survivor = nil
                    self.isFinal = true
                }
            }
        }
    }

    /// Waits for the command to exit, and reports on standard error if the lock was lost or is
    /// still held.
    ///
    /// - Parameters:
    ///   - child: The process that runs the command.
    ///   - grant: The lock that the command holds.
    ///   - releasesOnExit: Whether to release the lock even if descendants of the command are still
    ///     running.
    /// - Returns: The command's exit status, or 74 if the loss of the lock may have killed the
    ///   command.
    func waitForExit(
        of child: SuspendedChild, holding grant: LockGrant, releasesOnExit: Bool
    ) -> Int32 {
        // A nested request, made inside a holder of the same lock, receives no further updates.
        var state = HoldState(isFinal: grant.document.state == .inside)
        var result: SuspendedChild.Termination?
        while result == nil {
            switch self.nextWakeup(until: nil) {
            case .event(let event): state.apply(event)
            case .childExited: result = child.waitForExit()
            case .timeout: break
            }
            if state.isFinal, result == nil, self.inbox.events.withLock(\.isEmpty) {
                // No more updates will arrive, so wait only for the command.
                result = child.waitForExit()
            }
        }
        guard let termination = result else { return ExitStatusCode.software.rawValue }
        let mayBeDueToLoss = self.isConsistentWithLoss(termination)
        if releasesOnExit { self.leave(grant) }
        let deadline =
            ContinuousClock.now
            + (mayBeDueToLoss || releasesOnExit ? Self.lossReportTimeout : Self.finalUpdateTimeout)
        while !state.isFinal, .now < deadline {
            guard case .event(let event) = self.nextWakeup(until: deadline, watchesChild: false)
            else { break }
            state.apply(event)
        }
        if let loss = state.loss {
            Output.report(APIFailure(status: 503, document: loss))
            return mayBeDueToLoss ? ExitStatusCode.inputOutput.rawValue : termination.status
        }
        if state.isAgentGone, mayBeDueToLoss { Output.report(self.possiblyLostError) }
        if let survivor = state.survivor ?? child.survivor {
            self.reportSurvivor(survivor, isNested: releasesOnExit)
        }
        return termination.status
    }

    /// Releases the lock even though descendants of the command may still be running.
    private func leave(_ grant: LockGrant) {
        do throws(APIFailure) {
            try self.client.wait(checkWith: self.inspectionCommand) { _ in try await grant.leave() }
        } catch {
            Output.report(error)
        }
    }

    private func reportSurvivor(_ process: Int32, isNested: Bool) {
        let key = TerminalSanitizer.shellQuote(self.key.text)
        Output.error(
            "holdfast: the lock \(key) is still held by process \(process), which the command "
                + "left running"
                + (isNested
                    ? " in a nested lock request."
                    : ". To release the lock when the command exits, use --leave."))
    }

    /// Returns whether the command was killed by a signal that the loss of its lock would have
    /// caused.
    private func isConsistentWithLoss(_ termination: SuspendedChild.Termination) -> Bool {
        switch termination {
        case .exited: false
        case .signaled(let signal): [SIGKILL, self.request.signal ?? SIGTERM].contains(signal)
        }
    }

    private var possiblyLostError: CommandFailure {
        CommandFailure(
            summary: "the lock '\(self.key)' may have been lost",
            why: "the command was killed by a signal, and the agent is not available to report "
                + "the cause",
            next: "check for partly completed work before you run the command again",
            exitStatus: .inputOutput)
    }

    private func nextWakeup(
        until deadline: ContinuousClock.Instant?, watchesChild: Bool = true
    ) -> Wakeup {
        var descriptors = [pollfd(fd: self.inbox.eventFD, events: Int16(POLLIN), revents: 0)]
        if watchesChild, let child {
            descriptors.append(pollfd(fd: child.exitDescriptor, events: Int16(POLLIN), revents: 0))
        }
        let timeoutMilliseconds =
            deadline.map { CInt(max(0, ($0 - .now) / .milliseconds(1)).rounded(.up)) } ?? -1
        let count = poll(&descriptors, nfds_t(descriptors.count), timeoutMilliseconds)
        guard count > 0 else { return .timeout }
        if descriptors[0].revents != 0, let event = self.inbox.pop() { return .event(event) }
        return descriptors.count > 1 && descriptors[1].revents != 0 ? .childExited : .timeout
    }
}
