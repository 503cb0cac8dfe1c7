import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Authorizes the requests of an agent that has fewer privileges than the guard (G16, G18).
extension GuardLoop {
    /// Passes a request from the agent to the state machine if the agent is allowed to make it.
    ///
    /// - Parameters:
    ///   - request: The request.
    ///   - hasConsent: Whether a client has authorized the request, if it is `attach`.
    func authorize(_ request: GuardRequest, hasConsent: Bool) {
        guard let policies = self.policies else { return self.execute(.handle(request)) }
        if case .attachment(.attach(let spec)) = request, !hasConsent {
            let isGone = CurrentProcess.session(of: spec.processID) < 0
            return self.report(
                .attachment(.refused(spec.attachment, isGone ? .processGone : .notPermitted)),
                attached: nil)
        }
        if let decision = policies.submit(request) { self.execute(decision) }
        if policies.isBusy { self.scheduleTimeoutCheck() }
    }

    /// Looks up the policy of the default job user now, while the configuration file still matches
    /// the one that the agent has read.
    func prefetchPolicy() {
        guard let policies = self.policies else { return }
        policies.prefetch()
        self.scheduleTimeoutCheck()
    }

    /// Cancels the policy lookups that have timed out, and handles the requests that waited for
    /// them.
    func expireLookups() {
        self.handleWaitingRequests(limit: 16)
        if self.policies?.isBusy == true { self.scheduleTimeoutCheck() }
    }

    /// Handles at most `limit` requests that were waiting for a policy lookup.
    func handleWaitingRequests(limit: Int) {
        for _ in 0..<limit {
            guard let decision = self.policies?.next() else { return }
            self.execute(decision)
        }
    }

    private func execute(_ decision: LaunchPolicyCache.Decision) {
        switch decision {
        case .handle(.attachment(let request)): self.submit(request)
        case .handle(.rehearse(let rehearsal)): self.start(rehearsal, refused: [])
        case .rehearse(let rehearsal, let refused): self.start(rehearsal, refused: refused)
        case .handle(let request): self.dispatch(request)
        case .refuse(let spec):
            GuardLog.write(
                "refused to start a job: its user, groups, environment or address are not allowed",
                ["key": spec.name.key, "uid": "\(spec.userID)", "gid": "\(spec.groupID)"])
            self.perform(self.machine.refuse(spec, at: Clocks.read()))
        }
        self.enforce()
    }
}
