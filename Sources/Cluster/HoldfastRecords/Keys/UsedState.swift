import HoldfastCore

/// The state directories that a pinned job has used on its host, which no launch may create again (C46).
struct UsedState: Hashable, Sendable {
    private static let nameLimit = 256

    @ByteEqual var host: String
    /// The names of the directories, with the most recently added last.
    @ByteEqual private(set) var names: [String] = []

    mutating func add(_ names: [String]) {
        self.names = (self.names + names.filter { !self.names.contains($0) }).suffix(Self.nameLimit)
    }

    static let codec = ByteCodec<Self> {
        $0.write($1.host)
        $0.write(list: $1.names) { $0.write($1) }
    } read: { (r) throws(WireFormatError) in
        var state = Self(host: try r.text(limit: Limits.textBytes))
        state.names = try r.list(limit: Self.nameLimit) { (r) throws(WireFormatError) in
            try r.text(limit: Limits.textBytes)
        }
        return state
    }
}

extension JobSpec {
    /// The only host that may run the job, if `hosts.require` names one.
    fileprivate var pinnedHost: String? {
        let hosts = self.placement.requiredHosts
        return hosts.count == 1 ? hosts[0] : nil
    }
}

extension KeyRecord {
    /// Returns a specification of this job for a launch, which knows the state directories that must exist.
    package func withUsedState(_ spec: JobSpec) -> JobSpec {
        guard spec.storedPlan != nil, let used = self.presentUsedState(),
            used.host == spec.pinnedHost
        else { return spec }
        var spec = spec
        // mutant c46UsedStateIsRequired: [String]()
        spec.usedStateDirectories = spec.plan[.state].filter(used.names.contains)
        return spec
    }

    /// Records the used state directories, before the run or the definition that proves their use is gone.
    ///
    /// `hasExited` is whether the holder's command is known to have run, even if it was never ready.
    mutating func noteUsedState(hasExited: Bool = false) {
        let state = self.presentUsedState(hasExited: hasExited)
        if state != self.usedState { self.usedState = state }
    }

    /// Forgets the used state directories if `spec` gives the job another host.
    mutating func keepUsedState(for spec: JobSpec) {
        self.noteUsedState()
        if let used = self.usedState, used.host != spec.pinnedHost { self.usedState = nil }
    }

    /// Returns the recorded directories, and those of the present definition if it has run.
    private func presentUsedState(hasExited: Bool = false) -> UsedState? {
        guard let job = self.job, !job.isTransient, !job.kind.isCopy,
            hasExited || self.holder?.isReady == true || self.totals != nil
        else { return self.usedState }
        let spec = job.spec
        guard spec.storedPlan != nil, let host = spec.pinnedHost, !spec.plan[.state].isEmpty,
            self.hasStarted(job, on: host, hasExited: hasExited)
        else { return self.usedState }
        var state = self.usedState.flatMap { $0.host == host ? $0 : nil } ?? UsedState(host: host)
        state.add(spec.plan[.state])
        return state
    }

    private func hasStarted(_ job: JobDefinition, on host: String, hasExited: Bool) -> Bool {
        if let holder = self.holder, holder.isReady || hasExited, self.token > self.definitionToken,
            holder.session.host.text == host
        {
            return true
        }
        // A one-time job keeps its runs through a change of its settings.
        guard !job.kind.isDoneAfterSuccess, let runs = self.totals?.definitionRuns else {
            return false
        }
        return runs.hasSucceeded || runs.longestCrashMilliseconds > 0
            || runs.longestOtherRunMilliseconds > 0
    }
}
