package import HoldfastCore

/// A change of a job that no user has requested.
///
/// None of these changes affects a job that a user has stopped (C23).
package enum AutomaticJobChange: Hashable, Sendable {
    /// Starts an on-demand job for one of its dependents (C17).
    ///
    /// It never repeats a job that has finished.
    case startForDependent
    /// Starts an on-demand job for a client that waits at its port.
    case startForConnection
    /// Starts an on-demand job for `whereis`, even if the job has reached its restart limit.
    case startForLookup
    /// Restarts a job whose host number has changed.
    case restart
    /// Deletes an ended job from `run`, or ends a template's key, unless it has run since this token.
    case forget(Token)
    /// Notes in a stored template how a key has run under the revision of this deployment (C37).
    case noteKey(release: UInt64, hasWorked: Bool)

    /// Returns whether this change would modify `record`.
    package func affects(_ record: KeyRecord) -> Bool {
        guard let job = record.job else { return false }
        if case .forget(let token) = self {
            return record.token == token && job.isTransient && !record.awaitsUser
                && (record.isTemplateKey || record.holder == nil && !record.shouldRun)
        }
        if case .noteKey(let release, let hasWorked) = self {
            let runs = record.totals?.definitionRuns ?? DefinitionRuns()
            return record.isTemplate && job.revision?.lineage.release == release
                && !runs.hasSucceeded && (hasWorked || !runs.hasFailed)
        }
        guard !record.isTemplateKey else { return false }
        // mutant c23StoppedJobStaysStopped: true
        guard !job.isStoppedByUser else { return false }
        let isOnDemand = job.spec.start == .onDemand
        // Only an explicit start releases a held job (R8).
        let isStartable =
            isOnDemand && (!record.shouldRun || record.isGoingIdle) && record.idleReason != .held
        return switch self {
        case .startForDependent: isOnDemand && !job.isWanted
        case .startForConnection: isStartable && record.idleReason != .gaveUp
        case .startForLookup: isStartable
        case .restart: job.isWanted && record.idleReason != .held && !record.runsMigration
        case .forget, .noteKey: false
        }
    }
}

extension ByteWriter {
    mutating func write(_ change: AutomaticJobChange) {
        switch change {
        case .startForDependent: self.write(UInt8(1))
        case .startForConnection: self.write(UInt8(2))
        case .startForLookup: self.write(UInt8(3))
        case .restart: self.write(UInt8(4))
        case .forget(let token):
            self.write(UInt8(6))
            self.write(token)
        case .noteKey(let release, let hasWorked):
            self.write(UInt8(7))
            self.write(release)
            self.write(hasWorked)
        }
    }
}

extension ByteReader {
    mutating func automaticJobChange() throws(WireFormatError) -> AutomaticJobChange {
        switch try self.byte() {
        case 1: return .startForDependent
        case 2: return .startForConnection
        case 3: return .startForLookup
        case 4: return .restart
        case 6: return .forget(try self.counter())
        case 7: return .noteKey(release: try self.counter(), hasWorked: try self.bool())
        default: throw .unknown
        }
    }
}
