package import HoldfastCore

extension Key {
    /// The rule for the text after the `@` of a stored template's key, for messages.
    package static let instanceNameRule =
        "1 to 128 ASCII letters, digits, '.', '_', '-', '+' or '@', and begin with a letter or digit"

    /// The stored template that could start this key, or `nil` if its name is not allowed (C38).
    ///
    /// Callers without a role choose the name, and programs may use it in a path or an argument.
    package var storedTemplate: Key? {
        guard let template = self.template else { return nil }
        func isAlphanumeric(_ byte: UInt8) -> Bool {
            (0x30...0x39).contains(byte) || (0x61...0x7A).contains(byte | 0x20)
        }
        let name = self.text.utf8.dropFirst(template.text.utf8.count)
        let isValid =
            name.count <= 128 && isAlphanumeric(name.first ?? 0)
            && name.allSatisfy { isAlphanumeric($0) || "._-+@".utf8.contains($0) }
        return isValid ? template : nil
    }
}

/// Stored templates, and the keys that callers start from them (C38).
extension KeyRecord {
    package var isTemplate: Bool { self.kind == .template }

    /// Whether the job is the copy of a stored template.
    package var isTemplateKey: Bool { self.kind == .templateKey }

    /// Whether the last run of a template's key has failed, and no later one is ready.
    package var isFailedTemplateKey: Bool {
        self.isTemplateKey && self.restarts > 0 && self.holder?.isReady != true
    }

    /// The job that this template gives to a new key, or `nil` if the record is not a template.
    package var specForKeys: JobSpec? {
        guard let job = self.job, job.kind == .template else { return nil }
        var spec = job.spec
        spec.maxInstances = nil
        spec.templateGeneration = job.generation
        spec.alertHooks = AlertHooks()
        spec.summary = nil
        spec.start = .onDemand
        spec.restart.condition = .onFailure
        return spec
    }

    /// Returns whether this record is a template that would start a key with `spec` now.
    package func starts(_ spec: JobSpec) -> Bool {
        self.keepsRunning(spec) && self.specForKeys == spec
    }

    /// Returns whether this record is a template that was not stopped or restarted since it started a key with `spec`.
    package func keepsRunning(_ spec: JobSpec) -> Bool {
        self.isTemplate && self.job?.isWanted == true
            && self.job?.generation == spec.templateGeneration
    }

    /// Asks the run of a template's key to stop, or forgets the key if it has none.
    mutating func retireTemplateKey() {
        guard self.holder != nil else { return self.forgetJob() }
        self.job?.isWanted = false
        self.job?.generation += 1
    }

    /// Forgets a template's key after the run of `holder`, unless it has failed or a user has stopped it.
    ///
    /// `isRelaunched` says that the program was not executed, and that another host will try it.
    mutating func settleTemplateKey(after holder: Holder, isRelaunched: Bool = false) {
        guard self.isTemplateKey, let job = self.job, let last = self.lastOutcome else { return }
        self.idleReason = .none
        guard !job.isStoppedByUser else { return }
        guard holder.generation == job.generation else { return self.forgetJob() }
        switch last.status {
        // The guard has refused the token, so the same start continues with a higher one.
        case .none where last.termination == .neverStarted && last.cause == .spontaneous: break
        case .failed where isRelaunched: break
        case .failed:
            // mutant c38RestartNeedsCaller: true
            self.job?.isWanted = false
        case .succeeded where !holder.isReady:
            // It has served nobody, so its caller would otherwise start it again and again.
            self.delay = Self.delay(after: self.restarts, job.spec.restart)
            self.restarts = min(self.restarts + 1, 1_000_000)
            self.job?.isWanted = false
        case .succeeded, .interrupted, .none:
            // mutant c38EndedKeyIsForgotten: do { self.job?.stopForUser(); return }
            self.forgetJob()
        }
    }
}
