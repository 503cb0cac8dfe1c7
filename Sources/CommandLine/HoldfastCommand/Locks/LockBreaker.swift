internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// Implements `holdfast lock --break`, with which an operator kills the holders of a lock.
struct LockBreaker {
    static let defaultTimeout = Duration.seconds(15)
    /// How long each break request waits before it is sent to the holder's host again.
    private static let attemptTimeout = Duration.seconds(2)

    let client: HoldfastClient
    let key: Key

    /// Asks the guard of each holder to kill it, and prints a line once the holder has exited.
    ///
    /// Holders are identified by fencing token, so later holders of the lock are not affected. With
    /// `all`, waiting requests are rejected first, so that the lock becomes free.
    func run(within timeout: Duration, all: Bool) throws {
        let document = try self.client.wait { try await $0.describe(self.key.text) }
        guard var lock = document.lock else { throw self.notALockError }
        guard !lock.holders.isEmpty || all else {
            Output.error(
                "holdfast: lock \(TerminalSanitizer.shellQuote(self.key.text)) is not held")
            throw ExitCode(ExitStatusCode.negative.rawValue)
        }
        let deadline = ContinuousClock.now + (CommandDeadline.remaining ?? timeout)
        while all, !lock.waiters.isEmpty {
            let timeLeft = deadline - ContinuousClock.now
            guard timeLeft > .zero else { throw self.waitersRemainError(lock.waiters[0]) }
            let cleared = try self.client.send(
                EndpointRequest(.clearLockQueue, self.key.text).with(
                    .wait, min(timeLeft, Self.attemptTimeout)),
                checkWith: "holdfast whereis \(shell: self.key)")
            guard let remaining = cleared.lock else { return }
            lock = remaining
        }
        for holder in lock.holders { try self.killHolder(holder, until: deadline) }
    }

    private func killHolder(
        _ holder: LockStateDocument.Participant, until deadline: ContinuousClock.Instant
    ) throws {
        guard let token = holder.token else { return }
        while true {
            let timeLeft = max(.zero, deadline - ContinuousClock.now)
            let document = try self.client.send(
                EndpointRequest(.breakLock, self.key.text).with(.holderToken, token)
                    .with(.wait, min(timeLeft, Self.attemptTimeout)),
                checkWith: "holdfast whereis \(shell: self.key)")
            if document.lock?.holders.contains(where: { $0.token == token }) != true { break }
            guard timeLeft > .zero else { throw self.stillHeldError(holder) }
        }
        let command = holder.command.map { " (\(TerminalSanitizer.sanitize($0)))" } ?? ""
        Output.line(
            "took \(TerminalSanitizer.shellQuote(self.key.text)) from process \(holder.pid)\(command) on "
                + "\(TerminalSanitizer.shellQuote(holder.host)), which had held it since "
                + "\(Formatting.localizingTimes(holder.since))"
                + (holder.user.map { " as user \(TerminalSanitizer.sanitize($0))" } ?? ""))
    }

    private func waitersRemainError(_ waiter: LockStateDocument.Participant) -> CommandFailure {
        CommandFailure(
            summary: "cannot remove the waiters of lock '\(self.key)'",
            why: "\(waiter.displayName) is still waiting",
            next: "check that host with 'holdfast hosts'. If the user keeps requesting the lock, "
                + "restrict the name with 'access.locks' in that host's configuration",
            exitStatus: .unavailable)
    }

    private var notALockError: CommandFailure {
        CommandFailure(
            summary: "cannot break '\(self.key)'", why: "it is a job, not a lock",
            next:
                "to stop the job, run 'holdfast stop \(shell: self.key)'",
            exitStatus: .badData)
    }

    private func stillHeldError(_ holder: LockStateDocument.Participant) -> CommandFailure {
        CommandFailure(
            summary: "lock '\(self.key)' is not free yet",
            why: "\(holder.host) has not confirmed that the holder, process \(holder.pid), has "
                + "exited",
            next: "check 'holdfast hosts'; the lock is released when \(holder.host) confirms or "
                + "its lease expires",
            exitStatus: .unavailable)
    }
}
