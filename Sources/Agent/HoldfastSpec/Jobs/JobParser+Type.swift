internal import HoldfastCore
internal import HoldfastRecords

extension JobParser {
    /// Applies the job's `type`, and reports a field that contradicts it (C45).
    ///
    /// The `defaults` section need not suit every job, so what a job only has from there gives way.
    func settleType(of spec: inout JobSpec, _ diagnostics: inout DiagnosticCollector) {
        guard let type = spec.type, let position = self.fieldPositions[.type] else { return }
        let isDefault = self.inheritsFromDefaults(.type)
        guard spec.schedule == nil else {
            let isOwn = self.layers.first.map { $0.fieldPositions[.type] != nil } ?? true
            if isOwn { diagnostics.report(position, "a scheduled job cannot have 'type'") }
            return spec.type = nil
        }
        let ownRestart = self.hasOwnRestartCondition ? spec.restart.condition : nil
        switch type {
        case .service:
            if isDefault, ownRestart == .never { spec.type = nil }
        case .once:
            let field =
                ownRestart == .always ? "restart: always" : self.fieldOfService(in: spec)?.rawValue
            guard let field else {
                if spec.restart.condition == .always { spec.restart.condition = .never }
                return
            }
            guard !isDefault else { return spec.type = nil }
            diagnostics.report(
                position,
                "a job with 'type: once' cannot have '\(field)', which is for services; remove one of them"
            )
        }
    }

    /// Whether the job or its template sets the restart policy.
    private var hasOwnRestartCondition: Bool {
        self.layers.isEmpty
            ? self.hasRestartCondition
            : self.layers.contains { !$0.isDefaults && $0.hasRestartCondition }
    }

    /// Returns a field besides `restart` that makes the job a service.
    private func fieldOfService(in spec: JobSpec) -> JobField? {
        let plan = spec.plan
        if spec.port != nil { return self.fieldPositions[.port] == nil ? .socket : .port }
        if plan.hasReadinessCondition { return .ready }
        if plan.health != nil { return .health }
        return plan.pidFile == nil ? nil : .pidFile
    }
}
