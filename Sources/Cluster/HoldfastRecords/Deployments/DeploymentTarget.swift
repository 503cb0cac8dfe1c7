package import HoldfastCore

/// What a deployment asks of one job (C33).
package struct DeploymentTarget: Hashable, Sendable {
    package enum Action: UInt8, Hashable, Sendable, CaseIterable {
        case keep = 0
        case define = 1
        case restart = 2
        case delete = 3
    }

    package let action: Action
    let definition: EncodedJobSpec?
    /// The job's new set, or `nil` to keep its set.
    @ByteEqual package var set: String?
    /// Whether this is a rollback, which never runs a migration (C35).
    package var isRestoration = false
    /// Whether the restored definition is a one-time job that has succeeded.
    package var isComplete = false
    /// The job's present lineage, if a rollback only repeats its definition.
    package var lineage: RevisionLineage?

    /// The specification that `define` installs.
    package var spec: JobSpec? { self.definition?.spec }

    package static let keep = Self(.keep, nil)
    package static let restart = Self(.restart, nil)
    package static let delete = Self(.delete, nil)

    /// Creates a target that defines a job.
    ///
    /// An unchanged definition keeps the bytes of the `stored` one, so that no release takes it for a change.
    package init(_ spec: JobSpec, set: String? = nil, over stored: JobDefinition? = nil) {
        self.init(.define, stored?.spec == spec ? stored?.encodedSpec : EncodedJobSpec(spec))
        self.set = set
    }

    init(_ action: Action, _ definition: EncodedJobSpec?) {
        self.action = action
        self.definition = definition
    }

    /// Returns the effect of this target on a job.
    package func change(of job: JobDefinition?) -> DeploymentMark.Change {
        guard let job else { return self.action == .define ? .create : .keep }
        // Another revision gets its own role back, even if that is the only difference.
        let isOtherRevision =
            self.isRestoration && self.lineage?.release != job.revision?.lineage.release
        let spec = isOtherRevision ? self.spec : self.spec?.applied(over: job)
        return switch self.action {
        case .keep: .keep
        case .restart: .restart
        case .delete: .delete
        case .define:
            !job.isTransient && spec == job.spec ? .keep : .replace
        }
    }

    /// Returns the set that `job` would leave.
    package func previousSet(of job: JobDefinition?) -> String? {
        self.movesSet(of: job) ? job?.revision?.set : nil
    }

    /// Returns whether the job would get another set.
    package func movesSet(of job: JobDefinition?) -> Bool {
        self.set != nil && !self.set.hasSameBytes(as: job?.revision?.set)
    }

    /// Returns this target without its definition, for a job that already has it.
    var withoutDefinition: Self {
        var target = Self.keep
        target.set = self.set
        target.isRestoration = self.isRestoration
        return target
    }
}

extension ByteWriter {
    mutating func write(_ target: DeploymentTarget) {
        self.write(target.action.rawValue)
        if let definition = target.definition { self.write(raw: definition.bytes) }
        self.write(target.set) { $0.write($1) }
        self.write(target.isRestoration)
        self.write(target.isComplete)
        self.write(target.lineage) { $0.write($1) }
    }
}

extension ByteReader {
    mutating func deploymentTarget(
        _ decodeSpec: ([UInt8]) throws(WireFormatError) -> EncodedJobSpec
    ) throws(WireFormatError) -> DeploymentTarget {
        let action = try self.tag(DeploymentTarget.Action.self)
        var target = DeploymentTarget(
            action, action == .define ? try decodeSpec(try self.jobSpecBytes()) : nil)
        target.set = try self.jobSet()
        target.isRestoration = try self.bool()
        target.isComplete = try self.bool()
        target.lineage = try self.bool() ? try self.revisionLineage() : nil
        return target
    }
}
